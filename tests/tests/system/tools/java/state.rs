//! Tests of `org.apache.mesos.state` with a real ZooKeeper server.

use actors::runtime::run;
use tests::zookeeper::ZooKeeperServer;
use zookeeper::{NodeKind, ZkError};

use super::calls::{Calls, connect};

/// The node of the variable `J_backup` with the value `{"name":"backup"}`, as Apache Mesos writes it:
/// the name, a UUID and the value are the fields 1 to 3 of a protobuf message.
const APACHE_NODE: &[u8] = b"\x0a\x08J_backup\
    \x12\x10\x9b\x1d\xeb\x4d\x3b\x7d\x4b\xad\x9b\xdd\x2b\x0d\x7b\x3d\xcb\x6d\
    \x1a\x11{\"name\":\"backup\"}";
/// The position of the UUID in that node.
const UUID: std::ops::Range<usize> = 12..28;

#[test]
fn variables_have_versions_for_new_and_old_classes() {
    // Frameworks that use the state often run beside an old server.
    let server = ZooKeeperServer::version_3_4();
    let folder = tempfile::tempdir().unwrap();
    let mut java = Calls::start("Variables", &server, folder.path());
    for (open, is_old) in [
        ("open /new/state", "false"),
        ("open /old/state/", "true"),
        ("log /logged", "false"),
    ] {
        java.expect(&[
            (&format!("old {is_old}"), is_old),
            (open, "open"),
            ("names", "[]"),
            ("fetch b", "''"),
            ("expunge b", "false"),
            ("store b one", "'one'"),
            // The variable that was fetched is outdated now.
            ("store b two", "null"),
            ("expunge b", "false"),
            ("fetch b", "'one'"),
            ("store b two", "'two'"),
            ("fetch a", "''"),
            ("store a three", "'three'"),
            ("names", "[a, b]"),
            ("fetch b", "'two'"),
            ("expunge b", "true"),
            ("expunge b", "false"),
            ("names", "[a]"),
        ]);
    }
    // A second state takes the log over. The first one's write fails, and then it takes the log back.
    java.expect(&[
        ("log /logged", "open"),
        ("names", "[a]"),
        ("fetch a", "'three'"),
        ("swap", "swapped"),
        ("store a lost", "null"),
        ("store a four", "'four'"),
        ("swap", "swapped"),
        ("expunge a", "false"),
        ("fetch a", "'four'"),
    ]);
    java.expect_exception("fill a 33554432", "ExecutionException", "exceed the limit");
    // The limit of a node doesn't apply.
    java.expect(&[("fill a 2000000", "2000000")]);
    java.end();
}

#[test]
fn nodes_have_the_format_of_apache_mesos() {
    let server = ZooKeeperServer::start();
    let folder = tempfile::tempdir().unwrap();
    let mut java = Calls::start("Variables", &server, folder.path());
    let session = connect(&server, "/chronos");
    for (path, data) in [("state", &b""[..]), ("state/J_backup", APACHE_NODE)] {
        run(session.create(path, data, NodeKind::Persistent)).unwrap();
    }
    let job = r#"{"name":"backup"}"#;
    java.expect(&[
        ("open /chronos/state", "open"),
        ("names", "[J_backup]"),
        ("fetch J_backup", &format!("'{job}'")),
        (&format!("store J_backup {job}"), &format!("'{job}'")),
    ]);
    let (mut data, _) = run(session.read("state/J_backup")).unwrap();
    assert_ne!(data[UUID], APACHE_NODE[UUID]);
    assert_eq!(data[UUID][6] >> 4, 4, "the version of the UUID");
    data[UUID].copy_from_slice(&APACHE_NODE[UUID]);
    assert_eq!(data, APACHE_NODE);

    // Chronos deletes nodes by itself. An empty value is written, too, since the field is required.
    for path in ["state/J_backup", "state"] {
        run(session.delete(path)).unwrap();
    }
    java.expect(&[("fetch J_backup", "''"), ("fill J_backup 0", "0")]);
    let (data, _) = run(session.read("state/J_backup")).unwrap();
    assert_eq!(data[UUID.end..], *b"\x1a\x00");

    java.expect(&[("fetch large", "''")]);
    java.expect_exception(
        "fill large 1048000",
        "ExecutionException",
        "exceed the limit",
    );
    java.expect(&[("fill large 1047500", "1047500"), ("open /chronos", "open")]);
    java.expect_exception("fetch state", "ExecutionException", "not a variable");
    for line in ["fetch /state", "fetch a//b"] {
        java.expect_exception(line, "ExecutionException", "Failed to fetch");
    }
    java.expect(&[("fetch no/parent", "''")]);
    java.expect_exception("store no/parent x", "ExecutionException", "doesn't exist");
    java.end();
}

#[test]
fn credentials_protect_variables_and_level_db_is_refused() {
    let server = ZooKeeperServer::start();
    let folder = tempfile::tempdir().unwrap();
    let mut java = Calls::start("Variables", &server, folder.path());
    let stranger = connect(&server, "/state");
    java.expect(&[
        ("open /state digest chronos:se/cr@t", "open"),
        ("fetch a", "''"),
        ("store a one", "'one'"),
        ("open /state digest chronos:wrong", "open"),
        ("fetch a", "'one'"),
    ]);
    java.expect_exception("store a two", "ExecutionException", "check the credentials");
    assert!(!java.process.printed().contains("chronos:"));
    let (_, version) = run(stranger.read("a")).unwrap();
    let written = run(stranger.write("a", b"", version));
    assert_eq!(written, Err(ZkError::NotAllowed));
    // The path existed before, so it is still open.
    run(stranger.create("b", b"", NodeKind::Persistent)).unwrap();

    java.expect_exception("open /state sasl x", "IllegalArgumentException", "'digest'");
    java.expect_exception("open state", "IllegalArgumentException", "begin with '/'");
    java.expect_exception(
        "leveldb",
        "UnsupportedOperationException",
        "Use ZooKeeperState",
    );
    java.end();
}

#[test]
fn operations_wait_for_zookeeper() {
    let mut server = ZooKeeperServer::start();
    let folder = tempfile::tempdir().unwrap();
    let mut java = Calls::start("Variables", &server, folder.path());
    java.expect(&[("open /state digest a:b", "open"), ("fetch a", "''")]);
    server.kill();
    java.expect_exception("begin a one", "TimeoutException", "within timeout");
    java.expect(&[("status", "false false false")]);
    java.process.wait_for_line("state waits for ZooKeeper");
    server.restart();
    java.expect(&[
        ("await", "'one'"),
        ("status", "false false true"),
        ("fetch a", "'one'"),
    ]);
    java.end();
}
