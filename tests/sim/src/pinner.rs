//! A client that opens, advances, publishes and releases gradual pins, and tries to remove their blocks.

use std::collections::BTreeMap;

use blockraft_blocks::{Block, Codec, Multihash};
use blockraft_catalog::{
    Command, DagCommand, DagLinks, DagNodeId, Label, Names, NewPin, Notes, PinId, PinMode, PinPhase, PinRoot,
    RequestCommand,
};
use blockraft_types::LogIndex;

use crate::client_operation::ClientOperation;
use crate::oracle::{Oracle, Presence};
use crate::pins::Pin;
use crate::rng::SeededRng;

/// The client of gradual pins. It sees the committed pins, so it continues after any lost response.
///
/// Its DAGs consist of the blocks of other clients, who delete them and pin them too.
#[derive(Clone, Debug)]
pub(crate) struct Pinner {
    rng: SeededRng,
}

impl Pinner {
    pub(crate) const fn new(rng: SeededRng) -> Self {
        Self { rng }
    }

    /// The next request; `None` without `blocks`, which are those of all clients with the newest last.
    pub(crate) fn ask(&mut self, oracle: &Oracle, blocks: &[Block]) -> Option<ClientOperation> {
        let pins: Vec<(PinId, &Pin)> = oracle.pins().all().iter().map(|(id, pin)| (*id, pin)).collect();
        let mut unfinished = pins.clone();
        unfinished.retain(|(_, pin)| pin.phase != PinPhase::Complete);
        if let Some((id, pin)) = self.rng.pick(&unfinished)
            && self.rng.permille(700)
        {
            let step = ClientOperation::Dag(DagCommand::AdvancePin { pin: id });
            return Some(self.supply(oracle, blocks, pin).unwrap_or(step));
        }
        let has_capacity = pins.len() < PINS_MAX;
        let opens = has_capacity && self.rng.permille(150);
        let Some((id, pin)) = self.rng.pick(&pins).filter(|_| !opens) else {
            let root = DagNodeId { multihash: self.recent(blocks)?, codec: Codec::DAG_CBOR };
            return Some(ClientOperation::Dag(self.open(root)));
        };
        // Some requests name a pin that is gone.
        let id = oracle.pins().released().filter(|_| self.rng.permille(100)).unwrap_or(id);
        let root = pin.request.root.dag_node();
        Some(ClientOperation::Dag(match self.rng.below(10) {
            0 => DagCommand::ReleasePin { pin: id },
            1 | 2 if pin.phase == PinPhase::Complete => DagCommand::ReleasePin { pin: id },
            3 if has_capacity => self.open(root),
            4 | 5 if pin.phase == PinPhase::Complete => DagCommand::Request(RequestCommand::ConvertPin(id)),
            4 => DagCommand::AdvancePin { pin: id },
            5..=7 => {
                let import = oracle.oldest_import().map(|(import, _)| import).filter(|_| self.rng.permille(300));
                let reference = Some(oracle.references.draw(&mut self.rng, root.multihash));
                DagCommand::Publish { import, pin: Some(id), reference }
            }
            _ => self.collect(pin),
        }))
    }

    /// Draws a pin of `root`, with private or shared holds. Names are few, so that some pins exist already.
    fn open(&mut self, root: DagNodeId) -> DagCommand {
        let mode = if self.rng.permille(100) { PinMode::Direct } else { PinMode::Recursive };
        let notes: BTreeMap<Label, Label> = (0..self.rng.below(3)).map(|_| (self.label(), self.label())).collect();
        let name = self.label();
        let notes = Notes::new(notes).unwrap_or_default();
        if self.rng.permille(500) {
            DagCommand::OpenPin { root, mode, name, notes }
        } else {
            DagCommand::Request(RequestCommand::AddPin(NewPin::new(PinRoot::any(root), mode, name, notes)))
        }
    }

    fn label(&mut self) -> Label {
        Label::new(self.rng.pick(&["", "a", "ab"]).unwrap_or_default()).unwrap_or_default()
    }

    /// Mostly brings a block or links that a pin needs, if there are any.
    fn supply(&mut self, oracle: &Oracle, blocks: &[Block], pin: &Pin) -> Option<ClientOperation> {
        if pin.phase != PinPhase::Filling || self.rng.permille(300) {
            return None;
        }
        let missing: Vec<DagNodeId> =
            pin.wanted().filter(|dag_node| oracle.lacks(*dag_node, pin.request.mode)).collect();
        let parent = self.rng.pick(&missing)?;
        let index = blocks.iter().rposition(|block| *block.multihash() == parent.multihash)?;
        if oracle.presence(&parent.multihash) == Presence::Absent {
            return Some(ClientOperation::Put(blocks[index].clone(), None));
        }
        // Links lead to older blocks, so the links form no cycles. A block may be met under both codecs.
        let mut links = Vec::new();
        for _ in 0..self.rng.between(1, 4) {
            let codec = if self.rng.permille(200) { Codec::DAG_CBOR } else { Codec::RAW };
            links.extend(self.recent(&blocks[..index]).map(|multihash| DagNodeId { multihash, codec }));
        }
        Some(ClientOperation::Command(Command::Link { parent, links: DagLinks::new(links).unwrap_or_default() }))
    }

    /// Draws a garbage collection of blocks that a pin holds, wants or has given back.
    fn collect(&mut self, pin: &Pin) -> DagCommand {
        let near: Vec<DagNodeId> =
            pin.wanted().chain(pin.held.iter().copied()).chain([pin.request.root.dag_node()]).collect();
        let names = (0..2).filter_map(|_| self.rng.pick(&near)).map(|dag_node| dag_node.multihash).collect();
        DagCommand::CollectOlder { names: Names::new(names).unwrap_or_default(), before: LogIndex(u64::MAX) }
    }

    fn recent(&mut self, blocks: &[Block]) -> Option<Multihash> {
        let back = self.rng.below(RECENT.min(blocks.len() as u64)) as usize;
        blocks.iter().nth_back(back).map(|block| *block.multihash())
    }
}

/// The client opens no pin beside so many.
const PINS_MAX: usize = 3;

/// How many of the newest blocks can become a root or a link.
const RECENT: u64 = 5;
