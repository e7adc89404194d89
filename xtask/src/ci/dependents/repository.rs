//! A copy of the last commit, behind a git URL.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Result;

use crate::process;
use crate::workspace::Workspace;

/// Cargo keeps a copy of each git repository. When the value is dropped, its copies of this one are deleted.
#[derive(Debug)]
pub(crate) struct Repository {
    pub(crate) checkout: PathBuf,
    pub(crate) url: String,
}

impl Repository {
    pub(crate) fn clone_of(workspace: &Workspace, scratch: &Path) -> Result<Self> {
        let checkout = scratch.join(NAME);
        let mut clone = Command::new("git");
        // A hook's variables would make git check out into the caller's index.
        clone.env_remove("GIT_INDEX_FILE").env_remove("GIT_WORK_TREE").args(["clone", "--quiet", "--depth=1"]);
        process::capture(clone.arg(format!("file://{}", workspace.root().display())).arg(&checkout))?;
        Ok(Self { url: format!("file://{}", checkout.display()), checkout })
    }

    pub(crate) fn commit(&self) -> Result<String> {
        let mut git = Command::new("git");
        git.arg("--git-dir").arg(self.checkout.join(".git")).args(["rev-parse", "HEAD"]);
        Ok(process::capture(&mut git)?.trim().to_owned())
    }

    pub(crate) fn read(&self, path: &str) -> Result<String> {
        Ok(fs::read_to_string(self.checkout.join(path))?)
    }

    /// The key of a dependency on this repository.
    pub(crate) fn dependency(&self) -> String {
        format!("git = '{}'", self.url)
    }
}

impl Drop for Repository {
    fn drop(&mut self) {
        let home = std::env::var_os("CARGO_HOME").map(PathBuf::from);
        let Some(home) = home.or_else(|| Some(PathBuf::from(std::env::var_os("HOME")?).join(".cargo"))) else { return };
        for kind in ["git/db", "git/checkouts"] {
            let copies = fs::read_dir(home.join(kind)).into_iter().flatten().flatten();
            for copy in copies.filter(|copy| copy.file_name().to_string_lossy().starts_with(NAME)) {
                if let Err(error) = fs::remove_dir_all(copy.path()) {
                    eprintln!("can't remove {}: {error}", copy.path().display());
                }
            }
        }
    }
}

/// A name that no other repository has, since cargo's copies are named after it.
const NAME: &str = "blockraft-of-xtask-dependents";
