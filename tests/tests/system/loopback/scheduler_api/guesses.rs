//! The command lines of Docker, kubectl and Nomad do the same here, or name our command.

use super::{ServiceCluster, assert_has};

/// Each guess with its exit status, and a part of its output.
const GUESSES: &[(&str, i32, &str)] = &[
    ("services", 0, "web "),
    ("jobs", 0, "web "),
    ("jobs list", 0, "web "),
    (
        "services --services=a.json --state=a",
        2,
        "`mesos state convert FILE`",
    ),
    ("service ls", 0, "web "),
    ("job status", 0, "web "),
    ("services --json", 0, "\"summary\""),
    ("job status web", 0, "version "),
    ("job run web.yaml", 2, "`mesos deploy FILE`"),
    ("scale web --replicas=2", 2, "`mesos scale NAME COUNT`"),
    ("status -o json", 2, "`--json`"),
    ("compose up", 1, "`mesos deploy FILE`"),
    ("rollout undo web", 1, "`mesos rollback NAME`"),
    ("cp web:a .", 1, "`mesos logs NAME --file=PATH`"),
    ("port-forward web 80", 1, "`mesos addresses NAME`"),
    ("stats", 1, "`mesos top`"),
    ("secret ls", 0, "CHANGED"),
    ("node ls", 0, "active"),
    ("agents list", 0, "active"),
    ("volumes list --json", 0, "["),
    ("secrets", 0, "CHANGED"),
    ("secret list --json", 0, "["),
    ("reservations ls", 0, "RESERVED"),
    ("ui --no-browser", 0, "http://127.0.0.1:"),
    ("status --jsno", 2, "'--json'"),
    ("run --at-mots=1 true", 1, "did you mean --at-most?"),
    ("run sleep 1 --detch", 1, "did you mean --detach?"),
    ("exec --usr=root web id", 2, "'--user'"),
    ("trace --imgae=a true", 2, "'--image'"),
    ("logs --tail 1 web", 0, ""),
    ("deploy --dry-run -f -", 0, "web: unchanged"),
    ("status --watch", 2, "`watch mesos status`"),
    ("run -d --name=trial true", 1, "give --detach"),
    ("run -it sh", 1, "There is no flag -it"),
    ("up", 1, "`mesos deploy FILE`"),
    ("apply -f web.yaml", 1, "`mesos deploy FILE`"),
    ("down", 1, "`mesos stop NAME`"),
    ("get pods", 1, "`mesos status`"),
    ("describe web", 1, "`mesos why NAME`"),
    ("service logs web", 2, "`mesos logs NAME`"),
    ("scale web=2", 2, "`mesos scale NAME COUNT`"),
    ("tasks", 0, "web@"),
    ("undrain host", 2, "`mesos reactivate HOST`"),
    ("secrets create a", 2, "`mesos secrets set NAME`"),
    ("secrets set a hunter2", 2, "from standard input"),
    ("deploy --dry-run --file -", 0, "web: unchanged"),
    ("deploy -dry-run web.yaml", 2, "Write --dry-run"),
    ("exec web --usr=root id", 1, "There is no flag --usr"),
    ("run --cpus=1 —mem=64 true", 2, "long dash"),
    ("rm web", 1, "`mesos remove NAME`"),
];

#[test]
fn a_guess_works_or_names_our_command_and_runs_nothing_wrong() {
    let (site, web) = (
        ServiceCluster::start(21_800),
        "service: web\ncommand: exec sleep 1000\n",
    );
    site.deploy(0, web);
    for (words, status, part) in GUESSES {
        let input = if words.starts_with("deploy") { web } else { "" };
        assert_has(&site.mesos(*status, words, input), part);
    }
    let listing = format!("services --master {}", site.cluster.address);
    assert_has(&site.mesos(0, &listing, ""), "web ");
    assert_eq!(site.mesos(0, "ps", "").lines().count(), 2);
}
