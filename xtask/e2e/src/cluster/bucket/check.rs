//! The promises that a run with a bucket checks, and the controls of the checks.

use std::fmt;

use clap::ValueEnum;

/// A promise. As the context of an error, tells the check that failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Check {
    DiskUsage,
    Outage,
    Reads,
    Join,
    Original,
    Space,
}

/// A fault that a check must detect.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum BucketControl {
    /// The nodes run without `local_bytes`
    NoBound,
    /// A block is deleted before the outage
    DeletedBlock,
    /// A pack is deleted before the reads
    LostPack,
    /// The fourth member joins before the attachment
    EarlyJoin,
    /// An object of the original is deleted while the restored cluster runs
    TouchedOriginal,
    /// The delay of removal is a day
    LateRemoval,
}

impl BucketControl {
    /// The check that has to fail.
    pub(crate) const fn check(self) -> Check {
        match self {
            Self::NoBound => Check::DiskUsage,
            Self::DeletedBlock => Check::Outage,
            Self::LostPack => Check::Reads,
            Self::EarlyJoin => Check::Join,
            Self::TouchedOriginal => Check::Original,
            Self::LateRemoval => Check::Space,
        }
    }
}

impl fmt::Display for Check {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::DiskUsage => "segments exceed the bound",
            Self::Outage => "a wrong answer during the outage",
            Self::Reads => "not every byte came back",
            Self::Join => "the new member took too much",
            Self::Original => "the original's folder has changed",
            Self::Space => "the bucket holds too much",
        })
    }
}
