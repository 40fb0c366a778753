use super::{Case, assert_has};

#[test]
fn all_refusals_come_at_once_with_file_line_and_key() {
    let case = Case::new(
        "services:
  a:
    build: .
    privileged: true
    cap_add: [CHOWN, NET_ADMIN]
    volumes: ['/var/run/docker.sock:/var/run/docker.sock']
  b:
    image: b
    network_mode: host
    enviroment: {A: b}
    depends_on: [c]
  unused: {image: c, privileged: true, profiles: [p]}",
    );
    let mistakes = case.mistakes();
    let starts = [
        "compose.yaml:3: services.a.build is not supported without `image`",
        "compose.yaml:4: services.a.privileged is not supported",
        "compose.yaml:5: services.a.cap_add[1] is not supported",
        "compose.yaml:6: services.a.volumes[0] is Docker's socket",
        "compose.yaml:9: services.b.network_mode is not supported",
        "compose.yaml:10: services.b.enviroment is no key of Compose here: did you mean 'environment'?",
        "compose.yaml:11: services.b.depends_on[0] names no service",
    ];
    assert_eq!(mistakes.lines().count(), starts.len(), "{mistakes}");
    for (line, start) in mistakes.lines().zip(starts) {
        assert!(line.starts_with(start), "{line}");
    }
}

#[test]
fn a_mistake_has_the_place_of_its_anchor_or_its_later_file() {
    let mut case =
        Case::new("x-a: &a\n  image: a\n  mem_limit: lots\nservices:\n  a: *a\n  b: {<<: *a}")
            .with("more.yaml", "services:\n  a:\n    ports: [x]");
    case.options.paths.push("more.yaml".into());
    let mistakes = case.mistakes();
    assert_has(
        &mistakes,
        "compose.yaml:3: services.a.mem_limit must be a size",
    );
    assert_has(&mistakes, "more.yaml:3: services.a.ports[0] must be");
    assert_eq!(mistakes.lines().count(), 2, "{mistakes}");
}

#[test]
fn a_required_variable_gives_its_authors_message() {
    let mistakes = Case::web("user: '${NAME:?choose a name}'")
        .with(".env", "NAME=")
        .mistakes();
    assert_eq!(
        mistakes,
        "compose.yaml:2: services.web.user needs the variable NAME: choose a name"
    );
}

#[test]
fn line_ends_a_byte_order_mark_and_a_version_change_nothing() {
    let compose =
        "services:\n  web:\n    image: $A\n    env_file: .env\n    command: |\n      a\n      b\n";
    let env = "A=a\nB='b\nc'\n";
    let windows = |text: &str| format!("\u{feff}{}", text.replace('\n', "\r\n"));
    let other =
        Case::new(&windows(&format!("version: '2.4'\n{compose}"))).with(".env", &windows(env));
    assert_eq!(
        other.definition("web"),
        Case::new(compose).with(".env", env).definition("web")
    );
    assert_eq!(other.warnings(), "");
}

#[test]
fn cycles_are_refused_with_their_line() {
    let services = "services:\n  a: {image: a, depends_on: [b]}\n  b: {image: a, depends_on: [c]}\n  c: {image: a, links: [b]}";
    assert_has(
        &Case::new(services).mistakes(),
        "compose.yaml:4: services.c.links[0] closes a cycle, b -> c -> b",
    );
    assert_has(
        &Case::web("extends: web").mistakes(),
        "compose.yaml:2: services.web.extends leads in a cycle",
    );
    assert_has(
        &Case::new("include: [compose.yaml, compose.yaml]").mistakes(),
        "compose.yaml:1: include[0] leads in a cycle",
    );
    assert_has(
        &Case::new("services: &a {web: *a}").mistakes(),
        "compose.yaml:1: an alias can't be inside",
    );
}

#[test]
fn whatever_explodes_meets_a_stated_limit() {
    let levels =
        |line: fn(u32, u32) -> String| (1..30).map(|it| line(it, it - 1)).collect::<String>();
    let anchors =
        levels(|own, below| format!("x-{own}: &a{own} [*a{below}, *a{below}, *a{below}]\n"));
    assert_has(
        &Case::new(&format!("x-0: &a0 a\n{anchors}services: {{}}")).mistakes(),
        "more than 100000 values",
    );
    let doubled = levels(|own, below| format!("A{own}=$A{below}$A{below}$A{below}\n"));
    assert_has(
        &Case::web("")
            .with(".env", &format!("A0=aaaaaaaa\n{doubled}"))
            .mistakes(),
        "larger than 32 MB",
    );
    let nested = format!("user: '{}{}'", "${A:-".repeat(100), "}".repeat(100));
    assert_has(&Case::web(&nested).mistakes(), "more than 32 defaults");
    assert_has(
        &Case::web("ports: ['1-65535:1-65535']").mistakes(),
        "more than 256 ports",
    );
}

#[test]
fn a_mistake_in_an_env_file_is_shown_without_its_value() {
    let case = Case::web("env_file: bad.env").with("bad.env", "B='hunter2");
    assert!(!case.mistakes().contains("hunter2"), "{}", case.mistakes());
}

#[test]
fn a_refusal_of_the_scheduler_gets_the_place() {
    let case = Case::new(
        "services:\n  web:\n    image: a\n    ports:\n      - 9000:90\n      - $P:80\n    volumes: ['$DIR/a:/a:ro']",
    );
    let origins = case
        .with(".env", "P=443\nDIR=/srv/Hunter2/")
        .translation()
        .origins;
    assert_eq!(
        origins.describe("/(0)/ports(1)/publish", "is taken"),
        "compose.yaml:5: services.web.ports[0] publish is taken"
    );
    assert_eq!(
        origins.describe("(0)/volumes(0)", "has '/srv/hunter2/a'"),
        "compose.yaml:7: services.web.volumes[0] has '/srv/hunter2/a'"
    );
    assert_eq!(
        origins.describe(
            "(0)/ports(0)",
            "is refused: no right for 'port:443', which 'team/shop/web' needs"
        ),
        "compose.yaml:6: services.web.ports[1] is refused: no right for 'port:443', which 'team/shop/web' needs"
    );
}
