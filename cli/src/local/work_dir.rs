//! The cluster's folder, and its move from `/tmp`, where releases before 1.16 kept it.

use std::fs::{self, DirBuilder, File};
use std::io;
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _, symlink};
use std::path::{self, Path, PathBuf};
use std::process::Command;

use client::local_cluster::state_folder;
use rustix::process::geteuid;

use super::{Problem, load, say};

const NO_HOME: &str = "This user has no home for the cluster's files. Choose a folder with --work_dir, or set XDG_STATE_HOME.";

/// Returns the folder that the user has named or else the default one, and creates it.
pub(super) async fn prepare(named: Option<PathBuf>) -> Result<PathBuf, Problem> {
    let folder = match named {
        Some(named) => path::absolute(named)?,
        None => {
            let folder = state_folder().ok_or(NO_HOME)?.join("work");
            move_former(&folder).await?;
            folder
        }
    };
    create(&folder)?;
    Ok(folder)
}

/// Creates a folder that other users can't read. Root's tasks can have other users, who must reach their sandboxes.
fn create(folder: &Path) -> Result<(), Problem> {
    let mode = if geteuid().is_root() { 0o711 } else { 0o700 };
    let created = DirBuilder::new().recursive(true).mode(mode).create(folder);
    created.map_err(|error| {
        let folder = folder.display();
        format!("cannot create '{folder}': {error}. Choose a folder of your own with --work_dir")
            .into()
    })
}

/// Returns the user's cluster in `/tmp`, if there is one. Anybody can create folders and links of these names.
fn former_folder() -> Option<PathBuf> {
    let user = geteuid().as_raw();
    let is_own = |folder: &Path| {
        fs::symlink_metadata(folder).is_ok_and(|found| found.is_dir() && found.uid() == user)
    };
    let candidates = [
        PathBuf::from("/tmp/mesos/work"),
        PathBuf::from(format!("/tmp/mesos-{user}/work")),
    ];
    candidates
        .into_iter()
        .find(|folder| folder.join("agents").ancestors().take(3).all(is_own))
}

/// Moves the user's cluster from `/tmp` to `folder`, unless a cluster is there already.
async fn move_former(folder: &Path) -> Result<(), Problem> {
    let Some(former) = former_folder() else {
        return Ok(());
    };
    let shown = former.display();
    if folder.exists() {
        say(&format!(
            "{shown} holds another cluster of yours, which a reboot may delete. --work_dir={shown} starts that one."
        ));
        return Ok(());
    }
    let moved = async {
        for agent in subfolders(&former.join("agents")) {
            end_tasks(&agent).await?;
            make_links_relative(&agent)?;
        }
        say(&format!("Moving your cluster from {shown} …"));
        create(folder.parent().unwrap_or(folder))?;
        Ok::<_, Problem>(move_folder(&former, folder)?)
    };
    moved.await.map_err(|error| {
        format!("Can't move your cluster from {shown}: {error}\nIf it still runs, end it first. To leave it there, give --work_dir={shown}.")
            .into()
    })
}

/// Ends the tasks of the agents that an earlier start had beyond this `count`, and names those that have volumes.
pub(super) async fn leave_out_agents(work_dir: &Path, count: u16) -> Result<(), Problem> {
    for number in count.saturating_add(1)..u16::MAX {
        let folder = work_dir.join("agents").join(number.to_string());
        if !folder.exists() {
            break;
        }
        if fs::read_dir(folder.join("run")).is_ok_and(|mut containers| containers.next().is_some())
        {
            end_tasks(&folder).await?;
        }
        let roles = subfolders(&folder.join("volumes/roles"));
        if roles.iter().any(|role| !subfolders(role).is_empty()) {
            say(&format!(
                "Agent {number} has volumes, whose services wait until you give --num_agents={number}."
            ));
        }
    }
    Ok(())
}

/// Ends the tasks that a killed cluster has left, with their mounts. Fails if the cluster still runs.
async fn end_tasks(agent_dir: &Path) -> Result<(), Problem> {
    let mut set = vec![
        "--ip=127.0.0.1".to_owned(),
        "--master=127.0.0.1:5050".to_owned(),
        format!("--work_dir={}", agent_dir.display()),
    ];
    if geteuid().is_root() {
        set.push("--image_providers=docker".to_owned());
    }
    let flags = load(&agent::PROGRAM, &[], set)?;
    agent::end_containers(&agent::read_options(&flags, |_| None)?).await?;
    Ok(())
}

/// Makes each link `slaves/ID/frameworks/ID/executors/ID/runs/latest` independent of the folder's place.
fn make_links_relative(agent_dir: &Path) -> io::Result<()> {
    let mut folders = vec![agent_dir.to_owned()];
    for level in ["slaves", "frameworks", "executors"] {
        folders = (folders.iter())
            .flat_map(|folder| subfolders(&folder.join(level)))
            .collect();
    }
    for link in folders.iter().map(|executor| executor.join("runs/latest")) {
        let Ok(target) = fs::read_link(&link) else {
            continue;
        };
        let draft = link.with_extension("new");
        let _ = fs::remove_file(&draft);
        symlink(target.file_name().unwrap_or_default(), &draft)?;
        fs::rename(draft, link)?;
    }
    Ok(())
}

fn subfolders(folder: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    entries
        .filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()))
        .map(|entry| entry.path())
        .collect()
}

/// Moves a folder. After a crash at any moment, `to` is either whole or absent, and then `from` is whole.
fn move_folder(from: &Path, to: &Path) -> io::Result<()> {
    match fs::rename(from, to) {
        Err(error) if error.kind() == io::ErrorKind::CrossesDevices => {}
        renamed => return renamed,
    }
    let draft = to.with_extension("incomplete");
    remove(&draft)?;
    // `cp` keeps owners, holes, hard links, devices and the extended attributes of image layers.
    if !(Command::new("cp").arg("-a").args([from, &draft]).status()?).success() {
        remove(&draft)?;
        return Err(io::Error::other("cannot copy the cluster's files"));
    }
    let filesystem = File::open(&draft)?;
    rustix::fs::syncfs(&filesystem)?;
    fs::rename(draft, to)?;
    rustix::fs::syncfs(&filesystem)?;
    if let Err(error) = remove(from) {
        say(&format!("The former files remain: {error}"));
    }
    Ok(())
}

/// Removes a folder, also where a task has left one without write permission.
fn remove(folder: &Path) -> io::Result<()> {
    agent::remove_tree(folder).map_err(io::Error::other)
}
