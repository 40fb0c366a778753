//! Tests of the image store together with the fetcher.

mod faults;
mod pruning;

use std::fs;
use std::path::PathBuf;

use rustix::mount::{MountFlags, UnmountFlags};

/// A mounted file system. Dropping it unmounts it.
pub(crate) struct Mount(pub(crate) PathBuf);

impl Mount {
    pub(crate) fn new(path: PathBuf, kind: &str, options: &str) -> Self {
        fs::create_dir_all(&path).unwrap();
        let options = std::ffi::CString::new(options).unwrap();
        rustix::mount::mount(kind, &path, kind, MountFlags::empty(), options.as_c_str()).unwrap();
        Self(path)
    }
}

impl Drop for Mount {
    fn drop(&mut self) {
        let _ = rustix::mount::unmount(&self.0, UnmountFlags::DETACH);
    }
}
