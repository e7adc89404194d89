//! A member's report on its IPNS keys, for the health verdict.

use serde::{Deserialize, Serialize};

/// A member's IPNS keys. The order of the variants is part of the wire format.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum IpnsKeyReport {
    /// The member's IPFS swarm is disabled, so it has no keys. If the cluster has any key, such a member reports
    /// [`Lacks`](Self::Lacks) instead.
    NoSwarm,
    /// The member has all keys of the cluster but these: at most [`LACKING_MAX`](Self::LACKING_MAX), published ones
    /// first.
    Lacks(Vec<MissingKey>),
}

/// An IPNS key that a member should have, but is missing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct MissingKey {
    /// The IPNS name, in base 36.
    pub id: String,
    /// Whether a reference is published to IPNS under this key.
    pub is_published: bool,
}

impl IpnsKeyReport {
    /// The maximum number of keys in a report.
    pub const LACKING_MAX: usize = 100;
}

impl MissingKey {
    /// Creates the report entry for the missing key with the IPNS name `id`.
    #[must_use]
    pub const fn new(id: String, is_published: bool) -> Self {
        Self { id, is_published }
    }
}
