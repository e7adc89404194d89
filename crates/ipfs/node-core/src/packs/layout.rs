//! The object keys of a repository, and reads that distinguish lost objects from failed requests.

use std::collections::BTreeMap;
use std::ops::Range;

use blockraft_objects::{ErrorKind, ObjectError, ObjectStore};
use bytes::Bytes;
use futures::{TryStreamExt, future};

/// Why an object can't be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PackFormatError {
    /// The object is corrupt.
    #[error("the object in the bucket is damaged")]
    Damaged,
    /// A newer release wrote the object.
    #[error("the object in the bucket has the format of a newer release")]
    Newer,
}

/// The id that a pack shares with its index. An id is never reused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct PackId(pub u128);

impl PackId {
    /// Reads the name of an index, or of a pack without `.car`.
    #[must_use]
    pub fn parse(name: &str) -> Option<Self> {
        u128::from_str_radix(name, 16).ok().filter(|id| format!("{id:032x}") == name).map(Self)
    }

    /// The key of the pack.
    #[must_use]
    pub fn pack_key(self) -> String {
        format!("{PACKS}/{:032x}.car", self.0)
    }

    /// The key of the index.
    #[must_use]
    pub fn index_key(self) -> String {
        format!("{INDEXES}/{:032x}", self.0)
    }
}

/// Lists the objects under `prefix`, and returns their lengths by parsed name. Objects whose names `parse` rejects are
/// left out.
///
/// # Errors
/// The listing failed.
pub async fn list<N: Ord>(
    store: &dyn ObjectStore,
    prefix: &str,
    parse: impl Fn(&str) -> Option<N>,
) -> Result<BTreeMap<N, u64>, ObjectError> {
    let name = |key: &str| parse(key.strip_prefix(prefix)?.strip_prefix('/')?);
    store.list(prefix).try_filter_map(|info| future::ok(name(&info.key).zip(Some(info.len)))).try_collect().await
}

/// Reads `range` of an object; `None` if the object is missing or too short, or if the range ends beyond the maximum
/// object size.
///
/// Parts that the store reports as [damaged](ErrorKind::Damaged) are replaced by filler. Digests detect that like any
/// other corruption, and the other blocks of a pack remain readable.
///
/// # Errors
/// The request failed.
pub async fn read(store: &dyn ObjectStore, key: &str, range: Range<u64>) -> Result<Option<Bytes>, ObjectError> {
    if range.is_empty() {
        return Ok(Some(Bytes::new()));
    }
    if range.end > OBJECT_BYTES_MAX {
        return Ok(None);
    }
    match store.get(key, range.clone()).await {
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::OutOfRange) => Ok(None),
        Err(error) if error.kind() == ErrorKind::Damaged => salvage(store, key, range).await.map(Some),
        read => read.map(Some),
    }
}

async fn salvage(store: &dyn ObjectStore, key: &str, range: Range<u64>) -> Result<Bytes, ObjectError> {
    let mut bytes = Vec::new();
    let mut start = range.start;
    while start < range.end {
        let end = range.end.min((start + 1).next_multiple_of(PART_BYTES));
        match store.get(key, start..end).await {
            Ok(part) => bytes.extend_from_slice(&part),
            Err(error) if matches!(error.kind(), ErrorKind::Damaged | ErrorKind::NotFound | ErrorKind::OutOfRange) => {
                bytes.resize((end - range.start) as usize, FILLER);
            }
            Err(error) => return Err(error),
        }
        start = end;
    }
    Ok(bytes.into())
}

/// The key prefix of the packs.
pub const PACKS: &str = "packs";

/// The key prefix of the indexes.
pub const INDEXES: &str = "indexes";

/// The key prefix of the catalog chunks.
pub const CATALOGS: &str = "catalogs";

/// The key prefix of the manifests.
pub const MANIFESTS: &str = "manifests";

/// The key prefix of the manifests of a cluster's restore points.
pub const POINTS: &str = "points";

/// The key of the object that marks a repository as the bucket of a cluster. Only that cluster may change the repository.
pub const CLUSTER_MARKER: &str = "cluster";

/// The key prefix of the marker that replaces [`CLUSTER_MARKER`] in a takeover. The marker's name begins with the id of
/// the new cluster.
pub const HOLDERS: &str = "holders";

/// The key of the notice that a cluster leaves in its old bucket prefix when it moves to a new one. It has two lines: a
/// backup id, and the new address.
///
/// The notice is obsolete if the prefix has a checkpoint or restore point with a greater id.
pub const MOVE_NOTICE: &str = "notices/moved";

/// The maximum size of an object in bytes. It exceeds both a pack with the largest possible block, and a nearly full
/// pack plus a block of 40 MiB.
const OBJECT_BYTES_MAX: u64 = 84 << 20;

/// The size in bytes of the separately authenticated parts of an encrypted object.
const PART_BYTES: u64 = 64 << 10;

/// The byte that replaces the unreadable parts of an object. Not zero, because zeros would match the content of many
/// blocks.
const FILLER: u8 = 0xa5;
