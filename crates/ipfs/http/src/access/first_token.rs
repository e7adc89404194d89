//! Whether the cluster has ever had a token. From its first token on, requests on loopback need one too.
//!
//! A replica that has seen no token holds only data that local programs could read before, so it may serve that data
//! without a quorum. Newer data must not leak. So before a write, the replica catches up with the cluster; and after a
//! read, which may have made the replica catch up, the caller repeats the check.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use blockraft_node::token::TOKENS;
use blockraft_node::{Consistency, Node, ReadError};
use blockraft_types::Position;
use parking_lot::Mutex;
use tokio::time::Instant;

/// A member's cached knowledge of whether the cluster has ever had a token.
#[derive(Debug, Default)]
pub(crate) struct TokenExistenceCache {
    /// Whether a token has ever been seen. Never reset, so revoking the last token doesn't make the node accessible
    /// without one.
    is_seen: AtomicBool,
    /// The applied log position at which the replica was last found to have no token. The lookup is skipped until that
    /// position changes.
    absent_at: Mutex<Option<Position>>,
    /// When the last successful linearizable check began.
    confirmed: Mutex<Option<Instant>>,
}

/// How up to date the replica must be for a check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ReplicaFreshness {
    /// The replica's current state is enough.
    Local,
    /// If a leader is known, the replica must have caught up with it within the last [`LEASE`]. Used for responses that
    /// start streaming before all their data is read.
    Recent,
    /// The replica must catch up with the leader now; otherwise the check fails.
    Current,
}

impl TokenExistenceCache {
    pub(super) async fn was_created(&self, node: &Node, freshness: ReplicaFreshness) -> Result<bool, ReadError> {
        // A token in the local replica proves that the cluster has had one, so no quorum is needed.
        if self.is_in_replica(node).await? {
            return Ok(true);
        }
        let must_catch_up = match freshness {
            ReplicaFreshness::Local => false,
            ReplicaFreshness::Recent => {
                node.current_leader().is_some() && self.confirmed.lock().is_none_or(|time| time.elapsed() >= LEASE)
            }
            ReplicaFreshness::Current => true,
        };
        if !must_catch_up {
            return Ok(false);
        }
        let started = Instant::now();
        node.count(Consistency::Linearizable).await?;
        *self.confirmed.lock() = Some(started);
        self.is_in_replica(node).await
    }

    async fn is_in_replica(&self, node: &Node) -> Result<bool, ReadError> {
        if self.is_seen.load(Ordering::Relaxed) {
            return Ok(true);
        }
        let position = node.count(Consistency::Local).await?.position;
        if *self.absent_at.lock() == Some(position) {
            return Ok(false);
        }
        let page = node.references(prefix().to_owned(), None, 1, Consistency::Local).await?.value;
        let is_found = !page.references.is_empty();
        if is_found {
            self.is_seen.store(true, Ordering::Relaxed);
        } else {
            *self.absent_at.lock() = Some(position);
        }
        Ok(is_found)
    }
}

/// The reference name prefix shared by tokens and by the `tokens-required` marker, which remains after they are
/// revoked. One lookup thus finds either.
fn prefix() -> &'static str {
    TOKENS.trim_end_matches('/')
}

const LEASE: Duration = Duration::from_secs(1);

#[cfg(test)]
mod tests {
    use blockraft_catalog::{ReferenceRestorePolicy, ReservedReferenceKind};

    use super::prefix;

    #[test]
    fn the_prefix_covers_the_tokens_and_the_marker_and_no_other_kind() {
        let kinds =
            [ReferenceRestorePolicy::KeptWithTokens, ReferenceRestorePolicy::Kept, ReferenceRestorePolicy::Dropped]
                .into_iter();
        let covered =
            Vec::from_iter(kinds.flat_map(ReferenceRestorePolicy::prefixes).filter(|kind| kind.starts_with(prefix())));
        assert_eq!(covered, [ReservedReferenceKind::Token.prefix(), ReservedReferenceKind::TokensRequired.prefix()]);
        assert_eq!(ReservedReferenceKind::TokensRequired.prefix(), "blockraft/tokens-required", "the name is stored");
    }
}
