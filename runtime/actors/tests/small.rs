//! Keeps the small runtime small, and checks that it serves a port by itself.

use std::fs;
use std::path::Path;

use runtime_actors::{Node, NodeConfig};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

/// Maximum number of lines of code in this crate and the wire together.
const MAX_LINES: usize = 5000;

/// The folders of this crate and of the wire, each with all its dependencies.
const CRATES: [(&str, &str); 2] = [
    (
        ".",
        "runtime-wire actix actix-rt bytes indexmap rand rustix serde thiserror tokio tracing uuid",
    ),
    (
        "../wire",
        "bytes httparse memchr prost rmp-serde serde serde_json thiserror",
    ),
];

/// Counts the lines below `path`, without empty lines, comments and tests.
fn lines_of_code(path: &Path) -> std::io::Result<usize> {
    if path.is_dir() {
        return fs::read_dir(path)?
            .map(|entry| lines_of_code(&entry?.path()))
            .sum();
    }
    if path.ends_with("tests.rs") {
        return Ok(0);
    }
    let text = fs::read_to_string(path)?;
    let code = text.split("#[cfg(test)]\nmod tests {").next();
    let lines = code.unwrap_or_default().lines().map(str::trim);
    Ok(lines
        .filter(|it| !it.is_empty() && !it.starts_with("//"))
        .count())
}

#[test]
fn the_code_is_short() {
    let here = Path::new(env!("CARGO_MANIFEST_DIR"));
    let lines = CRATES.map(|(folder, _)| lines_of_code(&here.join(folder).join("src")).unwrap());
    println!("lines of code: {lines:?}");
    assert!(!lines.contains(&0), "the sources are not here");
    assert!(
        lines.iter().sum::<usize>() <= MAX_LINES,
        "move what actors can do without to the crate `runtime`"
    );
}

#[test]
fn the_dependencies_are_few() {
    for (folder, expected) in CRATES {
        let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join(folder);
        let manifest = fs::read_to_string(folder.join("Cargo.toml")).unwrap();
        let tables = manifest.split("\n[").filter_map(|it| it.split_once("]\n"));
        let found: Vec<_> = tables
            .filter(|(name, _)| name.contains("dependencies") && *name != "dev-dependencies")
            .flat_map(|(_, table)| table.lines())
            .filter_map(|line| line.split(['.', ' ']).next())
            .collect();
        assert_eq!(found.join(" "), expected);
    }
}

#[test]
fn a_request_that_is_no_message_is_refused() {
    runtime_actors::run(async {
        let node = Node::start(NodeConfig::new(([127, 0, 0, 1], 0).into())).unwrap();
        let mut socket = TcpStream::connect(node.address()).await.unwrap();
        socket
            .write_all(b"GET /help HTTP/1.1\r\nHost: a\r\n\r\n")
            .await
            .unwrap();
        let mut response = String::new();
        socket.read_to_string(&mut response).await.unwrap();
        assert!(response.starts_with("HTTP/1.1 404 "), "{response}");
        assert!(response.ends_with("only takes messages.\n"), "{response}");
    });
}
