//! A simulated node as the host of production's keeper, and of its users' requests.

use core::time::Duration;
use std::sync::Arc;

use async_trait::async_trait;
use blockraft_blocks::store::LIST_LIMIT_MAX;
use blockraft_catalog::{
    Author, ClusterVersion, Command, GradualPin, GraphCommand, GraphOutcome, Lack, Links, ListedPin, NewPin,
    OwnerChange, PinId, RequestCommand, Row, Uploads, Vertex,
};
use blockraft_keeper::{ClockHost, Filled, Host, KeeperError, Replica, Rows};
use blockraft_member::write_course::Done;
use blockraft_types::{Membership, NodeId, SessionId, Turns};
use parking_lot::Mutex;

use crate::bucket::host::SimHost;
use crate::call::Call;
use crate::marks::Mark;
use crate::shared_graph::SharedGraph;
use crate::upkeep::library::Library;
use crate::upkeep::plan::Upkeep;
use crate::wanted::Wanted;

#[derive(Clone, Debug)]
pub(crate) struct KeeperHost {
    pub(crate) node: Arc<SimHost>,
    pub(crate) speed: u32,
    pub(crate) library: Library,
    /// The author of requests, who pays for puts.
    pub(crate) author: Option<Author>,
    pub(crate) readings: Arc<Mutex<Readings>>,
    pub(crate) is_crowded: bool,
    pub(crate) sleep_max: Duration,
}

/// What a world with owners has told the node before its tasks run.
#[derive(Debug, Default)]
pub(crate) struct Readings {
    pub(crate) truth: u64,
    pub(crate) wall: u64,
    pub(crate) members: Option<Membership>,
}

impl KeeperHost {
    pub(crate) fn new(node: Arc<SimHost>, upkeep: &Upkeep) -> Self {
        let Upkeep { speed, is_crowded, clocks, ref library, .. } = *upkeep;
        let sleep_max = if clocks.is_some() { SWEEP_TIME } else { Duration::MAX };
        Self { node, speed, library: library.clone(), author: None, readings: Arc::default(), is_crowded, sleep_max }
    }

    /// Waits for a drawn time, up to so many milliseconds for each member.
    pub(crate) async fn pause(&self, millis_max: usize) {
        let members = self.node.state.lock().members.len().max(1);
        self.sleep(Duration::from_millis(100 + self.below(members * millis_max) as u64)).await;
    }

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

    pub(crate) async fn charge(&self, vertex: Vertex) -> Option<()> {
        let Some(owner) = self.author.as_ref().and_then(|author| author.owner.clone()) else { return Some(()) };
        let length = self.library.content(vertex)?.block.bytes().len() as u32;
        let charge = OwnerChange::Charge(Uploads::try_from(vec![(vertex.multihash, length)]).ok()?);
        (self.request(RequestCommand::Owner(owner, charge)).await? == GraphOutcome::Done).then_some(())
    }

    pub(crate) async fn put(&self, vertex: Vertex) -> Option<()> {
        self.charge(vertex).await?;
        self.ask(Wanted::Put(self.library.content(vertex)?.block, None)).await.ok().map(drop)
    }

    /// Carries a command out, sometimes in a session, where the node repeats it after an unknown outcome.
    pub(crate) async fn request(&self, command: RequestCommand) -> Option<GraphOutcome> {
        let command = match self.author.clone() {
            Some(author) => command.by(author),
            None => command,
        };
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
            drop(self.commit(GraphCommand::Request(RequestCommand::RaiseVersion(ClusterVersion::Hosting))).await);
            self.sleep(Duration::from_secs(1)).await;
        }
    }

    async fn step(&self, pin: PinId) -> Result<Filled, KeeperError> {
        let done = self.ask(Wanted::Graph(GraphCommand::AdvancePin { pin })).await?.ok_or_else(no_outcome)?;
        let lacking = match done.graph {
            Some(GraphOutcome::PinComplete) => return Ok(Filled::Complete),
            Some(GraphOutcome::PinGoesOn { .. }) => return Ok(Filled::InPart),
            Some(GraphOutcome::PinStuck { lacking }) => lacking,
            Some(GraphOutcome::OverQuota) => {
                self.meet(Mark::PinOverQuota);
                return Ok(Filled::Lacks);
            }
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
        blockraft_cold::Member::sleep(&*self.node, time.min(self.sleep_max) / self.speed).await;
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

impl ClockHost for KeeperHost {
    fn id(&self) -> NodeId {
        self.node.identity.node
    }

    fn membership(&self) -> Membership {
        self.readings.lock().members.clone().expect("the world has owners")
    }

    fn wall_clock(&self) -> u64 {
        self.readings.lock().wall
    }

    fn doubt_time(&self) -> Duration {
        Duration::from_secs(5)
    }
}

fn no_outcome() -> KeeperError {
    KeeperError::new("the answer has no outcome")
}

/// In place of the minutes between two sweeps of charges, so that sweeps meet faults and late puts.
const SWEEP_TIME: Duration = Duration::from_secs(10);
