//! Compiles and starts the programs in `java`, with the classes of Apache Mesos 1.11.0.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use tests::Part;
use tests::process::program;

/// Options for a JVM that runs for seconds.
const QUICK_START: [&str; 2] = ["-XX:TieredStopAtLevel=1", "-Xshare:auto"];

/// Returns a file below `target`.
pub(crate) fn installed(name: &str) -> PathBuf {
    let path = program("mesos-master")
        .ancestors()
        .nth(2)
        .unwrap()
        .join(name);
    Part::Java.require_file(&path);
    path
}

/// Returns the path of Apache's classes.
pub(crate) fn mesos_jar() -> PathBuf {
    installed("mesos-1.11.0.jar")
}

/// Returns the class path of the programs, without Apache's classes. They are compiled once.
fn class_path() -> String {
    let (mesos, protobuf) = (mesos_jar(), installed("protobuf-java-3.5.0.jar"));
    Part::Java.require_file("javac");
    let sources = fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("java")).unwrap();
    let classes = program("mesos-master").with_file_name("java-classes");
    tests::once::in_this_run("java-classes", || {
        let compiled = Command::new("javac")
            .args(QUICK_START.map(|option| format!("-J{option}")))
            .args(["-nowarn", "-Xlint:-options", "-cp"])
            .arg(format!("{}:{}", mesos.display(), protobuf.display()))
            .arg("-d")
            .arg(&classes)
            .args(sources.map(|file| file.unwrap().path()))
            .status();
        assert!(compiled.unwrap().success());
    });
    format!("{}:{}", protobuf.display(), classes.display())
}

/// Returns the command that starts a program, in which the JVM checks the library.
pub(crate) fn java(class: &str) -> Command {
    java_with(&mesos_jar(), class)
}

/// Returns that command with another version of Apache's classes.
pub(crate) fn java_with(mesos: &Path, class: &str) -> Command {
    let class_path = format!("{}:{}", mesos.display(), class_path());
    let mut command = Command::new("java");
    command
        .env("MESOS_NATIVE_JAVA_LIBRARY", program("libmesos.so"))
        .env("LIBPROCESS_IP", "127.0.0.1")
        .args(QUICK_START)
        .args(["-Xcheck:jni", "-cp", &class_path, class]);
    command
}
