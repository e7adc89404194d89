//! The node's end of the IPFS network: the seam [`Swarm`], and pins that fetch their blocks.
//!
//! The crate `blockraft-swarm` implements the seam with libp2p. Without a swarm, a node fetches and shares nothing.

pub(crate) mod attachment;
pub(crate) mod config;
mod descent;
mod fetch;
pub(crate) mod fetch_orders;
mod fetch_records;
mod fetches;
pub(crate) mod janitor;
mod marks;
mod opener;
mod pin_searches;
mod seam;
mod silence;
mod status;
mod watch;

pub use config::{SHARED_PREFIX, Sharing, SwarmConfig};
pub use fetch_orders::{FetchError, FetchRequest, FetchState};
pub use opener::SwarmOpener;
pub use seam::{BlockSource, Fetched, Publishing, Resolved, Swarm, SwarmError, SwarmErrorKind};
pub use status::{FetchCounts, SwarmKey, SwarmPeer, SwarmStatus};
