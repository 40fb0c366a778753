use super::*;

const TITLES: [&str; 6] = ["NAME", "STATE", "HOST", "CPUS", "MEMORY", "ID"];
const TASK: [&str; 6] = [
    "shop/checkout",
    "failing, next try in 8 s",
    "node1.example.org",
    "0.5",
    "512 MB",
    "0b8e5c1a-77d2-4f0e-9a41-6f3a9c2d1e4b",
];

fn task_table(limit: Option<usize>) -> String {
    Narrowing::default().format(TITLES, &[TASK.map(str::to_owned)], limit)
}

#[test]
fn columns_are_aligned() {
    let rows = [["a", "é1"], ["日本", "2"], ["long", ""]].map(|row| row.map(str::to_owned));
    assert_eq!(
        Narrowing::default().format(["ID", "X"], &rows, None),
        "ID    X\na     é1\n日本  2\nlong\n"
    );
}

#[test]
fn a_pipe_gets_all_and_a_wide_terminal_short_ids() {
    assert!(TASK.iter().all(|cell| task_table(None).contains(cell)));
    assert_eq!(
        task_table(Some(200)),
        task_table(None).replace(TASK[5], "…6f3a9c2d1e4b")
    );
}

#[test]
fn texts_wrap_before_columns_are_hidden() {
    assert_eq!(
        task_table(Some(80)),
        "NAME           STATE              HOST               CPUS  MEMORY  ID\n\
         shop/checkout  failing, next try  node1.example.org  0.5   512 MB  …6f3a9c2d1e4b\n\
         \x20              in 8 s\n"
    );
    assert_eq!(
        task_table(Some(56)),
        "NAME           STATE                     ID\n\
         shop/checkout  failing, next try in 8 s  …6f3a9c2d1e4b\n\
         No room for HOST, CPUS, MEMORY: `| cat` shows all.\n"
    );
}

#[test]
fn every_width_fits_and_names_are_cut_last() {
    for limit in 4..120 {
        let text = task_table(Some(limit));
        assert!(text.lines().all(|it| it.width() <= limit), "{text}");
        let is_whole = text.contains(TASK[0]) && text.contains("6f3a9c2d1e4b");
        assert_eq!(is_whole, limit >= 28, "{limit}:\n{text}");
    }
}

#[test]
fn a_table_can_name_the_columns_to_hide_and_to_cut() {
    let narrowing = Narrowing {
        hide_first: &["ID", "HOST"],
        cut: &["STATE"],
    };
    assert_eq!(
        narrowing.format(TITLES, &[TASK.map(str::to_owned)], Some(50)),
        "NAME           STATE                  CPUS  MEMORY\n\
         shop/checkout  failing, n…try in 8 s  0.5   512 MB\n\
         No room for HOST, ID: `| cat` shows all.\n"
    );
}

#[test]
fn ids_stay_if_a_name_repeats() {
    let narrowing = Narrowing {
        hide_first: &["ID", "HOST"],
        cut: &[],
    };
    let rows = [TASK, TASK].map(|row| row.map(str::to_owned));
    let text = narrowing.format(TITLES, &rows, Some(70));
    assert!(text.contains("No room for HOST:"), "{text}");
}

#[test]
fn a_cell_stays_one_line_of_plain_text() {
    let rows = [["a\nb\x1b[2J\r".to_owned(), "ü".to_owned()]];
    let text = Narrowing::default().format(["NAME", "STATE"], &rows, None);
    assert_eq!(text, "NAME      STATE\na b\u{fffd}[2J\u{fffd}  ü\n");
}
