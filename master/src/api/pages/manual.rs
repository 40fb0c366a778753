//! The manual, from the files that are installed beside the programs.

use std::path::{Component, Path, PathBuf};
use std::{env, fs};

use runtime::http::{Request, Response};
use webui::{ManualView, Viewer, links};

pub(super) const PATH: &str = "manual";

/// The manual's places, relative to the master's program: in a package, and in a checkout.
const FOLDERS: [&str; 2] = ["../share/doc/mesos/docs", "../../docs"];

const MISSING: &str = "# No such page\n\nThe manual has no such page, or its folder `share/doc/mesos` is not installed on this server.";

fn find(page: &Path) -> Option<PathBuf> {
    let is_plain = page
        .components()
        .all(|part| matches!(part, Component::Normal(_)));
    if !is_plain || !matches!(page.extension()?.to_str()?, "md" | "svg") {
        return None;
    }
    let program = env::current_exe().ok()?;
    let programs = program.parent()?;
    let mut files = FOLDERS
        .iter()
        .map(|folder| programs.join(folder).join(page));
    files.find(|file| file.is_file())
}

/// Reads and renders a page. Blocks.
pub(super) fn page(request: &Request, viewer: &Viewer) -> Response {
    let root = links::root(request.target(), request.header("x-forwarded-prefix"));
    let page = super::ids(request);
    if page.is_empty() {
        return Response::empty(302).with("Location", format!("{root}{PATH}/README.md"));
    }
    let content = find(Path::new(page)).and_then(|file| fs::read_to_string(file).ok());
    if let Some(picture) = content.clone().filter(|_| page.ends_with(".svg")) {
        return Response::of(200, "image/svg+xml", picture);
    }
    Response {
        status: if content.is_some() { 200 } else { 404 },
        ..Response::html(viewer.render(&ManualView {
            markdown: content.unwrap_or_else(|| MISSING.to_owned()),
            root,
        }))
    }
}
