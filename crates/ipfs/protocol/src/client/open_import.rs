//! An open import in a listing.

use blockraft_types::ImportId;
use serde::{Deserialize, Serialize};

/// An open import, with the times that the responding node has measured.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct OpenImport {
    /// The import.
    pub id: ImportId,
    /// Whether a node holds the import, as for an upload over HTTP. Otherwise a client does.
    pub is_held_by_node: bool,
    /// At least this many seconds have passed since the holder opened or renewed the import.
    pub idle_seconds: u64,
    /// The idle time at which the import expires.
    pub lease_seconds: u64,
}

impl OpenImport {
    /// An import that a client has just opened.
    #[must_use]
    pub const fn new(id: ImportId, lease_seconds: u64) -> Self {
        Self { id, is_held_by_node: false, idle_seconds: 0, lease_seconds }
    }
}

/// The maximum number of imports in a response: all that a cluster can have.
pub(crate) const IMPORTS_MAX: usize = 1_024;
