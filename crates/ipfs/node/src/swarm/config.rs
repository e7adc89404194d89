//! The settings of a swarm.

use core::fmt;
use core::time::Duration;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;

use blockraft_blocks::Multihash;

/// The node's settings for the IPFS network. Addresses are multiaddresses as text, which the swarm checks.
#[derive(Clone)]
#[non_exhaustive]
pub struct SwarmConfig {
    /// The directory for keys and remembered peers. The swarm creates it.
    pub folder: PathBuf,
    /// Whether pins fetch their missing blocks from the IPFS network.
    pub fetch: bool,
    /// How long a fetch may go without progress before it fails.
    pub fetch_timeout: Duration,
    /// Which blocks are served to peers.
    pub share: SharingPolicy,
    /// Whether shared pins are announced in the DHT.
    pub announce: bool,
    /// The maximum number of non-root blocks that are announced in the DHT in each 22-hour cycle.
    pub announce_blocks: usize,
    /// The addresses to listen at.
    pub listen: Vec<String>,
    /// The addresses that are advertised to peers; by default those of `listen`.
    pub addresses: Vec<String>,
    /// Peers that stay connected, and that every fetch asks.
    pub peers: Vec<String>,
    /// The DHT's bootstrap peers. If there are none, the node doesn't use the DHT.
    pub bootstrap: Vec<String>,
    /// The protocol of the DHT: `public`, `lan`, or a protocol id.
    pub dht: String,
    /// Ranges such as `10.0.0.0/8` that may be dialled besides public addresses.
    pub allow: Vec<String>,
    /// The URLs of trustless gateways that fetches ask.
    pub gateways: Vec<String>,
    /// The URLs of delegated routing servers (`/routing/v1`).
    pub routers: Vec<String>,
    /// Whether fetches ask all connected peers, who thereby learn the CIDs.
    pub ask_connected: bool,
    /// The key of a private network, in the format of Kubo's `swarm.key`. Only peers with this key connect.
    pub key_file: Option<PathBuf>,
    /// Whether domain names resolve through DNSLink.
    pub dnslink: bool,
    /// The DNS server, in place of the system's.
    pub dns_server: Option<SocketAddr>,
    /// Returns true for blocks that must not be fetched, shared or announced.
    pub is_denied: Arc<dyn Fn(&Multihash) -> bool + Send + Sync>,
}

/// Which blocks are served to peers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum SharingPolicy {
    /// No blocks are served.
    #[default]
    Off,
    /// The blocks under pins whose name begins with [`SHARED_PREFIX`].
    Marked,
    /// All blocks, pinned or not.
    All,
    /// The blocks under all pins, except for MFS and the pins of owners that may not share.
    Pinned,
}

impl SwarmConfig {
    /// Creates settings with every feature turned off.
    #[must_use]
    pub fn new(dir: impl Into<PathBuf>) -> Self {
        Self {
            folder: dir.into(),
            fetch: false,
            fetch_timeout: Duration::from_secs(600),
            share: SharingPolicy::Off,
            announce: false,
            announce_blocks: 100_000,
            listen: Vec::new(),
            addresses: Vec::new(),
            peers: Vec::new(),
            bootstrap: Vec::new(),
            dht: "public".to_owned(),
            allow: Vec::new(),
            gateways: Vec::new(),
            routers: Vec::new(),
            ask_connected: false,
            key_file: None,
            dnslink: false,
            dns_server: None,
            is_denied: Arc::new(|_| false),
        }
    }
}

impl fmt::Debug for SwarmConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { fetch, share, announce, listen, .. } = self;
        let mut fields = f.debug_struct("SwarmConfig");
        fields.field("fetch", fetch).field("share", share).field("announce", announce).field("listen", listen);
        fields.finish_non_exhaustive()
    }
}

/// The name prefix of [marked](SharingPolicy::Marked) pins.
pub const SHARED_PREFIX: &str = "public/";
