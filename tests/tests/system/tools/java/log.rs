//! Tests of `org.apache.mesos.Log` with a real ZooKeeper server.

use std::fs;
use std::path::Path;

use actors::runtime::run;
use tests::zookeeper::ZooKeeperServer;
use zookeeper::NodeKind;

use super::calls::{Calls, connect};

const READ_FAILED: &str = "Log$OperationFailedException";
const WRITER_FAILED: &str = "Log$WriterFailedException";
const PROMISE_LOST: &str = "Exclusive write promise lost";

#[test]
fn a_log_has_one_writer_and_keeps_what_it_acknowledged() {
    let server = ZooKeeperServer::version_3_4();
    let folder = tempfile::tempdir().unwrap();
    let mut java = Calls::start("Logs", &server, folder.path());
    append_and_truncate(&mut java);
    replace_the_writer(&mut java);
    refuse_strangers(&mut java);
    refuse_to_begin_anew(&mut java, folder.path());

    let (head, _) = run(connect(&server, "/aurora").read("log")).unwrap();
    assert!(head.starts_with(br#"{"format":1,"#));
    let newer = connect(&server, "/newer");
    run(newer.create("log", br#"{"format":2}"#, NodeKind::Persistent)).unwrap();
    java.expect(&[("open newer /newer", "open"), ("elect newer", "made")]);
    java.expect_exception("append newer x", WRITER_FAILED, "a newer version");
    java.expect_exception("catchup newer", READ_FAILED, "a newer version");
    java.expect_exception("range newer", "RuntimeException", "a newer version");
    java.end();
    server.assert_knew_all_requests();
}

fn append_and_truncate(java: &mut Calls) {
    java.expect(&[
        ("open a /aurora", "open"),
        ("range a", "0..0"),
        ("replay a", "[]"),
        ("elect a", "made"),
        ("append a one", "1"),
        ("append a two", "2"),
        ("read a 0 2", "[1:one, 2:two]"),
        // Aurora's frames are a little larger than 512 KiB. A node has at most 1 MiB.
        ("fill a 524320", "3"),
        ("fill a 1100000", "4"),
        ("fill a 0", "5"),
        ("truncate a 3", "6"),
        ("truncate a 1", "7"),
        ("range a", "3..7"),
        ("read a 6 6", "[]"),
        ("replay a", "[3:524320B, 4:1100000B, 5:0B]"),
    ]);
    for (line, reason) in [
        ("read a 2 3", "Bad read range (truncated position)"),
        ("read a 7 8", "Bad read range (past end of log)"),
        ("read a 3 -1", "Bad read range (past end of log)"),
        ("read a 4 3", "Bad read range (to < from)"),
    ] {
        java.expect_exception(line, READ_FAILED, reason);
    }
    java.expect_exception("fill a 33554433", WRITER_FAILED, "exceed the limit");
    java.expect_exception("truncate a 9", WRITER_FAILED, "past the end");
    java.expect(&[("append a three", "8")]);
}

fn replace_the_writer(java: &mut Calls) {
    java.expect(&[
        // A reader leaves the writer alone.
        ("open b /aurora", "open"),
        ("replay b", "[3:524320B, 4:1100000B, 5:0B, 8:three]"),
        ("append a four", "9"),
        ("read b 9 9", "[9:four]"),
        ("truncate a 8", "10"),
        ("range b", "8..10"),
        ("elect b", "made"),
    ]);
    for line in ["append a lost", "truncate a 10"] {
        java.expect_exception(line, WRITER_FAILED, PROMISE_LOST);
    }
    java.expect(&[
        ("append b five", "11"),
        ("replay a", "[8:three, 9:four, 11:five]"),
        ("elect a", "made"),
        ("append a six", "12"),
        // The writer of b doesn't know yet.
        ("range b", "8..12"),
        ("catchup b", "12"),
        ("read b 11 12", "[11:five, 12:six]"),
    ]);
    java.expect_exception("read b 3 3", READ_FAILED, "truncated position");
    java.expect_exception("truncate b 12", WRITER_FAILED, PROMISE_LOST);
    java.expect(&[("truncate a 13", "13"), ("replay b", "[]")]);
}

fn refuse_strangers(java: &mut Calls) {
    java.expect(&[
        ("open owner /protected aurora:secret", "open"),
        ("elect owner", "made"),
        ("open stranger /protected aurora:wrong", "open"),
        ("elect stranger", "made"),
    ]);
    java.expect_exception("append stranger x", WRITER_FAILED, "not allowed");
    java.expect(&[("append owner one", "1"), ("replay owner", "[1:one]")]);
    java.expect_exception("catchup stranger", READ_FAILED, "not allowed");
    assert!(!java.process.printed().contains("aurora:"));
}

fn refuse_to_begin_anew(java: &mut Calls, folder: &Path) {
    java.expect_exception("replicas", "UnsupportedOperationException", "Use a constr");

    fs::create_dir(folder.join("apache")).unwrap();
    fs::write(folder.join("apache/CURRENT"), "MANIFEST-000002\n").unwrap();
    let words = "has the log of Apache Mesos";
    java.expect_exception("open apache /moved", "IllegalArgumentException", words);

    java.expect(&[("open a /emptied", "open"), ("elect a", "made")]);
    java.expect_exception("append a x", WRITER_FAILED, "has lost its data");
    fs::remove_dir_all(folder.join("a")).unwrap();
    java.expect(&[("elect a", "made"), ("append a restored", "1")]);
}

#[test]
fn a_timeout_or_a_lost_session_ends_a_writer_but_not_its_entries() {
    let mut server = ZooKeeperServer::start();
    let folder = tempfile::tempdir().unwrap();
    let (mut java, mut state) = (
        Calls::start("Logs", &server, folder.path()),
        Calls::start("Variables", &server, folder.path()),
    );
    state.expect(&[
        ("log /state", "open"),
        ("fetch a", "''"),
        ("store a one", "'one'"),
        ("fetch a", "'one'"),
    ]);
    for name in ["hasty", "patient"] {
        java.expect(&[
            (&format!("open {name} /{name}"), "open"),
            (&format!("elect {name}"), "made"),
            (&format!("append {name} one"), "1"),
        ]);
    }
    java.expect(&[("catchup patient", "1")]);
    server.kill();

    state.expect_exception("begin a two", "TimeoutException", "within timeout");
    java.expect(&[("timeout 1", "1"), ("open late /patient", "open")]);
    for (line, name) in [
        ("append hasty lost", "append"),
        ("catchup hasty", "catchup"),
        ("read late 1 1", "read"),
    ] {
        let words = format!("Timed out while attempting to {name}");
        java.expect_exception(line, "TimeoutException", &words);
    }
    java.expect(&[("elect late", "made"), ("timeout 60000", "60000")]);
    for line in ["append hasty lost", "append late lost"] {
        java.expect_exception(line, WRITER_FAILED, PROMISE_LOST);
    }
    java.expect(&[("replay patient", "[1:one]")]);
    java.expect_exception("append patient lost", WRITER_FAILED, "has expired");
    state.process.wait_for_line("state waits for ZooKeeper");

    server.restart();
    for name in ["hasty", "patient"] {
        java.expect(&[
            (&format!("catchup {name}"), "1"),
            (&format!("elect {name}"), "made"),
            (&format!("append {name} two"), "2"),
            (&format!("replay {name}"), "[1:one, 2:two]"),
        ]);
    }
    // A state takes the log over again by itself.
    state.expect(&[
        ("await", "'two'"),
        ("log /state", "open"),
        ("fetch a", "'two'"),
    ]);
    java.end();
    state.end();
}
