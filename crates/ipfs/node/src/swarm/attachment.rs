//! The node's slot for an attached swarm.

use std::collections::BTreeSet;
use std::sync::{Arc, Weak};

use blockraft_catalog::PinId;
use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::swarm::config::SwarmConfig;
use crate::swarm::key_requests::KeyRequestRouter;
use crate::swarm::pin_searches::PinSearches;
use crate::swarm::status::FetchCounts;
use crate::swarm::traits::Swarm;

#[derive(Debug, Default)]
pub(crate) struct SwarmAttachment {
    /// The attached swarm and its settings. The reference is weak to avoid a cycle, since the swarm holds the node.
    pub(crate) swarm: Mutex<Option<(Weak<dyn Swarm>, SwarmConfig)>>,
    /// Fetches that were just requested on this node. Those that don't get a slot are found later by a scan of the
    /// fetch records.
    pub(crate) requested: Mutex<BTreeSet<PinId>>,
    pub(crate) has_fetch_requests: Notify,
    /// Notified when a fetch of this node ends.
    pub(crate) ended: Notify,
    pub(crate) counts: Mutex<FetchCounts>,
    pub(crate) searches: PinSearches,
    pub(crate) key_request_router: Arc<KeyRequestRouter>,
}
