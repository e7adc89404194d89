//! A client that opens, advances, publishes and releases gradual pins, and tries to remove their blocks.

use std::collections::BTreeMap;

use blockraft_blocks::{Block, Codec, Multihash};
use blockraft_catalog::{
    Command, DagCommand, Label, DagLinks, Names, NewPin, Notes, PinId, PinMode, PinPhase, PinRoot, RequestCommand,
    DagNodeId,
};
use blockraft_types::LogIndex;

use crate::rng::SeededRng;
use crate::oracle::{Oracle, Presence};
use crate::pins::Pin;
use crate::client_operation::ClientOperation;

/// The client of gradual pins. It sees the committed pins, so it goes on after any lost answer.
///
/// Its graphs consist of the blocks of other clients, who delete them and pin them too.
#[derive(Clone, Debug)]
pub(crate) struct Pinner {
    chance: SeededRng,
}

impl Pinner {
    pub(crate) const fn new(chance: SeededRng) -> Self {
        Self { chance }
    }

    /// The next request; `None` without `blocks`, which are those of all clients with the newest last.
    pub(crate) fn ask(&mut self, oracle: &Oracle, blocks: &[Block]) -> Option<ClientOperation> {
        let pins: Vec<(PinId, &Pin)> = oracle.pins().all().iter().map(|(id, pin)| (*id, pin)).collect();
        let mut unfinished = pins.clone();
        unfinished.retain(|(_, pin)| pin.phase != PinPhase::Complete);
        if let Some((id, pin)) = self.chance.pick(&unfinished)
            && self.chance.permille(700)
        {
            let step = ClientOperation::Graph(DagCommand::AdvancePin { pin: id });
            return Some(self.supply(oracle, blocks, pin).unwrap_or(step));
        }
        let has_room = pins.len() < PINS_MAX;
        let opens = has_room && self.chance.permille(150);
        let Some((id, pin)) = self.chance.pick(&pins).filter(|_| !opens) else {
            let root = DagNodeId { multihash: self.recent(blocks)?, codec: Codec::DAG_CBOR };
            return Some(ClientOperation::Graph(self.open(root)));
        };
        // Some requests name a pin that is gone.
        let id = oracle.pins().released().filter(|_| self.chance.permille(100)).unwrap_or(id);
        let root = pin.request.root.vertex();
        Some(ClientOperation::Graph(match self.chance.below(10) {
            0 => DagCommand::ReleasePin { pin: id },
            1 | 2 if pin.phase == PinPhase::Complete => DagCommand::ReleasePin { pin: id },
            3 if has_room => self.open(root),
            4 | 5 if pin.phase == PinPhase::Complete => DagCommand::Request(RequestCommand::ConvertPin(id)),
            4 => DagCommand::AdvancePin { pin: id },
            5..=7 => {
                let import = oracle.oldest_import().map(|(import, _)| import).filter(|_| self.chance.permille(300));
                let reference = Some(oracle.references.draw(&mut self.chance, root.multihash));
                DagCommand::Publish { import, pin: Some(id), reference }
            }
            _ => self.collect(pin),
        }))
    }

    /// Draws a pin of `root`, with private or shared holds. Names are few, so that some pins exist already.
    fn open(&mut self, root: DagNodeId) -> DagCommand {
        let mode = if self.chance.permille(100) { PinMode::Direct } else { PinMode::Recursive };
        let notes: BTreeMap<Label, Label> = (0..self.chance.below(3)).map(|_| (self.label(), self.label())).collect();
        let (name, notes) = (self.label(), Notes::new(notes).unwrap_or_default());
        if self.chance.permille(500) {
            DagCommand::OpenPin { root, mode, name, notes }
        } else {
            DagCommand::Request(RequestCommand::AddPin(NewPin::new(PinRoot::any(root), mode, name, notes)))
        }
    }

    fn label(&mut self) -> Label {
        Label::new(self.chance.pick(&["", "a", "ab"]).unwrap_or_default()).unwrap_or_default()
    }

    /// Mostly brings a block or links that a pin needs, if there are any.
    fn supply(&mut self, oracle: &Oracle, blocks: &[Block], pin: &Pin) -> Option<ClientOperation> {
        if pin.phase != PinPhase::Filling || self.chance.permille(300) {
            return None;
        }
        let missing: Vec<DagNodeId> = pin.wanted().filter(|vertex| oracle.lacks(*vertex, pin.request.mode)).collect();
        let parent = self.chance.pick(&missing)?;
        let place = blocks.iter().rposition(|block| *block.multihash() == parent.multihash)?;
        if oracle.presence(&parent.multihash) == Presence::Absent {
            return Some(ClientOperation::Put(blocks[place].clone(), None));
        }
        // Links lead to older blocks, so graphs have no circles. A block may be met under both codecs.
        let mut links = Vec::new();
        for _ in 0..self.chance.between(1, 4) {
            let codec = if self.chance.permille(200) { Codec::DAG_CBOR } else { Codec::RAW };
            links.extend(self.recent(&blocks[..place]).map(|multihash| DagNodeId { multihash, codec }));
        }
        Some(ClientOperation::Command(Command::Link { parent, links: DagLinks::new(links).unwrap_or_default() }))
    }

    /// Draws a collection of blocks that a pin holds, wants or has given back.
    fn collect(&mut self, pin: &Pin) -> DagCommand {
        let near: Vec<DagNodeId> =
            pin.wanted().chain(pin.held.iter().copied()).chain([pin.request.root.vertex()]).collect();
        let names = (0..2).filter_map(|_| self.chance.pick(&near)).map(|vertex| vertex.multihash).collect();
        DagCommand::CollectOlder { names: Names::new(names).unwrap_or_default(), before: LogIndex(u64::MAX) }
    }

    fn recent(&mut self, blocks: &[Block]) -> Option<Multihash> {
        let back = self.chance.below(RECENT.min(blocks.len() as u64)) as usize;
        blocks.iter().nth_back(back).map(|block| *block.multihash())
    }
}

/// The client opens no pin beside so many.
const PINS_MAX: usize = 3;

/// How many of the newest blocks can become a root or a link.
const RECENT: u64 = 5;
