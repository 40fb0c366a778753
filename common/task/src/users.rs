//! Creates the Unix users that keep the tasks of different owners apart.

use std::io;
use std::process::Command;

/// Creates a user without a home or a shell, and its group. Blocks.
///
/// # Errors
///
/// If `groupadd` or `useradd` fails, as when the name or the ID is taken.
pub fn create(name: &str, id: u32) -> io::Result<()> {
    let id = id.to_string();
    let run = |program: &str, options: &[&str]| {
        let failed = |reason: &str| {
            io::Error::other(format!(
                "Can't create the user {name} with {program}: {reason}"
            ))
        };
        let output = Command::new(program).args(options).arg(name).output();
        let output = output.map_err(|error| failed(&error.to_string()))?;
        let complaint = || failed(String::from_utf8_lossy(&output.stderr).trim());
        output.status.success().then_some(()).ok_or_else(complaint)
    };
    // An earlier attempt may have left the group.
    run("groupadd", &["--force", "--gid", &id])?;
    let unusable = [
        "--no-create-home",
        "--home-dir=/nonexistent",
        "--shell=/usr/sbin/nologin",
    ];
    run(
        "useradd",
        &[&["--system", "--uid", &id, "--gid", name], &unusable[..]].concat(),
    )
}
