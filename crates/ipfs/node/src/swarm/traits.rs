//! The traits through which a node and its front ends use the IPFS network.

use core::any::Any;
use core::fmt::Debug;
use core::time::Duration;

use async_trait::async_trait;
use blockraft_blocks::error_kind::ErrorKind;
use blockraft_blocks::{Block, Cid, Multihash};
use thiserror::Error;

use crate::swarm::status::{SwarmKey, SwarmPeer, SwarmStatus};

/// A node's peer on the IPFS network. Any runtime may call the methods, and every future may be dropped.
#[async_trait]
pub trait Swarm: Debug + Send + Sync + 'static {
    /// Returns the swarm's identity and counters.
    fn status(&self) -> SwarmStatus;

    /// The connected peers.
    fn peers(&self) -> Vec<SwarmPeer>;

    /// Dials a multiaddress that includes a peer id, and returns that id. Fetches ask this peer for blocks while the
    /// connection lasts.
    async fn connect(&self, address: &str) -> Result<String, SwarmError>;

    /// Closes the connections to the peer of an address, and returns the peer's id.
    async fn disconnect(&self, address: &str) -> Result<String, SwarmError>;

    /// Whether this block is currently served to peers.
    async fn shares(&self, name: Multihash) -> bool;

    /// Returns the part of an origin (the multiaddress of a peer to fetch from) that a fetch can use: the address, or
    /// the peer id alone if the address can't be dialled.
    ///
    /// # Errors
    /// `origin` isn't a multiaddress with a peer id.
    fn usable_origin(&self, origin: &str) -> Result<String, SwarmError>;

    /// The block source for one fetch of the DAG below `root`.
    fn source(&self, root: &Cid) -> Box<dyn BlockSource>;

    /// Lists this node's IPNS keys, and the published keys that the node lacks. The key named `self` is the key of the
    /// node's peer id.
    async fn keys(&self) -> Result<Vec<SwarmKey>, SwarmError>;

    /// Stores a private key on this node. `key` is in the format of `ipfs key export`; if it is `None`, a new Ed25519
    /// key is generated.
    ///
    /// `blockraft-swarm` replicates keys, and their removals and renames, to all members that have a swarm.
    /// Storing the same key under the same name again succeeds.
    async fn add_key(&self, name: &str, key: Option<Vec<u8>>) -> Result<SwarmKey, SwarmError>;

    /// Installs a private key as the node's own key, `self`, and keeps the former key under another name. The call is
    /// idempotent.
    ///
    /// IPNS uses the new key at once, but the peer id changes only at the next start. No other running peer may have
    /// that id.
    async fn set_peer_key(&self, _key: Vec<u8>) -> Result<SwarmKey, SwarmError> {
        Err(SwarmErrorKind::Off.because("this swarm can't change its peer id"))
    }

    /// Returns the private IPNS key called `name`, in the format of `ipfs key export`.
    async fn export_key(&self, name: &str) -> Result<Vec<u8>, SwarmError>;

    /// Deletes a key from this node. The key must not be published.
    async fn remove_key(&self, name: &str) -> Result<SwarmKey, SwarmError>;

    /// Renames a key at this node, unless another key has the new name. A published key stays published.
    async fn rename_key(&self, _old: &str, _new: &str) -> Result<SwarmKey, SwarmError> {
        Err(SwarmErrorKind::Failed.because("this swarm can't rename keys"))
    }

    /// Starts publishing a reference under an IPNS key, and waits until the first record is in the DHT. Every member
    /// that has the key republishes when the reference changes.
    ///
    /// If the call fails with [`SwarmErrorKind::Unreachable`], publishing has still been set up, and the record reaches
    /// the DHT later.
    async fn publish(&self, key: &str, reference: &str, publishing: Publishing) -> Result<SwarmKey, SwarmError>;

    /// Stops publishing IPNS records under `key`. The last record stays in the DHT until it expires.
    async fn unpublish(&self, key: &str) -> Result<SwarmKey, SwarmError>;

    /// Follows an IPNS name or a DNSLink domain, without `/ipns/`, to a path under `/ipfs/`. The cluster's own names
    /// resolve without the network. Other results may come from a cache, if `may_be_cached`.
    async fn resolve(&self, name: &str, may_be_cached: bool) -> Result<ResolvedIpnsName, SwarmError>;

    /// Resolves an IPNS name that this cluster publishes. All other names are [absent](SwarmErrorKind::Absent).
    async fn resolve_offline(&self, _name: &str) -> Result<ResolvedIpnsName, SwarmError> {
        Err(SwarmErrorKind::Off.because("this swarm can't resolve names offline"))
    }

    /// Looks up an IPNS name without following it further. Returns its value, which may be another name, and the signed
    /// record.
    async fn record(&self, _name: &str) -> Result<(ResolvedIpnsName, Vec<u8>), SwarmError> {
        Err(SwarmErrorKind::Off.because("this swarm serves no IPNS records"))
    }
}

/// Finds the blocks of one fetch.
#[async_trait]
pub trait BlockSource: Debug + Send + Sync {
    /// Adds [origins](Swarm::usable_origin): peers to ask for blocks. An origin that was already added is ignored.
    fn add_origins(&self, origins: &[String]);

    /// Keeps requesting the block until some source sends it. Many calls may run at once.
    async fn get(&self, cid: &Cid) -> FetchedBlock;

    /// Describes, for a block that hasn't arrived yet, each source that was asked for it and how that source responded.
    fn asked(&self) -> Vec<String>;

    /// The number of running calls of [`get`](Self::get) whose block nobody seems to have.
    fn lacking(&self) -> usize {
        0
    }

    /// The missing block whose requests [`asked`](Self::asked) describes, if known.
    fn sought(&self) -> Option<Cid> {
        None
    }
}

/// A block from the network.
#[derive(Debug)]
pub struct FetchedBlock {
    /// The block.
    pub block: Block,
    _reservation: Box<dyn Any + Send + Sync>,
}

impl FetchedBlock {
    /// Wraps a fetched block. `reservation` is dropped once the block is stored, so that a source can limit the bytes
    /// in memory.
    pub fn new(block: Block, reservation: impl Any + Send + Sync) -> Self {
        Self { block, _reservation: Box::new(reservation) }
    }
}

/// The options for the records of an IPNS name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Publishing {
    /// How long a published IPNS record is valid; 48 hours by default.
    pub lifetime: Duration,
    /// How long resolvers may cache an IPNS record; 5 minutes by default. A TTL longer than `lifetime` is reduced to
    /// `lifetime`.
    pub ttl: Duration,
    /// The minimum sequence number of the record; by default the Unix time in microseconds.
    pub sequence: Option<u64>,
    /// Whether publishing succeeds even if the record couldn't be stored in the DHT or at a router.
    pub allows_offline: bool,
}

impl Publishing {
    /// Creates options with the given lifetime and TTL, using the default for each `None`. The default TTL is capped at
    /// the lifetime.
    #[must_use]
    pub fn new(lifetime: Option<Duration>, ttl: Option<Duration>) -> Self {
        let usual = Self::default();
        let lifetime = lifetime.unwrap_or(usual.lifetime);
        Self { lifetime, ttl: ttl.unwrap_or(usual.ttl.min(lifetime)), ..usual }
    }

    /// Checks the options.
    ///
    /// # Errors
    /// The lifetime is below a minute, a duration is over ten years, or the sequence number is too high to be
    /// incremented.
    pub fn check(&self) -> Result<(), SwarmError> {
        if self.sequence.is_some_and(|sequence| sequence > 1 << 62) {
            return Err(SwarmErrorKind::Invalid.because("the sequence number of an IPNS record must be at most 2^62"));
        }
        let least = Duration::from_secs(60);
        let most = Duration::from_secs(10 * 366 * 86_400);
        if (least..=most).contains(&self.lifetime) && self.ttl <= most {
            return Ok(());
        }
        Err(SwarmErrorKind::Invalid
            .because("an IPNS record's lifetime must be a minute to ten years, and its TTL at most ten years"))
    }
}

impl Default for Publishing {
    fn default() -> Self {
        let lifetime = Duration::from_secs(48 * 3_600);
        let ttl = Duration::from_secs(300);
        Self { lifetime, ttl, sequence: None, allows_offline: false }
    }
}

/// The result of resolving an IPNS name.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ResolvedIpnsName {
    /// The path that the name resolves to: `/ipfs/CID`, possibly followed by a subpath.
    pub path: String,
    /// How long the resolved path may be cached.
    pub ttl: Duration,
}

impl ResolvedIpnsName {
    /// Creates the result of a name resolution: `path`, which may be cached for `ttl`.
    #[must_use]
    pub const fn new(path: String, ttl: Duration) -> Self {
        Self { path, ttl }
    }
}

/// A failed request to a swarm.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("{message}")]
#[non_exhaustive]
pub struct SwarmError {
    /// The kind of failure, which shows what the caller can do about it.
    pub kind: SwarmErrorKind,
    /// A human-readable description, including all causes.
    pub message: String,
    /// The kind of the underlying error. Apart from this, only its text is kept.
    pub(crate) cause: ErrorKind,
}

/// The kinds of a [`SwarmError`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum SwarmErrorKind {
    /// The request or a setting is wrong.
    Invalid,
    /// The node's settings don't allow the request.
    Off,
    /// The IPNS key, the reference or the name to resolve wasn't found.
    Absent,
    /// No peer responded. A later attempt may succeed.
    Unreachable,
    /// The cluster or the disk failed. A later attempt may succeed.
    Failed,
}

impl SwarmErrorKind {
    /// Creates an error of this kind with the given message.
    pub fn because(self, message: impl Into<String>) -> SwarmError {
        SwarmError { kind: self, message: message.into(), cause: ErrorKind::Failed }
    }
}
