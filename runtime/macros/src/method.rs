//! Reads the methods of an actor, and reports an author's mistakes at their places.

use std::mem::take;

use syn::{
    Attribute, Error, Expr, ExprLit, FnArg, GenericArgument, Ident, ImplItemFn, Lit, LitStr, Pat,
    PatType, PathArguments, ReceiverKind, Result, ReturnType, Type, Visibility, parse_quote,
};

/// The methods of the trait `Actor` that an author may write.
const HOOKS: [&str; 6] = [
    "initialize",
    "flush",
    "exited",
    "exited_with",
    "gave_up",
    "finalize",
];

/// A method that the runtime calls.
pub(crate) struct Method {
    pub(crate) name: Ident,
    pub(crate) role: Role,
    pub(crate) is_async: bool,
    pub(crate) docs: Vec<Attribute>,
    pub(crate) parameters: Vec<Parameter>,
    /// The type that it returns, or that its `Reply` takes.
    pub(crate) response: Type,
}

/// The event that a method handles.
pub(crate) enum Role {
    /// It is public, so its arguments become a request.
    Request,
    /// `#[on]`: its argument is a message with a type and a name of its own.
    Message,
    /// `#[on_any]`: its argument is an enum of several messages.
    MessageSet,
    /// `#[on_local]`: its argument is a message that never leaves the node.
    LocalMessage,
    /// `#[endpoint("PATH")]`: its arguments are an HTTP request and its responder.
    Endpoint(LitStr),
    /// It has one of the names in [`HOOKS`].
    Hook,
}

/// A parameter after `self`. Its type tells what it gets.
pub(crate) enum Parameter {
    /// `&mut Context<'_, Self>`
    Context,
    /// `&Pid`: the sender, or the actor that has ended.
    Peer,
    /// `Reply<T>`
    Reply,
    Argument(Box<Argument>),
}

/// A value that the sender has to give.
pub(crate) struct Argument {
    /// `None` if the parameter is a pattern.
    pub(crate) name: Option<Ident>,
    pub(crate) r#type: Type,
    /// Its attributes `#[serde(…)]`.
    pub(crate) serde: Vec<Attribute>,
}

impl Method {
    /// Reads a method, and removes the attributes that only this macro knows. Returns `None` for a helper.
    pub(crate) fn take_from(item: &mut ImplItemFn) -> Result<Option<Self>> {
        let Some(role) = take_role(item)? else {
            return Ok(None);
        };
        let signature = &mut item.sig;
        if !signature
            .receiver()
            .is_some_and(|receiver| matches!(receiver.kind, ReceiverKind::Reference(..)))
        {
            return Err(Error::new_spanned(
                &signature.ident,
                "a handler takes `&self` or `&mut self`",
            ));
        }
        if !signature.generics.params.is_empty() {
            return Err(Error::new_spanned(
                &signature.generics,
                "a message can't be generic: name the types",
            ));
        }
        let mut method = Self {
            name: signature.ident.clone(),
            role,
            is_async: signature.asyncness.is_some(),
            docs: item
                .attrs
                .iter()
                .filter(|attribute| attribute.path().is_ident("doc"))
                .cloned()
                .collect(),
            parameters: Vec::new(),
            response: match &signature.output {
                ReturnType::Default => parse_quote!(()),
                ReturnType::Type(_, output) => owned(output)?,
            },
        };
        for input in &mut signature.inputs {
            if let FnArg::Typed(input) = input {
                method.add_parameter(input)?;
            }
        }
        method.check(&signature.output)?;
        Ok(Some(method))
    }

    fn add_parameter(&mut self, input: &mut PatType) -> Result<()> {
        let referent = match &*input.ty {
            Type::Reference(reference) => last_name(&reference.elem),
            _ => None,
        };
        let parameter = match (referent.as_deref(), reply_content(&input.ty)) {
            (Some("Context"), _) => Parameter::Context,
            (Some("Pid"), _) => Parameter::Peer,
            (_, Some(response)) if matches!(self.role, Role::Request) => {
                self.response = response.clone();
                Parameter::Reply
            }
            _ => {
                let (serde, others) = take(&mut input.attrs)
                    .into_iter()
                    .partition(|attribute| attribute.path().is_ident("serde"));
                input.attrs = others;
                let name = match &*input.pat {
                    Pat::Ident(pattern) => Some(pattern.ident.clone()),
                    pattern if matches!(self.role, Role::Request) => {
                        return Err(Error::new_spanned(
                            pattern,
                            "write a name here: it is the field's name in the message",
                        ));
                    }
                    _ => None,
                };
                Parameter::Argument(Box::new(Argument {
                    name,
                    r#type: owned(&input.ty)?,
                    serde,
                }))
            }
        };
        self.parameters.push(parameter);
        Ok(())
    }

    fn check(&self, output: &ReturnType) -> Result<()> {
        let (count, returns) = (
            self.arguments().count(),
            matches!(output, ReturnType::Type(..)),
        );
        let problem = match self.role {
            Role::Request if self.has_reply() && returns => {
                "respond by the `Reply` or by the result, and not by both"
            }
            Role::Request => return Ok(()),
            _ if returns => {
                "this method can't return anything. A public method responds to its sender"
            }
            Role::Message | Role::MessageSet | Role::LocalMessage if count != 1 => {
                "this handler takes one message"
            }
            Role::Endpoint(_) if count != 2 => "an endpoint takes a `Request` and a `Responder`",
            Role::Hook
                if count > usize::from(self.name == "exited_with" || self.name == "gave_up") =>
            {
                "this method has an argument that the runtime can't give"
            }
            _ => return Ok(()),
        };
        Err(Error::new_spanned(&self.name, problem))
    }

    pub(crate) fn arguments(&self) -> impl Iterator<Item = &Argument> {
        self.parameters
            .iter()
            .filter_map(|parameter| match parameter {
                Parameter::Argument(argument) => Some(&**argument),
                _ => None,
            })
    }

    pub(crate) fn has_reply(&self) -> bool {
        self.parameters
            .iter()
            .any(|parameter| matches!(parameter, Parameter::Reply))
    }

    /// Returns the first paragraph of its documentation, and the others.
    pub(crate) fn help(&self) -> (String, String) {
        let line = |doc: &Attribute| match &doc.meta.require_name_value().ok()?.value {
            Expr::Lit(ExprLit {
                lit: Lit::Str(text),
                ..
            }) => Some(text.value().trim().to_owned()),
            _ => None,
        };
        let text = self
            .docs
            .iter()
            .filter_map(line)
            .collect::<Vec<_>>()
            .join("\n");
        let (first, rest) = text.split_once("\n\n").unwrap_or((&text, ""));
        (first.replace('\n', " "), rest.to_owned())
    }
}

fn take_role(item: &mut ImplItemFn) -> Result<Option<Role>> {
    let is_ours = |attribute: &mut Attribute| {
        ["on", "on_any", "on_local", "endpoint"]
            .iter()
            .any(|name| attribute.path().is_ident(name))
    };
    let marks: Vec<_> = item.attrs.extract_if(.., is_ours).collect();
    let is_public = matches!(item.vis, Visibility::Public(_)) && item.sig.receiver().is_some();
    Ok(match &marks[..] {
        [] if HOOKS.iter().any(|hook| item.sig.ident == hook) => Some(Role::Hook),
        [] => is_public.then_some(Role::Request),
        [mark] if mark.path().is_ident("on") => Some(Role::Message),
        [mark] if mark.path().is_ident("on_any") => Some(Role::MessageSet),
        [mark] if mark.path().is_ident("on_local") => Some(Role::LocalMessage),
        [mark] => Some(Role::Endpoint(mark.parse_args()?)),
        [_, second, ..] => {
            return Err(Error::new_spanned(
                second,
                "a method handles one kind of event",
            ));
        }
    })
}

fn owned(r#type: &Type) -> Result<Type> {
    match r#type {
        Type::Reference(_) | Type::ImplTrait(_) => Err(Error::new_spanned(
            r#type,
            "a message owns its values: use a type such as `String` or `Vec`, or make this method private",
        )),
        _ => Ok(r#type.clone()),
    }
}

/// Returns the name of a type without its module and its arguments.
pub(crate) fn last_name(r#type: &Type) -> Option<String> {
    match r#type {
        Type::Path(path) => Some(path.path.segments.last()?.ident.to_string()),
        _ => None,
    }
}

/// Returns the `T` of `Reply<T>`.
fn reply_content(r#type: &Type) -> Option<&Type> {
    if let Type::Path(path) = r#type
        && let Some(last) = path
            .path
            .segments
            .last()
            .filter(|last| last.ident == "Reply")
        && let PathArguments::AngleBracketed(arguments) = &last.arguments
        && let Some(GenericArgument::Type(content)) = arguments.args.first()
    {
        return Some(content);
    }
    None
}
