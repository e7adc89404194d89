//! The file operations that a table needs, as a trait so that tests can inject failures and power cuts.

use std::{fmt, io};

use blockraft_table::TableDiskSpace;

/// A directory. Creations, renames and removals are durable only after [`sync`](Self::sync).
pub(crate) trait Storage: Send + Sync + fmt::Debug {
    /// The table's files. Other files are ignored.
    fn list(&self) -> io::Result<Vec<FileName>>;

    /// Creates or overwrites a file, and syncs its contents. After an error, a part of the file may remain.
    fn create(&self, name: FileName, bytes: &[u8]) -> io::Result<()>;

    fn read(&self, name: FileName) -> io::Result<Vec<u8>>;

    fn read_exact_at(&self, name: FileName, buffer: &mut [u8], offset: u64) -> io::Result<()>;

    fn rename(&self, from: FileName, to: FileName) -> io::Result<()>;

    fn remove(&self, name: FileName) -> io::Result<()>;

    fn sync(&self) -> io::Result<()>;

    /// The size and free space of the volume, if the file system reports them.
    fn space(&self) -> Option<TableDiskSpace>;
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum FileName {
    Manifest,
    NewManifest,
    Sorted(u64),
}

impl FileName {
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let sorted = text.strip_suffix(".sst").and_then(|id| id.parse().ok()).map(Self::Sorted);
        sorted.into_iter().chain([Self::Manifest, Self::NewManifest]).find(|name| name.to_string() == text)
    }
}

impl fmt::Display for FileName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Manifest => f.write_str("manifest"),
            Self::NewManifest => f.write_str("manifest.new"),
            Self::Sorted(id) => write!(f, "{id:06}.sst"),
        }
    }
}

pub(crate) fn is_out_of_space(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
}
