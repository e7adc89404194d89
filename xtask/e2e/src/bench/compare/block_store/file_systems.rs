//! A new file system for each turn, so that no system pays for the files that an earlier one has deleted.
//!
//! The disks of [`disk`] are sparse and cached twice, which distorts the time of a sync. This image is written in full
//! once, and used with direct I/O: a sync then reaches the real disk, and allocates nothing there.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, bail, ensure};
use clap::ValueEnum;
use xtask::live::disk;
use xtask::process;

use crate::bench::stage::LOAD_TIME_MAX;

#[derive(Debug)]
pub(super) struct FileSystems {
    directory: PathBuf,
    source: Source,
}

#[derive(Debug)]
enum Source {
    Image(Image),
    /// The turns use the file system of the run, for this reason.
    Shared(String),
}

/// A file that is deleted when dropped.
#[derive(Debug)]
struct Image {
    path: PathBuf,
    journal: Journal,
}

/// Whether ext4 has a journal.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum Journal {
    On,
    Off,
}

impl FileSystems {
    /// Writes an image in `scratch`, if this machine can mount one.
    pub(super) fn prepare(scratch: &Path, gib: u64, journal: Journal) -> Result<Self> {
        let directory = scratch.join("block-store");
        fs::create_dir(&directory).with_context(|| format!("can't create {}", directory.display()))?;
        let image = Image { path: directory.with_extension("image"), journal };
        let source = match image.create(gib, &directory) {
            Ok(()) => image.initialise(gib).map(|()| Source::Image(image))?,
            Err(reason) => Source::Shared(format!("{reason:#}")),
        };
        Ok(Self { directory, source })
    }

    /// A line for the description of the method.
    pub(super) fn words(&self) -> String {
        match &self.source {
            Source::Image(Image { journal, .. }) => format!(
                "Each round and system gets a new ext4 {} a journal, on a loop device with direct I/O and a fully written image.",
                if *journal == Journal::On { "with" } else { "without" }
            ),
            Source::Shared(reason) => format!(
                "ALL ROUNDS SHARE ONE FILE SYSTEM ({reason}), so the deleted files of one round may slow down the next."
            ),
        }
    }

    /// Calls `system_run` with the path for a new directory, which is gone afterwards. `system_run` must end its processes.
    pub(super) fn with_new<T>(&self, system_run: impl FnOnce(&Path) -> T) -> Result<T> {
        let path = self.directory.join("members");
        match &self.source {
            Source::Image(image) => image.while_mounted(&self.directory, || system_run(&path)),
            Source::Shared(_) => {
                let result = system_run(&path);
                if path.try_exists()? {
                    fs::remove_dir_all(&path).with_context(|| format!("can't remove {}", path.display()))?;
                }
                Ok(result)
            }
        }
    }
}

impl Image {
    /// Creates the file, and tries to mount it: the root of a user namespace or of a container often can't.
    fn create(&self, gib: u64, directory: &Path) -> Result<()> {
        ensure!(gib > 0, "--store-disk-gib is 0");
        if let Some(lacking) = disk::lacking() {
            bail!(lacking);
        }
        File::create_new(&self.path)?.set_len(gib << 30)?;
        self.while_mounted(directory, || ()).context("new file systems need root and loop devices with direct I/O")
    }

    fn initialise(&self, gib: u64) -> Result<()> {
        let allocate = process::capture(Command::new("fallocate").arg(format!("--length={gib}GiB")).arg(&self.path));
        allocate.context("can't allocate the disk image: choose another --dir or a smaller --store-disk-gib")?;
        let mut write = Command::new("dd");
        write.args(["if=/dev/zero", "bs=16M", "oflag=direct", "conv=notrunc,fsync", "status=none"]);
        write.arg(format!("count={}", gib * 64)).arg(format!("of={}", self.path.display()));
        process::run(&mut write, LOAD_TIME_MAX)
    }

    /// Formats the image, and mounts it for the time of `work`. The loop device is released with the mount.
    fn while_mounted<T>(&self, directory: &Path, work: impl FnOnce() -> T) -> Result<T> {
        let journal = if self.journal == Journal::On { "has_journal" } else { "^has_journal" };
        let mut format = Command::new("mkfs.ext4");
        // Without the variable, zeroing a range would make it unwritten again, as a discard does.
        format.env("UNIX_IO_NOZEROOUT", "1").args(LAYOUT.split(' ')).args(["-O", journal]).arg(&self.path);
        process::capture(&mut format)?;
        // The kernel would otherwise zero the inode tables during the measurement.
        process::capture(Command::new("mount").args(["-o", "loop,noinit_itable"]).arg(&self.path).arg(directory))?;
        let result = use_direct_io(directory).map(|()| work());
        process::capture(Command::new("umount").arg(directory))?;
        result
    }
}

impl Drop for Image {
    fn drop(&mut self) {
        let _may_not_exist = fs::remove_file(&self.path);
    }
}

fn use_direct_io(mount_point: &Path) -> Result<()> {
    let device = process::capture(Command::new("findmnt").args(["--noheadings", "--output=SOURCE"]).arg(mount_point))?;
    process::capture(Command::new("losetup").args(["--direct-io=on", device.trim()])).map(drop)
}

/// Twice the usual number of inodes, since `Flatfs` needs one for each block.
const LAYOUT: &str = "-q -F -b 4096 -i 8192 -m 0 -E nodiscard,lazy_itable_init=1,lazy_journal_init=1";

#[cfg(test)]
mod tests {
    use super::{FileSystems, Journal, fs};

    #[test]
    fn runs_on_a_shared_file_system_say_so_and_find_no_earlier_files() {
        let scratch = tempfile::tempdir().unwrap();
        let disk = FileSystems::prepare(scratch.path(), 0, Journal::Off).unwrap();
        assert!(disk.words().contains("SHARE ONE FILE SYSTEM (--store-disk-gib is 0)"), "{}", disk.words());
        for _ in 0..2 {
            disk.with_new(|path| fs::create_dir(path)).unwrap().unwrap();
        }
    }
}
