//! The keys of a repository, and reads that tell lost objects from failed requests.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::{SystemTime, UNIX_EPOCH};

use blockraft_objects::{ErrorKind, ObjectError, ObjectStore};
use bytes::Bytes;
use futures::{TryStreamExt, future};

/// The random name of a pack and its index.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct PackId(pub(crate) u128);

impl PackId {
    pub(crate) fn parse(name: &str) -> Option<Self> {
        u128::from_str_radix(name, 16).ok().filter(|id| format!("{id:032x}") == name).map(Self)
    }

    pub(crate) fn pack_key(self) -> String {
        format!("{PACKS}/{:032x}.car", self.0)
    }

    pub(crate) fn index_key(self) -> String {
        format!("{INDEXES}/{:032x}", self.0)
    }
}

/// The lengths of the objects in `folder`, by their parsed names. Objects with foreign names are left out.
pub(crate) async fn list<N: Ord>(
    store: &dyn ObjectStore,
    folder: &str,
    parse: impl Fn(&str) -> Option<N>,
) -> Result<BTreeMap<N, u64>, ObjectError> {
    let name = |key: &str| parse(key.strip_prefix(folder)?.strip_prefix('/')?);
    store.list(folder).try_filter_map(|info| future::ok(name(&info.key).zip(Some(info.len)))).try_collect().await
}

/// The bytes of `range`; `None` if the object is missing or too short, or if no sound object is so long.
pub(crate) async fn read(store: &dyn ObjectStore, key: &str, range: Range<u64>) -> Result<Option<Bytes>, ObjectError> {
    if range.is_empty() {
        return Ok(Some(Bytes::new()));
    }
    if OBJECT_BYTES_MAX < range.end {
        return Ok(None);
    }
    match store.get(key, range).await {
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::OutOfRange) => Ok(None),
        read => read.map(Some),
    }
}

/// Seconds since 1970.
pub(crate) fn now() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_secs())
}

pub(crate) const PACKS: &str = "packs";
pub(crate) const INDEXES: &str = "indexes";
pub(crate) const CATALOGS: &str = "catalogs";
pub(crate) const MANIFESTS: &str = "manifests";
pub(crate) const LOCKS: &str = "locks";

/// More than a pack with the longest block.
const OBJECT_BYTES_MAX: u64 = 65 << 20;
