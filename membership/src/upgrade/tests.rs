use super::*;

const RULES: &str = include_str!("../acls.json");

/// Upgrades one file twice, beside other files of the operator. An empty text stands for no file. Returns its content,
/// and whether a conflict was reported.
fn upgrade(
    name: &str,
    [former, present, recommended]: [&str; 3],
    others: &[(&str, &str)],
) -> (String, bool) {
    let etc = tempfile::tempdir().unwrap();
    let path = etc.path().join(name);
    for (name, text) in others
        .iter()
        .chain(&[(name, present)])
        .filter(|it| !it.1.is_empty())
    {
        File::public(etc.path().join(name), *text).write().unwrap();
    }
    let [former, recommended] = [former, recommended].map(|text| -> Contents {
        let file = (path.clone(), File::public(&path, text).content);
        (!text.is_empty()).then_some(file).into_iter().collect()
    });
    let [first, second] = [(); 2].map(|()| {
        let changes = update_files(&former, &recommended).unwrap();
        let content = fs::read_to_string(&path).unwrap_or_default();
        (
            content.trim().to_owned(),
            changes.concat().contains(".recommended"),
        )
    });
    assert_eq!(first, second, "a repetition has another result");
    first
}

#[test]
fn a_flag_follows_the_recommendation_unless_the_operator_has_changed_it() {
    for (texts, content, is_conflict) in [
        (["1", "1", "2"], "2", false),
        (["1", "\u{feff}1\r\n", "2"], "2", false),
        (["", "", "2"], "2", false),
        (["1", "1", ""], "", false),
        (["1", "9", "1"], "9", false),
        (["1", "", "1"], "", false),
        (["1", "9", "2"], "9", true),
        (["1", "", "2"], "", true),
        (["", "9", "2"], "9", true),
        (["1", "9", ""], "9", true),
    ] {
        let found = upgrade("mesos-agent/limit", texts, &[]);
        assert_eq!(found, (content.to_owned(), is_conflict), "{texts:?}");
    }
}

#[test]
fn a_new_flag_yields_to_the_operators_other_places() {
    for (other, is_conflict) in [
        (("mesos-slave/limit", "9"), true),
        (("mesos-agent/?no-limit", "\n"), true),
        (("default/mesos", "export MESOS_LIMIT=9"), true),
        (("default/mesos-slave", "MESOS_limit=9"), true),
        (
            (
                "systemd/system/mesos-agent.service.d/a.conf",
                "Environment=MESOS_LIMIT=9",
            ),
            true,
        ),
        (("default/mesos-agent", "# MESOS_LIMIT=9"), false),
        (("default/mesos-master", "MESOS_LIMIT=9"), false),
        (("mesos-master/limit", "9"), false),
    ] {
        let (content, is_reported) = upgrade("mesos-agent/limit", ["", "", "2"], &[other]);
        assert_eq!(
            [content.is_empty(), is_reported],
            [is_conflict; 2],
            "{other:?}"
        );
    }
}

#[test]
fn isolators_merge_one_by_one() {
    let merged = |present| {
        upgrade(
            "mesos-agent/isolation",
            ["a,b,old", present, "a,b,new"],
            &[],
        )
    };
    assert_eq!(merged("a,old, gpu"), ("a,gpu,new".to_owned(), false));
    assert_eq!(merged("a # ours"), ("a # ours".to_owned(), true));
}

#[test]
fn rules_merge_unless_both_add_the_same_action() {
    let rule = RULES
        .lines()
        .find(|it| it.contains("run_privileged_tasks"))
        .unwrap();
    let former = RULES.replace(&format!("{rule}\n"), "");
    let edit = |text: &str| text.replacen(r#""reader""#, r#""reader", /* ours */ "audit""#, 1);
    let merged = |present: &str| upgrade("mesos/acls.json", [&former, present, RULES], &[]);
    assert_eq!(
        merged(&edit(&former)),
        (edit(RULES).trim().to_owned(), false)
    );

    let with_own_rule = former.replacen("{\n", &format!("{{\n{rule}\n"), 1);
    assert_eq!(
        merged(&with_own_rule),
        (with_own_rule.trim().to_owned(), true)
    );
}

#[test]
fn a_new_line_never_overrides_one_of_the_operator() {
    let merged = |present| {
        upgrade(
            "mesos/zookeeper/zoo.cfg",
            ["a=1\nb=1", present, "a=1\nb=1\nc=1"],
            &[],
        )
    };
    assert_eq!(merged("a=9\nb=1"), ("a=9\nb=1\nc=1".to_owned(), false));
    assert_eq!(merged("c=9\na=1\nb=1"), ("c=9\na=1\nb=1".to_owned(), true));
}

#[test]
fn the_files_of_1_12_are_those_in_its_fixture() {
    for (number, count) in [(1, 52), (4, 19)] {
        let root = tempfile::tempdir().unwrap();
        let fixture = format!("../tests/releases/e5749981/cluster/{number}.tar.gz");
        let mut tar = std::process::Command::new("tar");
        crate::services::run(
            tar.args(["-xf", &fixture, "-C"])
                .arg(root.path())
                .arg("etc"),
        )
        .unwrap();
        let machine = store::read(&root.path().join("etc/mesos/cluster/machine.json"), 1);
        let files = recommended_by_1_12(&machine.unwrap().unwrap()).unwrap();
        assert_eq!(files.len(), count);
        for (path, content) in files {
            let path = root.path().join(path.strip_prefix("/").unwrap());
            assert_eq!(fs::read_to_string(path).unwrap(), content);
        }
    }
}
