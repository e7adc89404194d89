//! The keys of a catalog's table.
//!
//! Keys begin with the group, so that the catalogs of many groups can share a table. A letter follows:
//!
//! | letter | value | rest of the key |
//! |---|---|---|
//! | `s` | the state, which selects the active slot | |
//! | `m` | the configuration, unless it is the initial one | |
//! | `n` | the manifest of the inactive slot, if the slot holds a complete snapshot | |
//! | `i` | the position of the installed snapshot, until an entry is applied | |
//! | `#` | the member's journal of changed records | the last entry of a batch |
//! | `r`, `R` | block records (rows) | the multihash |
//! | `b`, `B` | `BlockRefs` records | the multihash |
//! | `l`, `L` | links | the multihash, and the codec as u64 BE |
//! | `c`, `C` | sessions of clients | their ids |
//! | `u`, `U` | open imports | their ids |
//! | `t`, `T` | the number of records of each kind below | |
//! | `p`, `P` | gradual pins | their ids |
//! | `o`, `O` | ids of gradual pins by root | the root, the owner between 2 and 0 if any, the mode, the name, and 0xff with the version of the CID, if recorded |
//! | `w`, `W` | frontiers of gradual pins | the id, the part, and the DAG node |
//! | `f`, `F` | references | their names |
//! | `h`, `H` | private holds of gradual pins | the multihash, the id, and the codec |
//! | `v`, `V` | shared holds | the multihash and the codec |
//! | `e`, `E` | referrers that don't fit into their shared hold | the multihash, the codec, and the encoded referrer |
//! | `x`, `X` | the ledger: owners, charges, indexes and lifetimes | a tag, and a key that depends on the tag |
//! | `a`, `A` | the bucket | |
//! | `d`, `D` | packs | their ids |
//! | `k`, `K` | locations of blocks in tiered storage | the multihash |
//! | `q`, `Q` | lengths of blocks, by location | the pack or 0 for the queue, the offset or order, and the multihash |
//!
//! In each pair of letters, the lower case belongs to the first [`StorageSlot`] and the upper case to the second.

use blockraft_blocks::cid::CidVersion;
use blockraft_blocks::{Codec, Multihash};
use blockraft_table::key_list::KeyList;
use blockraft_types::{GroupId, ImportId, LogIndex, SessionId};

use crate::dag::node_id::DagNodeId;
use crate::owners::owner::Owner;
use crate::pins::gradual_pin::{GradualPin, PinFrontierPart};
use crate::pins::label::Label;
use crate::pins::pin::PinMode;
use crate::pins::pin_id::PinId;
use crate::pins::pin_root::PinRoot;
use crate::storage::record::DecodeRecordError;
use crate::storage::row::StorageSlot;
use crate::tiering::command_position::CommandPosition;

/// Builds the table keys for one Raft group's catalog in one `StorageSlot`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct KeySpace {
    group: GroupId,
    slot: StorageSlot,
}

/// The kinds of catalog records. Each kind has its own key range in each `StorageSlot`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RecordKind {
    Rows,
    BlockRefs,
    Links,
    Sessions,
    Imports,
    Totals,
    Pins,
    Roots,
    Frontiers,
    Holds,
    References,
    Shares,
    Referrers,
    Tier,
    Packs,
    Locations,
    Contents,
    Ledger,
}

impl KeySpace {
    pub(crate) const fn of(group: GroupId) -> Self {
        Self { group, slot: StorageSlot::First }
    }

    pub(crate) const fn in_slot(self, slot: StorageSlot) -> Self {
        Self { slot, ..self }
    }

    pub(crate) const fn in_other_slot(self) -> Self {
        self.in_slot(self.slot.other())
    }

    pub(crate) fn state(self) -> Vec<u8> {
        self.under(STATE)
    }

    pub(crate) fn membership(self) -> Vec<u8> {
        self.under(MEMBERSHIP)
    }

    pub(crate) fn next(self) -> Vec<u8> {
        self.under(NEXT)
    }

    pub(crate) fn installed(self) -> Vec<u8> {
        self.under(INSTALLED)
    }

    pub(crate) fn journal(self, index: LogIndex) -> Vec<u8> {
        [&self.under(JOURNAL)[..], &index.0.to_be_bytes()].concat()
    }

    /// The inclusive start of the key range for one kind of record.
    pub(crate) fn first(self, kind: RecordKind) -> Vec<u8> {
        self.under(kind.letter(self.slot))
    }

    /// The exclusive end of the key range for one kind of record.
    pub(crate) fn end(self, kind: RecordKind) -> Vec<u8> {
        self.under(kind.letter(self.slot) + 1)
    }

    pub(crate) fn row(self, multihash: &Multihash) -> Vec<u8> {
        self.of_block(RecordKind::Rows, multihash)
    }

    /// Builds the keys of several block records; the batched form of [`row`](Self::row).
    pub(crate) fn rows(self, multihashes: &[Multihash]) -> KeyList {
        let prefix = self.first(RecordKind::Rows);
        let mut keys = KeyList::with_capacity(multihashes.len());
        multihashes.iter().for_each(|multihash| keys.push(&prefix, multihash.as_bytes()));
        keys
    }

    pub(crate) fn block_refs(self, multihash: &Multihash) -> Vec<u8> {
        self.of_block(RecordKind::BlockRefs, multihash)
    }

    pub(crate) fn links(self, dag_node: &DagNodeId) -> Vec<u8> {
        self.of_dag_node(RecordKind::Links, dag_node)
    }

    pub(crate) fn share(self, dag_node: &DagNodeId) -> Vec<u8> {
        self.of_dag_node(RecordKind::Shares, dag_node)
    }

    /// The key prefix of the separately stored parents and pins that refer to a DAG node.
    pub(crate) fn referrers_of(self, dag_node: &DagNodeId) -> Vec<u8> {
        self.of_dag_node(RecordKind::Referrers, dag_node)
    }

    fn of_dag_node(self, kind: RecordKind, dag_node: &DagNodeId) -> Vec<u8> {
        let mut key = self.of_block(kind, &dag_node.multihash);
        key.extend_from_slice(&dag_node.codec.0.to_be_bytes());
        key
    }

    /// The smallest key after the `kind` record of `multihash`, for continuing a scan. Appending a zero byte skips no
    /// record, because no valid multihash is a prefix of another.
    pub(crate) fn behind(self, kind: RecordKind, multihash: &Multihash) -> Vec<u8> {
        let mut key = self.of_block(kind, multihash);
        key.push(0);
        key
    }

    /// Extracts the multihash from the key of a `BlockRecord` or a `BlockRefs` record.
    pub(crate) fn multihash(self, kind: RecordKind, key: &[u8]) -> Result<Multihash, DecodeRecordError> {
        let bytes = key.strip_prefix(self.first(kind).as_slice()).unwrap_or_default();
        Multihash::from_bytes(bytes).map_err(|source| DecodeRecordError::Key { source })
    }

    pub(crate) fn session(self, id: &SessionId) -> Vec<u8> {
        self.of_command(RecordKind::Sessions, id.opened, id.number)
    }

    pub(crate) fn session_id(self, key: &[u8]) -> Result<SessionId, DecodeRecordError> {
        let (opened, number) = self.command(RecordKind::Sessions, key).ok_or(DecodeRecordError::Session)?;
        Ok(SessionId { opened, number })
    }

    pub(crate) fn import(self, id: &ImportId) -> Vec<u8> {
        self.of_command(RecordKind::Imports, id.opened, id.number)
    }

    pub(crate) fn import_id(self, key: &[u8]) -> Result<ImportId, DecodeRecordError> {
        let (opened, number) = self.command(RecordKind::Imports, key).ok_or(DecodeRecordError::Import)?;
        Ok(ImportId { opened, number })
    }

    pub(crate) fn totals(self) -> Vec<u8> {
        self.first(RecordKind::Totals)
    }

    pub(crate) fn pin(self, id: &PinId) -> Vec<u8> {
        self.of_command(RecordKind::Pins, id.opened, id.number)
    }

    pub(crate) fn pin_id(self, key: &[u8]) -> Result<PinId, DecodeRecordError> {
        let (opened, number) = self.command(RecordKind::Pins, key).ok_or(DecodeRecordError::Pin)?;
        Ok(PinId { opened, number })
    }

    /// The key prefix, in the index by root, of the pins whose root is `multihash`.
    pub(crate) fn roots_of(self, multihash: &Multihash) -> Vec<u8> {
        self.of_block(RecordKind::Roots, multihash)
    }

    /// The key prefix, in the index by root, of the pins of `root` that have an owner.
    pub(crate) fn owned_roots(self, root: &DagNodeId) -> Vec<u8> {
        let mut key = self.of_dag_node(RecordKind::Roots, root);
        key.push(2);
        key
    }

    /// The key prefix, in the index by root, of one owner's pins of `root`.
    pub(crate) fn roots_by(self, root: &DagNodeId, owner: &Owner) -> Vec<u8> {
        [&self.owned_roots(root), owner.as_str().as_bytes(), &[0]].concat()
    }

    pub(crate) fn root_of(self, pin: &GradualPin) -> Vec<u8> {
        self.root(pin.owner.as_ref(), pin.root_with_cid_version(), pin.mode, &pin.name)
    }

    pub(crate) fn root(self, owner: Option<&Owner>, root: PinRoot, mode: PinMode, name: &Label) -> Vec<u8> {
        let PinRoot { vertex: dag_node, version } = root;
        let mut key = owner
            .map_or_else(|| self.of_dag_node(RecordKind::Roots, &dag_node), |owner| self.roots_by(&dag_node, owner));
        key.push(match mode {
            PinMode::Direct => 0,
            PinMode::Recursive => 1,
        });
        key.extend_from_slice(name.as_str().as_bytes());
        // The separator 0xff is unambiguous, because the pin name before it is UTF-8 and can't contain that byte.
        key.extend_from_slice(match version {
            None => &[],
            Some(CidVersion::V0) => &[0xff, 0],
            Some(CidVersion::V1) => &[0xff, 1],
        });
        key
    }

    /// The key prefix of one of a pin's work queues.
    pub(crate) fn frontier_of(self, id: &PinId, part: PinFrontierPart) -> Vec<u8> {
        let mut key = self.of_command(RecordKind::Frontiers, id.opened, id.number);
        key.push(match part {
            PinFrontierPart::Ahead => 0,
            PinFrontierPart::Lacking => 1,
            PinFrontierPart::Visited => 2,
        });
        key
    }

    pub(crate) fn frontier(self, id: &PinId, part: PinFrontierPart, dag_node: &DagNodeId) -> Vec<u8> {
        let mut key = self.frontier_of(id, part);
        key.extend_from_slice(dag_node.multihash.as_bytes());
        key.extend_from_slice(&dag_node.codec.0.to_be_bytes());
        key
    }

    pub(crate) fn frontier_dag_node(
        self,
        id: &PinId,
        part: PinFrontierPart,
        key: &[u8],
    ) -> Result<DagNodeId, DecodeRecordError> {
        let dag_node = key.strip_prefix(self.frontier_of(id, part).as_slice()).ok_or(DecodeRecordError::Pin)?;
        let (multihash, codec) = dag_node.split_last_chunk::<8>().ok_or(DecodeRecordError::Pin)?;
        let multihash = Multihash::from_bytes(multihash).map_err(|source| DecodeRecordError::Key { source })?;
        Ok(DagNodeId { multihash, codec: Codec(u64::from_be_bytes(*codec)) })
    }

    /// The key prefix of all per-pin records (`RecordKind::Holds`) that protect a block.
    pub(crate) fn holds_of(self, multihash: &Multihash) -> Vec<u8> {
        self.of_block(RecordKind::Holds, multihash)
    }

    /// The key prefix of the records with which one pin protects a block, one per codec.
    pub(crate) fn holds_by(self, multihash: &Multihash, id: &PinId) -> Vec<u8> {
        let mut key = self.holds_of(multihash);
        key.extend_from_slice(&id.opened.0.to_be_bytes());
        key.extend_from_slice(&id.number.to_be_bytes());
        key
    }

    pub(crate) fn hold(self, dag_node: &DagNodeId, id: &PinId) -> Vec<u8> {
        let mut key = self.holds_by(&dag_node.multihash, id);
        key.extend_from_slice(&dag_node.codec.0.to_be_bytes());
        key
    }

    /// Extracts the pin id and the codec from the key of a `RecordKind::Holds` record.
    pub(crate) fn holder(self, multihash: &Multihash, key: &[u8]) -> Result<(PinId, Codec), DecodeRecordError> {
        let holder = key.strip_prefix(self.holds_of(multihash).as_slice());
        let holder = holder.and_then(|holder| {
            let (opened, rest) = holder.split_first_chunk::<8>()?;
            let (number, codec) = rest.split_first_chunk::<4>()?;
            let id = PinId { opened: LogIndex(u64::from_be_bytes(*opened)), number: u32::from_be_bytes(*number) };
            Some((id, Codec(u64::from_be_bytes(codec.try_into().ok()?))))
        });
        holder.ok_or(DecodeRecordError::Pin)
    }

    /// The key of the reference `name`. It is also the key prefix of all references whose names begin with `name`.
    pub(crate) fn reference(self, name: &str) -> Vec<u8> {
        let mut key = self.first(RecordKind::References);
        key.extend_from_slice(name.as_bytes());
        key
    }

    pub(crate) fn reference_name(self, key: &[u8]) -> Result<Label, DecodeRecordError> {
        let name = key.strip_prefix(self.first(RecordKind::References).as_slice());
        let name = name.and_then(|name| Label::new(str::from_utf8(name).ok()?).ok());
        name.ok_or(DecodeRecordError::Pin)
    }

    /// The key prefix of the `RecordKind::Ledger` records with this tag. Tags are lower-case letters for owners,
    /// upper-case letters for pin lifetimes, and digits for the pin index.
    pub(crate) fn ledger(self, tag: u8) -> Vec<u8> {
        let mut key = self.first(RecordKind::Ledger);
        key.push(tag);
        key
    }

    pub(crate) fn pack(self, id: CommandPosition) -> Vec<u8> {
        [&self.first(RecordKind::Packs)[..], &id.0.to_be_bytes()].concat()
    }

    pub(crate) fn location(self, multihash: &Multihash) -> Vec<u8> {
        self.of_block(RecordKind::Locations, multihash)
    }

    /// The key prefix of the records that list the blocks in a pack, or in the upload queue for `None`.
    pub(crate) fn contents_of(self, pack: Option<CommandPosition>) -> Vec<u8> {
        [&self.first(RecordKind::Contents)[..], &pack.unwrap_or(CommandPosition::ZERO).0.to_be_bytes()].concat()
    }

    fn of_block(self, kind: RecordKind, multihash: &Multihash) -> Vec<u8> {
        let mut key = self.first(kind);
        key.extend_from_slice(multihash.as_bytes());
        key
    }

    fn of_command(self, kind: RecordKind, opened: LogIndex, number: u32) -> Vec<u8> {
        let mut key = self.first(kind);
        key.extend_from_slice(&opened.0.to_be_bytes());
        key.extend_from_slice(&number.to_be_bytes());
        key
    }

    fn command(self, kind: RecordKind, key: &[u8]) -> Option<(LogIndex, u32)> {
        let (opened, number) = key.strip_prefix(self.first(kind).as_slice())?.split_first_chunk::<8>()?;
        Some((LogIndex(u64::from_be_bytes(*opened)), u32::from_be_bytes(number.try_into().ok()?)))
    }

    fn under(self, letter: u8) -> Vec<u8> {
        let mut key = Vec::with_capacity(KEY_BYTES_MAX);
        key.extend_from_slice(&self.group.0.to_be_bytes());
        key.push(letter);
        key
    }
}

impl RecordKind {
    /// All record kinds, starting with the block records.
    pub(crate) const ALL: [Self; 18] = [
        Self::Rows,
        Self::BlockRefs,
        Self::Links,
        Self::Sessions,
        Self::Imports,
        Self::Totals,
        Self::Pins,
        Self::Roots,
        Self::Frontiers,
        Self::Holds,
        Self::References,
        Self::Shares,
        Self::Referrers,
        Self::Tier,
        Self::Packs,
        Self::Locations,
        Self::Contents,
        Self::Ledger,
    ];

    /// The letter that identifies this record kind in snapshots, regardless of the storage slot.
    pub(crate) const fn name(self) -> u8 {
        self.letter(StorageSlot::First)
    }

    const fn letter(self, slot: StorageSlot) -> u8 {
        let letter = match self {
            Self::Rows => b'r',
            Self::BlockRefs => b'b',
            Self::Links => b'l',
            Self::Sessions => b'c',
            Self::Imports => b'u',
            Self::Totals => b't',
            Self::Pins => b'p',
            Self::Roots => b'o',
            Self::Frontiers => b'w',
            Self::Holds => b'h',
            Self::References => b'f',
            Self::Shares => b'v',
            Self::Referrers => b'e',
            Self::Tier => b'a',
            Self::Packs => b'd',
            Self::Locations => b'k',
            Self::Contents => b'q',
            Self::Ledger => b'x',
        };
        match slot {
            StorageSlot::First => letter,
            StorageSlot::Second => letter.to_ascii_uppercase(),
        }
    }
}

const STATE: u8 = b's';
const MEMBERSHIP: u8 = b'm';
const NEXT: u8 = b'n';
const JOURNAL: u8 = b'#';
const INSTALLED: u8 = b'i';

/// The size in bytes of a key made of the group id, the kind letter, the longest multihash and a codec. Used to
/// preallocate keys.
const KEY_BYTES_MAX: usize = 4 + 1 + 66 + 8;
