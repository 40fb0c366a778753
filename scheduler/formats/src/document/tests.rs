use serde_json::{Value, json};

use super::Document;

fn refusal(text: &str) -> String {
    let parsed = Document::parse(text.as_bytes());
    parsed.map(drop).unwrap_err().message
}

#[test]
fn json_has_its_values_lines_and_repeated_keys() {
    let text = "[\n\t{\"a\": -1,\n\"b\": [0.5\n,\nnull, true],\n\"a\": \"\\ud83d\\ude00\"}\n]";
    let document = Document::parse(text.as_bytes()).unwrap();
    assert_eq!(document.value, serde_json::from_str::<Value>(text).unwrap());
    let paths = ["", "(0)", "(0)/b(0)", "(0)/b(1)", "(0)/a", "(0)/other"];
    assert_eq!(
        paths.map(|it| document.line(it)),
        [1, 2, 3, 5, 6, 2].map(Some)
    );
    let warned = Vec::from_iter(document.warnings.iter().map(|it| it.path.as_str()));
    assert_eq!(warned, ["(0)/a"]);
    assert!(refusal("{} {}").contains("trailing characters"));
    assert!(refusal(&"[".repeat(100_000)).contains("recursion limit"));
}

#[test]
fn values_that_would_take_too_much_memory_are_refused() {
    let long_paths = format!("{{\"{}\":[{}0]}}", "k".repeat(8 << 20), "0,".repeat(100));
    for text in [format!("[{}0]", "{},".repeat(300_000)), long_paths] {
        assert!(refusal(&text).contains("too many values"));
    }
    let ahead = format!("- [[{}0]]", "0,".repeat(500_000));
    assert!(refusal(&ahead).contains("too many values in brackets"));
}

#[test]
fn a_document_has_at_most_as_many_definitions_as_a_scheduler() {
    let apps =
        |count| Value::from_iter((0..count).map(|n| json!({"id": format!("a{n}"), "cmd": "x"})));
    assert_eq!(crate::read(&apps(20_000)).unwrap().workloads.len(), 20_000);
    let mistakes = crate::read(&apps(20_001)).map(drop).unwrap_err();
    assert!(mistakes[0].message.contains("at most 20000 objects"));
    let groups = json!([{"id": "/", "apps": apps(20_000)}, {"id": "b", "cmd": "x"}]);
    let mistakes = crate::read(&groups).map(drop).unwrap_err();
    assert!(mistakes[0].message.contains("20000 services and jobs"));
}

#[test]
fn a_bracket_may_close_below_its_key() {
    let text = "a: [\n  \"b\"\n]\nc:\n  d: {\n    'e': 'f'\n  }\ng: |\n  {\n  }\n";
    let document = Document::parse(text.as_bytes()).unwrap();
    let expected = json!({"a": ["b"], "c": {"d": {"e": "f"}}, "g": "{\n}\n"});
    assert_eq!(document.value, expected);
}

#[test]
fn a_file_in_utf_16_reads_like_one_in_utf_8() {
    let units = "\u{feff}command: echo é\r\nmem: 1\r\n".encode_utf16();
    let bytes: Vec<u8> = units.flat_map(u16::to_le_bytes).collect();
    let document = Document::parse(&bytes).unwrap();
    assert_eq!(document.value, json!({"command": "echo é", "mem": "1"}));
}

#[test]
fn yaml_that_the_standard_forbids_is_refused_with_its_cause() {
    for (text, cause) in [
        ("command: [echo, >, file]", "'>'"),
        ("command: \"echo\na\"", "not indented"),
        ("command: echo \x1b[1m", "control character"),
    ] {
        let error = Document::parse(format!("job: a\n{text}").as_bytes()).unwrap_err();
        assert!(
            error.line == 2 && error.message.contains(cause),
            "{error:?}"
        );
    }
}

#[test]
fn documents_share_their_anchors_and_keep_their_lines() {
    let text = "---\na: &size 1\nb: |\n  text\n--- # next\n\nc: *size\n---\n";
    let document = Document::parse(text.as_bytes()).unwrap();
    assert_eq!(
        document.value,
        json!([{"a": "1", "b": "text\n"}, {"c": "1"}])
    );
    assert_eq!(document.line("(1)/c"), Some(7));
    let error = Document::parse(format!("{text}d: *other").as_bytes()).unwrap_err();
    assert_eq!(error.line, 9);
}
