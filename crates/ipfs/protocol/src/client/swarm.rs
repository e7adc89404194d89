//! Requests about the IPFS network: fetches, IPNS keys and names.

use core::fmt;

use blockraft_blocks::Cid;
use blockraft_types::NodeId;
use blockraft_types::frames::bounded;
use serde::{Deserialize, Serialize};

use crate::client::cid_bytes;
use crate::client::dag::{PinId, PinProgress};
use crate::client::inspection::shortened;
use crate::client::owner::PinOwnerAndLifetime;
use crate::client::pin_options::PinOptions;

/// A request about the IPFS network. Key operations apply to the keys of the node that receives the request.
///
/// The order of the variants is part of the wire format.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum SwarmOperation {
    /// Create an incomplete pin, or find the existing one, and fetch its blocks from the IPFS network on this node.
    OrderFetch {
        /// The root of the DAG to fetch and pin.
        #[serde(with = "cid_bytes")]
        root: Cid,
        /// The options for the pin.
        options: PinOptions,
        /// Multiaddresses of peers to ask; at most [`ORIGINS_MAX`].
        #[serde(deserialize_with = "bounded::vec::<_, _, ORIGINS_MAX>")]
        origins: Vec<String>,
    },
    /// Report the status of the fetch for this pin. Works even if the node's swarm is disabled.
    Fetch(PinId),
    /// Report the fetch status of the pin with this root, and with the pin type and name given in the options.
    FetchOf(#[serde(with = "cid_bytes")] Cid, PinOptions),
    /// List IPNS keys in order, starting after the given key, or from the first key if it is `None`.
    Keys(Option<IpnsKey>),
    /// Store a private key under a name. If the key is `None`, generate a new Ed25519 key.
    AddKey(String, Option<PrivateKey>),
    /// Export the private key with this name.
    ExportKey(String),
    /// Delete the key with this name.
    RemoveKey(String),
    /// Publish a reference to IPNS under a key, and wait until the first record is published.
    Publish {
        /// The name of the IPNS key to publish under.
        key: String,
        /// The name of the reference to publish.
        reference: String,
        /// How long the IPNS record is valid; `None` for the node's default.
        lifetime_seconds: Option<u64>,
        /// How long resolvers may cache the IPNS record; `None` for the node's default.
        ttl_seconds: Option<u64>,
    },
    /// Stop publishing under the key with this name.
    Unpublish(String),
    /// Resolve an IPNS name or a DNSLink domain.
    Resolve {
        /// The IPNS name or DNSLink domain to resolve, without `/ipns/`.
        name: String,
        /// Whether the result may come from the node's cache.
        may_be_cached: bool,
    },
    /// As [`OrderFetch`](Self::OrderFetch), for a pin with an owner or an expiry.
    OrderFetchWith {
        /// The root of the DAG to fetch and pin.
        #[serde(with = "cid_bytes")]
        root: Cid,
        /// The options for the pin.
        options: PinOptions,
        /// Multiaddresses of peers to ask; at most [`ORIGINS_MAX`].
        #[serde(deserialize_with = "bounded::vec::<_, _, ORIGINS_MAX>")]
        origins: Vec<String>,
        /// The pin's owner and expiry time.
        terms: PinOwnerAndLifetime,
    },
    /// As [`Publish`](Self::Publish), with the additional options `sequence` and `allows_offline`.
    PublishWith {
        /// The name of the IPNS key to publish under.
        key: String,
        /// The name of the reference to publish.
        reference: String,
        /// How long the IPNS record is valid; `None` for the node's default.
        lifetime_seconds: Option<u64>,
        /// How long resolvers may cache the IPNS record; `None` for the node's default.
        ttl_seconds: Option<u64>,
        /// The minimum sequence number of the IPNS record; `None` for the node's default.
        sequence: Option<u64>,
        /// Whether the request succeeds even if the record couldn't be published to the DHT or to a router.
        allows_offline: bool,
    },
    /// Install this private key as the node's identity key, named `self`, and keep the previous one under another name.
    SetPeerKey(PrivateKey),
    /// Rename a key.
    RenameKey {
        /// The key's current name.
        old: String,
        /// The new name, which no other key may have.
        new: String,
    },
}

/// The response to a [`SwarmOperation`]. The order of the variants is part of the wire format.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum SwarmResult {
    /// Why the request failed; see [`failed`](Self::failed).
    Failed(SwarmFailureKind, String),
    /// The fetch request was recorded for the pin with this id.
    Ordered(PinId),
    /// The status of a fetch.
    Fetch(Box<FetchStatus>),
    /// A page of keys. A page with fewer than [`KEYS_MAX`] keys is the last.
    Keys(#[serde(deserialize_with = "bounded::vec::<_, _, KEYS_MAX>")] Vec<IpnsKey>),
    /// The key that the request changed.
    Key(IpnsKey),
    /// An exported key.
    PrivateKey(PrivateKey),
    /// The result of resolving an IPNS name or a DNSLink domain.
    Resolved {
        /// The path that the name resolves to: `/ipfs/CID`, possibly followed by a subpath.
        path: String,
        /// How long the resolved path may be cached.
        ttl_seconds: u64,
    },
}

/// The kinds of failed requests. The order of the variants is part of the wire format.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum SwarmFailureKind {
    /// The request is invalid.
    Invalid,
    /// The node's swarm is disabled, or its settings don't allow the request.
    Off,
    /// The IPNS key, the reference or the name to resolve wasn't found.
    Absent,
    /// No peer responded. A later attempt may succeed.
    Unreachable,
    /// The cluster or the disk failed. A later attempt may succeed.
    Failed,
}

/// The progress of a pin's fetch.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct FetchStatus {
    /// The phase of the fetch.
    pub phase: FetchPhase,
    /// How many blocks have been pinned so far, and how many are known to remain.
    pub progress: Option<PinProgress>,
    /// A block that the pin waits for.
    #[serde(with = "cid_bytes::optional")]
    pub missing: Option<Cid>,
    /// Describes each source that was asked for a missing block, and how it responded; at most [`ASKED_MAX`]. Empty
    /// while blocks arrive.
    #[serde(deserialize_with = "bounded::vec::<_, _, ASKED_MAX>")]
    pub asked: Vec<String>,
}

/// The phase of a fetch. The order of the variants is part of the wire format.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum FetchPhase {
    /// The pin doesn't exist.
    #[default]
    Gone,
    /// The pin is complete.
    Complete,
    /// The pin is incomplete, and no fetch has been requested for it.
    Unordered,
    /// The fetch is running on the given member.
    Running(NodeId),
    /// The fetch has failed for this reason. The incomplete pin stays.
    Failed(String),
}

/// An IPNS key that a node holds, or should hold.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[non_exhaustive]
pub struct IpnsKey {
    /// The name of the key at the node; `None` if the node lacks the key.
    pub name: Option<String>,
    /// The IPNS name, in base 36.
    pub id: String,
    /// The reference that is published under the key.
    pub reference: Option<String>,
}

/// A private key in the form of `ipfs key export`, of at most [`PRIVATE_KEY_BYTES_MAX`] bytes. `Debug` hides the bytes.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PrivateKey(#[serde(deserialize_with = "bounded::vec::<_, _, PRIVATE_KEY_BYTES_MAX>")] Vec<u8>);

impl SwarmResult {
    /// Creates a `Failed` response, truncating `cause` to the length limit.
    #[must_use]
    pub fn failed(fault: SwarmFailureKind, cause: &str) -> Self {
        Self::Failed(fault, shortened(cause))
    }
}

impl PrivateKey {
    /// Wraps the bytes of a private key, or returns `None` if they exceed the size limit. The key itself is validated
    /// only by the node.
    #[must_use]
    pub fn new(bytes: Vec<u8>) -> Option<Self> {
        (bytes.len() <= PRIVATE_KEY_BYTES_MAX).then_some(Self(bytes))
    }

    /// The secret bytes.
    #[must_use]
    pub fn expose(&self) -> &[u8] {
        &self.0
    }
}

impl fmt::Debug for PrivateKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("PrivateKey(..)")
    }
}

/// The maximum number of origins (addresses of peers to fetch from) in a fetch request.
pub const ORIGINS_MAX: usize = 20;

/// The maximum number of keys on a page.
pub const KEYS_MAX: usize = 64;

/// The maximum number of queried sources listed in a `FetchStatus`.
pub const ASKED_MAX: usize = 32;

/// The maximum number of bytes of a private key.
pub const PRIVATE_KEY_BYTES_MAX: usize = 16 << 10;
