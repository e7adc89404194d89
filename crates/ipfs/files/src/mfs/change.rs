//! Changes of the mutable folders, as values: a change that lost a race is applied again to the newer root.

use crate::dag::unixfs::UnixFsTime;
use crate::mfs::cid_format::CidFormat;
use crate::mfs::path::MfsPath;
use crate::mfs::stat::MfsStat;

/// One command of `ipfs files`. A change that fails has no effect.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum Change {
    /// Makes a folder.
    MakeDirectory {
        /// The new folder.
        path: MfsPath,
        /// Whether missing folders above are made, and an existing folder is no error.
        parents: bool,
        /// The naming in place of the inherited one.
        cid_format: Option<CidFormat>,
    },
    /// Gives content a further path.
    Copy {
        /// The content.
        from: CopySource,
        /// The new entry. With a slash at the end, the folder for an entry with the last name of a source path.
        to: MfsPath,
        /// Whether missing folders above are made.
        parents: bool,
        /// Whether a file at the destination is replaced.
        force: bool,
    },
    /// Moves an entry: into a folder if `to` is one, and otherwise to that path, where a file is replaced.
    Move {
        /// The entry.
        from: MfsPath,
        /// The destination.
        to: MfsPath,
    },
    /// Removes an entry.
    Remove {
        /// The entry.
        path: MfsPath,
        /// Whether the entry may be a folder.
        recursive: bool,
        /// Like `recursive`, and an absent entry is no error.
        force: bool,
    },
    /// Takes the result of [`MfsDraft::write`](crate::mfs::MfsDraft::write).
    Write(WrittenFile),
    /// Gives a folder's own block another kind of CID.
    SetCidFormat(MfsPath, CidFormat),
    /// Stores POSIX permissions; 0 removes them.
    SetMode(MfsPath, u32),
    /// Stores the time of the last change.
    SetTime(MfsPath, UnixFsTime),
}

/// The content of a copy.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum CopySource {
    /// An entry, as it is at the moment of the copy.
    Path(MfsPath),
    /// Stored content.
    Content(MfsStat),
}

/// How bytes are written to a file.
#[derive(Clone, Copy, Debug, Default)]
#[non_exhaustive]
pub struct WriteOptions {
    /// The place of the first byte. Zeros fill a gap behind the end of the file.
    pub offset: u64,
    /// Whether a missing file is made.
    pub create: bool,
    /// Whether missing folders above are made.
    pub parents: bool,
    /// Whether the file is emptied first.
    pub truncate: bool,
    /// Whether new leaves are raw blocks; by default, in files with a CIDv1.
    pub raw_leaves: Option<bool>,
    /// The naming of a new file and of new folders, in place of the inherited one.
    pub cid_format: Option<CidFormat>,
    /// The present time, for a file that has a stored time.
    pub now: Option<UnixFsTime>,
}

/// A stored new version of a file, which no folder has yet.
#[derive(Clone, Debug)]
pub struct WrittenFile {
    pub(super) path: MfsPath,
    pub(super) options: WriteOptions,
    /// The version that the write began with.
    pub(super) before: Box<MfsStat>,
    pub(super) after: Box<MfsStat>,
    /// The number of written bytes. If the file changes meanwhile, the bytes are read from `after` and written again.
    pub(super) bytes: u64,
}

impl Change {
    /// The content that the change brings into the folders.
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
