//! A thin pool: a tmpfs that holds a disk's sparse file, and can run out of space.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result};

use crate::process;

/// A mounted tmpfs, discarded with its contents when dropped.
#[derive(Debug)]
pub(super) struct Pool {
    directory: PathBuf,
    bytes: u64,
}

impl Pool {
    /// Only written data takes memory.
    pub(super) fn create(directory: PathBuf, bytes: u64) -> Result<Self> {
        fs::create_dir(&directory).with_context(|| format!("can't create {}", directory.display()))?;
        let pool = Self { directory, bytes };
        pool.mount(&format!("size={bytes}"))?;
        Ok(pool)
    }

    pub(super) fn directory(&self) -> &Path {
        &self.directory
    }

    /// Shrinks the pool to what it holds, so that writes to the holes of its files fail. Nobody may write meanwhile.
    pub(super) fn exhaust(&self) -> Result<()> {
        let table = process::capture(Command::new("df").args(["-B1", "--output=used"]).arg(&self.directory))?;
        let used = table.split_whitespace().last().context("`df` printed nothing")?;
        self.mount(&format!("remount,size={used}"))
    }

    pub(super) fn enlarge(&self) -> Result<()> {
        self.mount(&format!("remount,size={}", self.bytes))
    }

    fn mount(&self, options: &str) -> Result<()> {
        process::capture(Command::new("mount").args(["-t", "tmpfs", "-o", options, "tmpfs"]).arg(&self.directory))
            .map(drop)
    }
}

impl Drop for Pool {
    fn drop(&mut self) {
        // A loop device may release its file a moment after the disk was unmounted.
        let _may_not_be_mounted = process::capture(Command::new("umount").arg("--lazy").arg(&self.directory));
    }
}
