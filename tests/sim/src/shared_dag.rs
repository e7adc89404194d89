//! A DAG that several clients pin at the same time, and the requests about it.

use blockraft_blocks::{Block, Cid, Codec, HashCode};
use blockraft_catalog::{
    Command, DagCommand, DagLinks, DagNodeId, Label, Names, NewPin, Notes, PinMode, PinRoot, PinSelection,
    UnpinModeFilter, UnpinNameFilter,
};
use blockraft_files::dag::dag_pb::{PbLink, PbNode};
use blockraft_types::LogIndex;

use crate::rng::SeededRng;

/// A dag-pb root, whose CID has two versions, above a leaf.
///
/// Every draw has a favourite, so that many requests share a pin.
#[derive(Clone, Debug)]
pub(crate) struct SharedDag {
    pub(crate) root: Block,
    pub(crate) leaf: Block,
}

impl SharedDag {
    /// The DAG in use after so many entries. DAGs change, so that blocks are missing again.
    pub(crate) fn after(entries: usize) -> Self {
        let leaf = Block::hash(HashCode::Sha2_256, format!("leaf of graph {}", entries / ENTRIES_PER_DAG));
        Self { root: file_above(&[DagNodeId { multihash: *leaf.multihash(), codec: Codec::RAW }]), leaf }
    }

    pub(crate) fn dag_node(&self) -> DagNodeId {
        DagNodeId { multihash: *self.root.multihash(), codec: Codec::DAG_PB }
    }

    pub(crate) fn link(&self) -> Command {
        Command::Link { parent: self.dag_node(), links: self.links() }
    }

    fn links(&self) -> DagLinks {
        DagLinks::new([DagNodeId { multihash: *self.leaf.multihash(), codec: Codec::RAW }]).unwrap_or_default()
    }

    pub(crate) fn gc(&self) -> DagCommand {
        let names = Names::new(vec![*self.root.multihash(), *self.leaf.multihash()]).unwrap_or_default();
        DagCommand::CollectOlder { names, before: LogIndex(u64::MAX) }
    }

    pub(crate) fn draw_pin(&self, rng: &mut SeededRng) -> NewPin {
        let note = rng.permille(150).then(|| (draw_label(rng), draw_label(rng)));
        let notes = Notes::new(note.into_iter().collect()).unwrap_or_default();
        let mut pin = NewPin::new(self.draw_root(rng), draw_mode(rng), draw_label(rng), notes);
        pin.is_exact = rng.permille(500);
        pin.is_exclusive = rng.permille(400);
        pin.waits = rng.permille(100);
        pin
    }

    pub(crate) fn draw_removal(&self, rng: &mut SeededRng) -> PinSelection {
        let modes =
            [UnpinModeFilter::Only(draw_mode(rng)), UnpinModeFilter::Widest, UnpinModeFilter::DirectUnlessRecursive];
        let modes = rng.pick(&modes).filter(|_| rng.permille(600)).unwrap_or(UnpinModeFilter::Both);
        let names = match rng.below(6) {
            0 => UnpinNameFilter::Named,
            1 | 2 => UnpinNameFilter::Only(draw_label(rng)),
            _ => UnpinNameFilter::All,
        };
        let mut selection = PinSelection::new(self.draw_root(rng), modes, names);
        selection.successor = rng.permille(150).then(|| self.draw_root(rng));
        selection
    }

    fn draw_root(&self, rng: &mut SeededRng) -> PinRoot {
        let dag_node = self.dag_node();
        let cid = match rng.below(10) {
            0 => None,
            1 | 2 => Some(Cid::v1(dag_node.codec, dag_node.multihash)),
            _ => Cid::v0(dag_node.multihash).ok(),
        };
        cid.as_ref().and_then(PinRoot::of).unwrap_or(PinRoot::any(dag_node))
    }
}

/// A UnixFS file whose parts count as empty.
pub(crate) fn file_above(parts: &[DagNodeId]) -> Block {
    let links = parts.iter().map(|part| PbLink { name: None, cid: PinRoot::any(*part).cid(), size: None }).collect();
    let (kind, part_sizes) = (vec![0x08, 2], [0x20, 0].repeat(parts.len()));
    Block::hash(HashCode::Sha2_256, PbNode { links, data: Some([kind, part_sizes].concat().into()) }.encode())
}

fn draw_mode(rng: &mut SeededRng) -> PinMode {
    if rng.permille(150) { PinMode::Direct } else { PinMode::Recursive }
}

fn draw_label(rng: &mut SeededRng) -> Label {
    Label::new(if rng.permille(150) { "a" } else { "" }).unwrap_or_default()
}

const ENTRIES_PER_DAG: usize = 50;
