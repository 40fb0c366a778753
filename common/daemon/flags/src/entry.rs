//! The value of one flag, made from the text that was given for it.

use std::path::Path;

use runtime_core::text_file::check_json;

use super::given::Given;
use super::refusal::Problem;
use super::{Flag, FlagError, FromValue, Kind, Support, Value, file};

#[derive(Debug)]
pub(super) struct Entry {
    pub(super) flag: &'static Flag,
    /// The given value or the default.
    pub(super) value: Option<Value>,
    /// Earlier uses of a repeatable flag.
    pub(super) earlier: Vec<Self>,
    /// The text that was given, such as `file:///path`.
    pub(super) given: Option<String>,
    /// The text of JSON, and its file if it is in one.
    pub(super) json: Option<(String, Option<String>)>,
    /// The name by which it was given.
    pub(super) loaded_as: Option<String>,
}

impl Entry {
    /// Returns the entry of a flag that was not given.
    pub(super) fn by_default(flag: &'static Flag) -> Result<Self, FlagError> {
        if flag.required {
            return Err(FlagError::Required(flag.name));
        }
        let value = flag.default.map(|text| parse(flag, flag.name, text, text));
        Ok(Self {
            flag,
            value: value.transpose()?,
            earlier: Vec::new(),
            given: None,
            json: None,
            loaded_as: None,
        })
    }

    /// Parses what was given, or the file that it names.
    pub(super) fn load(
        flag: &'static Flag,
        given: &Given,
        warnings: &mut Vec<String>,
    ) -> Result<Self, FlagError> {
        let name = given.name.clone();
        let text = given.text(flag.kind)?;
        let path = path_in(flag.kind, text.trim());
        let content = match path {
            None => text.clone(),
            Some(path) => file::read(flag, Path::new(path), warnings).map_err(|error| {
                FlagError::Unreadable {
                    name: name.clone(),
                    path: path.to_owned(),
                    error,
                }
            })?,
        };
        let value = parse(flag, &name, content.trim(), &text)?;
        warnings.extend(doubt(&value, &content).map(|doubt| format!("Flag '{name}': {doubt}")));
        if flag.kind == Kind::Json && text.starts_with('/') {
            warnings.push(format!(
                "Giving flag '{name}' the path of a file is deprecated; put 'file://' before it"
            ));
        }
        if flag.deprecated.contains(&name.as_str()) {
            let new = flag.name;
            warnings.push(format!(
                "Loaded deprecated flag '{name}', now called '{new}'"
            ));
        }
        let file = match path {
            Some(_) => Some(text.clone()),
            None => given.file.as_ref().map(|file| file.display().to_string()),
        };
        let earlier = given.earlier.iter();
        let earlier = earlier.map(|given| Self::load(flag, given, warnings));
        Ok(Self {
            flag,
            earlier: earlier.collect::<Result<_, _>>()?,
            json: matches!(value, Value::Json(_)).then_some((content, file)),
            value: Some(value),
            given: Some(text),
            loaded_as: Some(name),
        })
    }

    /// Returns the value as a type.
    pub(super) fn get<T: FromValue>(&self) -> Result<T, FlagError> {
        match &self.value {
            None => T::unset().ok_or(FlagError::Unset(self.flag.name)),
            Some(value) => T::from_value(value).ok_or_else(|| FlagError::WrongType {
                name: self.flag.name,
                shown: self.shown().unwrap_or_default(),
                expected: T::EXPECTED,
            }),
        }
    }

    /// Returns the value without its secrets.
    pub(super) fn shown(&self) -> Option<String> {
        let value = self.value.as_ref()?.to_string();
        Some(self.flag.secret.hide(&value, self.given.as_deref()))
    }

    /// Returns whether the value asks for something: it is neither empty nor the default.
    pub(super) fn is_in_use(&self) -> bool {
        let text = self.value.as_ref().map(Value::to_string);
        text.is_some_and(|text| !text.is_empty() && Some(text.as_str()) != self.flag.default)
    }

    /// Returns the reason why the program must not start with this value, if there is one.
    pub(super) fn problem(&self) -> Option<Problem> {
        let flag = self.flag;
        let (expected, reason) = match self.value.as_ref()? {
            _ if flag.support == Support::MissingProtection && self.is_in_use() => {
                ("supported", flag.help.to_owned())
            }
            Value::Path(path) if flag.required && path.as_os_str().is_empty() => {
                ("a path", "it is empty".to_owned())
            }
            Value::Text(text) => ("valid", flag.check?(text).err()?),
            _ => return None,
        };
        Some(Problem {
            error: FlagError::WrongType {
                name: flag.name,
                shown: self.shown()?,
                expected,
            },
            reason: Some(reason),
        })
    }
}

/// Returns what looks like a mistake in a valid value. `text` is the value as it was written.
fn doubt(value: &Value, text: &str) -> Option<String> {
    let advice = match value {
        Value::Json(_) => return Some(format!("{}; the last counts", check_json(text).err()?)),
        Value::Path(_) if text.starts_with(['"', '\'']) => "remove the quotes",
        Value::Path(path) if path.starts_with("~") || text.starts_with('$') => {
            "only a shell expands it, so write it in full"
        }
        _ => return None,
    };
    Some(format!("{text} is a relative path; {advice}"))
}

/// Returns the file that has the value, if `text` names one.
fn path_in(kind: Kind, text: &str) -> Option<&str> {
    let path = text.strip_prefix("file://");
    match kind {
        Kind::Path => None,
        // JSON of a flag is always an object or a list, so other texts are paths.
        Kind::Json if !text.starts_with(['{', '[']) => Some(path.unwrap_or(text)),
        _ => path,
    }
}

/// Parses `text`, which was given in place or by the path in `given`.
fn parse(flag: &Flag, name: &str, text: &str, given: &str) -> Result<Value, FlagError> {
    let value = Value::parse(flag.kind, text);
    value.map_err(|error| FlagError::InvalidValue {
        name: name.to_owned(),
        shown: flag.secret.hide(text, Some(given)),
        error,
    })
}
