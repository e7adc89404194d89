//! A log in memory, on a simulated disk that survives the process and can lose power.

use core::panic::{RefUnwindSafe, UnwindSafe};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::convert::Infallible;
use std::sync::Arc;

use blockraft_types::{Entry, GroupId, LogIndex, PersistReceipt};
use parking_lot::{Mutex, MutexGuard};

use crate::admission::BatchValidator;
use crate::batch::LogWriteBatch;
use crate::reader::{ENTRY_OVERHEAD_BYTES, LogReader, ReadError};
use crate::state::{Anchor, LogState};
use crate::store::{CompactError, CreateGroupError, LoadError, LogStore, PersistError, ResetError, WriteTotals};

/// A simulated disk: keep the disk, and [`open`](Self::open) a log again after each simulated crash.
///
/// Clones are handles of the same disk.
#[derive(Clone, Debug, Default)]
pub struct MemoryDisk {
    contents: Arc<Mutex<DiskContents>>,
}

// Every update leaves the simulated disk consistent, so it may be used after a caught panic.
impl UnwindSafe for MemoryDisk {}
impl RefUnwindSafe for MemoryDisk {}

/// How a disk treats syncs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum SyncBehavior {
    /// Synced data survives a power cut.
    #[default]
    Honoured,
    /// The disk confirms syncs, but at the next power cut forgets all writes since this setting was made. Use it as a
    /// negative control: a durability test that passes on such a disk is ineffective.
    Swallowed,
}

/// A [`LogStore`] on a [`MemoryDisk`].
#[derive(Debug)]
pub struct MemoryLog {
    view: DiskHandle,
    totals: WriteTotals,
}

/// A handle to a [`MemoryDisk`], valid until the disk is opened again or loses power.
#[derive(Clone, Debug)]
struct DiskHandle {
    contents: Arc<Mutex<DiskContents>>,
    opening: u64,
}

impl UnwindSafe for DiskHandle {}
impl RefUnwindSafe for DiskHandle {}

#[derive(Debug, Default)]
struct DiskContents {
    groups: BTreeMap<GroupId, GroupLog>,
    /// The logs as they would be after a power cut; `None` if they would equal `groups`.
    durable: Option<BTreeMap<GroupId, GroupLog>>,
    syncs: SyncBehavior,
    /// The data that `lose_tail` reverts the disk to.
    remembered: BTreeMap<GroupId, GroupLog>,
    /// A generation number, raised by each open and each power cut. A log from an earlier generation is fenced off.
    opening: u64,
}

#[derive(Clone, Debug)]
struct GroupLog {
    state: LogState,
    /// The entries from `state.anchor.position.index + 1` on.
    entries: VecDeque<Entry>,
    /// The indexes of the entries that can't be read.
    damaged: BTreeSet<LogIndex>,
}

/// The power was cut, or another log was opened on the same disk.
struct DiskDetachedError;

impl MemoryDisk {
    /// An empty disk.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Opens the log on the disk, like a starting process.
    ///
    /// A log opened earlier is fenced off: it can neither read nor write any more.
    #[must_use]
    pub fn open(&self) -> MemoryLog {
        let mut contents = self.contents.lock();
        contents.opening += 1;
        let view = DiskHandle { contents: Arc::clone(&self.contents), opening: contents.opening };
        MemoryLog { view, totals: WriteTotals::default() }
    }

    /// A new disk with a copy of the durable data.
    #[must_use]
    pub fn copy(&self) -> Self {
        let contents = self.contents.lock();
        let groups = contents.durable.as_ref().unwrap_or(&contents.groups).clone();
        Self { contents: Arc::new(Mutex::new(DiskContents { groups, ..DiskContents::default() })) }
    }

    /// Cuts the power: data that isn't durable is lost, and the open log is fenced off.
    pub fn cut_power(&self) {
        let mut contents = self.contents.lock();
        contents.opening += 1;
        if let Some(durable) = contents.durable.take() {
            contents.groups = durable;
        }
        if contents.syncs == SyncBehavior::Swallowed {
            contents.durable = Some(contents.groups.clone());
        }
    }

    /// Remembers the current data of the disk, for [`lose_tail`](Self::lose_tail).
    pub fn remember(&self) {
        let mut contents = self.contents.lock();
        contents.remembered = contents.groups.clone();
    }

    /// Cuts the power, and reverts to the data of the last `remember` call, although all later writes were synced.
    ///
    /// Terms and votes survive, as if stored elsewhere, and the log reports that it has lost its tail.
    pub fn lose_tail(&self) {
        let mut contents = self.contents.lock();
        contents.opening += 1;
        contents.durable = None;
        for (group, older) in core::mem::take(&mut contents.remembered) {
            if let Some(log) = contents.groups.get_mut(&group) {
                log.go_back_to(older);
            }
        }
    }

    /// Makes the entry at `index` unreadable in every log that has it, until it leaves that log.
    ///
    /// As in a log on a real disk, a compaction can't end at that entry either.
    pub fn damage(&self, index: LogIndex) {
        for log in self.contents.lock().groups.values_mut() {
            if index > log.state.anchor.position.index && index <= log.state.last.position.index {
                log.damaged.insert(index);
            }
        }
    }

    /// Whether a log still has a [damaged](Self::damage) entry.
    #[must_use]
    pub fn is_damaged(&self) -> bool {
        self.contents.lock().groups.values().any(|log| !log.damaged.is_empty())
    }

    /// Makes all [damaged](Self::damage) entries readable again.
    pub fn repair(&self) {
        self.contents.lock().groups.values_mut().for_each(|log| log.damaged.clear());
    }

    /// Sets how the disk treats syncs from now on.
    ///
    /// Once syncs are honoured again, the next write makes all data durable.
    pub fn set_syncs(&self, syncs: SyncBehavior) {
        let mut contents = self.contents.lock();
        contents.syncs = syncs;
        if syncs == SyncBehavior::Swallowed && contents.durable.is_none() {
            contents.durable = Some(contents.groups.clone());
        }
    }
}

#[cfg(test)]
impl MemoryLog {
    pub(crate) fn forget_group(&mut self, group: GroupId) {
        self.view.contents.lock().groups.remove(&group);
    }
}

impl LogStore for MemoryLog {
    fn groups(&self) -> Vec<GroupId> {
        self.view.live().map(|contents| contents.groups.keys().copied().collect()).unwrap_or_default()
    }

    fn create_group(&mut self, group: GroupId, anchor: Anchor) -> Result<(), CreateGroupError> {
        let mut contents = self.view.live().map_err(|DiskDetachedError| CreateGroupError::Poisoned)?;
        if contents.groups.contains_key(&group) {
            return Err(CreateGroupError::Exists { group });
        }
        let state = LogState::empty(Default::default(), anchor);
        contents.groups.insert(group, GroupLog { state, entries: VecDeque::new(), damaged: BTreeSet::new() });
        contents.sync();
        self.totals.syncs += 1;
        Ok(())
    }

    fn load(&self, group: GroupId) -> Result<Option<LogState>, LoadError> {
        let contents = self.view.live().map_err(|DiskDetachedError| LoadError::Poisoned)?;
        Ok(contents.groups.get(&group).map(|log| log.state.clone()))
    }

    fn persist(&mut self, batches: Vec<LogWriteBatch>) -> Result<Vec<PersistReceipt>, PersistError> {
        let mut contents = self.view.live().map_err(|DiskDetachedError| PersistError::Poisoned)?;
        if batches.is_empty() {
            return Ok(Vec::new());
        }
        for (group, state) in admitted(&contents.groups, &batches)? {
            if let Some(log) = contents.groups.get_mut(&group) {
                log.state = state;
            }
        }
        let mut receipts = Vec::with_capacity(batches.len());
        for batch in batches {
            self.totals.bytes_written += bytes(&batch.entries);
            if let Some(log) = contents.groups.get_mut(&batch.group()) {
                log.write(batch.truncate_from, batch.entries);
            }
            receipts.push(batch.ticket);
        }
        contents.sync();
        self.totals.syncs += 1;
        Ok(receipts.into_iter().map(|ticket| ticket.redeem()).collect())
    }

    fn compact(&mut self, group: GroupId, through: LogIndex) -> Result<Anchor, CompactError> {
        let mut contents = self.view.live().map_err(|DiskDetachedError| CompactError::Poisoned)?;
        let log = contents.groups.get_mut(&group).ok_or(CompactError::UnknownGroup { group })?;
        let anchor = log.state.anchor;
        let last = log.state.last.position;
        if last.index < through {
            return Err(CompactError::BeyondEnd { group, through, last });
        }
        if through <= anchor.position.index {
            return Ok(anchor);
        }
        if log.damaged.contains(&through) {
            return Err(CompactError::Damaged { group, index: through, what: INJECTED_DAMAGE });
        }
        let anchor = log.anchor_at(through);
        log.damaged.retain(|index| *index > through);
        log.entries.drain(..log.offset(through.next()));
        log.state.compact(anchor);
        contents.sync();
        self.totals.syncs += 1;
        Ok(anchor)
    }

    fn reset(&mut self, group: GroupId, anchor: Anchor) -> Result<(), ResetError> {
        let mut contents = self.view.live().map_err(|DiskDetachedError| ResetError::Poisoned)?;
        let log = contents.groups.get_mut(&group).ok_or(ResetError::UnknownGroup { group })?;
        log.entries.clear();
        log.damaged.clear();
        log.state.reset(anchor);
        contents.sync();
        self.totals.syncs += 1;
        Ok(())
    }

    fn reader(&self) -> Arc<dyn LogReader> {
        Arc::new(self.view.clone())
    }

    fn totals(&self) -> WriteTotals {
        self.totals
    }
}

impl LogReader for DiskHandle {
    fn entries(
        &self,
        group: GroupId,
        first: LogIndex,
        last: LogIndex,
        bytes_max: u64,
    ) -> Result<Vec<Entry>, ReadError> {
        let contents = self.live().map_err(|DiskDetachedError| ReadError::Poisoned)?;
        let log = contents.groups.get(&group).ok_or(ReadError::UnknownGroup { group })?;
        let anchor = log.state.anchor.position;
        if first <= anchor.index {
            return Err(ReadError::Compacted { group, first, anchor });
        }
        let mut budget = bytes_max;
        let mut entries = Vec::new();
        for entry in log.entries.iter().skip(log.offset(first)) {
            let cost = bytes(std::slice::from_ref(entry));
            let fits = entries.is_empty() || cost <= budget;
            if last < entry.head.position.index || !fits {
                break;
            }
            let index = entry.head.position.index;
            if log.damaged.contains(&index) {
                return Err(ReadError::Damaged { group, index, what: INJECTED_DAMAGE });
            }
            budget = budget.saturating_sub(cost);
            entries.push(entry.clone());
        }
        Ok(entries)
    }
}

impl DiskHandle {
    fn live(&self) -> Result<MutexGuard<'_, DiskContents>, DiskDetachedError> {
        let contents = self.contents.lock();
        if contents.opening == self.opening { Ok(contents) } else { Err(DiskDetachedError) }
    }
}

impl DiskContents {
    fn sync(&mut self) {
        if self.syncs == SyncBehavior::Honoured {
            self.durable = None;
        }
    }
}

impl GroupLog {
    fn write(&mut self, truncate_from: Option<LogIndex>, entries: Vec<Entry>) {
        if let Some(from) = truncate_from {
            self.entries.truncate(self.offset(from));
            self.damaged.retain(|index| *index < from);
        }
        self.entries.extend(entries);
    }

    fn go_back_to(&mut self, older: Self) {
        let LogState { hard_state, last, lost_tail, .. } = self.state;
        if older.state.last == last {
            return;
        }
        *self = older;
        self.state.hard_state = hard_state;
        self.state.lost_tail = lost_tail;
        self.state.lose_tail(last.position.index);
    }

    /// The number of stored entries before `index`.
    fn offset(&self, index: LogIndex) -> usize {
        let before = index.previous().since(self.state.anchor.position.index);
        usize::try_from(before).map_or(self.entries.len(), |before| before.min(self.entries.len()))
    }

    /// Returns the position and chain hash at `index`, which must be that of the log's anchor or of a stored entry.
    fn anchor_at(&self, index: LogIndex) -> Anchor {
        if index == self.state.anchor.position.index {
            return self.state.anchor;
        }
        let entry = self.entries.get(self.offset(index)).expect("the caller checked that the entry is in the log");
        Anchor { position: entry.head.position, chain: entry.head.chain }
    }
}

/// The state of each group after writing `batches`, or why the batches are refused.
fn admitted(
    groups: &BTreeMap<GroupId, GroupLog>,
    batches: &[LogWriteBatch],
) -> Result<BTreeMap<GroupId, LogState>, PersistError> {
    let mut admissions = BTreeMap::<GroupId, BatchValidator>::new();
    for batch in batches {
        let group = batch.group();
        let log = groups.get(&group).ok_or(PersistError::UnknownGroup { group })?;
        let admission = admissions.entry(group).or_insert_with(|| BatchValidator::new(log.state.clone()));
        let Ok(verdict) = admission.admit(batch, |index| Ok::<_, Infallible>(log.anchor_at(index)));
        verdict.map_err(|source| PersistError::Misfit { group, source })?;
    }
    Ok(admissions.into_iter().map(|(group, admission)| (group, admission.into_state())).collect())
}

fn bytes(entries: &[Entry]) -> u64 {
    entries.iter().map(|entry| u64::from(entry.head.body_bytes) + ENTRY_OVERHEAD_BYTES).sum()
}

const INJECTED_DAMAGE: &str = "injected damage";
