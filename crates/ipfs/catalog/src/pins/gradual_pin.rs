//! The record of a gradual pin.

use blockraft_blocks::Multihash;
use blockraft_blocks::cid::CidVersion;
use blockraft_types::Position;
use serde::{Deserialize, Serialize};

use crate::dag::node_id::DagNodeId;
use crate::owners::owner::Owner;
use crate::pins::claims::PinReplacementClaims;
use crate::pins::label::Label;
use crate::pins::notes::Notes;
use crate::pins::pin::PinMode;
use crate::pins::pin_root::PinRoot;
use crate::references::mfs::MFS_PIN;
use crate::references::settings_records::DENYLIST_PIN;
use crate::storage::record::{DecodeRecordError, decode, decode_as, encode, encode_as};

/// A pin that protects the blocks of a DAG incrementally, in many log commands of limited cost.
///
/// Its size fields omit subgraphs that other pins already protected, until the pin is
/// [measured](Self::needs_measuring).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct GradualPin {
    /// The root.
    pub root: DagNodeId,
    /// Whether the pin is direct or recursive.
    pub mode: PinMode,
    /// The name, chosen by the user.
    pub name: Label,
    /// Metadata, chosen by the user.
    pub notes: Notes,
    /// The position of the log entry that created the pin.
    pub opened: Position,
    /// Whether the pin is being added, is complete, or is being released.
    pub phase: PinPhase,
    /// The number of DAG nodes that the pin protects so far.
    pub vertices: u64,
    /// The number of blocks that the pin protects so far. Can be lower than `vertices`, because one block can be a DAG
    /// node under several codecs.
    pub blocks: u64,
    /// The total size in bytes of the blocks that the pin protects so far.
    pub bytes: u64,
    /// The state of the pin's work queue: the DAG nodes that it has yet to protect or release.
    pub frontier: PinFrontier,
    /// The owner.
    #[serde(skip)]
    pub owner: Option<Owner>,
    /// The time at which the pin was first requested, in milliseconds since 1970, if the request had an
    /// [author](crate::CommandAuthor).
    #[serde(skip)]
    pub created: Option<u64>,
    /// The pin's expiry time in milliseconds since 1970; `None` if it never expires.
    #[serde(skip)]
    pub expires: Option<u64>,
    /// The block at which the pin's last step stopped because it would exceed the owner's quota, if any.
    #[serde(skip)]
    pub(crate) stopped_at: Option<Box<Multihash>>,
    #[serde(skip)]
    pub(crate) terms: PinAttributes,
    #[serde(skip)]
    pub(crate) holding: HoldMode,
    #[serde(skip)]
    pub(crate) claims: PinReplacementClaims,
}

/// How a pin records which DAG nodes it protects. Each such record is called a hold. The order of the variants is part
/// of the format.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum HoldMode {
    /// The pin has its own record for each DAG node that it protects.
    #[default]
    Private,
    /// The pin's own records are being replaced, step by step, with records shared between pins.
    Converting,
    /// The pin uses [shared holds](crate::sharing), and its recorded size is exact.
    Shared,
    /// The pin uses records shared between pins, and its recorded size may omit blocks or count them twice.
    Unmeasured,
}

/// The size of a pinned DAG.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub struct PinSize {
    /// The number of distinct DAG nodes.
    pub vertices: u64,
    /// The number of distinct blocks.
    pub blocks: u64,
    /// The total length of these blocks in bytes.
    pub bytes: u64,
}

impl PinSize {
    /// Creates a size from the numbers of DAG nodes, blocks and bytes.
    #[must_use]
    pub const fn new(dag_nodes: u64, blocks: u64, bytes: u64) -> Self {
        Self { vertices: dag_nodes, blocks, bytes }
    }
}

/// The attributes that a [request](crate::NewPin) adds to a pin's record.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct PinAttributes {
    pub(crate) version: Option<CidVersion>,
    /// Whether the pin waits for missing blocks instead of being removed when its request fails.
    pub(crate) waits: bool,
    /// The root whose unnamed direct pin is removed when this pin is complete.
    pub(crate) replaces_direct: Option<PinRoot>,
}

/// The phase of a gradual pin's life.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum PinPhase {
    /// The pin is traversing its DAG and protecting the blocks that it finds.
    Filling,
    /// The pin protects all its blocks.
    Complete,
    /// The pin is releasing its blocks.
    Releasing,
}

/// The state of a pin's work queue, or *frontier*: the DAG nodes that the pin has discovered but has yet to protect or
/// release.
///
/// Steps process the unexamined DAG nodes (`ahead`) before retrying those with missing data (`lacking`), so that
/// missing blocks don't slow down the rest.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct PinFrontier {
    /// The number of the pin's DAG nodes that have been reached, but that no step has examined yet.
    pub ahead: u64,
    /// The number of DAG nodes whose block or links were missing when a step examined them.
    pub lacking: u64,
    /// The number of consecutive DAG nodes whose block or links were still missing when the most recent steps examined
    /// them.
    pub(crate) missed: u64,
    /// The last DAG node that a step examined in the `ahead` queue; the next step continues after it. The other
    /// `after_*` fields do the same for their queues.
    pub(crate) after_ahead: Option<DagNodeId>,
    pub(crate) after_lacking: Option<DagNodeId>,
    #[serde(skip)]
    visited: u64,
    #[serde(skip)]
    after_visited: Option<DagNodeId>,
}

/// The queues that make up a pin's `PinFrontier`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PinFrontierPart {
    Ahead,
    Lacking,
    /// DAG nodes whose links the pin has followed, and that have yet to be marked `DagNodeHoldState::Whole`. Used only
    /// by pins with shared holds.
    Visited,
}

impl GradualPin {
    /// Creates a pin that protects no blocks yet.
    pub(crate) fn new(root: PinRoot, mode: PinMode, name: Label, notes: Notes, opened: Position) -> Self {
        let phase = PinPhase::Filling;
        let frontier = PinFrontier::default();
        let (root, terms) = (root.vertex, PinAttributes { version: root.version, ..PinAttributes::default() });
        Self {
            root,
            mode,
            name,
            notes,
            opened,
            phase,
            vertices: 0,
            blocks: 0,
            bytes: 0,
            frontier,
            owner: None,
            created: None,
            expires: None,
            stopped_at: None,
            terms,
            holding: HoldMode::Private,
            claims: PinReplacementClaims::default(),
        }
    }

    /// The root with its CID version.
    #[must_use]
    pub const fn root_with_cid_version(&self) -> PinRoot {
        PinRoot { vertex: self.root, version: self.terms.version }
    }

    /// Encodes the pin's record in the oldest format version that can represent it.
    pub(crate) fn encode(&self) -> Vec<u8> {
        let PinFrontier { visited, after_visited, .. } = self.frontier;
        if self.owner.is_some() || self.created.is_some() || self.expires.is_some() {
            let author = (&self.owner, self.created, self.expires, &self.stopped_at);
            let shared = (self, self.terms, self.holding, visited, after_visited);
            return encode_as(AUTHOR_VERSION, &((shared, self.claims), author));
        }
        if self.claims != PinReplacementClaims::default() {
            return encode_as(CLAIMS_VERSION, &((self, self.terms, self.holding, visited, after_visited), self.claims));
        }
        if self.holding != HoldMode::Private {
            return encode_as(SHARED_VERSION, &(self, self.terms, self.holding, visited, after_visited));
        }
        if self.terms == PinAttributes::default() {
            encode(self)
        } else {
            encode_as(ATTRIBUTES_VERSION, &(self, self.terms))
        }
    }

    pub(crate) fn decode(record: &[u8]) -> Result<Self, DecodeRecordError> {
        if let Some(version @ SHARED_VERSION..=AUTHOR_VERSION) = record.first().copied() {
            let ((shared, claims), (owner, created, expires, stopped_at)) = match version {
                SHARED_VERSION => ((decode_as(version, record)?, PinReplacementClaims::default()), Default::default()),
                CLAIMS_VERSION => (decode_as(version, record)?, Default::default()),
                _ => decode_as(version, record)?,
            };
            let (pin, terms, holding, visited, after_visited): (Self, _, _, _, _) = shared;
            let frontier = PinFrontier { visited, after_visited, ..pin.frontier };
            return Ok(Self { frontier, owner, created, expires, stopped_at, terms, holding, claims, ..pin });
        }
        if record.first() != Some(&ATTRIBUTES_VERSION) {
            return decode(record);
        }
        decode_as(ATTRIBUTES_VERSION, record).map(|(pin, terms): (Self, PinAttributes)| Self { terms, ..pin })
    }

    /// The number of discovered DAG nodes that the pin has yet to protect or release.
    #[must_use]
    pub const fn wanted(&self) -> u64 {
        // A complete pin may still have queued DAG nodes, but only for its conversion to `HoldMode::Shared`, so they
        // don't count.
        if matches!(self.phase, PinPhase::Complete) { 0 } else { self.frontier.wanted() }
    }

    /// Whether the pin is complete, and waits for [`SetPinSize`](crate::RequestCommand::SetPinSize) to correct its
    /// approximate size.
    #[must_use]
    pub fn needs_measuring(&self) -> bool {
        self.phase == PinPhase::Complete && self.holding == HoldMode::Unmeasured && !self.is_mfs_pin()
    }

    /// Whether the pin waits for missing blocks. Otherwise the pin is removed when its request fails.
    #[must_use]
    pub fn waits_for_blocks(&self) -> bool {
        // Pins created by `OpenPin` always wait, but don't have the `waits` flag set. Recognize them by their private
        // hold mode and their lack of a CID version and creation time.
        self.terms.waits
            || (self.terms.version.is_none() && self.holding == HoldMode::Private && self.created.is_none())
    }

    /// Whether the pin's last step stopped because the owner's quota was full. The quota may have [free
    /// space](crate::CatalogReader::exceeds_quota) by now.
    #[must_use]
    pub const fn is_over_quota(&self) -> bool {
        self.stopped_at.is_some()
    }

    /// Whether the pin belongs to [MFS](MFS_PIN). The size of such a pin is never needed.
    #[must_use]
    pub fn is_mfs_pin(&self) -> bool {
        self.name.as_str() == MFS_PIN
    }

    /// Whether the pin protects the cluster's own data (MFS or a denylist). Such a pin isn't listed, isn't public, and
    /// isn't removed by an unpin of its root.
    #[must_use]
    pub fn is_internal(&self) -> bool {
        self.is_mfs_pin() || (self.owner.is_none() && self.name.as_str() == DENYLIST_PIN)
    }

    /// Whether the pin is complete, but needs [`ConvertPin`](crate::RequestCommand::ConvertPin) steps before other pins
    /// can share its DAG.
    #[must_use]
    pub fn needs_converting(&self) -> bool {
        // A pin of a single DAG node needs no conversion to `HoldMode::Shared`, because it has no subgraph that other
        // pins could share.
        self.phase == PinPhase::Complete
            && self.vertices > 1
            && matches!(self.holding, HoldMode::Private | HoldMode::Converting)
    }

    pub(crate) const fn size(&self) -> PinSize {
        PinSize::new(self.vertices, self.blocks, self.bytes)
    }
}

impl PinFrontier {
    pub(crate) const fn wanted(&self) -> u64 {
        self.ahead.saturating_add(self.lacking)
    }

    pub(crate) const fn is_empty(&self) -> bool {
        self.wanted() == 0 && self.visited == 0
    }

    pub(crate) const fn count(&self, part: PinFrontierPart) -> u64 {
        match part {
            PinFrontierPart::Ahead => self.ahead,
            PinFrontierPart::Lacking => self.lacking,
            PinFrontierPart::Visited => self.visited,
        }
    }

    /// Returns the work queue that the pin's next step processes. If only DAG nodes with missing blocks or links
    /// remain, and all have been retried, starts another pass over them.
    pub(crate) const fn begin_step(&mut self) -> PinFrontierPart {
        if self.ahead == 0 && self.is_round_over() {
            self.missed = 0;
        }
        self.next_part()
    }

    /// The queue that the next step processes.
    pub(crate) const fn next_part(&self) -> PinFrontierPart {
        if self.ahead > 0 { PinFrontierPart::Ahead } else { PinFrontierPart::Lacking }
    }

    pub(crate) const fn after(&self, part: PinFrontierPart) -> Option<DagNodeId> {
        match part {
            PinFrontierPart::Ahead => self.after_ahead,
            PinFrontierPart::Lacking => self.after_lacking,
            PinFrontierPart::Visited => self.after_visited,
        }
    }

    /// Moves the cursor of the queue `part` to `dag_node`, so that the next step continues after it.
    pub(crate) const fn pass(&mut self, part: PinFrontierPart, dag_node: DagNodeId) {
        match part {
            PinFrontierPart::Ahead => self.after_ahead = Some(dag_node),
            PinFrontierPart::Lacking => self.after_lacking = Some(dag_node),
            PinFrontierPart::Visited => self.after_visited = Some(dag_node),
        }
    }

    pub(crate) const fn count_mut(&mut self, part: PinFrontierPart) -> &mut u64 {
        match part {
            PinFrontierPart::Ahead => &mut self.ahead,
            PinFrontierPart::Lacking => &mut self.lacking,
            PinFrontierPart::Visited => &mut self.visited,
        }
    }

    /// Whether every DAG node with missing data has been retried without success since the pin last made progress.
    pub(crate) const fn is_round_over(&self) -> bool {
        self.lacking <= self.missed
    }
}

/// The record version for a pin with [`PinAttributes`].
const ATTRIBUTES_VERSION: u8 = 2;
/// The record format version for a pin that shares its per-DAG-node records with other pins.
const SHARED_VERSION: u8 = 3;
/// The record version for a pin with [`PinReplacementClaims`].
const CLAIMS_VERSION: u8 = 4;
/// The record version for a pin with an owner, a creation time or an expiry.
const AUTHOR_VERSION: u8 = 5;
