//! Connects and closes a client. The client's operations are defined in other modules.

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use blockraft_blocks::Multihash;
use blockraft_transport_quic::Subject;
use blockraft_transport_quic::pki::credentials::CredentialsError;
use blockraft_types::{ClusterId, NodeId, Position};
use futures::future::join_all;
use thiserror::Error;
use tokio::time::Instant;

use crate::attempts::RetryState;
use crate::config::{ClientConfig, ClientOptions, MemberAddress, UnlistedMemberPolicy};
use crate::dial::{Dialer, QuicDialer};
use crate::first_member::{self, MemberSelectionError};
use crate::known_members::KnownMembers;
use crate::leader_route::LeaderRoute;
use crate::pool::{END_TIMEOUT, MemberPool};
use crate::unavailable::{MemberFailureKind, Unavailable};

/// A client of one cluster, whose clones share connections and the highest log position seen.
///
/// Share a client between tasks rather than creating many: a node allows 64 connections from one address.
#[derive(Clone, Debug)]
pub struct Client {
    pub(crate) pool: Arc<MemberPool>,
}

/// Why a client can't be used.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum ConnectError {
    /// The configuration names no member.
    #[error("the client configuration lists no members")]
    NoMembers,
    /// The preferred member isn't in the configuration.
    #[error("the preferred node {node} is not in the client configuration")]
    UnknownPreference {
        /// The id of the preferred member.
        node: NodeId,
    },
    /// The certificate can't be used.
    #[error("invalid client credentials")]
    Credentials(#[source] CredentialsError),
    /// The certificate is for another cluster, or not for a client.
    #[error("the certificate belongs to {found}, not to a client of cluster {cluster}")]
    WrongSubject {
        /// The configured cluster.
        cluster: ClusterId,
        /// The subject of the certificate.
        found: Box<Subject>,
    },
    /// No member responded in time.
    #[error("cluster {cluster}")]
    Unreachable {
        /// The cluster.
        cluster: ClusterId,
        /// The failure of each member.
        source: Unavailable,
    },
}

impl Client {
    /// Connects to the preferred member, or to the first other member that responds.
    ///
    /// # Errors
    ///
    /// [`ConnectError`]; [`Unreachable`](ConnectError::Unreachable) may be temporary. The error is returned immediately
    /// if every member failed in a way that a retry wouldn't fix, otherwise after
    /// [`connect_time_max`](ClientOptions::connect_time_max).
    pub async fn connect(config: ClientConfig) -> Result<Self, ConnectError> {
        let time_max = config.options.connect_time_max;
        Self::connect_within(config, time_max).await
    }

    /// As [`connect`](Self::connect), with a separate time limit for the first connection.
    ///
    /// A long limit allows for slow name lookups. It doesn't delay the error for members that are down, nor later calls
    /// such as [`status_all`](Self::status_all).
    ///
    /// # Errors
    ///
    /// As [`connect`](Self::connect), after `time_max` at the latest.
    pub async fn connect_within(config: ClientConfig, time_max: Duration) -> Result<Self, ConnectError> {
        match config.credentials.subject().map_err(ConnectError::Credentials)? {
            Subject::Client { cluster, .. } if cluster == config.cluster => {}
            found => return Err(ConnectError::WrongSubject { cluster: config.cluster, found: Box::new(found) }),
        }
        // Fail early if the certificate is expired or not yet valid: nodes would close every connection at the first
        // request.
        config.credentials.check_time().map_err(ConnectError::Credentials)?;
        let dialer = QuicDialer { cluster: config.cluster, credentials: config.credentials };
        let client = Self::over(Arc::new(dialer), config.members, config.prefer, config.options)?;
        match client.reach(time_max).await {
            Ok(()) => Ok(client),
            Err(source) => Err(ConnectError::Unreachable { cluster: config.cluster, source }),
        }
    }

    /// The highest log position in any response so far. Later reads see a state that is at least this recent.
    #[must_use]
    pub fn position(&self) -> Position {
        self.pool.position()
    }

    /// The member that responded last, and the log position that its response reported; `None` before the first
    /// response.
    ///
    /// This method is meant for recording a history of the cluster's responses. It doesn't say which of several
    /// concurrent calls got the response, so a recorder must make one call at a time.
    #[must_use]
    pub fn last_response(&self) -> Option<(NodeId, Position)> {
        self.pool.last_response()
    }

    /// Records a log position obtained elsewhere, such as from another client. Later reads see a state that is at least
    /// this recent.
    pub fn observe(&self, position: Position) {
        self.pool.observe(position);
    }

    /// Sets whether deletes and small puts may go straight to the leader, which saves a round trip. A block is small if
    /// it has up to 4 KiB, or up to 16 KiB while the client has fewer than eight other requests in flight.
    ///
    /// By default they may, unless the configuration [prefers](ClientConfig::prefer) a member. The client takes this
    /// route while nearly all its requests are such writes, with at most 64 KiB of blocks each. The connection to the
    /// leader stays open, and counts against that node's limit. With [`UnlistedMemberPolicy::Never`] the client never learns who leads.
    pub fn route_small_writes_to_leader(&self, is_allowed: bool) {
        self.pool.leader_route.allow(is_allowed);
    }

    /// The known members: first the configured members in their order, then the members learnt from the cluster.
    #[must_use]
    pub fn members(&self) -> Vec<MemberAddress> {
        self.pool.known_members.slots().iter().map(|slot| slot.member.clone()).collect()
    }

    /// Closes all connections, in a bounded time.
    ///
    /// Calls in progress fail or reconnect, so close a client only after all calls have returned. First waits up to
    /// five seconds until all [scoped imports](crate::ScopedImport) have ended.
    pub async fn close(&self) {
        let _expire = tokio::time::timeout(END_TIMEOUT, self.pool.scoped_imports.closed()).await;
        let slots = self.pool.known_members.slots();
        join_all(slots.iter().map(|slot| slot.close())).await;
    }

    /// Waits until no in-flight batched request contains a cancelled write of the same blocks, and returns the deadline
    /// for the new write.
    pub(crate) async fn begin_write(&self, names: &[Multihash]) -> Result<Instant, Unavailable> {
        let MemberPool { options, small_puts, deletes, .. } = &*self.pool;
        let deadline = Instant::now() + options.request_time_max;
        if small_puts.without_abandoned(names, deadline).await && deletes.without_abandoned(names, deadline).await {
            return Ok(deadline);
        }
        Err(self.pool.too_late(&mut self.pool.attempts()))
    }

    pub(crate) fn over(
        dialer: Arc<dyn Dialer>,
        members: Vec<MemberAddress>,
        prefer: Option<NodeId>,
        options: ClientOptions,
    ) -> Result<Self, ConnectError> {
        let first = first_member::choose(&members, prefer).map_err(|error| match error {
            MemberSelectionError::NoMembers => ConnectError::NoMembers,
            MemberSelectionError::Unknown { node } => ConnectError::UnknownPreference { node },
        })?;
        let known_members = KnownMembers::new(dialer, members, options.others);
        Ok(Self { pool: Arc::new(MemberPool::new(known_members, first, LeaderRoute::new(prefer.is_none()), options)) })
    }

    pub(crate) fn reach(
        &self,
        time_max: Duration,
    ) -> Pin<Box<dyn Future<Output = Result<(), Unavailable>> + Send + Sync + '_>> {
        Box::pin(async move {
            let mut attempts = RetryState::new(time_max);
            while !attempts.is_over() {
                let Some(slot) = self.pool.next(&attempts) else {
                    let unavailable = attempts.unavailable(&self.pool.known_members.slots());
                    if unavailable.members.iter().all(|member| is_final(&member.failure)) {
                        return Err(unavailable);
                    }
                    attempts.begin_anew().await;
                    continue;
                };
                match self.pool.reach(&slot, &attempts).await {
                    Ok(()) => {
                        if self.pool.options.others == UnlistedMemberPolicy::Learn {
                            self.pool.discover_members(slot);
                        }
                        return Ok(());
                    }
                    Err(failure) => attempts.failed(slot.member.node, failure),
                }
            }
            Err(attempts.unavailable(&self.pool.known_members.slots()))
        })
    }
}

/// Whether retrying the connection within the next few seconds would fail in the same way.
fn is_final(failure: &MemberFailureKind) -> bool {
    match failure {
        MemberFailureKind::NobodyListens
        | MemberFailureKind::Connect(_)
        | MemberFailureKind::OtherNode { .. }
        | MemberFailureKind::LostKey => true,
        MemberFailureKind::Connecting
        | MemberFailureKind::NoResponse
        | MemberFailureKind::Busy
        | MemberFailureKind::Refused(_)
        | MemberFailureKind::Unreadable
        | MemberFailureKind::Bucket { .. }
        | MemberFailureKind::WrongBytes
        | MemberFailureKind::Declined { .. }
        | MemberFailureKind::Malformed => false,
    }
}
