//! Measures and sets aside disk space.

use std::fs::{File, Metadata};
use std::io::{self, Read};
use std::path::Path;

/// A volume's size. A file system without a limit reports a total of 0, as Windows does for inodes.
#[derive(Clone, Copy, Debug)]
#[expect(clippy::exhaustive_structs, reason = "tests of other crates make up volumes")]
pub struct Volume {
    /// The total space.
    pub bytes: u64,
    /// The space that this user may still take.
    pub free_bytes: u64,
    /// The total number of inodes.
    pub inodes: u64,
    /// The inodes that this user may still take.
    pub free_inodes: u64,
    /// The unit of allocation, in bytes.
    pub unit: u64,
}

impl Volume {
    /// Measures the volume of a path.
    ///
    /// # Errors
    /// Those of the file system.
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

    /// Measures the volume of an open file.
    ///
    /// # Errors
    /// Those of the file system.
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

/// The space that a file takes. On Windows, where a file has no holes unless it asks for them, that is its length.
#[must_use]
pub fn allocated_bytes(file: &Metadata) -> u64 {
    #[cfg(unix)]
    return std::os::unix::fs::MetadataExt::blocks(file) * 512;
    #[cfg(windows)]
    file.len()
}

/// Makes an empty file take `bytes` of its volume.
///
/// # Errors
/// Those of the file system. The file is then emptied again.
pub fn allocate(file: &File, bytes: u64) -> io::Result<()> {
    allocate_or_write(file, bytes, fallocate)
}

/// Some file systems lack `fallocate`, such as ext3 and NFS 3, and they disagree about the error.
fn allocate_or_write(mut file: &File, bytes: u64, fallocate: fn(&File, u64) -> io::Result<()>) -> io::Result<()> {
    let allocated = fallocate(file, bytes).or_else(|error| {
        if matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded) {
            return Err(error);
        }
        io::copy(&mut io::repeat(0).take(bytes), &mut file)?;
        // A network file system takes the space only now.
        file.sync_data()
    });
    // A part of the space would be the last that a quota allows.
    allocated.inspect_err(|_| drop(file.set_len(0)))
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
    use std::io::ErrorKind;

    use super::{Volume, allocate, allocate_or_write};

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
        let partly = |file: &std::fs::File, _| file.set_len(7).and(Err(ErrorKind::QuotaExceeded.into()));
        assert_eq!(allocate_or_write(&file, 100_000, partly).unwrap_err().kind(), ErrorKind::QuotaExceeded);
        assert_eq!(file.metadata().unwrap().len(), 0);
    }

    #[test]
    fn a_volume_has_a_size() {
        let volume = Volume::at(tempfile::tempdir().unwrap().path()).unwrap();
        assert!(0 < volume.unit && volume.free_bytes <= volume.bytes, "{volume:?}");
    }
}
