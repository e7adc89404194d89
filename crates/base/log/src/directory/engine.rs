//! The log engines, and the names of their files.

/// An engine that keeps its log in a [`Directory`](crate::directory::Directory).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(clippy::exhaustive_enums, reason = "only our own crates of the same version use it")]
pub enum DirectoryLogEngine {
    /// `blockraft-log-file`.
    File,
    /// `blockraft-log-redb`.
    Redb,
}

impl DirectoryLogEngine {
    /// The name of redb's database.
    pub const REDB_DATABASE: &str = "log.redb";
    /// The file name suffix of the segments of a file log.
    pub const SEGMENT_SUFFIX: &str = ".segment";
    /// The file that `blockraft-log-rocksdb` locks.
    pub(crate) const ROCKSDB_LOCK: &str = "LOCK";
    /// The first bytes of the version record of `blockraft-log-rocksdb`.
    pub(crate) const ROCKSDB_RECORD_START: &[u8] = b"brlogdir";
    const ROCKSDB_WATERMARK_PREFIX: &str = "watermark-";

    /// The text that precedes the version number in this engine's `FORMAT` file.
    pub(crate) const fn prefix(self) -> &'static str {
        match self {
            Self::File => "blockraft-log-file ",
            Self::Redb => "blockraft-log-redb ",
        }
    }

    pub(crate) const fn watermark(self) -> &'static str {
        match self {
            Self::File => "log.watermark",
            Self::Redb => "watermark",
        }
    }

    pub(crate) fn owns(self, name: &str) -> bool {
        name == self.watermark()
            || match self {
                Self::File => name.ends_with(Self::SEGMENT_SUFFIX),
                Self::Redb => name == Self::REDB_DATABASE,
            }
    }

    /// Whether a file called `name` shows that its directory holds a log, of any engine.
    pub(crate) fn is_log_file(name: &str) -> bool {
        Self::File.owns(name) || Self::Redb.owns(name) || name.starts_with(Self::ROCKSDB_WATERMARK_PREFIX)
    }

    /// Whether `name` belongs to another engine of this project, including `blockraft-log-rocksdb`.
    pub(crate) fn is_foreign(self, name: &str) -> bool {
        let is_of_rocksdb =
            matches!(name, "db" | Self::ROCKSDB_LOCK) || name.starts_with(Self::ROCKSDB_WATERMARK_PREFIX);
        is_of_rocksdb || [Self::File, Self::Redb].into_iter().any(|other| other != self && other.owns(name))
    }
}
