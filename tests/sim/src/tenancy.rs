//! What the oracle remembers to check authors, clocks and quotas.

use std::collections::BTreeMap;

use blockraft_catalog::{CommandAuthor, Owner};
use blockraft_types::{NodeId, Position};

#[derive(Clone, Debug)]
pub(crate) struct Tenancy {
    /// The author of the current command.
    pub(crate) author: CommandAuthor,
    /// The first entry of the round of clock reports, and the reports.
    pub(crate) round: Option<(Position, BTreeMap<NodeId, u64>)>,
    /// The latest expiry that has taken effect, until it is compared with the true time.
    pub(crate) expired: Option<u64>,
    /// The usage after the last command.
    pub(crate) usage: BTreeMap<Owner, u64>,
}

impl Tenancy {
    pub(crate) const fn new() -> Self {
        Self { author: NO_AUTHOR, round: None, expired: None, usage: BTreeMap::new() }
    }
}

pub(crate) const NO_AUTHOR: CommandAuthor = CommandAuthor::new(None, 0);
