//! The node's side of the IPFS network: the trait [`Swarm`], and pins that fetch their blocks.
//!
//! The crate `blockraft-swarm` implements the trait with libp2p. Without a swarm, a node fetches and shares nothing.
//!
//! Each pin that fetches its blocks has a job record, which says which node runs the fetch. Jobs, origins and status
//! reports are stored as references, so they need no log command of their own, and every member reports the same state.
//! If the job's node stops sending heartbeats, another member claims the job by compare-and-swap. A fetch needs no
//! import: GC skips the blocks of a pin that is making progress, and a block that is removed anyway is fetched again.

pub(crate) mod attachment;
pub(crate) mod config;
mod descent;
mod fetch;
pub(crate) mod fetch_cleanup;
mod fetch_records;
pub(crate) mod fetch_requests;
pub(crate) mod fetches;
pub(crate) mod key_requests;
mod opener;
mod pin_searches;
mod stalled_fetches;
pub(crate) mod status;
pub(crate) mod traits;
mod watch;

pub use config::{SHARED_PREFIX, SharingPolicy, SwarmConfig};
pub use fetch_requests::{FetchError, FetchRequest, FetchState};
pub use opener::SwarmOpener;
pub use status::{FetchCounts, SwarmKey, SwarmPeer, SwarmStatus};
pub use traits::{BlockSource, FetchedBlock, Publishing, ResolvedIpnsName, Swarm, SwarmError, SwarmErrorKind};
