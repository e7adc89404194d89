//! A segment: one file of the log, which holds consecutive frames.

use std::io;

use blockraft_log::directory::{DirectoryLogEngine, LogFileHandle, LogFileSystem};

use crate::frame::ChecksumSalt;

/// An open segment.
#[derive(Debug)]
pub(crate) struct Segment {
    pub(crate) name: SegmentName,
    pub(crate) file: Box<dyn LogFileHandle>,
}

impl Segment {
    /// Creates an empty segment durably, with two syncs.
    pub(crate) fn create(volume: &dyn LogFileSystem, name: SegmentName) -> io::Result<Self> {
        volume.create(&name.text(), &[])?;
        volume.sync()?;
        Self::open(volume, name)
    }

    pub(crate) fn open(volume: &dyn LogFileSystem, name: SegmentName) -> io::Result<Self> {
        Ok(Self { name, file: volume.open(&name.text())? })
    }

    pub(crate) fn read(&self, offset: u64, bytes: u64) -> io::Result<Vec<u8>> {
        let mut buffer = vec![0; usize::try_from(bytes).map_err(io::Error::other)?];
        self.file.read_at(&mut buffer, offset)?;
        Ok(buffer)
    }
}

/// The fields of a segment's file name. The file itself has no header that could be torn.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct SegmentName {
    /// The sequence number of the segment's first frame, which also identifies the segment.
    pub(crate) first: u64,
    pub(crate) salt: ChecksumSalt,
}

impl SegmentName {
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let (first, salt) = text.strip_suffix(DirectoryLogEngine::SEGMENT_SUFFIX)?.split_once('-')?;
        let number = |digits| u64::from_str_radix(digits, 16).ok();
        let name = Self { first: number(first)?, salt: ChecksumSalt(number(salt)?) };
        ((1..=FIRST_MAX).contains(&name.first) && name.text() == text).then_some(name)
    }

    pub(crate) fn text(self) -> String {
        format!("{:016x}-{:016x}{}", self.first, self.salt.0, DirectoryLogEngine::SEGMENT_SUFFIX)
    }
}

/// The highest frame number accepted in a segment's file name, so that counting on from it can't overflow.
const FIRST_MAX: u64 = u64::MAX / 2;
