//! A client of one real node. It runs in the node's process, and reports to the checkers.

use core::time::Duration;
use std::sync::Arc;

use blockraft_blocks::store::LIST_LIMIT_MAX;
use blockraft_catalog::{
    CommandAuthor, DagNodeId, DagOutcome, GradualPin, ListedPin, NewPin, PinId, PinPhase, RequestCommand,
};
use blockraft_node::{Node, PinSet, QuotaAccount};
use blockraft_node_core::keeper::KeeperCatalog;
use blockraft_types::RequestSequencer;
use parking_lot::Mutex;
use tokio::time::sleep;

use crate::coverage::CoveragePoint;
use crate::invariant::{Invariant, Verdict, demand};
use crate::real::host::Boot;
use crate::rng::SeededRng;
use crate::upkeep::library::WorkloadData;

#[derive(Clone, Debug)]
pub(crate) struct Client {
    pub(crate) boot: Boot,
    pub(crate) node: Node,
    pub(crate) rows: KeeperCatalog,
    pub(crate) library: WorkloadData,
    pub(crate) rng: Arc<Mutex<SeededRng>>,
    /// The author of requests, who pays for puts.
    pub(crate) author: Option<CommandAuthor>,
}

impl Client {
    /// Waits for a random time, up to `millis_max` for each member. Returns whether users are still active.
    pub(crate) async fn pause(&self, millis_max: usize) -> bool {
        let members = self.node.memberships().borrow().membership.members().count().max(1);
        sleep(Duration::from_millis(100 + self.below(members * millis_max) as u64)).await;
        self.boot.env(|env| env.has_users()) == Some(true)
    }

    pub(crate) fn below(&self, end: usize) -> usize {
        self.rng.lock().below(end as u64) as usize
    }

    pub(crate) fn permille(&self, parts: usize) -> bool {
        self.below(1_000) < parts
    }

    pub(crate) fn meet(&self, mark: CoveragePoint) {
        self.boot.env(|env| env.meet(mark));
    }

    pub(crate) fn check(&self, verdict: Verdict) {
        self.boot.env(|env| env.check(verdict));
    }

    pub(crate) fn has(&self, dag_node: DagNodeId) -> bool {
        self.rows.visible(&dag_node.multihash).is_ok_and(|row| row.value.is_some())
    }

    /// The users' pins in the local catalog, without MFS pins and removed pins.
    pub(crate) fn pins(&self) -> Vec<(PinId, GradualPin)> {
        let listed = self.rows.pins(None, LIST_LIMIT_MAX).map(|page| page.value.items).unwrap_or_default();
        let pins = listed.into_iter().filter_map(|listed| match listed {
            ListedPin::Gradual { id, pin } if pin.phase != PinPhase::Releasing => Some((id, *pin)),
            ListedPin::Gradual { .. } | ListedPin::Immediate { .. } => None,
        });
        pins.filter(|(_, pin)| self.library.has(&pin.root.multihash) && !pin.is_mfs_pin()).collect()
    }

    pub(crate) fn pin_set(&self) -> PinSet {
        let Some(author) = self.author.clone() else { return self.node.pin_set() };
        author.owner.into_iter().fold(self.node.pin_set().expiring(author.expires), PinSet::of_owner)
    }

    /// Puts a block. An owner's request sometimes fails afterwards, so that the node refunds it.
    pub(crate) async fn put(&self, dag_node: DagNodeId) -> Option<()> {
        let block = self.library.block(dag_node)?;
        let Some(owner) = self.pin_set().owner().cloned() else { return self.node.put(block).await.ok().map(drop) };
        let account = QuotaAccount::of_owner(&self.node, owner);
        let request = async {
            account.put_many(vec![block]).await.map_err(drop)?.remove(0).map_err(drop)?;
            let is_charged = self.boot.env(|env| env.oracle.accounts().accepted.contains(&dag_node.multihash));
            self.check(demand(is_charged.ok_or(())?, Invariant::UsageIsTrue, || {
                format!("{dag_node:?} was stored for free")
            }));
            if self.permille(100) { Err(()) } else { Ok(()) }
        };
        QuotaAccount::refund_on_failure(Some(Arc::clone(&account)), request).await.ok()
    }

    /// Submits a command without the API's own checks, sometimes in a session. The catalog has to enforce its rules.
    pub(crate) async fn request(&self, command: RequestCommand) -> Option<DagOutcome> {
        let command = self.author.iter().cloned().fold(command, RequestCommand::by);
        let mut request_id = None;
        if self.permille(250) {
            let mut sequencer = RequestSequencer::new(self.node.open_session().await.ok()?);
            let sequence = sequencer.begin(1).expect("no other turn is open");
            request_id = Some(sequencer.request_id(sequence));
        }
        self.node.submit(request_id, command.into()).await.ok()?.dag
    }

    /// Opens or joins a pin, like a request that gets no further.
    pub(crate) async fn add(&self, pin: NewPin) -> Option<PinId> {
        match self.request(RequestCommand::AddPin(pin)).await? {
            DagOutcome::PinOpened { pin } | DagOutcome::PinExists { pin } | DagOutcome::AlreadyPinned { pin } => {
                Some(pin)
            }
            _ => None,
        }
    }
}
