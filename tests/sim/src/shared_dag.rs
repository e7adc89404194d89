//! A graph that several clients pin at the same time, and the requests about it.

use blockraft_blocks::{Block, Cid, Codec, HashCode};
use blockraft_catalog::{
    Command, DagCommand, Label, DagLinks, Names, NewPin, Notes, PinMode, PinModes, PinNames, PinRoot, PinSelection,
    DagNodeId,
};
use blockraft_files::dag::dag_pb::{PbLink, PbNode};
use blockraft_types::LogIndex;

use crate::rng::SeededRng;

/// A dag-pb root, whose CID has two spellings, above a leaf.
///
/// Every draw has a favourite, so that many requests share a pin.
#[derive(Clone, Debug)]
pub(crate) struct SharedDag {
    pub(crate) root: Block,
    pub(crate) leaf: Block,
}

impl SharedDag {
    /// The graph in use after so many entries. Graphs change, so that blocks are missing again.
    pub(crate) fn after(entries: usize) -> Self {
        let leaf = Block::hash(HashCode::Sha2_256, format!("leaf of graph {}", entries / ENTRIES_PER_GRAPH));
        Self { root: file_above(&[DagNodeId { multihash: *leaf.multihash(), codec: Codec::RAW }]), leaf }
    }

    pub(crate) fn vertex(&self) -> DagNodeId {
        DagNodeId { multihash: *self.root.multihash(), codec: Codec::DAG_PB }
    }

    pub(crate) fn link(&self) -> Command {
        Command::Link { parent: self.vertex(), links: self.links() }
    }

    fn links(&self) -> DagLinks {
        DagLinks::new([DagNodeId { multihash: *self.leaf.multihash(), codec: Codec::RAW }]).unwrap_or_default()
    }

    pub(crate) fn collection(&self) -> DagCommand {
        let names = Names::new(vec![*self.root.multihash(), *self.leaf.multihash()]).unwrap_or_default();
        DagCommand::CollectOlder { names, before: LogIndex(u64::MAX) }
    }

    pub(crate) fn draw_pin(&self, chance: &mut SeededRng) -> NewPin {
        let note = chance.permille(150).then(|| (draw_label(chance), draw_label(chance)));
        let notes = Notes::new(note.into_iter().collect()).unwrap_or_default();
        let mut pin = NewPin::new(self.draw_root(chance), draw_mode(chance), draw_label(chance), notes);
        (pin.is_exact, pin.is_exclusive, pin.waits) =
            (chance.permille(500), chance.permille(400), chance.permille(100));
        pin
    }

    pub(crate) fn draw_removal(&self, chance: &mut SeededRng) -> PinSelection {
        let modes = [PinModes::Only(draw_mode(chance)), PinModes::Widest, PinModes::DirectUnlessRecursive];
        let modes = chance.pick(&modes).filter(|_| chance.permille(600)).unwrap_or(PinModes::Both);
        let names = match chance.below(6) {
            0 => PinNames::Named,
            1 | 2 => PinNames::Only(draw_label(chance)),
            _ => PinNames::All,
        };
        let mut selection = PinSelection::new(self.draw_root(chance), modes, names);
        selection.successor = chance.permille(150).then(|| self.draw_root(chance));
        selection
    }

    fn draw_root(&self, chance: &mut SeededRng) -> PinRoot {
        let vertex = self.vertex();
        let cid = match chance.below(10) {
            0 => None,
            1 | 2 => Some(Cid::v1(vertex.codec, vertex.multihash)),
            _ => Cid::v0(vertex.multihash).ok(),
        };
        cid.as_ref().and_then(PinRoot::of).unwrap_or(PinRoot::any(vertex))
    }
}

/// A UnixFS file whose parts count as empty.
pub(crate) fn file_above(parts: &[DagNodeId]) -> Block {
    let links = parts.iter().map(|part| PbLink { name: None, cid: PinRoot::any(*part).cid(), size: None }).collect();
    let (kind, part_sizes) = (vec![0x08, 2], [0x20, 0].repeat(parts.len()));
    Block::hash(HashCode::Sha2_256, PbNode { links, data: Some([kind, part_sizes].concat().into()) }.encode())
}

fn draw_mode(chance: &mut SeededRng) -> PinMode {
    if chance.permille(150) { PinMode::Direct } else { PinMode::Recursive }
}

fn draw_label(chance: &mut SeededRng) -> Label {
    Label::new(if chance.permille(150) { "a" } else { "" }).unwrap_or_default()
}

const ENTRIES_PER_GRAPH: usize = 50;
