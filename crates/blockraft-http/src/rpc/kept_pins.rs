//! The pins that keep all their blocks. A pin that still lacks blocks is left out: its graph has gaps.

use std::collections::{BTreeSet, HashSet};

use blockraft_blocks::Multihash;
use blockraft_catalog::{ListedPin, PinCursor, PinId, PinMode, PinPhase, Vertex};
use blockraft_node::{Consistency, Node, PinSummaries};

use crate::rpc::failure::Failure;

/// A listing, page by page. Each root is told once for each mode.
pub(crate) struct KeptPins {
    node: Node,
    /// The [`mark`] of each root with a name. Roots with other marks need no look for names.
    marks: HashSet<u32>,
    place: Place,
}

/// A pin in the listing.
pub(crate) struct KeptPin {
    pub(crate) root: Vertex,
    pub(crate) mode: PinMode,
    /// Empty without a name.
    pub(crate) name: String,
    /// Whether the pin is direct, and its root has a recursive pin as well.
    pub(crate) is_outranked: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Place {
    Named(Option<PinCursor>),
    Nameless(Option<Multihash>),
    End,
}

impl KeptPins {
    pub(crate) fn new(node: Node) -> Self {
        Self { node, marks: HashSet::new(), place: Place::Named(None) }
    }

    /// The next page, which may be empty; `None` behind the last.
    pub(crate) async fn next_page(&mut self) -> Result<Option<Vec<KeptPin>>, Failure> {
        let (mut met, mut roots) = (Vec::new(), BTreeSet::new());
        match self.place {
            Place::Named(after) => {
                let page = self.node.all_pins(after, PAGE, Consistency::default()).await?.value;
                // Immediate pins follow the gradual ones.
                let goes_on = matches!(page.next, Some(PinCursor::Gradual(_)));
                self.place = if goes_on { Place::Named(page.next) } else { Place::Nameless(None) };
                for listed in page.items {
                    if let ListedPin::Gradual { id, pin } = listed
                        && pin.phase == PinPhase::Complete
                        && !pin.name.as_str().is_empty()
                    {
                        self.marks.insert(mark(&pin.root));
                        roots.insert(pin.root);
                        met.push((pin.root, pin.mode, Some(id)));
                    }
                }
            }
            Place::Nameless(after) => {
                let page = self.node.pins(after, PAGE, Consistency::default()).await?.value;
                self.place = page.next.map_or(Place::End, |next| Place::Nameless(Some(next)));
                for (root, mode) in page.pins {
                    if mode == PinMode::Direct || self.marks.contains(&mark(&root)) {
                        roots.insert(root);
                    }
                    met.push((root, mode, None));
                }
            }
            Place::End => return Ok(None),
        }
        // This node has applied all that the page reflects.
        let summaries = self.node.pin_summaries(roots, Consistency::Local).await?;
        Ok(Some(met.into_iter().filter_map(|(root, mode, named)| told(&summaries, root, mode, named)).collect()))
    }
}

/// The pin with the newest name of its root; `None` if the listing has told the root at an earlier pin.
///
/// `named` is the pin at which the listing meets the root, if that pin has a name.
fn told(summaries: &PinSummaries, root: Vertex, mode: PinMode, named: Option<PinId>) -> Option<KeptPin> {
    let summary = summaries.get(&(root, mode)).cloned().unwrap_or_default();
    let name = summary.newest.map(|(_, name)| String::from(name)).unwrap_or_default();
    let is_outranked = mode == PinMode::Direct && summaries.contains_key(&(root, PinMode::Recursive));
    (summary.oldest == named).then_some(KeptPin { root, mode, name, is_outranked })
}

/// A few bits of a root.
fn mark(root: &Vertex) -> u32 {
    root.multihash.digest().iter().take(3).fold(0_u32, |mark, byte| (mark << 8) | u32::from(*byte)) % MARKS
}

/// The roots of all recursive pins.
pub(crate) async fn recursive_roots(node: &Node) -> Result<Vec<Vertex>, Failure> {
    let (mut roots, mut pins) = (Vec::new(), KeptPins::new(node.clone()));
    while let Some(page) = pins.next_page().await? {
        roots.extend(page.iter().filter(|pin| pin.mode == PinMode::Recursive).map(|pin| pin.root));
        if ROOTS_MAX < roots.len() {
            return Err(Failure::new(format!("more than {ROOTS_MAX} recursive pins; ask for type=recursive")));
        }
    }
    Ok(roots)
}

/// The pins of `vertex` itself that a single command set, with all blocks there.
pub(crate) async fn immediate_modes(node: &Node, vertex: &Vertex) -> Result<Vec<PinMode>, Failure> {
    let (mut modes, own) = (Vec::new(), PinCursor::Immediate(Some(vertex.multihash)));
    let mut after = PinCursor::Immediate(before(&vertex.multihash));
    loop {
        let page = node.all_pins(Some(after), 1, Consistency::default()).await?.value;
        modes.extend(page.items.into_iter().filter_map(|listed| match listed {
            ListedPin::Immediate { root, mode } => (root == *vertex).then_some(mode),
            ListedPin::Gradual { .. } => None,
        }));
        match page.next {
            Some(next) if next < own => after = next,
            Some(_) | None => return Ok(modes),
        }
    }
}

/// The multihash in front of another with the same hash function; `None` in front of the first.
pub(crate) fn before(multihash: &Multihash) -> Option<Multihash> {
    let mut digest = multihash.digest().to_vec();
    for byte in digest.iter_mut().rev() {
        let (less, is_borrowed) = byte.overflowing_sub(1);
        *byte = less;
        if !is_borrowed {
            return Multihash::wrap(multihash.hash_code(), &digest).ok();
        }
    }
    None
}

/// Pins of one look at the catalog.
const PAGE: usize = 1_000;

/// The number of different marks.
const MARKS: u32 = 1 << 20;

/// The most roots that a listing remembers.
const ROOTS_MAX: usize = 1 << 18;
