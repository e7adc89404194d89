//! What the store may assume about the file system that it is on.

use std::io;

use crate::root::RootDirectory;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FileSystem {
    /// `syncfs` reaches the disk and reports write errors, and the kernel's page cache is the only cache.
    Local,
    /// Only `fsync` can be relied on. For example, `syncfs` succeeds on FUSE without reaching the server.
    Other,
}

impl FileSystem {
    #[cfg(target_os = "linux")]
    pub(crate) fn of(root: &RootDirectory) -> io::Result<Self> {
        // The width and sign of `f_type` depend on the architecture, but every file system's magic number fits in 32
        // bits.
        Ok(Self::from_magic(rustix::fs::fstatfs(&root.0)?.f_type as u32))
    }

    #[cfg(not(target_os = "linux"))]
    pub(crate) const fn of(_: &RootDirectory) -> io::Result<Self> {
        Ok(Self::Other)
    }

    #[cfg(any(all(test, unix), target_os = "linux"))]
    pub(crate) const fn from_magic(magic: u32) -> Self {
        const EXT4: u32 = 0xef53;
        const XFS: u32 = 0x5846_5342;
        const BTRFS: u32 = 0x9123_683e;
        const F2FS: u32 = 0xf2f5_2010;
        const TMPFS: u32 = 0x0102_1994;
        if matches!(magic, EXT4 | XFS | BTRFS | F2FS | TMPFS) { Self::Local } else { Self::Other }
    }
}
