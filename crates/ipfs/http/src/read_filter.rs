//! Applies the denylists to the reads of the RPC.

use std::fmt::Display;

use blockraft_blocks::{Cid, Multihash};
use blockraft_files::dag::path::ContentPath;
use bytes::Bytes;
use thiserror::Error;

use crate::active_denylist::{ActiveDenylist, DenylistMatch, DenylistSet};

/// Decides what a request may read. The default allows everything.
#[derive(Clone, Debug, Default)]
pub(crate) struct ContentReadFilter(Option<ActiveDenylist>);

/// The error for content on a denylist. Clients, and migrations from this node, match on Kubo's wording.
#[derive(Clone, Debug, Error)]
#[error("{subject} is blocked and cannot be provided: it is on a denylist")]
pub(crate) struct BlockedContent {
    subject: String,
}

impl ContentReadFilter {
    pub(crate) const fn new(denylist: ActiveDenylist) -> Self {
        Self(Some(denylist))
    }

    pub(crate) fn check_blocks(&self, names: &[Multihash]) -> Result<(), BlockedContent> {
        names.iter().try_for_each(|name| self.check(name, |lists| lists.of_block(name)))
    }

    /// Fails if `cid` is denied. Also covers identity CIDs, which are read without a block.
    pub(crate) fn check_cid(&self, cid: &Cid) -> Result<(), BlockedContent> {
        self.check(cid, |lists| lists.of_path(cid, &[]))
    }

    pub(crate) fn check_path(&self, root: &Cid, names: &[Bytes]) -> Result<(), BlockedContent> {
        self.check(format_args!("this path below {root}"), |lists| lists.of_path(root, names))
    }

    /// Checks `/ipns/NAME/a/b`, extended by the names `below`. Any other path passes.
    pub(crate) fn check_name(&self, path: &str, below: &[Bytes]) -> Result<(), BlockedContent> {
        let Some(named) = path.strip_prefix("/ipns/") else { return Ok(()) };
        let (name, rest) = named.split_once('/').unwrap_or((named, ""));
        // Normalise the path by parsing it below a dummy root CID.
        let parsed = format!("/ipfs/bafkqaaa/{rest}").parse::<ContentPath>();
        let names = [parsed.map(|path| path.names).unwrap_or_default().as_slice(), below].concat();
        self.check(format_args!("this path below /ipns/{name}"), |lists| lists.of_name(name, &names))
    }

    fn check(
        &self,
        subject: impl Display,
        find: impl FnOnce(&DenylistSet) -> Option<DenylistMatch>,
    ) -> Result<(), BlockedContent> {
        let denial = self.0.as_ref().and_then(|denylist| find(&denylist.current()));
        denial.map_or(Ok(()), |_| Err(BlockedContent { subject: subject.to_string() }))
    }
}
