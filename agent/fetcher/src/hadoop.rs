//! Fetching through Hadoop's client, which knows `hdfs://`, `s3a://` and whatever else a site has configured.

use std::io;
use std::path::{self, PathBuf};
use std::process::Command;

use crate::sandbox::Scratch;
use crate::tool::{self, Input};

/// Copies a file or a folder to the content of `scratch`.
pub(crate) fn copy(uri: &str, scratch: &Scratch<'_>) -> io::Result<()> {
    let program = match std::env::var_os("HADOOP_HOME").filter(|home| !home.is_empty()) {
        Some(home) => path::absolute(home)?.join("bin/hadoop"),
        None => PathBuf::from("hadoop"),
    };
    // Another task of the sandbox could put links into the folder's real path.
    let target = format!("/proc/self/cwd/{}", Scratch::CONTENT);
    let mut command = Command::new(program);
    command.args(["fs", "-copyToLocal", uri, &target]);
    let advice = "URIs other than http, https, ftp, ftps and file need Hadoop's client: install it on \
                  the agent's machine, and set --hadoop_home";
    let command = command.current_dir(scratch.path());
    tool::run(command, Input::Text(""), advice, |_| Ok(()))
}
