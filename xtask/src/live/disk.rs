//! Separate disks for nodes: ext4 in a file, mounted in place of a directory.
//!
//! The power of a disk can be cut, so that only synced data survives. A thin disk can fail its syncs.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context, Result};

use crate::live::pool::Pool;
use crate::process;

/// A mounted file system, thawed and unmounted when dropped.
#[derive(Debug)]
pub struct Disk {
    image: PathBuf,
    mounted_at: PathBuf,
    options: &'static str,
    /// Holds the image of a thin disk.
    pool: Option<Pool>,
}

/// How often the file system writes its journal without a sync.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Journal {
    /// Every five seconds, the default.
    Usual,
    /// Hardly ever: unsynced data is lost for sure.
    Lazy,
}

/// Where a disk keeps its image.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Backing {
    /// In an ordinary file, which outlasts the disk.
    File,
    /// In memory, so that the disk can [fail its syncs](Disk::fail_syncs).
    Thin,
}

/// The reason, if any, why this machine can't provide separate disks.
pub fn lacking() -> Option<String> {
    let is_root = process::capture(Command::new("id").arg("-u")).is_ok_and(|id| id.trim() == "0");
    if !is_root {
        return Some("mounting the nodes' disks needs root".to_owned());
    }
    let missing = ["mkfs.ext4", "mount", "umount", "fsfreeze", "perl"].into_iter().find(|program| !is_there(program));
    missing.map(|program| format!("the nodes' disks need `{program}`"))
}

/// The path of libeatmydata, as installed on Debian, Fedora and their derivatives.
pub fn sync_swallower() -> Option<PathBuf> {
    let dirs = ["/usr/lib", "/usr/lib64", "/usr/lib/x86_64-linux-gnu", "/usr/lib/aarch64-linux-gnu", "/usr/local/lib"];
    let names = ["libeatmydata.so", "libeatmydata.so.1", "libeatmydata/libeatmydata.so"];
    let mut paths = dirs.iter().flat_map(|dir| names.iter().map(move |name| Path::new(dir).join(name)));
    paths.find(|path| path.is_file())
}

/// Whether a program's output reports an error that [`Disk::fail_syncs`] causes. Linux versions differ in the error.
pub fn reports_failed_sync(output: &str) -> bool {
    SYNC_ERRORS.iter().any(|error| output.contains(error))
}

impl Disk {
    /// Moves `dir`, which is created if need be, onto a new disk in the file `image`. The directory must not be in use.
    pub fn with_backing(dir: &Path, image: PathBuf, journal: Journal, backing: Backing) -> Result<Self> {
        let pool =
            (backing == Backing::Thin).then(|| Pool::create(image.with_extension("pool"), IMAGE_BYTES)).transpose()?;
        let image = pool.as_ref().map_or(image, |pool| pool.directory().join("image"));
        let file = File::create_new(&image).with_context(|| format!("can't create {}", image.display()))?;
        file.set_len(IMAGE_BYTES).context("can't size the disk's file")?;
        let layout = if pool.is_some() { THIN_LAYOUT } else { "" };
        run(Command::new("mkfs.ext4").args(["-q", "-F"]).args(layout.split_whitespace()).arg(&image))?;
        if pool.is_some() {
            run(Command::new("fallocate").arg(format!("--length={METADATA_BYTES}")).arg(&image))?;
        }
        let aside = dir.with_extension("formed");
        fs::create_dir_all(dir)?;
        fs::rename(dir, &aside)?;
        fs::create_dir(dir)?;
        let options = match journal {
            Journal::Usual => "loop",
            Journal::Lazy => "loop,commit=3600",
        };
        let disk = Self { image, mounted_at: dir.to_owned(), options, pool };
        disk.mount()?;
        run(Command::new("cp").arg("-a").arg(aside.join(".")).arg(&disk.mounted_at))?;
        run(Command::new("chmod").arg("--reference").arg(&aside).arg(&disk.mounted_at))?;
        fs::remove_dir(dir.join("lost+found")).ok();
        disk.sync()?;
        fs::remove_dir_all(&aside)?;
        Ok(disk)
    }

    /// Makes all written data durable, whatever the nodes' own syncs do.
    pub fn sync(&self) -> Result<()> {
        run(Command::new("sync").arg("-f").arg(&self.mounted_at))
    }

    /// Cuts the power: from now on no write reaches the disk, and unsynced data is lost.
    pub fn cut_power(&self) -> Result<()> {
        run(Command::new("perl").args(["-e", SHUTDOWN]).arg(&self.mounted_at))
    }

    /// From now on, the disk can't store file contents in blocks that it has never written. Writes still reach the page
    /// cache, and the file system still has free space, so only the syncs fail.
    pub fn fail_syncs(&self) -> Result<()> {
        // Otherwise, new files would reuse the blocks of deleted ones.
        run(Command::new("fstrim").arg(format!("--offset={METADATA_BYTES}")).arg(&self.mounted_at))?;
        let _frozen = self.freeze()?;
        self.pool()?.exhaust()
    }

    /// Lets syncs succeed again. The pages that the disk failed to store stay in the page cache.
    pub fn repair(&self) -> Result<()> {
        self.pool()?.enlarge()
    }

    /// Remounts a file system that has stopped all writes, as an operator would have to. ext4 does that if it can't write
    /// a directory, which a thin disk can't always keep in the part that never fails.
    pub fn remount_if_read_only(&self) -> Result<()> {
        let probe = self.mounted_at.join("probe");
        if File::create(&probe).is_ok() { Ok(fs::remove_file(&probe)?) } else { self.remount() }
    }

    /// Empties the page cache. After a power cut, this restores the power and replays the journal. No process may have
    /// files open on the disk.
    pub fn remount(&self) -> Result<()> {
        run(Command::new("umount").arg(&self.mounted_at))?;
        self.mount()
    }

    /// Blocks all writers until the returned value is dropped. If this process is killed, the disk is thawed with the
    /// other leftovers of the run.
    fn freeze(&self) -> Result<Frozen<'_>> {
        let frozen = Frozen(self);
        run(Command::new("fsfreeze").arg("-f").arg(&self.mounted_at))?;
        Ok(frozen)
    }

    fn pool(&self) -> Result<&Pool> {
        self.pool.as_ref().context("only a thin disk can fail its syncs")
    }

    fn mount(&self) -> Result<()> {
        // The optimised search for free blocks would put directories outside of the first block group.
        let search = if self.pool.is_some() { ",mb_optimize_scan=0" } else { "" };
        run(Command::new("mount").arg("-o").arg([self.options, search].concat()).arg(&self.image).arg(&self.mounted_at))
    }
}

impl Drop for Disk {
    fn drop(&mut self) {
        // An error means that the disk is not mounted, or that the owner can't help.
        quietly(Command::new("umount").arg(&self.mounted_at));
    }
}

/// A disk with blocked writes.
#[derive(Debug)]
struct Frozen<'a>(&'a Disk);

impl Drop for Frozen<'_> {
    fn drop(&mut self) {
        quietly(Command::new("fsfreeze").arg("-u").arg(&self.0.mounted_at));
    }
}

fn run(command: &mut Command) -> Result<()> {
    process::capture(command).map(drop)
}

fn quietly(command: &mut Command) {
    let _ = command.stderr(Stdio::null()).status();
}

fn is_there(program: &str) -> bool {
    let dirs = std::env::var_os("PATH").unwrap_or_default();
    std::env::split_paths(&dirs).any(|dir| dir.join(program).is_file())
}

/// The size of each disk. The files are sparse: only written data takes space.
const IMAGE_BYTES: u64 = 16 << 30;

/// Puts the bitmaps, the inodes and the journal into the first block group. With a single flexible group, ext4 also
/// prefers that block group for directories, and the others for files.
const THIN_LAYOUT: &str = "-b 4096 -g 8192 -G 512 -N 32768 -J size=8 -O ^resize_inode \
                           -E packed_meta_blocks=1,nodiscard,lazy_itable_init=0,lazy_journal_init=0";

/// The first block group of a thin disk. It never fails, because ext4 turns read-only if it can't write its metadata.
const METADATA_BYTES: u64 = 8192 * 4096;

/// The texts of EIO and ENOSPC.
pub const SYNC_ERRORS: &[&str] = &["Input/output error", "No space left on device"];

/// EXT4_IOC_SHUTDOWN without flushing the journal.
const SHUTDOWN: &str =
    r#"my $flags = pack("L", 2); open(my $f, "<", $ARGV[0]) or die "$!"; ioctl($f, 0x8004587D, $flags) // die "$!";"#;
