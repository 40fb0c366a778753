//! Writes exported contents to a new log.

use std::path::Path;

pub use crate::zookeeper::to_zookeeper;
use crate::{Contents, LogError, RedbLog, Subject};

/// Writes contents to the file in `work_dir`. Replaces existing ones only with `force`, and only while
/// no daemon uses the file.
///
/// # Errors
///
/// If the file must not be replaced, or can't be written. It is then unchanged.
pub fn to_work_dir<C: Contents>(work_dir: &Path, contents: C, force: bool) -> Result<(), LogError> {
    if force {
        return RedbLog::<C>::overwrite(work_dir, &contents.into_snapshot()?);
    }
    let review = |entries: &[Vec<u8>]| {
        let is_blank = || C::replay(contents.stamp(), entries).is_ok_and(|it| it.is_blank());
        if !(entries.is_empty() || is_blank()) {
            let (Subject { name, .. }, folder) = (C::SUBJECT, work_dir.display());
            return Err(LogError::Refused(format!(
                "There is a {name} in {folder}. To replace it, add --force"
            )));
        }
        contents.into_snapshot().map(Some)
    };
    RedbLog::<C>::open_and_review(work_dir, review).map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::example::Notes;
    use crate::export::from_path;

    #[test]
    fn a_file_is_only_replaced_by_force_and_without_a_daemon() {
        let folder = tempfile::tempdir().unwrap();
        let restore = |text, force| to_work_dir(folder.path(), Notes::new(text, 1), force);
        let text = || from_path::<Notes>(folder.path(), 0).unwrap().text;
        restore("first", false).unwrap();
        let error = restore("second", false).unwrap_err().to_string();
        assert!(error.contains("--force"), "{error}");
        let log = RedbLog::<Notes>::open(folder.path()).unwrap();
        let error = restore("second", true).unwrap_err().to_string();
        assert!(error.contains("a running master uses it"), "{error}");
        drop(log);
        assert_eq!(text(), "first");
        restore("second", true).unwrap();
        assert_eq!(text(), "second");
    }

    #[test]
    fn a_damaged_file_is_replaced_by_force() {
        let folder = tempfile::tempdir().unwrap();
        let restore = |text, force| to_work_dir(folder.path(), Notes::new(text, 1), force);
        restore("first", false).unwrap();
        let file = folder.path().join(Notes::SUBJECT.file);
        let whole = std::fs::read(&file).unwrap();
        for damaged in [&whole[..1000], &[7; 9000]] {
            std::fs::write(&file, damaged).unwrap();
            let error = restore("second", false).unwrap_err().to_string();
            assert!(error.contains("it is damaged"), "{error}");
            restore("second", true).unwrap();
            assert_eq!(from_path::<Notes>(folder.path(), 0).unwrap().text, "second");
        }
    }
}
