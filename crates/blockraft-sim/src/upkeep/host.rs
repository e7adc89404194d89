//! A simulated node as the host of production's keeper, and of its users' requests.

use core::time::Duration;
use std::sync::Arc;

use async_trait::async_trait;
use blockraft_blocks::store::LIST_LIMIT_MAX;
use blockraft_catalog::{
    ClusterVersion, Command, GradualPin, GraphCommand, GraphOutcome, Lack, Links, ListedPin, NewPin, PinId,
    RequestCommand, Row, Vertex,
};
use blockraft_keeper::{Filled, Host, KeeperError, Replica, Rows};
use blockraft_member::write_course::Done;
use blockraft_types::{SessionId, Turns};

use crate::bucket::host::SimHost;
use crate::call::Call;
use crate::marks::Mark;
use crate::shared_graph::SharedGraph;
use crate::upkeep::library::Library;
use crate::wanted::Wanted;

#[derive(Clone, Debug)]
pub(crate) struct KeeperHost {
    pub(crate) node: Arc<SimHost>,
    pub(crate) speed: u32,
    pub(crate) library: Library,
}

impl KeeperHost {
    pub(crate) fn below(&self, end: usize) -> usize {
        self.node.state.lock().chance.below(end as u64) as usize
    }

    pub(crate) fn permille(&self, parts: usize) -> bool {
        self.below(1_000) < parts
    }

    pub(crate) fn meet(&self, mark: Mark) {
        self.node.line.tell(Call::Meet(mark));
    }

    pub(crate) fn knows_upkeep(&self) -> bool {
        self.rows().knows_upkeep().is_ok_and(|knows| knows.value)
    }

    pub(crate) fn row(&self, vertex: Vertex) -> Option<Row> {
        self.rows().visible(&vertex.multihash).ok()?.value
    }

    /// The users' pins in the local catalog, without those of the folders.
    pub(crate) fn pins(&self) -> Vec<(PinId, GradualPin)> {
        let listed = self.rows().pins(None, LIST_LIMIT_MAX).map(|page| page.value.items).unwrap_or_default();
        let pins = listed.into_iter().filter_map(|listed| match listed {
            ListedPin::Gradual { id, pin } => Some((id, *pin)),
            ListedPin::Immediate { .. } => None,
        });
        pins.filter(|(_, pin)| self.library.has(&pin.root.multihash) && !pin.is_of_folders()).collect()
    }

    pub(crate) async fn ask(&self, wanted: Wanted) -> Result<Option<Done>, KeeperError> {
        self.node.line.ask(|answer| Call::Ask(Box::new(wanted), answer)).await.map_err(KeeperError::new)
    }

    pub(crate) async fn put(&self, vertex: Vertex) -> Option<()> {
        self.ask(Wanted::Put(self.library.content(vertex)?.block, None)).await.ok().map(drop)
    }

    /// Carries a command out, sometimes in a session, where the node repeats it after an unknown outcome.
    pub(crate) async fn request(&self, command: RequestCommand) -> Option<GraphOutcome> {
        let wanted = if self.permille(250) {
            let Done { settled, number, .. } = self.ask(Wanted::OpenSession).await.ok()??;
            let mut turns = Turns::new(SessionId { opened: settled.position.index, number });
            let sequence = turns.begin(1).expect("no other turn is open");
            Wanted::Request(command, Some(turns.turn(sequence)))
        } else {
            Wanted::Graph(GraphCommand::Request(command))
        };
        self.ask(wanted).await.ok()??.graph
    }

    /// Opens or joins a pin.
    pub(crate) async fn add(&self, pin: NewPin) -> Option<PinId> {
        match self.request(RequestCommand::AddPin(pin)).await? {
            GraphOutcome::PinOpened { pin } | GraphOutcome::PinExists { pin } | GraphOutcome::AlreadyPinned { pin } => {
                Some(pin)
            }
            _ => None,
        }
    }

    /// Takes the steps of a pin for a request; `None` unless the pin is complete then.
    pub(crate) async fn complete(&self, pin: PinId) -> Option<()> {
        loop {
            match self.step(pin).await.ok()? {
                Filled::InPart => {}
                end => return (end == Filled::Complete).then_some(()),
            }
        }
    }

    pub(crate) async fn raise_version(self) {
        while !self.knows_upkeep() {
            drop(self.commit(GraphCommand::Request(RequestCommand::RaiseVersion(ClusterVersion::Upkeep))).await);
            self.sleep(Duration::from_secs(1)).await;
        }
    }

    async fn step(&self, pin: PinId) -> Result<Filled, KeeperError> {
        let done = self.ask(Wanted::Graph(GraphCommand::AdvancePin { pin })).await?.ok_or_else(no_outcome)?;
        let lacking = match done.graph {
            Some(GraphOutcome::PinComplete) => return Ok(Filled::Complete),
            Some(GraphOutcome::PinGoesOn { .. }) => return Ok(Filled::InPart),
            Some(GraphOutcome::PinStuck { lacking }) => lacking,
            _ => return Ok(Filled::Gone),
        };
        while self.rows().state().position.index < done.settled.position.index {
            self.sleep(Duration::from_millis(250)).await;
        }
        let mut absent = 0;
        for missing in self.rows().lacking(&pin, None, LIST_LIMIT_MAX).map_err(KeeperError::new)?.value.items {
            if missing.lack == Lack::Block {
                absent += 1;
            } else {
                let link = Command::Link { parent: missing.vertex, links: self.links(missing.vertex) };
                self.ask(Wanted::Command(link)).await?;
            }
        }
        Ok(if absent == lacking { Filled::Lacks } else { Filled::InPart })
    }

    fn links(&self, vertex: Vertex) -> Links {
        match self.library.content(vertex) {
            Some(content) => Links::new(content.links).unwrap_or_default(),
            None => SharedGraph::links_of(vertex, self.rows().state().position.index),
        }
    }
}

#[async_trait]
impl Replica for KeeperHost {
    fn rows(&self) -> &Rows {
        &self.node.rows
    }

    fn now(&self) -> Duration {
        self.node.state.lock().now * self.speed
    }

    async fn run_aside(&self, work: Box<dyn FnOnce() + Send>) {
        blockraft_cold::Host::run_aside(&*self.node, work).await;
    }

    async fn read_links(&self, vertex: Vertex) -> Result<Links, KeeperError> {
        if self.permille(200) {
            return Err(KeeperError::new("the block can't be read"));
        }
        Ok(self.row(vertex).map(|_| self.links(vertex)).unwrap_or_default())
    }
}

#[async_trait]
impl Host for KeeperHost {
    async fn sleep(&self, time: Duration) {
        blockraft_cold::Member::sleep(&*self.node, time / self.speed).await;
    }

    async fn commit(&self, command: GraphCommand) -> Result<GraphOutcome, KeeperError> {
        let done = self.ask(Wanted::Graph(command.clone())).await?;
        let outcome = done.and_then(|done| done.graph).ok_or_else(no_outcome)?;
        if let Some(mark) = Mark::of_chore(&command, outcome) {
            self.meet(mark);
        }
        Ok(outcome)
    }

    async fn fill(&self, pin: PinId) -> Result<Filled, KeeperError> {
        let filled = self.step(pin).await?;
        if filled == Filled::Complete {
            self.meet(Mark::KeeperFilled);
        }
        Ok(filled)
    }
}

fn no_outcome() -> KeeperError {
    KeeperError::new("the answer has no outcome")
}
