//! Checks whether a node may rejoin its group after its log has lost its last entries.
//!
//! Check before the first write to the log: a refusal must leave the evidence unchanged.

use std::sync::Arc;

use blockraft_catalog::{Catalog, Table};
use blockraft_core::recovery::others_can_elect;
use blockraft_log::{Cause, LogState};
use blockraft_types::{ChainDigest, LogIndex, Membership, NodeId, Position, Term};
use thiserror::Error;

use crate::member::config::NodeConfig;

/// Why a node with a damaged log doesn't start.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum LostLogTailError {
    /// The stored term and vote were rolled back along with the log, so the node may have cast a vote that it no longer
    /// remembers.
    #[error(
        "node {node} has applied entry {applied}, but its log has no term after {term}: term and vote are lost, and \
         the node must not vote; nothing was changed: replace it by a new node"
    )]
    TermLost {
        /// The node.
        node: NodeId,
        /// The highest term that the log has stored.
        term: Term,
        /// The last entry applied to the catalog.
        applied: Position,
    },
    /// The other voters can't form a quorum without this node, so the lost entries can't be restored from them.
    #[error(
        "node {node} had acknowledged its log up to at least entry {lost}, but the log now ends at {left}, and as far as it knows \
         the other voters have no quorum to restore the rest; nothing was changed"
    )]
    NoQuorum {
        /// The node.
        node: NodeId,
        /// The last index that the log is known to have reached.
        lost: LogIndex,
        /// The last entry in the log now.
        left: Position,
    },
}

/// Checks whether the node of `config` may continue with `log`, whose tail is lost, and the catalog in `table`.
///
/// Changes neither.
///
/// # Errors
/// A [`LostLogTailError`] if the node may not continue, or the error of opening the catalog.
pub fn check(config: &NodeConfig, table: Arc<dyn Table>, log: &LogState) -> Result<(), Cause> {
    let NodeConfig { identity, group, genesis, .. } = config;
    let genesis_chain = ChainDigest::genesis(identity.cluster, *group, genesis);
    let catalog = Catalog::open(table, *group, genesis_chain)?;
    Ok(examine(identity.node, log, &catalog, genesis)?)
}

/// Checks whether `node` may continue with `log` and `catalog`.
pub(crate) fn examine(
    node: NodeId,
    log: &LogState,
    catalog: &Catalog<Arc<dyn Table>>,
    genesis: &Membership,
) -> Result<(), LostLogTailError> {
    let term = log.hard_state.term;
    let applied = catalog.state().position;
    // A node persists a term before it applies an entry of that term, unless it installs a snapshot. So a lower stored
    // term means that the term was lost.
    if term < applied.term && !catalog.is_installed() {
        return Err(LostLogTailError::TermLost { node, term, applied });
    }
    let Some(lost) = log.lost_tail else { return Ok(()) };
    // Skip the check below, that the other voters can elect a leader, if the node has moved to a later term since the
    // loss and is refilling its log from the first entry. It has then passed the check before, and the old memberships
    // in such a log say nothing about the current voters.
    if lost.term < term && log.anchor.position == Position::ZERO {
        return Ok(());
    }
    let in_log = log.memberships.last().map(|(position, membership)| (position.index, membership));
    let applied = catalog.membership().map(|(index, membership)| (*index, membership));
    let newest = in_log.into_iter().chain(applied).max_by_key(|(index, _)| *index);
    let membership = newest.map_or(genesis, |(_, membership)| membership);
    if others_can_elect(membership, node) {
        Ok(())
    } else {
        Err(LostLogTailError::NoQuorum { node, lost: lost.index, left: log.last.position })
    }
}

#[cfg(test)]
mod tests;
