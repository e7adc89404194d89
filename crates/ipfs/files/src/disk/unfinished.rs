//! Unfinished files and directories, which are removed unless they get their final name.

use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};
use std::{fs, process};

/// The temporary path of an unfinished file or directory. Dropping the value removes what hasn't been renamed by then.
#[derive(Debug)]
pub struct UnfinishedPath {
    path: PathBuf,
}

impl UnfinishedPath {
    /// Chooses a temporary path in the same directory as `target`, without creating anything.
    #[must_use]
    pub fn beside(target: &Path) -> Self {
        Self { path: unfinished(target) }
    }

    /// The temporary path to write to.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.path
    }
}

impl Drop for UnfinishedPath {
    fn drop(&mut self) {
        let _renamed_or_left = fs::remove_file(&self.path).or_else(|_| fs::remove_dir_all(&self.path));
    }
}

/// The name of an unfinished copy of `path`, in the same directory so that a rename can replace `path` atomically.
///
/// The time is part of the name, because process ids repeat: in containers most processes have the same id.
fn unfinished(path: &Path) -> PathBuf {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    let end = format!(".{}-{:x}.part", process::id(), now.as_nanos());
    let mut name = path.file_name().unwrap_or_default().to_owned();
    if name.len() + end.len() > NAME_MAX {
        name = "unfinished".into();
    }
    name.push(end);
    path.with_file_name(name)
}

/// The maximum length of a file name on Linux, in bytes.
const NAME_MAX: usize = 255;

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::unfinished;

    #[test]
    fn the_name_fits_and_stays_in_the_directory() {
        for name in ["short".to_owned(), "a".repeat(255)] {
            let path = Path::new("folder").join(&name);
            let copy = unfinished(&path);
            assert_eq!(copy.parent(), path.parent());
            assert!(copy.file_name().is_some_and(|copy| copy.len() <= 255 && copy != name.as_str()));
        }
    }
}
