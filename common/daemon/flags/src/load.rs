//! Loads flags from the command line, the environment and files.

use std::collections::BTreeMap;

use super::entry::Entry;
use super::given::{Given, Names};
use super::refusal::{Problem, Refusal};
use super::usage::{rows, usage};
use super::{CONFIG_DIR, Flag, FlagError, Flags, Support, folder};

/// Minimum similarity of a name to be suggested for an unknown one, from 0 to 1.
const MIN_SIMILARITY: f64 = 0.6;
/// The same for a variable, which may well be meant for another program.
const MIN_VARIABLE_SIMILARITY: f64 = 0.85;

/// The flags of every program.
const COMMON: &[Flag] = &[
    Flag::bool("help", "Show this help and exit.").default("false"),
    Flag::bool("version", "Show the version and exit.").default("false"),
];

/// A program and its flags.
#[derive(Debug, Clone, Copy)]
pub struct Program {
    /// The program's name, for `--help`.
    pub name: &'static str,
    /// The text to print for `--version`.
    pub version: &'static str,
    /// Prefix of the environment variables that set flags, such as `MESOS_`.
    pub environment_prefix: &'static str,
    /// The arguments besides flags, for `--help`. Empty if there may be none.
    pub arguments: &'static str,
    /// Groups of flags, which programs can share. `help` and `version` need no declaration.
    pub flags: &'static [&'static [Flag]],
}

/// Result of loading a program's flags.
#[derive(Debug)]
pub enum Loaded {
    /// Run with these flags.
    Run(Flags),
    /// Print this text and exit with status 0, because of `--help` or `--version`.
    Print(String),
}

/// The flags that one place sets, by their own names.
type Source = BTreeMap<&'static str, Given>;

impl Program {
    /// Returns whether an argument such as `--name=value` sets a flag of this program.
    pub fn takes(&self, argument: &str) -> bool {
        argument.starts_with("--")
            && self
                .names()
                .contains_key(Given::parse(argument).name.as_str())
    }

    /// Returns whether an argument such as `--name` needs the next argument as its value.
    pub fn needs_value(&self, argument: &str) -> bool {
        argument.starts_with("--") && Given::parse(argument).needs_value(&self.names())
    }

    /// Iterates over the flags that take effect, without `help` and `version`.
    pub fn implemented(&self) -> impl Iterator<Item = &'static Flag> {
        let all = self.flags.iter().copied().flatten();
        all.filter(|it| it.support == Support::Implemented)
    }

    /// Returns the lines of `--help` for the flags with these names, spelled with hyphens as in `mesos`.
    pub fn describe<'a>(&self, names: impl IntoIterator<Item = &'a str>) -> String {
        let all = self.names();
        rows(
            names
                .into_iter()
                .filter_map(|it| Some(all.get(it)?.row_with_hyphens())),
        )
    }

    /// Loads the flags from the arguments after the program's name, the folders in [`CONFIG_DIR`] and the
    /// environment. Arguments take precedence over the folders, and these over the environment. Reads the files of `file://` values.
    ///
    /// A value can follow its flag as `--name=value` or as `--name value`. Other arguments that don't
    /// begin with `--`, and all after a lone `--`, go to [`Flags::rest`]. So does a `--` that follows one of them.
    ///
    /// Returns only the first error. [`Self::load_all`] has the better message for users.
    pub fn load(
        &self,
        args: impl IntoIterator<Item = String>,
        environment: impl IntoIterator<Item = (String, String)>,
    ) -> Result<Loaded, FlagError> {
        let loaded = self.load_all(args, environment);
        loaded.map_err(|refusal| refusal.first.error)
    }

    /// Loads the flags as [`Self::load`] does, but goes on after an error and returns all of them.
    pub fn load_all(
        &self,
        args: impl IntoIterator<Item = String>,
        environment: impl IntoIterator<Item = (String, String)>,
    ) -> Result<Loaded, Refusal> {
        let names = self.names();
        let mut flags = Flags::default();
        let mut on_command_line = Vec::new();
        let mut args = args.into_iter().peekable();
        while let Some(arg) = args.next() {
            match arg.trim() {
                "--" if flags.rest.is_empty() => break,
                // It belongs to the command that the other arguments form, as in `rm -- -r`.
                "--" => {
                    flags.rest.push(arg);
                    break;
                }
                // They belong to the command that the other arguments form, as in `du -h`, unless that is in quotes.
                "-h" | "--help" | "--version"
                    if !self.arguments.is_empty()
                        && flags.rest.first().is_some_and(|it| !it.contains(' ')) =>
                {
                    flags.rest.push(arg);
                }
                "-h" => on_command_line.push(Given::new("help", None)),
                flag if flag.starts_with("--") => {
                    let mut given = Given::parse(flag);
                    if given.needs_value(&names) {
                        given.value = args.next_if(|next| !next.starts_with("--"));
                    }
                    if !flags.rest.is_empty() {
                        let value = given.value.as_deref().unwrap_or_default();
                        flags.within_rest.push(format!("--{}={value}", given.name));
                    }
                    on_command_line.push(given);
                }
                _ => flags.rest.push(arg),
            }
        }
        flags.is_rest_verbatim = flags.rest.is_empty() && args.peek().is_some();
        flags.rest.extend(args);

        let turns_on = |name| on_command_line.iter().any(|given| given.turns_on(name));
        if turns_on("help") {
            let flags: Vec<_> = self.table().collect();
            return Ok(Loaded::Print(usage(self, &flags)));
        }
        if turns_on("version") {
            return Ok(Loaded::Print(format!("{}\n", self.version)));
        }

        let mut problems = Vec::new();
        let on_command_line = by_flag(&names, on_command_line.into_iter().map(Ok), &mut problems);
        let variables = self.variables(&names, environment, &mut flags.warnings);
        let in_environment = by_flag(&names, variables.into_iter().map(Ok), &mut problems);
        let folders = [&on_command_line, &in_environment]
            .iter()
            .find_map(|source| source.get(CONFIG_DIR.name)?.value.as_deref());
        let files = folders.map(|folders| folder::read(folders, &names, &mut flags.warnings));
        let in_folders = by_flag(&names, files.unwrap_or_default(), &mut problems);
        self.fill(
            &mut flags,
            [&on_command_line, &in_folders, &in_environment],
            &mut problems,
        );
        let mut problems = problems.into_iter();
        match problems.next() {
            None => Ok(Loaded::Run(flags)),
            Some(first) => Err(Refusal {
                first: Box::new(first),
                others: problems.collect(),
            }),
        }
    }

    /// Gives each flag its value from the first source that has one.
    fn fill(&self, flags: &mut Flags, sources: [&Source; 3], problems: &mut Vec<Problem>) {
        for flag in self.table() {
            let given = sources.iter().find_map(|source| source.get(flag.name));
            let entry = match given {
                Some(given) => Entry::load(flag, given, &mut flags.warnings),
                None => Entry::by_default(flag),
            };
            let problem = match entry {
                Ok(entry) => flags.entries.entry(flag.name).or_insert(entry).problem(),
                Err(error) => Some(error.into()),
            };
            problems.extend(problem.map(|problem| match given {
                Some(given) => Problem {
                    error: given.locate(problem.error),
                    ..problem
                },
                None => problem,
            }));
        }
        flags.warn_of_missing_features();
    }

    fn table(&self) -> impl Iterator<Item = &'static Flag> {
        COMMON.iter().chain(self.flags.iter().copied().flatten())
    }

    fn names(&self) -> Names {
        let mut names = Names::new();
        for flag in self.table() {
            for name in flag.names() {
                let other = names.insert(name, flag);
                debug_assert!(other.is_none(), "flag '{name}' is declared twice");
            }
        }
        names
    }

    /// Returns the flags set by environment variables. Unknown names are ignored, because other
    /// programs use the same prefix. Those that look misspelled cause a warning.
    fn variables(
        &self,
        names: &Names,
        environment: impl IntoIterator<Item = (String, String)>,
        warnings: &mut Vec<String>,
    ) -> Vec<Given> {
        // Sorted, so that `MESOS_port` takes precedence over `MESOS_PORT`.
        let sorted: BTreeMap<_, _> = environment.into_iter().collect();
        let mut variables = BTreeMap::new();
        for (variable, value) in sorted {
            let Some(name) = variable.strip_prefix(self.environment_prefix) else {
                continue;
            };
            let given = Given::new(name, Some(value));
            if names.contains_key(given.name.as_str()) {
                variables.insert(name.to_ascii_lowercase(), given);
            } else if let Some(flag) = similar(names, &given.name, MIN_VARIABLE_SIMILARITY) {
                warnings.push(format!(
                    "Ignoring the variable {variable}, which names no flag; did you mean '{flag}'?"
                ));
            }
        }
        variables.into_values().collect()
    }
}

/// Sorts what is given by flag. Adds what is unknown or given twice to `problems`.
fn by_flag(
    names: &Names,
    all: impl IntoIterator<Item = Result<Given, FlagError>>,
    problems: &mut Vec<Problem>,
) -> Source {
    let mut source = Source::new();
    for given in all {
        if let Err(error) = given.and_then(|given| add(&mut source, names, given)) {
            problems.push(error.into());
        }
    }
    source
}

fn add(source: &mut Source, names: &Names, mut given: Given) -> Result<(), FlagError> {
    let Some(flag) = names.get(given.name.as_str()) else {
        let name = given.name.clone();
        return Err(given.locate(match similar(names, &name, MIN_SIMILARITY) {
            Some(similar) => FlagError::Misspelled(name, similar),
            None => FlagError::Unknown(name),
        }));
    };
    if flag.is_repeatable
        && let Some(mut previous) = source.remove(flag.name)
    {
        given.earlier = std::mem::take(&mut previous.earlier);
        given.earlier.push(previous);
    }
    // `/etc/mesos-agent` is often a copy of `/etc/mesos-slave`, or a link to it.
    if let Some(other) = source.get(flag.name).filter(|it| !it.is_copy_of(&given)) {
        return Err(match (&other.file, &given.file) {
            (Some(one), Some(two)) => FlagError::TwoFiles(flag.name, one.clone(), two.clone()),
            _ => FlagError::Duplicate(given.name.clone(), other.name.clone()),
        });
    }
    source.insert(flag.name, given);
    Ok(())
}

fn similar(names: &Names, unknown: &str, min_similarity: f64) -> Option<&'static str> {
    names
        .keys()
        .map(|name| (strsim::normalized_damerau_levenshtein(name, unknown), *name))
        .filter(|(similarity, _)| *similarity >= min_similarity)
        .max_by(|(one, _), (other, _)| one.total_cmp(other))
        .map(|(_, name)| name)
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::time::Duration;

    use proptest::prelude::*;

    use super::super::Secret;
    use super::*;

    const FLAGS: &[Flag] = &[
        Flag::integer("port", "Port.").default("5050"),
        Flag::text("zk", "ZooKeeper.").secret(Secret::Credentials),
        Flag::text("secret", "A secret.").secret(Secret::All),
        Flag::duration("agent_ping_timeout", "Timeout.")
            .default("15secs")
            .deprecated(&["slave_ping_timeout"]),
        Flag::bool("hostname_lookup", "Look up.")
            .default("true")
            .aliases(&["lookup"]),
        Flag::bool("maybe", "No default."),
        Flag::path("work_dir", "Where.").aliases(&["dir"]),
        Flag::json("acls", "ACLs."),
        Flag::bytes("size", "Size."),
        Flag::path("webui_dir", "Built in.").with_support(Support::Needless),
        Flag::text("images", "No images.").with_support(Support::MissingFeature),
        Flag::text("registry", "No images.").with_support(Support::MissingFeature),
        Flag::text("hooks", "No hooks.").with_support(Support::MissingProtection),
    ];

    const PROGRAM: Program = Program {
        name: "mesos-master",
        version: "mesos 1.0",
        environment_prefix: "MESOS_",
        arguments: "",
        flags: &[FLAGS],
    };

    fn load(args: &[&str], environment: &[(&str, &str)]) -> Result<Loaded, FlagError> {
        let owned = |text: &&str| (*text).to_owned();
        PROGRAM.load(
            args.iter().map(owned),
            environment
                .iter()
                .map(|(name, value)| (owned(name), owned(value))),
        )
    }

    fn run(args: &[&str], environment: &[(&str, &str)]) -> Flags {
        match load(args, environment) {
            Ok(Loaded::Run(flags)) => flags,
            other => panic!("{other:?}"),
        }
    }

    fn error(args: &[&str]) -> String {
        load(args, &[]).unwrap_err().to_string()
    }

    #[test]
    fn arguments_take_precedence_over_the_environment_and_defaults() {
        let port = |args, environment| run(args, environment).get::<u16>("port").unwrap();
        assert_eq!(port(&[], &[]), 5050);
        assert_eq!(port(&[], &[("MESOS_port", "6000")]), 6000);
        assert_eq!(port(&["--port=6001"], &[("MESOS_port", "6000")]), 6001);
    }

    #[test]
    fn an_old_name_as_argument_takes_precedence_over_the_environment() {
        let flags = run(
            &["--slave_ping_timeout=1secs"],
            &[("MESOS_AGENT_PING_TIMEOUT", "2secs")],
        );
        let timeout: Duration = flags.get("agent_ping_timeout").unwrap();
        assert_eq!(timeout, Duration::from_secs(1));
        assert_eq!(flags.warnings().len(), 1);
        assert!(flags.warnings()[0].contains("'slave_ping_timeout'"));
    }

    #[test]
    fn environment_names_ignore_case_and_unknown_ones_are_skipped() {
        for name in ["MESOS_zk", "MESOS_ZK", "MESOS_Zk"] {
            let flags = run(&[], &[(name, "host:1"), ("MESOS_FOO", "1"), ("ZK", "no")]);
            assert_eq!(flags.get::<String>("zk").unwrap(), "host:1");
        }
        let flags = run(&[], &[("MESOS_zk", "lower"), ("MESOS_ZK", "upper")]);
        assert_eq!(flags.get::<String>("zk").unwrap(), "lower");
        let flags = run(&[], &[("MESOS_no-hostname_lookup", "")]);
        assert!(!flags.get::<bool>("hostname_lookup").unwrap());
    }

    #[test]
    fn booleans_can_be_negated_and_need_no_value() {
        for (arg, value) in [
            ("--hostname_lookup", true),
            ("--hostname_lookup=", true),
            ("--hostname_lookup=1", true),
            ("--HOSTNAME_LOOKUP=false", false),
            ("--no-hostname_lookup", false),
            ("--no-lookup", false),
        ] {
            assert_eq!(
                run(&[arg], &[]).get::<bool>("hostname_lookup").unwrap(),
                value,
                "{arg}"
            );
        }
        assert_eq!(run(&[], &[]).get::<Option<bool>>("maybe").unwrap(), None);
    }

    #[test]
    fn file_urls_are_read_except_for_paths() {
        let folder = tempfile::tempdir().unwrap();
        let path = |name: &str| folder.path().join(name).display().to_string();
        fs::write(path("zk"), "\nzk://u:p@a:1/m\n").unwrap();
        fs::write(path("acls"), "{\"a\": 1}").unwrap();
        let zk = format!("--zk=file://{}", path("zk"));
        let acls = format!("--acls={}", path("acls"));
        let flags = run(&[&zk, "--work_dir=file:///zk", &acls], &[]);
        assert_eq!(flags.get::<String>("zk").unwrap(), "zk://u:p@a:1/m");
        assert_eq!(flags.shown()["zk"], "zk://****@a:1/m");
        assert_eq!(flags.shown()["work_dir"], "file:///zk");
        assert_eq!(flags.shown()["acls"], "{\"a\":1}");
        assert_eq!(flags.warnings().len(), 1);
        assert!(
            error(&["--zk=file:///none"]).starts_with("Failed to load flag 'zk': Error reading")
        );
    }

    #[test]
    fn shown_values_are_sorted_and_hide_secrets() {
        let flags = run(&["--secret=x", "--dir=/w"], &[]);
        let shown: Vec<_> = flags
            .shown()
            .into_iter()
            .map(|(name, value)| format!("{name}={value}"))
            .collect();
        assert_eq!(
            shown,
            [
                "agent_ping_timeout=15secs",
                "dir=/w",
                "help=false",
                "hostname_lookup=true",
                "port=5050",
                "secret=****",
                "version=false",
            ]
        );
    }

    #[test]
    fn values_can_follow_their_flags() {
        let flags = run(
            &["--port", "6000", "--hostname_lookup", "a", "--zk", "b"],
            &[],
        );
        assert_eq!(flags.get::<u16>("port").unwrap(), 6000);
        assert_eq!(flags.get::<String>("zk").unwrap(), "b");
        assert_eq!(flags.rest(), ["a"]);
        assert_eq!(
            error(&["--zk", "--port=1"]),
            "Failed to load non-boolean flag 'zk': Missing value"
        );
        assert!(matches!(load(&["-h"], &[]), Ok(Loaded::Print(_))));
    }

    #[test]
    fn parsing_ends_at_two_dashes() {
        let flags = run(&["a", "--port=1", "--", "--port=2", "b"], &[]);
        assert_eq!(flags.get::<u16>("port").unwrap(), 1);
        assert_eq!(flags.rest(), ["a", "--", "--port=2", "b"]);
        assert!(!flags.is_rest_verbatim() && run(&["--", "a"], &[]).is_rest_verbatim());
    }

    #[test]
    fn errors_name_the_flag_and_the_problem() {
        for (args, text) in [
            (&["--foo=1"][..], "Failed to load unknown flag 'foo'"),
            (
                &["--prot=1"],
                "Failed to load unknown flag 'prot', did you mean 'port'?",
            ),
            (
                &["--workdir=/"],
                "Failed to load unknown flag 'workdir', did you mean 'work_dir'?",
            ),
            (
                &["--port=1", "--port=1"],
                "Flag 'port' is already loaded via name 'port'",
            ),
            (
                &["--work_dir=/", "--dir=/"],
                "Flag 'dir' is already loaded via name 'work_dir'",
            ),
            (
                &["--lookup", "--no-lookup"],
                "Flag 'lookup' is already loaded via name 'lookup'",
            ),
            (
                &["--zk"],
                "Failed to load non-boolean flag 'zk': Missing value",
            ),
            (
                &["--no-zk"],
                "Failed to load non-boolean flag 'zk' via 'no-zk'",
            ),
            (
                &["--no-lookup=1"],
                "Failed to load boolean flag 'lookup' via 'no-lookup' with value '1'",
            ),
            (
                &["--port=x"],
                "Failed to load flag 'port': Failed to load value 'x': Expecting a whole number",
            ),
            (
                &["--hostname_lookup=yes"],
                "Failed to load flag 'hostname_lookup': Failed to load value 'yes': \
                 Expecting a boolean (e.g., true or false)",
            ),
        ] {
            assert_eq!(error(args), text);
        }
        assert!(error(&["--agent_ping_timeout=5m"]).contains("Unknown duration unit 'm'"));
    }

    #[test]
    fn flags_without_effect_are_reported() {
        let flags = run(
            &["--webui_dir=/w", "--images=a", "--hooks="],
            &[("MESOS_REGISTRY", "b"), ("MESOS_WORKDIR", "/w")],
        );
        assert_eq!(flags.needless(), ["webui_dir"]);
        assert_eq!(
            flags.warnings(),
            [
                "Ignoring the variable MESOS_WORKDIR, which names no flag; did you mean 'work_dir'?",
                "Ignoring --images, --registry: No images."
            ]
        );
    }

    #[test]
    fn likely_mistakes_in_valid_values_cause_warnings() {
        for (arg, shown, words) in [
            ("--dir=\"/w\"", "\"/w\"", "remove the quotes"),
            ("--dir=~/w", "~/w", "only a shell expands it"),
            ("--dir=$HOME/w", "$HOME/w", "only a shell expands it"),
            (
                r#"--acls={"a":1,"a":2}"#,
                r#"{"a":2}"#,
                "'a' is there twice",
            ),
        ] {
            let flags = run(&[arg], &[]);
            assert!(flags.shown().values().any(|it| it == shown), "{arg}");
            assert!(
                matches!(flags.warnings(), [one] if one.contains(words)),
                "{arg}"
            );
        }
    }

    #[test]
    fn a_refusal_names_every_offending_setting() {
        let args = ["--foo", "--size=1", "--hooks=h"];
        let refusal = PROGRAM.load_all(args.map(str::to_owned), []);
        let text = refusal.unwrap_err().to_string();
        let expected = [
            "unknown flag 'foo'",
            "flag 'size'",
            "Flag 'hooks' with value 'h' is not supported: No hooks.",
        ];
        assert_eq!(text.lines().count(), expected.len(), "{text}");
        for (line, words) in text.lines().zip(expected) {
            assert!(line.contains(words), "{line}");
        }
    }

    #[test]
    fn required_flags_must_be_given() {
        const REQUIRED: &[Flag] = &[Flag::text("master", "Master.").required()];
        let program = Program {
            flags: &[REQUIRED],
            ..PROGRAM
        };
        let none: [(String, String); 0] = [];
        let error = program.load([], none.clone()).unwrap_err();
        assert_eq!(
            error.to_string(),
            "Flag 'master' is required, but it was not provided"
        );
        assert!(program.load(["--master=x".to_owned()], none).is_ok());
    }

    #[test]
    fn help_and_version_take_precedence_over_errors() {
        let Ok(Loaded::Print(help)) = load(&["--foo=1", "--help"], &[]) else {
            panic!()
        };
        assert!(
            help.starts_with("Usage: mesos-master [options]\n\n  --acls=VALUE"),
            "{help}"
        );
        assert!(help.contains("  --[no-]help "), "{help}");
        assert!(!help.contains("slave_ping_timeout"), "{help}");
        let Ok(Loaded::Print(version)) = load(&["--version"], &[]) else {
            panic!()
        };
        assert_eq!(version, "mesos 1.0\n");
        assert!(matches!(load(&["--no-help"], &[]), Ok(Loaded::Run(_))));
    }

    proptest! {
        #[test]
        fn any_argument_is_loaded_or_refused(args in prop::collection::vec("(--)?(no-)?[a-z=-]{0,9}é?", 0..5)) {
            let args: Vec<_> = args.iter().map(String::as_str).collect();
            let _ = load(&args, &[]);
        }
    }
}
