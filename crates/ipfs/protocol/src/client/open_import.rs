//! An entry in the list of open imports.

use blockraft_types::ImportId;
use serde::{Deserialize, Serialize};

/// An open import, with its idle time as measured by the responding node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct OpenImport {
    /// The import's id.
    pub id: ImportId,
    /// Whether a node keeps the import open, as it does for an HTTP upload. Otherwise a client keeps it open.
    pub is_held_by_node: bool,
    /// A lower bound on the seconds since the import was opened or last renewed.
    pub idle_seconds: u64,
    /// The idle time, in seconds, after which the import expires.
    pub lease_seconds: u64,
}

impl OpenImport {
    /// Creates the entry for an import that a client has just opened.
    #[must_use]
    pub const fn new(id: ImportId, lease_seconds: u64) -> Self {
        Self { id, is_held_by_node: false, idle_seconds: 0, lease_seconds }
    }
}

/// The maximum number of imports in a response. A cluster can't have more open imports than this.
pub(crate) const IMPORTS_MAX: usize = 1_024;
