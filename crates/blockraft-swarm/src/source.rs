//! The block source for one fetch: a search finds suppliers (peers and gateways), and a schedule distributes the block
//! requests among them.

mod contact;
pub(crate) mod dispatch;
pub(crate) mod schedule;
mod search;
mod supplier_rate;

use std::collections::HashSet;
use std::sync::Arc;

use async_trait::async_trait;
use blockraft_blocks::Cid;
use blockraft_node::swarm::{BlockSource, FetchedBlock};
use parking_lot::Mutex;
use tokio_util::task::AbortOnDropHandle;

use crate::address::PeerAddress;
use crate::bitswap::wants::ReceivedBlock;
use crate::candidates::BlockSupplierCandidates;
use crate::source::schedule::SupplierRetention;
use crate::source::search::SupplierSearch;
use crate::tasks::SwarmTasks;
use crate::web_address::http_url;

#[derive(Debug)]
pub(crate) struct FetchSource {
    search: Arc<SupplierSearch>,
    origins: Mutex<HashSet<String>>,
    /// The last result of `report`, kept until a block arrives. A failed fetch needs it after its `get` calls have been
    /// cancelled.
    reported: Mutex<Option<(Cid, Vec<String>)>>,
    _task: AbortOnDropHandle<Option<()>>,
}

impl FetchSource {
    pub(crate) fn new(candidates: Arc<BlockSupplierCandidates>, root: &Cid, tasks: &SwarmTasks) -> Self {
        let search = Arc::new(SupplierSearch::new(candidates, root.clone()));
        let running = Arc::clone(&search);
        let _task = AbortOnDropHandle::new(tasks.spawn(async move { running.run().await }));
        Self { search, origins: Mutex::default(), reported: Mutex::default(), _task }
    }

    /// Returns the block that is delaying the fetch, and a status line for each source that was asked for it.
    fn report(&self) -> Option<(Cid, Vec<String>)> {
        let (findings, mut reported) = (self.search.findings.lock().clone(), self.reported.lock());
        if let Some((cid, suppliers)) = self.search.dispatch.schedule.lock().report() {
            let finders = findings.iter().take(ASKED_MAX / 2).map(|(finder, finding)| format!("{finder}: {finding}"));
            let lines: Vec<_> = finders.chain(suppliers).take(ASKED_MAX).collect();
            *reported = Some((cid, if lines.is_empty() { vec![NOBODY.to_owned()] } else { lines }));
        }
        reported.clone()
    }
}

#[async_trait]
impl BlockSource for FetchSource {
    fn add_origins(&self, origins: &[String]) {
        let mut known = self.origins.lock();
        let new: Vec<_> =
            origins.iter().filter(|origin| known.len() < ORIGINS_MAX && known.insert((*origin).clone())).collect();
        for url in new.iter().filter_map(|origin| http_url(origin)) {
            self.search.add_site(url, SupplierRetention::Kept);
        }
        self.search.add_named(&new.iter().filter_map(|origin| PeerAddress::parse(origin).ok()).collect::<Vec<_>>());
    }

    async fn get(&self, cid: &Cid) -> FetchedBlock {
        let ReceivedBlock { block, permit } = self.search.dispatch.get(cid).await;
        *self.reported.lock() = None;
        FetchedBlock::new(block, permit)
    }

    fn asked(&self) -> Vec<String> {
        self.report().map(|(_, lines)| lines).unwrap_or_default()
    }

    fn sought(&self) -> Option<Cid> {
        self.report().map(|(cid, _)| cid)
    }

    fn lacking(&self) -> usize {
        self.search.dispatch.schedule.lock().lacking()
    }
}

const NOBODY: &str =
    "nobody: give an origin, or set swarm_bootstrap, swarm_peers, swarm_gateways, swarm_routers or swarm_ask_connected";

const ORIGINS_MAX: usize = 64;

/// The maximum number of lines in a fetch's report of the sources that it asked. The stored record of a fetch has space
/// for one more.
const ASKED_MAX: usize = 9;
