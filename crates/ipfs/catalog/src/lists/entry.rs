//! The entries of the pin index, and their keys.

use blockraft_blocks::{Codec, HashCode, Multihash};
use blockraft_table::table::{Pair, View};
use blockraft_types::LogIndex;

use crate::dag::block_refs::BlockRefs;
use crate::dag::node_id::DagNodeId;
use crate::lists::tag::IndexKeyTag;
use crate::lists::timeline::{PinClass, PinTimeline, scope};
use crate::owners::owner::Owner;
use crate::pins::gradual_pin::{GradualPin, PinPhase};
use crate::pins::notes::PIN_REQUEST_NOTE;
use crate::pins::pin::PinMode;
use crate::pins::pin_id::PinId;
use crate::pins::pin_reader::ListedPin;
use crate::storage::consistent_view::{ReadRowError, pin_in};
use crate::storage::keys::KeySpace;
use crate::storage::record::{DecodeRecordError, encode};

/// A pin's entry in the pin index.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PinListEntry {
    pub(crate) owner: Option<Owner>,
    pub(crate) class: PinClass,
    pub(crate) name: String,
    pub(crate) moment: u64,
    /// The entry's sort key, which is the suffix of its index keys: the bitwise-inverted timestamp, then the inverted
    /// id of a gradual pin or the root of an immediate pin.
    rank: Vec<u8>,
}

impl PinListEntry {
    pub(crate) fn of(pin: &ListedPin) -> Option<Self> {
        match pin {
            ListedPin::Gradual { id, pin } => Self::gradual(*id, pin),
            ListedPin::Immediate { root, mode } => Some(Self::immediate(*root, *mode)),
        }
    }

    /// The entry for a gradual pin; `None` if the pin is being released, or is internal.
    pub(crate) fn gradual(id: PinId, pin: &GradualPin) -> Option<Self> {
        if pin.phase == PinPhase::Releasing || pin.is_internal() {
            return None;
        }
        let ordered = pin.notes.requested_at();
        let name = pin.name.as_str();
        let reference = pin.name.kept_reference();
        let is_pin_request =
            pin.mode == PinMode::Recursive && reference.is_none() && (!name.is_empty() || ordered.is_some());
        let moment = id.moment(ordered.or(pin.created));
        let opened = (!id.opened.0).to_be_bytes();
        let number = (!id.number).to_be_bytes();
        Some(Self {
            owner: pin.owner.clone(),
            class: PinClass { is_pin_request, is_complete: pin.phase == PinPhase::Complete },
            // A Pinning Service API request without a name is stored under the placeholder name `PIN_REQUEST_NOTE`, so
            // index it as unnamed.
            name: if name == PIN_REQUEST_NOTE { "" } else { name }.to_owned(),
            moment,
            rank: [&(!moment).to_be_bytes()[..], &[GRADUAL], &opened, &number].concat(),
        })
    }

    /// The index entries for the immediate pins whose root is this block.
    pub(crate) fn of_block_refs(multihash: Multihash, block_refs: &BlockRefs) -> Vec<Self> {
        block_refs.pins.iter().map(|&(codec, mode)| Self::immediate(DagNodeId { multihash, codec }, mode)).collect()
    }

    fn immediate(root: DagNodeId, mode: PinMode) -> Self {
        let kind = if mode == PinMode::Direct { DIRECT } else { RECURSIVE };
        let rank = [&[0xff; 8][..], &[kind], &root.codec.0.to_be_bytes(), root.multihash.as_bytes()].concat();
        Self {
            owner: None,
            class: PinClass { is_pin_request: false, is_complete: true },
            name: String::new(),
            moment: 0,
            rank,
        }
    }

    pub(crate) fn timelines(&self, keys: KeySpace) -> impl Iterator<Item = PinTimeline> {
        self.scopes().map(move |owner| PinTimeline::new(keys, owner, self.class))
    }

    /// The entry's key-value pairs in the time index and the name index. Each value is the pin's name, so that a search
    /// loads only the pins whose names match.
    pub(crate) fn records(&self, keys: KeySpace) -> impl Iterator<Item = Pair> {
        let by_name = self.scopes().filter(|_| !self.name.is_empty()).map(move |owner| named(keys, owner, &self.name));
        let starts = self.timelines(keys).map(|timeline| timeline.entries).chain(by_name);
        starts.map(|start| ([&start[..], &self.rank].concat(), encode(&self.name)))
    }

    fn scopes(&self) -> impl Iterator<Item = Option<&Owner>> {
        [None].into_iter().chain(self.owner.as_ref().map(Some))
    }
}

/// The key prefix of all pins with this name, ignoring ASCII case.
///
/// Unicode tables change with the compiler version, so no key may depend on them. The Kelvin sign is the only non-ASCII
/// character whose lower case is ASCII.
pub(crate) fn named(keys: KeySpace, owner: Option<&Owner>, name: &str) -> Vec<u8> {
    let folded = name.replace('\u{212a}', "k").to_ascii_lowercase();
    let hash = Multihash::of(HashCode::Sha2_256, folded.as_bytes());
    let mut key = IndexKeyTag::ByName.key(keys, &scope(owner));
    key.extend(hash.as_bytes().iter().rev().take(NAME_HASH_BYTES));
    key
}

/// Loads the pin that the index sort key `rank` refers to.
pub(crate) fn pin_at(view: &dyn View, keys: KeySpace, rank: &[u8]) -> Result<Option<ListedPin>, ReadRowError> {
    let damaged = || ReadRowError::Pin { source: DecodeRecordError::Pin };
    let (&[.., kind], rest) = rank.split_first_chunk::<9>().ok_or_else(damaged)?;
    let (first, rest) = rest.split_first_chunk().ok_or_else(damaged)?;
    let first = u64::from_be_bytes(*first);
    if kind == GRADUAL {
        let number = !u32::from_be_bytes(rest.try_into().map_err(|_| damaged())?);
        let id = PinId { opened: LogIndex(!first), number };
        return Ok(pin_in(view, keys, &id)?.map(|pin| ListedPin::Gradual { id, pin: Box::new(pin) }));
    }
    let root = DagNodeId { multihash: Multihash::from_bytes(rest).map_err(|_| damaged())?, codec: Codec(first) };
    Ok(Some(ListedPin::Immediate { root, mode: if kind == DIRECT { PinMode::Direct } else { PinMode::Recursive } }))
}

const GRADUAL: u8 = 0;
const DIRECT: u8 = 1;
const RECURSIVE: u8 = 2;

const NAME_HASH_BYTES: usize = 8;
