//! The watermark: a small file per group, outside the database, with the state that the node has acknowledged.
//!
//! RocksDB's replay stops silently at the first corrupt record, so a flipped bit can lose acknowledged entries, or a
//! vote, without a trace. The watermark records how far the log reached.
//!
//! The file has two slots of [`SLOT_BYTES`]. Each holds a record with a sequence number and a CRC32C, and the valid
//! record with the higher number is the current one. The last *synced* slot is never overwritten, so a torn write
//! leaves it intact. A synced record is then copied into the other slot, so that the watermark survives one damaged
//! slot.
//!
//! If the log has lost its end, the watermark also records that until the loss is repaired. Such a record has version 2
//! and is longer than the others; programs that know only version 1 refuse it because of its version.

use std::fs::{self, File, OpenOptions};
use std::io;
use std::path::{Path, PathBuf};

use blockraft_page_cache::reconcile;
use blockraft_platform::FileExt;
use blockraft_types::{GroupId, HardState, LogIndex, LostLogTail, Position, Term};

use crate::record::{RecordDamage, put_hard_state, take, take_hard_state, take_u64};

/// The acknowledged state of a group, as recorded in the watermark.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct WatermarkRecord {
    pub(crate) stage: GroupCreationStage,
    pub(crate) hard_state: HardState,
    /// All entries up to this position were durable. It may lag behind the real end of the log.
    pub(crate) position: Position,
    /// Describes the acknowledged entries that are missing from the end of the log, if any.
    pub(crate) lost_tail: Option<LostLogTail>,
}

/// How far the creation of a group has progressed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum GroupCreationStage {
    /// The group is being created: it may or may not be in the database yet, and no entry or vote has been
    /// acknowledged.
    Creating,
    /// The group is in the database.
    Live,
}

/// The watermark of a group, open for writing.
#[derive(Debug)]
pub(crate) struct Watermark {
    file: File,
    mark: WatermarkRecord,
    sequence: u64,
    /// Which of the file's two record slots the next write may overwrite. The other slot holds the last synced record.
    spare: WatermarkSlot,
    unsynced_raises: u32,
}

/// The content of a watermark file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WatermarkContents {
    /// The newest valid record in the file's two slots.
    Mark(WatermarkRecord),
    /// The file has this newer format version, so a later release wrote it.
    Newer(u32),
    /// Neither of the file's two slots holds a valid record.
    Damaged,
}

/// Whether a write to the file was synced.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WriteDurability {
    Synced,
    Unsynced,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum WatermarkSlot {
    First,
    Second,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum WatermarkSlotContent {
    Mark(u64, WatermarkRecord),
    Newer(u32),
    Damaged,
}

/// The file of a group's watermark in `directory`.
pub(crate) fn path(directory: &Path, group: GroupId) -> PathBuf {
    directory.join(format!("{NAME}{:08x}", group.0))
}

/// The group whose watermark has the file name `name`.
pub(crate) fn group_of(name: &str) -> Option<GroupId> {
    let digits = name.strip_prefix(NAME).filter(|digits| digits.len() == 8)?;
    u32::from_str_radix(digits, 16).ok().map(GroupId)
}

/// Reads a watermark without changing the file.
pub(crate) fn read(directory: &Path, group: GroupId) -> io::Result<WatermarkContents> {
    let file = File::open(path(directory, group))?;
    Ok(interpret_slots(read_slots(&file, group)?))
}

impl Watermark {
    /// Creates a group's watermark file, which must happen before the group is added to the database. Syncs the file,
    /// but not its directory.
    pub(crate) fn create(directory: &Path, group: GroupId) -> io::Result<Self> {
        let options = OpenOptions::new().read(true).write(true).create(true).truncate(true).clone();
        // The file is written under a temporary name: under its final name, a file that a crash left without a record
        // would count as damage.
        let unfinished = path(directory, group).with_extension("new");
        let file = options.open(&unfinished)?;
        file.set_len(2 * SLOT_BYTES)?;
        let mark = WatermarkRecord {
            stage: GroupCreationStage::Creating,
            hard_state: HardState::default(),
            position: Position::ZERO,
            lost_tail: None,
        };
        let mut watermark = Self { file, mark, sequence: 0, spare: WatermarkSlot::First, unsynced_raises: 0 };
        watermark.put_synced(group, mark)?;
        fs::rename(unfinished, path(directory, group))?;
        Ok(watermark)
    }

    /// Opens an existing watermark file. On return, both of its slots contain the record `mark` and are synced.
    pub(crate) fn open(directory: &Path, group: GroupId, mark: WatermarkRecord) -> io::Result<Self> {
        let file = OpenOptions::new().read(true).write(true).open(path(directory, group))?;
        // Make the disk match the page cache first: a slot may exist only in the cache, because it was never synced or
        // its write failed.
        reconcile(&file, ..)?;
        let slots = read_slots(&file, group)?;
        let [first, second] = slots.map(|content| match content {
            WatermarkSlotContent::Mark(sequence, _) => sequence,
            WatermarkSlotContent::Newer(_) | WatermarkSlotContent::Damaged => 0,
        });
        let spare = if first < second { WatermarkSlot::First } else { WatermarkSlot::Second };
        let mut watermark = Self { file, mark, sequence: first.max(second), spare, unsynced_raises: 0 };
        let is_level = matches!(slots, [WatermarkSlotContent::Mark(_, one), WatermarkSlotContent::Mark(_, other)] if one == mark && other == mark);
        if !is_level {
            // The file's two slots don't both hold the current record. Write it twice, so that both are synced: first
            // the spare slot, then the slot that was current until now.
            watermark.put_synced(group, mark)?;
            watermark.put_synced(group, mark)?;
        }
        Ok(watermark)
    }

    pub(crate) fn mark(&self) -> WatermarkRecord {
        self.mark
    }

    /// Replaces the record, and syncs the file.
    pub(crate) fn put_synced(&mut self, group: GroupId, mark: WatermarkRecord) -> io::Result<()> {
        self.put(group, mark)?;
        self.file.sync_data()?;
        self.spare = match self.spare {
            WatermarkSlot::First => WatermarkSlot::Second,
            WatermarkSlot::Second => WatermarkSlot::First,
        };
        self.unsynced_raises = 0;
        // Copy the record into the second slot too. The copy needs no sync, since the slot just synced is used until
        // the copy reaches the disk.
        self.put(group, mark)
    }

    /// Advances the acknowledged log position in the watermark. Only one in [`RAISES_PER_SYNC`] calls syncs the file.
    pub(crate) fn raise(&mut self, group: GroupId, position: Position) -> io::Result<WriteDurability> {
        let mark = WatermarkRecord { position, ..self.mark };
        self.unsynced_raises += 1;
        if self.unsynced_raises < RAISES_PER_SYNC {
            self.put(group, mark)?;
            return Ok(WriteDurability::Unsynced);
        }
        self.put_synced(group, mark)?;
        Ok(WriteDurability::Synced)
    }

    fn put(&mut self, group: GroupId, mark: WatermarkRecord) -> io::Result<()> {
        self.sequence += 1;
        self.file.write_all_at(&encode(group, self.sequence, mark), self.spare.offset())?;
        self.mark = mark;
        Ok(())
    }
}

impl WatermarkSlot {
    const fn offset(self) -> u64 {
        match self {
            Self::First => 0,
            Self::Second => SLOT_BYTES,
        }
    }
}

fn read_slots(file: &File, group: GroupId) -> io::Result<[WatermarkSlotContent; 2]> {
    let read = |slot: WatermarkSlot| {
        let mut bytes = [0; MARK_BYTES + LOSS_BYTES];
        match file.read_exact_at(&mut bytes, slot.offset()) {
            Ok(()) => Ok(parse(group, &bytes).unwrap_or(WatermarkSlotContent::Damaged)),
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Ok(WatermarkSlotContent::Damaged),
            Err(error) => Err(error),
        }
    };
    Ok([read(WatermarkSlot::First)?, read(WatermarkSlot::Second)?])
}

fn interpret_slots(slots: [WatermarkSlotContent; 2]) -> WatermarkContents {
    match slots {
        [WatermarkSlotContent::Newer(version), _] | [_, WatermarkSlotContent::Newer(version)] => {
            WatermarkContents::Newer(version)
        }
        [WatermarkSlotContent::Mark(one, first), WatermarkSlotContent::Mark(two, second)] => {
            WatermarkContents::Mark(if one < two { second } else { first })
        }
        [WatermarkSlotContent::Mark(_, mark), WatermarkSlotContent::Damaged]
        | [WatermarkSlotContent::Damaged, WatermarkSlotContent::Mark(_, mark)] => WatermarkContents::Mark(mark),
        [WatermarkSlotContent::Damaged, WatermarkSlotContent::Damaged] => WatermarkContents::Damaged,
    }
}

fn encode(group: GroupId, sequence: u64, mark: WatermarkRecord) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(MARK_BYTES);
    bytes.extend_from_slice(MAGIC);
    let version = if mark.lost_tail.is_some() { VERSION } else { VERSION_WITHOUT_LOSS };
    bytes.extend_from_slice(&version.to_le_bytes());
    bytes.extend_from_slice(&group.0.to_le_bytes());
    bytes.extend_from_slice(&sequence.to_le_bytes());
    bytes.push(match mark.stage {
        GroupCreationStage::Creating => 0,
        GroupCreationStage::Live => 1,
    });
    put_hard_state(&mut bytes, mark.hard_state);
    bytes.extend_from_slice(&mark.position.term.0.to_le_bytes());
    bytes.extend_from_slice(&mark.position.index.0.to_le_bytes());
    let checksum = crc32c::crc32c(&bytes);
    bytes.extend_from_slice(&checksum.to_le_bytes());
    if let Some(LostLogTail { term, index }) = mark.lost_tail {
        bytes.extend_from_slice(&term.0.to_le_bytes());
        bytes.extend_from_slice(&index.0.to_le_bytes());
        let checksum = crc32c::crc32c(&bytes);
        bytes.extend_from_slice(&checksum.to_le_bytes());
    }
    bytes
}

/// Verifies the CRC32C at the end of `bytes`, and returns the bytes before it.
fn checked(bytes: &[u8]) -> Result<&[u8], RecordDamage> {
    let (marked, checksum) = bytes.split_last_chunk::<4>().ok_or(WRONG)?;
    if crc32c::crc32c(marked) == u32::from_le_bytes(*checksum) { Ok(marked) } else { Err(WRONG) }
}

fn parse(group: GroupId, bytes: &[u8]) -> Result<WatermarkSlotContent, RecordDamage> {
    let mut rest = checked(bytes.get(..MARK_BYTES).ok_or(WRONG)?)?;
    if take::<8>(&mut rest)? != *MAGIC {
        return Err(WRONG);
    }
    let version = u32::from_le_bytes(take(&mut rest)?);
    if version > VERSION {
        return Ok(WatermarkSlotContent::Newer(version));
    }
    if u32::from_le_bytes(take(&mut rest)?) != group.0 {
        return Err(WRONG);
    }
    let sequence = take_u64(&mut rest)?;
    let stage = match take(&mut rest)? {
        [0] => GroupCreationStage::Creating,
        [1] => GroupCreationStage::Live,
        _ => return Err(WRONG),
    };
    let hard_state = take_hard_state(&mut rest)?;
    let position = Position { term: Term(take_u64(&mut rest)?), index: LogIndex(take_u64(&mut rest)?) };
    let lost_tail = match version {
        VERSION => {
            let mut loss = checked(bytes)?.get(MARK_BYTES..).ok_or(WRONG)?;
            Some(LostLogTail { term: Term(take_u64(&mut loss)?), index: LogIndex(take_u64(&mut loss)?) })
        }
        _ => None,
    };
    Ok(WatermarkSlotContent::Mark(sequence, WatermarkRecord { stage, hard_state, position, lost_tail }))
}

const NAME: &str = "watermark-";
const MAGIC: &[u8; 8] = b"brlogmrk";
/// The latest version of the watermark format. It is written only for records with a `lost_tail` (acknowledged entries
/// missing from the log).
const VERSION: u32 = 2;
const VERSION_WITHOUT_LOSS: u32 = 1;
const WRONG: RecordDamage = RecordDamage("not a watermark of this group");
/// The size in bytes of a watermark record without a `lost_tail`.
pub(crate) const MARK_BYTES: usize = 62;
/// The extra bytes in a watermark record with a `lost_tail`: its term and index, and a second checksum.
const LOSS_BYTES: usize = 20;
/// The size of each of the watermark file's two slots: a whole page, so that a torn page never damages both.
const SLOT_BYTES: u64 = 4_096;
/// The number of position updates per sync of the watermark file. Syncing every update would double the syncs per
/// batch. After a power cut, the position may therefore lag by this many batches; after a process crash it never lags.
const RAISES_PER_SYNC: u32 = 32;
