//! Keeps the copies of a detached batch from replacing those of an earlier batch with the same name.

use std::fs;
use std::io;
use std::path::Path;

use scheduler_batch::api::BatchId;

use super::Folder;
use super::table::{FILE, is_command_of};
use crate::program::caution;

impl Folder {
    /// Notes that the files of the commands `NAME-1`, `NAME-2` … are of this batch. Those of another one move to a subfolder.
    ///
    /// # Errors
    ///
    /// If the folder can't be changed.
    pub fn claim(&self, name: &str, batch: BatchId) -> Result<(), String> {
        let mark = self.path.join(format!(".{name}.batch"));
        let earlier = fs::read_to_string(&mark).ok();
        let earlier = earlier.and_then(|it| it.trim().parse::<BatchId>().ok());
        if earlier == Some(batch) {
            return Ok(());
        }
        let unwritable = |error| format!("Can't write in '{}': {error}", self.path.display());
        if let Some(earlier) = earlier {
            let target = self.path.join(format!("earlier-{name}-{earlier}"));
            self.move_copies(name, &target).map_err(unwritable)?;
            caution(&format!(
                "the files of an earlier batch '{name}' are now in '{}'",
                target.display()
            ));
        }
        fs::write(mark, format!("{batch}\n")).map_err(unwritable)
    }

    fn move_copies(&self, name: &str, target: &Path) -> io::Result<()> {
        fs::create_dir_all(target)?;
        for entry in fs::read_dir(&self.path)? {
            let (file, path) = entry.map(|it| (it.file_name(), it.path()))?;
            let command = path.file_stem().unwrap_or_default().to_string_lossy();
            if file == FILE {
                // It may also list other batches.
                fs::copy(&path, target.join(file))?;
            } else if is_command_of(name, &command) && path != target {
                fs::rename(&path, target.join(file))?;
            }
        }
        Ok(())
    }
}
