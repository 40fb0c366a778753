//! The command and the variables that a container takes from its image.

use images::Config;
use messages::v1::CommandInfo;
use model::image_rules::ImageRules;

use super::ImageError;

/// Completes a command that has neither a shell nor a value. The command's arguments replace the image's command, and
/// follow its entry point. Without an entry point, Apache Mesos keeps the first word of the image's command.
pub(crate) fn complete(
    command: &mut CommandInfo,
    image: &Config,
    rules: ImageRules,
) -> Result<(), ImageError> {
    if command.shell() || !command.value().is_empty() {
        return Ok(());
    }
    // `ENTRYPOINT [""]` removes the entry point of the base image.
    let has_entrypoint = !image.entrypoint.is_empty() && image.entrypoint != [""];
    let (fixed, default) = match rules {
        _ if has_entrypoint => (image.entrypoint.as_slice(), image.cmd.as_slice()),
        ImageRules::Apache => image.cmd.split_at(image.cmd.len().min(1)),
        ImageRules::Docker => image.cmd.split_at(0),
    };
    let rest = match command.arguments.is_empty() {
        true => default,
        false => &command.arguments,
    };
    let words = [fixed, rest].concat();
    // With Apache's rules, arguments alone are no command.
    let program = if rules.is_apache() { fixed } else { &words };
    let Some(program) = program.first().cloned() else {
        let text = "there is nothing to run: the command has no value, and the image has neither an entry point \
                    nor a command";
        return Err(ImageError::Invalid(text.to_owned()));
    };
    (command.value, command.arguments) = (Some(program), words);
    Ok(())
}

/// Returns the variables of an image. Like Docker, skips entries without a value.
pub(crate) fn variables(image: &Config) -> Vec<(String, String)> {
    let pairs = image.env.iter().filter_map(|entry| entry.split_once('='));
    let named = pairs.filter(|(name, _)| !name.is_empty());
    named
        .map(|(name, value)| (name.into(), value.into()))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn words(text: &str) -> Vec<String> {
        text.split_whitespace().map(str::to_owned).collect()
    }

    fn completed(shell: bool, value: &str, arguments: &str, image: [&str; 2]) -> Option<String> {
        let mut command = CommandInfo {
            shell: Some(shell),
            value: Some(value.to_owned()).filter(|it| !it.is_empty()),
            arguments: words(arguments),
            ..CommandInfo::default()
        };
        let [entrypoint, cmd] = image.map(words);
        let image = Config {
            entrypoint,
            cmd,
            ..Config::default()
        };
        complete(&mut command, &image, ImageRules::Apache).ok()?;
        Some(format!(
            "{}: {}",
            command.value(),
            command.arguments.join(" ")
        ))
    }

    #[test]
    fn commands_follow_the_table_of_apache_mesos() {
        let images = [["", ""], ["", "c0 c1"], ["e0 e1", ""], ["e0 e1", "c0 c1"]];
        let all = |shell, value, arguments| {
            images.map(|image| completed(shell, value, arguments, image).unwrap_or_default())
        };
        let expected = ["", "c0: c0 c1", "e0: e0 e1", "e0: e0 e1 c0 c1"];
        assert_eq!(all(false, "", ""), expected);
        let expected = ["", "c0: c0 a", "e0: e0 e1 a", "e0: e0 e1 a"];
        assert_eq!(all(false, "", "a"), expected);
        assert_eq!(all(false, "v", "a"), ["v: a"; 4]);
        assert_eq!(all(true, "v", ""), ["v: "; 4]);
        assert_eq!(all(true, "", ""), [": "; 4]);
    }

    #[test]
    fn a_variable_ends_at_the_first_equals_sign() {
        let image = Config {
            env: words("A=b=c B =d"),
            ..Config::default()
        };
        assert_eq!(variables(&image), [("A".to_owned(), "b=c".to_owned())]);
    }
}
