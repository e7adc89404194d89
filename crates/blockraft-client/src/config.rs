//! The configuration of a client: cluster, credentials, limits and timeouts.

use std::time::Duration;

use blockraft_transport::PeerAddress;
use blockraft_transport_quic::Credentials;
use blockraft_types::{ClusterId, NodeId};

/// The cluster and its members, and the client's credentials and options.
#[derive(Clone, Debug)]
pub struct ClientConfig {
    /// The cluster.
    pub cluster: ClusterId,
    /// The initial members to connect to; [`ClientOptions::others`] decides whether the client discovers more.
    pub members: Vec<MemberAddress>,
    /// The client's certificate and key, and the certificate authority that signs the certificates of the cluster's
    /// nodes.
    pub credentials: Credentials,
    /// The member to connect to first; `None` picks a random member, so that many clients spread over the cluster.
    ///
    /// With a preference, small writes don't go [straight to the leader](crate::Client::route_small_writes_to_leader).
    pub prefer: Option<NodeId>,
    /// Limits and timeouts.
    pub options: ClientOptions,
}

/// A member and its address.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct MemberAddress {
    /// The id of the node.
    pub node: NodeId,
    /// The address for clients.
    pub address: PeerAddress,
}

/// Limits and timeouts; [`ClientOptions::default`] is right for a cluster in one data centre.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClientOptions {
    /// How long [`Client::connect`](crate::Client::connect) looks for a member that responds, and how long a request
    /// for one member's status may take. Default: 5 s.
    ///
    /// The time includes name lookups: see [`Client::connect_within`](crate::Client::connect_within) if those are slow.
    pub connect_time_max: Duration,
    /// How long one request may take, with all its attempts. Default: 30 s.
    ///
    /// A small write that shares a request with others may take 100 ms longer.
    ///
    /// An attempt that transfers blocks over a slow link continues beyond the limit while it moves 4 KiB per second,
    /// for as long as its blocks need at that rate.
    ///
    /// A put of at least 64 KiB also continues while its node reports that the blocks are moving to other members: at
    /// most a second longer for every 4 KiB, and at most ten minutes. A node reports this from 10 s after the blocks
    /// arrived. After a refusal for lack of space or of copies, the last attempt gets up to 10 s more for its response.
    /// A batch that was put in part, or had no response while disks were full, then gets up to 30 s to determine the
    /// outcome of each block.
    ///
    /// A get or a pin continues while its node receives bytes from a bucket, and a put while its node waits for
    /// uploads, for at most an hour per request.
    pub request_time_max: Duration,
    /// How long a node may be silent, during a request or before a write, before the client probes whether it is alive.
    /// Default: 100 ms.
    pub silence_min: Duration,
    /// How long the client waits for a silent node before a put without a session returns an unknown outcome. Default:
    /// 2 s.
    ///
    /// A closed port is noticed at once. All other requests go to another member after 150 ms, or after two round trips
    /// if the node is distant. A long transfer tolerates a silence of half its duration so far, up to 8 s.
    pub silence_max: Duration,
    /// The maximum number of bytes of blocks in a batch, unless the batch is a single block. Default: 4 MiB.
    pub batch_bytes_max: u32,
    /// The maximum number of batches that one call has in flight. Default: 4.
    pub batches_max: usize,
    /// The maximum number of requests in flight; further requests wait. Default: 48, since a connection allows 64.
    ///
    /// The client's own queries for the member list and the leader don't count.
    pub requests_max: usize,
    /// Whether the client uses members outside of its configuration. Default: [`UnlistedMemberPolicy::Learn`].
    pub others: UnlistedMemberPolicy,
}

/// How a client treats members outside of its configuration.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum UnlistedMemberPolicy {
    /// The client discovers unlisted members from the cluster and fails over to them.
    ///
    /// After connecting, and from time to time while in use, the client asks a member for the current members and their
    /// addresses. The configured addresses are only the first to try.
    Learn,
    /// The client uses only the members in its configuration.
    Never,
}

impl ClientConfig {
    /// Creates a configuration with default options and no preferred member.
    #[must_use]
    pub fn new(cluster: ClusterId, members: Vec<MemberAddress>, credentials: Credentials) -> Self {
        Self { cluster, members, credentials, prefer: None, options: ClientOptions::default() }
    }
}

impl Default for ClientOptions {
    fn default() -> Self {
        Self {
            connect_time_max: Duration::from_secs(5),
            request_time_max: Duration::from_secs(30),
            silence_min: Duration::from_millis(100),
            silence_max: Duration::from_secs(2),
            batch_bytes_max: 4 << 20,
            batches_max: 4,
            requests_max: 48,
            others: UnlistedMemberPolicy::Learn,
        }
    }
}
