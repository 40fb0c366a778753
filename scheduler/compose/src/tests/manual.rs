use super::assert_has;
use crate::keys::{Effect, TABLE};

#[test]
fn the_manual_has_the_table_of_keys() {
    let mut table = String::new();
    for section in TABLE {
        let paths = section
            .paths
            .iter()
            .map(|it| match it.replace(".*", "").as_str() {
                "" => "the file".to_owned(),
                "services" => "a service".to_owned(),
                path => match path.strip_prefix("services.") {
                    Some(path) => format!("its `{path}`"),
                    None => format!("top-level `{path}`"),
                },
            });
        let mut place = paths.collect::<Vec<_>>().join(", ");
        for (keys, effect) in section.rows {
            let effect = match effect {
                Effect::Applies(note) => format!("applies | {note}"),
                Effect::Ignored(consequence) => format!("warning | {consequence}"),
                Effect::Refused(advice) => format!("refused | {advice}"),
            };
            table += &format!("| {place} | `{}` | {effect} |\n", keys.replace(' ', "`, `"));
            place.clear();
        }
    }
    let page = include_str!("../../../../docs/reference/compose-keys.md");
    assert!(
        page.contains(&format!("--- |\n{table}\n")),
        "the table must be:\n{table}"
    );
    assert_has(page, "| in | keys | effect | note |");
}
