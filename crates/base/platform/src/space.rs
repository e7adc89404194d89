//! Measures and preallocates disk space.

use std::fs::{File, Metadata};
use std::hash::{BuildHasher, RandomState};
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::path::Path;

/// A volume's size. A file system without a limit reports a total of 0, as Windows does for inodes.
#[derive(Clone, Copy, Debug)]
#[expect(clippy::exhaustive_structs, reason = "tests of other crates make up volumes")]
pub struct VolumeSpace {
    /// The total size of the volume, in bytes.
    pub bytes: u64,
    /// The free space on the volume that is available to the process's user, in bytes.
    pub free_bytes: u64,
    /// The total number of inodes.
    pub inodes: u64,
    /// The free inodes available to this user.
    pub free_inodes: u64,
    /// The size of the file system's allocation unit, in bytes.
    pub unit: u64,
}

impl VolumeSpace {
    /// Returns the size and free space of the volume that contains `path`.
    ///
    /// # Errors
    /// Any file system error.
    pub fn at(path: &Path) -> io::Result<Self> {
        #[cfg(unix)]
        return Ok(Self::from_statvfs(&rustix::fs::statvfs(path)?));
        #[cfg(windows)]
        fs4::statvfs(path).map(|volume| Self {
            bytes: volume.total_space(),
            free_bytes: volume.available_space(),
            inodes: 0,
            free_inodes: 0,
            unit: volume.allocation_granularity(),
        })
    }

    /// Returns the size and free space of the volume that contains an open file.
    ///
    /// # Errors
    /// Any file system error.
    #[cfg(unix)]
    pub fn of(file: &File) -> io::Result<Self> {
        Ok(Self::from_statvfs(&rustix::fs::fstatvfs(file)?))
    }

    #[cfg(unix)]
    const fn from_statvfs(volume: &rustix::fs::StatVfs) -> Self {
        Self {
            bytes: volume.f_blocks.saturating_mul(volume.f_frsize),
            free_bytes: volume.f_bavail.saturating_mul(volume.f_frsize),
            inodes: volume.f_files,
            free_inodes: volume.f_favail,
            unit: volume.f_frsize,
        }
    }
}

/// Returns the disk space that a file occupies, in bytes. On Windows this is the file's length, since files there
/// aren't sparse by default.
#[must_use]
pub fn allocated_bytes(file: &Metadata) -> u64 {
    #[cfg(unix)]
    return std::os::unix::fs::MetadataExt::blocks(file) * 512;
    #[cfg(windows)]
    file.len()
}

/// Allocates `bytes` of disk space to an empty file, even on a volume that compresses or deduplicates.
///
/// # Errors
/// Any file system error. The file is then emptied again.
pub fn allocate(file: &File, bytes: u64) -> io::Result<()> {
    allocate_or_write(file, bytes, fallocate)
}

/// Whether [`allocate`] has allocated `bytes` to the file. Returns false if the file can't be read.
#[must_use]
pub fn is_allocated(path: &Path, bytes: u64) -> bool {
    let check = || {
        let mut file = File::open(path)?;
        let metadata = file.metadata()?;
        // The block count normally proves the allocation. But ZFS updates it only seconds after a write, and some
        // network file systems never do, so also accept a file that ends with the random bytes of `write_noise`.
        io::Result::Ok(metadata.len() >= bytes && (has_blocks(&metadata, bytes) || ends_with_noise(&mut file)?))
    };
    check().unwrap_or(false)
}

/// Allocates space with `fallocate`, and falls back to writing random bytes. Some file systems, such as ext3 and NFS 3,
/// don't support `fallocate`, and report that with different errors. On ZFS it succeeds, but only creates a hole.
fn allocate_or_write(file: &File, bytes: u64, fallocate: fn(&File, u64) -> io::Result<()>) -> io::Result<()> {
    let allocated = match fallocate(file, bytes) {
        Ok(()) if file.metadata().is_ok_and(|metadata| has_blocks(&metadata, bytes)) => Ok(()),
        Err(error) if matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded) => Err(error),
        Ok(()) | Err(_) => write_noise(file, bytes),
    };
    // Free a partial allocation, which would otherwise use up the last space that a quota allows.
    allocated.inspect_err(|_| drop(file.set_len(0)))
}

/// Whether the file is known to occupy at least `bytes` on disk. Always false on Windows, which doesn't report how much
/// it has compressed a file.
fn has_blocks(file: &Metadata, bytes: u64) -> bool {
    cfg!(unix) && allocated_bytes(file) >= bytes
}

/// Fills the file with random bytes, so that the file system can neither store them as holes nor deduplicate them.
fn write_noise(mut file: &File, bytes: u64) -> io::Result<()> {
    const PIECE_BYTES: u64 = 256 << 10;
    let random = RandomState::new();
    let mut piece = Vec::new();
    for start in (0..bytes).step_by(PIECE_BYTES as usize) {
        let end = bytes.min(start + PIECE_BYTES);
        piece.clear();
        for offset in (start..end).step_by(size_of::<u64>()) {
            piece.extend_from_slice(&random.hash_one(offset).to_le_bytes());
        }
        piece.truncate((end - start) as usize);
        file.write_all(&piece)?;
    }
    // Sync now, because a network file system doesn't allocate the space until then.
    file.sync_data()
}

fn ends_with_noise(file: &mut File) -> io::Result<bool> {
    let mut end = [0; 16];
    file.seek(SeekFrom::End(-(end.len() as i64)))?;
    file.read_exact(&mut end)?;
    Ok(end != [0; 16])
}

#[cfg(any(target_os = "linux", target_os = "macos"))]
fn fallocate(file: &File, bytes: u64) -> io::Result<()> {
    Ok(rustix::fs::fallocate(file, rustix::fs::FallocateFlags::empty(), 0, bytes)?)
}

#[cfg(not(any(target_os = "linux", target_os = "macos")))]
fn fallocate(_: &File, _: u64) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::fs;
    use std::io::ErrorKind;

    use super::{VolumeSpace, allocate, allocate_or_write, is_allocated};

    #[test]
    fn a_hole_from_fallocate_is_filled_with_bytes_that_never_repeat() {
        let contents = [(); 2].map(|()| {
            let file = tempfile::NamedTempFile::new().unwrap();
            allocate_or_write(file.as_file(), 1 << 20, fs::File::set_len).unwrap();
            assert!(is_allocated(file.path(), 1 << 20) && !is_allocated(file.path(), 2 << 20));
            fs::read(file.path()).unwrap()
        });
        assert_eq!(BTreeSet::from_iter(contents.concat().chunks(16)).len(), (2 << 20) / 16);
    }

    #[test]
    fn a_file_is_allocated_with_and_without_fallocate() {
        let with = tempfile::tempfile().unwrap();
        let without = tempfile::tempfile().unwrap();
        allocate(&with, 100_000).unwrap();
        allocate_or_write(&without, 100_000, |_, _| Err(ErrorKind::Unsupported.into())).unwrap();
        assert_eq!([with, without].map(|file| file.metadata().unwrap().len()), [100_000; 2]);
    }

    #[test]
    fn a_file_that_meets_a_quota_keeps_no_space() {
        let file = tempfile::tempfile().unwrap();
        let partly = |file: &fs::File, _| file.set_len(7).and(Err(ErrorKind::QuotaExceeded.into()));
        assert_eq!(allocate_or_write(&file, 100_000, partly).unwrap_err().kind(), ErrorKind::QuotaExceeded);
        assert_eq!(file.metadata().unwrap().len(), 0);
    }

    #[test]
    fn a_volume_has_a_size() {
        let volume = VolumeSpace::at(tempfile::tempdir().unwrap().path()).unwrap();
        assert!(volume.unit > 0 && volume.free_bytes <= volume.bytes, "{volume:?}");
    }
}
