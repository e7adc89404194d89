//! The peers, gateways and routers that every fetch of a node may ask.

use std::sync::Arc;

use tokio::sync::Semaphore;

use crate::address::PeerAddress;
use crate::filter::DialFilter;
use crate::gateways::GatewayPool;
use crate::host::SwarmHost;
use crate::plan::ValidatedSwarmSettings;
use crate::routers::DelegatedRouter;

#[derive(Debug)]
pub(crate) struct BlockSupplierCandidates {
    pub(crate) host: SwarmHost,
    pub(crate) named: Vec<PeerAddress>,
    pub(crate) gateways: Arc<GatewayPool>,
    pub(crate) finders: Vec<ProviderFinder>,
    pub(crate) filter: DialFilter,
    pub(crate) asks_connected: bool,
}

/// A source of providers: the DHT or a router. Each has its own concurrency limits, so that an unresponsive one delays
/// no other.
#[derive(Debug)]
pub(crate) struct ProviderFinder {
    /// The delegated router to query; `None` for the DHT.
    pub(crate) router: Option<Arc<DelegatedRouter>>,
    /// Permits reserved for the first provider lookups of each fetch, so that the repeated lookups of fetches that keep
    /// finding nothing can't starve new fetches.
    pub(crate) first_lookups: Arc<Semaphore>,
    pub(crate) later_lookups: Arc<Semaphore>,
}

impl BlockSupplierCandidates {
    pub(crate) fn new(
        host: SwarmHost,
        named: Vec<PeerAddress>,
        gateways: Arc<GatewayPool>,
        routers: Vec<Arc<DelegatedRouter>>,
        plan: &ValidatedSwarmSettings,
    ) -> Arc<Self> {
        let finders = plan.dht.iter().map(|_| None).chain(routers.into_iter().map(Some)).map(|router| ProviderFinder {
            router,
            first_lookups: Arc::new(Semaphore::new(FIRST_LOOKUPS_MAX)),
            later_lookups: Arc::new(Semaphore::new(LATER_LOOKUPS_MAX)),
        });
        let finders = finders.collect();
        let filter = plan.filter.clone();
        Arc::new(Self { host, named, gateways, finders, filter, asks_connected: plan.ask_connected })
    }
}

impl ProviderFinder {
    pub(crate) fn name(&self) -> String {
        self.router.as_ref().map_or_else(|| "the DHT".to_owned(), |router| router.name())
    }
}

const FIRST_LOOKUPS_MAX: usize = 128;

const LATER_LOOKUPS_MAX: usize = 16;
