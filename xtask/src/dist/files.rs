//! The files of a package, in memory, and their directory on disk.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

/// Paths within a package, with their contents.
#[derive(Clone, Debug, Default)]
pub(crate) struct Files {
    files: BTreeMap<PathBuf, File>,
}

#[derive(Clone, Debug)]
struct File {
    bytes: Vec<u8>,
    mode: u32,
}

impl Files {
    /// Adds a file that everybody can read.
    pub(crate) fn add(&mut self, path: impl Into<PathBuf>, bytes: impl Into<Vec<u8>>) {
        self.files.insert(path.into(), File { bytes: bytes.into(), mode: 0o644 });
    }

    /// Adds a file that everybody can run.
    pub(crate) fn add_program(&mut self, path: impl Into<PathBuf>, bytes: impl Into<Vec<u8>>) {
        self.files.insert(path.into(), File { bytes: bytes.into(), mode: 0o755 });
    }

    /// The contents of the file at `path`.
    pub(crate) fn get(&self, path: &str) -> Result<&[u8]> {
        let file = self.files.get(Path::new(path)).with_context(|| format!("no file {path} was made"))?;
        Ok(&file.bytes)
    }

    /// All files with their paths, sorted.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (&Path, &[u8])> {
        self.files.iter().map(|(path, file)| (path.as_path(), file.bytes.as_slice()))
    }

    /// Writes all files below `root`, whatever the user's file mode mask is.
    pub(crate) fn write(&self, root: &Path) -> Result<()> {
        make_dir(root)?;
        for (path, file) in &self.files {
            let ancestors: Vec<&Path> = path.ancestors().skip(1).filter(|path| !path.as_os_str().is_empty()).collect();
            ancestors.iter().rev().try_for_each(|dir| make_dir(&root.join(dir)))?;
            let path = root.join(path);
            fs::write(&path, &file.bytes)
                .and_then(|()| fs::set_permissions(&path, fs::Permissions::from_mode(file.mode)))
                .with_context(|| format!("can't write {}", path.display()))?;
        }
        Ok(())
    }
}

/// Whether a path of the checkout is part of a package's documentation. The manual links to the READMEs.
pub(crate) fn is_document(path: &Path) -> bool {
    let prefixes = ["CHANGELOG.md", "ARCHITECTURE.md", "CONTRIBUTING.md", "SECURITY.md", "docs", "deploy"];
    prefixes.iter().any(|prefix| path.starts_with(prefix)) || path.ends_with("README.md")
}

fn make_dir(path: &Path) -> Result<()> {
    fs::create_dir_all(path)
        .and_then(|()| fs::set_permissions(path, fs::Permissions::from_mode(0o755)))
        .with_context(|| format!("can't create {}", path.display()))
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::Files;

    #[test]
    fn files_and_directories_get_their_modes() {
        let dir = tempfile::tempdir().unwrap();
        let mut files = Files::default();
        files.add_program("usr/bin/a", "program");
        files.add("usr/share/doc/a", "text");
        files.write(dir.path()).unwrap();
        for (path, mode) in [("usr", 0o755), ("usr/bin/a", 0o755), ("usr/share/doc/a", 0o644)] {
            assert_eq!(dir.path().join(path).metadata().unwrap().permissions().mode() & 0o777, mode, "{path}");
        }
    }
}
