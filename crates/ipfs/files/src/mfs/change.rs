//! MFS changes as values, so that a change that lost a race can be applied again to the newer root.

use crate::dag::unixfs::UnixFsTime;
use crate::mfs::cid_format::CidFormat;
use crate::mfs::path::MfsPath;
use crate::mfs::stat::MfsStat;

/// One command of `ipfs files`. A change that fails has no effect.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum Change {
    /// Makes a directory.
    MakeDirectory {
        /// The new directory.
        path: MfsPath,
        /// Whether missing parent directories are created, and an existing directory isn't an error.
        parents: bool,
        /// The CID format to use instead of the inherited one.
        cid_format: Option<CidFormat>,
    },
    /// Copies content to a new path.
    Copy {
        /// The content to copy.
        from: CopySource,
        /// The destination path. With a trailing slash, it is the directory to copy into, and the entry keeps the
        /// source's name.
        to: MfsPath,
        /// Whether missing parent directories are created.
        parents: bool,
        /// Whether a file at the destination is replaced.
        force: bool,
    },
    /// Moves an entry: into a directory if `to` is one, and otherwise to that path, where a file is replaced.
    Move {
        /// The path of the entry to move.
        from: MfsPath,
        /// The destination.
        to: MfsPath,
    },
    /// Removes an entry.
    Remove {
        /// The path to remove.
        path: MfsPath,
        /// Whether the entry may be a directory.
        recursive: bool,
        /// Implies `recursive`, and makes removing an absent entry succeed.
        force: bool,
    },
    /// Applies the result of [`MfsDraft::write`](crate::mfs::MfsDraft::write).
    Write(WrittenFile),
    /// Changes the CID format of a directory's own block.
    SetCidFormat(MfsPath, CidFormat),
    /// Sets an entry's POSIX permissions; 0 removes them.
    SetMode(MfsPath, u32),
    /// Sets an entry's modification time.
    SetTime(MfsPath, UnixFsTime),
}

/// The source of an MFS copy.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum CopySource {
    /// The MFS entry at this path, as it is when the copy is applied.
    Path(MfsPath),
    /// Content that is already in the block store, identified by its CID.
    Content(MfsStat),
}

/// How bytes are written to a file.
#[derive(Clone, Copy, Debug, Default)]
#[non_exhaustive]
pub struct WriteOptions {
    /// The offset of the first byte. A gap after the end of the file is filled with zeros.
    pub offset: u64,
    /// Whether a missing file is made.
    pub create: bool,
    /// Whether missing parent directories are created.
    pub parents: bool,
    /// Whether the file is emptied first.
    pub truncate: bool,
    /// Whether new leaves are raw blocks. By default they are if the file has a CIDv1.
    pub raw_leaves: Option<bool>,
    /// The CID format for a new file and new directories, instead of the inherited one.
    pub cid_format: Option<CidFormat>,
    /// The current time. It becomes the file's modification time, but only if the file already stores one.
    pub now: Option<UnixFsTime>,
}

/// A new version of a file, which is stored but not yet linked into a directory.
#[derive(Clone, Debug)]
pub struct WrittenFile {
    pub(super) path: MfsPath,
    pub(super) options: WriteOptions,
    /// The version of the file that the write was based on.
    pub(super) before: Box<MfsStat>,
    pub(super) after: Box<MfsStat>,
    /// The number of bytes written. If the file was changed concurrently, these bytes are read back from `after` and
    /// written to the newer version.
    pub(super) bytes: u64,
}

impl Change {
    /// The content that the change adds to MFS.
    #[must_use]
    pub fn content(&self) -> Option<&MfsStat> {
        match self {
            Self::Copy { from: CopySource::Content(content), .. } => Some(content),
            Self::Write(written) => Some(&written.after),
            Self::Copy { from: CopySource::Path(_), .. }
            | Self::MakeDirectory { .. }
            | Self::Move { .. }
            | Self::Remove { .. }
            | Self::SetCidFormat(..)
            | Self::SetMode(..)
            | Self::SetTime(..) => None,
        }
    }
}
