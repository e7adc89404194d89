//! Removes the leftovers of killed runs: directories, with mounted and perhaps frozen disks.
//!
//! While a run lives, its process holds a lock on a file in the run's directory. However the process ends, the kernel
//! releases the lock. So a directory with a free lock belongs to a dead run. A directory without a lock file belongs to
//! no run, or was kept on purpose.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Context, Result};

use crate::live::wait;

/// Claims `dir` for this process, until the returned file is closed.
pub fn claim(dir: &Path) -> Result<File> {
    // Other runs look for the final name, so only a locked file gets it.
    let unnamed = dir.join("lock.new");
    let lock = File::create_new(&unnamed).with_context(|| format!("can't create {}", unnamed.display()))?;
    lock.try_lock().context("a file that was just created is locked")?;
    fs::rename(&unnamed, dir.join(LOCK)).context("can't name the lock")?;
    Ok(lock)
}

/// Keeps `dir` from now on, even if this process is killed.
pub fn disclaim(dir: &Path) -> Result<()> {
    fs::remove_file(dir.join(LOCK)).with_context(|| format!("can't keep {}", dir.display()))
}

/// Removes the directories of dead runs beside `own`, if the owner is the same, and returns their paths.
pub fn remove_beside(own: &Path) -> Vec<PathBuf> {
    let (Some(parent), Ok(owner)) = (own.parent(), fs::metadata(own).map(|own| own.uid())) else { return Vec::new() };
    let Ok(entries) = fs::read_dir(parent) else { return Vec::new() };
    let ours = entries.flatten().filter(|entry| {
        let is_named_so = entry.file_name().to_string_lossy().starts_with(PREFIX);
        // For a link, the metadata is of the link itself, not of its target.
        is_named_so && entry.metadata().is_ok_and(|entry| entry.is_dir() && entry.uid() == owner)
    });
    let paths: Vec<PathBuf> = ours.map(|entry| entry.path()).collect();
    paths.into_iter().filter(|path| matches!(remove_if_dead(path), Ok(Removal::Done))).collect()
}

/// The result of a check whether a directory belongs to a dead run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Removal {
    /// The run was dead, and its directory is removed.
    Done,
    /// The run's process lives.
    Alive,
    /// The directory belongs to no run, or was kept.
    NotOurs,
}

/// Removes `dir` if its run is dead.
pub fn remove_if_dead(dir: &Path) -> Result<Removal> {
    let lock = match File::open(dir.join(LOCK)) {
        Ok(lock) => lock,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Removal::NotOurs),
        Err(error) => return Err(error).with_context(|| format!("can't open the lock of {}", dir.display())),
    };
    if lock.try_lock().is_err() {
        return Ok(Removal::Alive);
    }
    remove(dir).map(|()| Removal::Done)
}

/// Thaws and unmounts every disk in `dir`, and removes it.
pub fn remove(dir: &Path) -> Result<()> {
    unmount_all(dir);
    fs::remove_dir_all(dir).with_context(|| format!("can't remove {}", dir.display()))
}

/// Dying processes hold a disk for a moment. A disk that is held for longer is unmounted as soon as it is released.
fn unmount_all(dir: &Path) {
    let mounts = fs::read_to_string("/proc/self/mounts").unwrap_or_default();
    for disk in mounted_in(&mounts, dir) {
        let run = |program: &str, options: &[&str]| {
            let mut command = Command::new(program);
            command.args(options).arg(&disk).stdout(Stdio::null()).stderr(Stdio::null());
            command.status().is_ok_and(|status| status.success())
        };
        // Processes that wait for a frozen disk can't die. For any other disk, the command fails without harm.
        run("fsfreeze", &["-u"]);
        if wait::until(DYING_TIME_MAX, || run("umount", &[]).then_some(())).is_none() {
            run("umount", &["-l"]);
        }
    }
}

/// The mount points below `dir`, the latest first: a mount may be inside an earlier one, or have its image there.
fn mounted_in(mounts: &str, dir: &Path) -> Vec<PathBuf> {
    let points = mounts.lines().filter_map(|line| line.split(' ').nth(1));
    let points = points.map(|point| PathBuf::from(point.replace("\\040", " ")));
    points.filter(|point| point != dir && point.starts_with(dir)).rev().collect()
}

/// The prefix of the directories of runs.
pub const PREFIX: &str = "blockraft-";

/// The file with the lock of a living run.
pub const LOCK: &str = "run.lock";
const DYING_TIME_MAX: Duration = Duration::from_secs(10);

#[cfg(test)]
mod tests {
    use std::fs;
    use std::path::{Path, PathBuf};

    use super::{LOCK, Removal, claim, disclaim, mounted_in, remove_beside, remove_if_dead};

    fn dir(parent: &Path, name: &str) -> PathBuf {
        let dir = parent.join(name);
        fs::create_dir_all(dir.join("node-1/blocks")).unwrap();
        dir
    }

    #[test]
    fn a_dead_runs_directory_goes_and_a_living_ones_stays() {
        let parent = tempfile::tempdir().unwrap();
        let own = dir(parent.path(), "blockraft-cluster-1-3");
        let living = dir(parent.path(), "blockraft-cluster-1-1");
        let dead = dir(parent.path(), "blockraft-bench-2");
        let _held = claim(&living).unwrap();
        drop(claim(&dead).unwrap());
        assert_eq!(remove_beside(&own), std::slice::from_ref(&dead));
        assert!(living.is_dir() && own.is_dir() && !dead.exists());
        assert_eq!(remove_if_dead(&living).unwrap(), Removal::Alive);
    }

    #[test]
    fn what_was_kept_or_is_somebody_elses_stays() {
        let parent = tempfile::tempdir().unwrap();
        let own = dir(parent.path(), "blockraft-cluster-1-3");
        let kept = dir(parent.path(), "blockraft-cluster-1-1");
        drop(claim(&kept).unwrap());
        disclaim(&kept).unwrap();
        let foreign = dir(parent.path(), "blockraft-data");
        let other = dir(parent.path(), "photographs");
        fs::write(other.join(LOCK), "").unwrap();
        let elsewhere = tempfile::tempdir().unwrap();
        let target = dir(elsewhere.path(), "dead");
        drop(claim(&target).unwrap());
        std::os::unix::fs::symlink(&target, parent.path().join("blockraft-link")).unwrap();
        assert_eq!(remove_beside(&own), [] as [PathBuf; 0]);
        assert!([kept, foreign, other, target].iter().all(|dir| dir.is_dir()));
    }

    #[test]
    fn disks_in_the_directory_are_found_and_no_others() {
        let mounts = "/dev/vda / ext4 rw 0 0\n/dev/loop0 /t/a\\040b/node-1 ext4 rw 0 0\n\
                      /dev/loop1 /t/a\\040b/node-1/blocks ext4 rw 0 0\n/dev/loop2 /t/a\\040bc/node-1 ext4 rw 0 0\n";
        let found = mounted_in(mounts, Path::new("/t/a b"));
        assert_eq!(found, [PathBuf::from("/t/a b/node-1/blocks"), PathBuf::from("/t/a b/node-1")]);
    }

    #[test]
    fn a_disk_is_unmounted_before_the_pool_that_holds_its_image() {
        let mounts = "tmpfs /t/disk-1.pool tmpfs rw 0 0\n/dev/loop0 /t/cluster/node-1 ext4 rw 0 0\n";
        let found = mounted_in(mounts, Path::new("/t"));
        assert_eq!(found, [PathBuf::from("/t/cluster/node-1"), PathBuf::from("/t/disk-1.pool")]);
    }
}
