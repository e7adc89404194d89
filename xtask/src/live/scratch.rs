//! The directory of a run, removed at its end, however the run ends.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use anyhow::{Context, Result};

use crate::live::leftovers;

/// A new directory. Unless kept, it is removed when dropped, with mounted disks and everything else inside, so by then
/// no process may use the directory.
#[derive(Debug)]
pub struct Scratch {
    path: PathBuf,
    _lock: File,
    /// Waits for the end of this process and cleans up. A signal isn't needed, so SIGKILL is noticed too.
    janitor: Option<Child>,
}

impl Scratch {
    /// Creates the directory in `parent`, or in the system's directory for temporary files, after removing the
    /// leftovers of dead runs.
    pub fn claim(parent: Option<&Path>, name: &str) -> Result<Self> {
        let parent = parent.map_or_else(std::env::temp_dir, Path::to_owned);
        let parent = parent.canonicalize().with_context(|| format!("can't find {}", parent.display()))?;
        let path = parent.join(format!("{}{name}-{}", leftovers::PREFIX, std::process::id()));
        fs::create_dir(&path).with_context(|| format!("can't create {}", path.display()))?;
        let lock = leftovers::claim(&path)?;
        for dead in leftovers::remove_beside(&path) {
            println!("removed {}, which a run that was killed had left", dead.display());
        }
        let janitor = hire(&path)?;
        Ok(Self { path, _lock: lock, janitor: Some(janitor) })
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Keeps the directory, and returns its path.
    pub fn keep(self) -> Result<PathBuf> {
        leftovers::disclaim(&self.path)?;
        Ok(self.path.clone())
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        // A kept directory has no lock file. If removing fails, the next run tries again.
        if self.path.join(leftovers::LOCK).exists()
            && let Err(error) = leftovers::remove(&self.path)
        {
            eprintln!("{error:#}");
        }
        if let Some(mut janitor) = self.janitor.take() {
            drop(janitor.stdin.take());
            let _ = janitor.wait();
        }
    }
}

/// Starts `cargo xtask janitor`, out of reach of the terminal's signals to this process.
fn hire(dir: &Path) -> Result<Child> {
    use std::os::unix::process::CommandExt as _;

    let mut janitor = Command::new(own_program()?);
    janitor.arg("janitor").arg(dir).process_group(0);
    janitor.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null());
    janitor.spawn().context("can't start the janitor")
}

/// The running program. Cargo replaces its file when a later build selects other features, and on Linux `current_exe`
/// then returns a path that doesn't exist.
fn own_program() -> Result<PathBuf> {
    let link = PathBuf::from("/proc/self/exe");
    if link.exists() { Ok(link) } else { std::env::current_exe().context("can't find this program") }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::{Command, fs, own_program};
    use crate::process;

    #[test]
    fn a_program_can_start_itself_after_its_file_was_removed() {
        let own = std::env::current_exe().unwrap();
        if own.ends_with("removed") {
            fs::remove_file(own).unwrap();
            assert!(!std::env::current_exe().unwrap().exists());
            process::capture(Command::new(own_program().unwrap()).arg("--list")).unwrap();
            return;
        }
        let directory = tempfile::tempdir_in(own.parent().unwrap()).unwrap();
        let link = directory.path().join("removed");
        fs::hard_link(own, &link).unwrap();
        process::capture(Command::new(&link).arg("a_program_can_start_itself")).unwrap();
        assert!(!link.exists());
    }
}
