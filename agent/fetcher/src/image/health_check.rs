//! The `HEALTHCHECK` in an image's configuration.

use std::time::Duration;

use extensions::images::{HealthCheck, Test, Timing};
use serde::Deserialize;
use serde_json::Value;

use super::json;

/// Docker's form. Times are nanoseconds, and zero stands for the default.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Written {
    test: Vec<String>,
    interval: u64,
    timeout: u64,
    start_period: u64,
    retries: u32,
}

/// Returns the check. `NONE` and forms that Docker doesn't run give `None`, and the image runs without one. `shell` is
/// the image's `SHELL`, or empty.
pub(super) fn parse(value: &Value, shell: &[String]) -> Option<HealthCheck> {
    let written: Written = json::parse(value.to_string().as_bytes()).ok()?;
    let test = match written.test.split_first()? {
        (kind, [script, ..]) if kind == "CMD-SHELL" => match shell {
            [] => Test::Shell(script.clone()),
            _ => Test::Program(shell.iter().chain([script]).cloned().collect()),
        },
        (kind, words @ [_, ..]) if kind == "CMD" => Test::Program(words.to_vec()),
        _ => return None,
    };
    let time = |nanoseconds| (nanoseconds > 0).then(|| Duration::from_nanos(nanoseconds));
    let timing = Timing {
        interval: time(written.interval),
        timeout: time(written.timeout),
        grace: time(written.start_period),
        failures: Some(written.retries).filter(|it| *it > 0),
    };
    Some(HealthCheck { test, timing })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_a_command_is_a_check_and_zero_is_the_default() {
        let written =
            json!({"test": ["CMD", "ping", "-q"], "Interval": 2_000_000_000, "Retries": 0});
        let check = parse(&written, &[]).unwrap();
        assert_eq!(check.test, Test::Program(vec!["ping".into(), "-q".into()]));
        assert_eq!(
            (check.timing.interval, check.timing.failures),
            (Some(Duration::from_secs(2)), None)
        );
        for other in [
            json!({"Test": ["NONE"]}),
            json!({"Test": ["CMD"]}),
            json!({"Retries": 3}),
            json!("x"),
        ] {
            assert_eq!(parse(&other, &[]), None, "{other}");
        }
    }

    #[test]
    fn a_script_runs_in_the_images_shell() {
        let written = json!({"Test": ["CMD-SHELL", "[[ -e a ]]"]});
        let words = ["/bin/bash", "-c", "[[ -e a ]]"].map(str::to_owned);
        assert_eq!(
            parse(&written, &words[..2]).unwrap().test,
            Test::Program(words.to_vec())
        );
        assert_eq!(
            parse(&written, &[]).unwrap().test,
            Test::Shell(words[2].clone())
        );
    }
}
