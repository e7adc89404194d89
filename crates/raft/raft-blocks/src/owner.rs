//! The owner of the [block tracker](crate::tracker) and the [block list](crate::list). It looks up the facts that the
//! tracker needs, and performs the tracker's changes to the rows.
//!
//! | caller | excludes | calls the table while it does |
//! |---|---|---|
//! | an [`OwnerTurn`], which makes changes | other turns, and scans | yes |
//! | one [step](OwnerTurn::step) of a turn | the view too | no |
//! | a [scan](scans) | turns | yes |
//! | the [`BlockView`], for one look at memory | steps | no |
//!
//! A get uses only the view, and [posts](BlockOwner::post) what it finds. So it never waits here for another caller's
//! disk access. The store is never called under these locks.

mod commands;
mod look_ups;
pub(crate) mod scans;
pub(crate) mod view;

use std::collections::VecDeque;
use std::io;
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::{Mutex, RwLock, RwLockUpgradableReadGuard, RwLockWriteGuard};

pub(crate) use self::commands::{BlockCommand, ListChange};
use self::view::BlockView;
use crate::backend::{BlockStoreBackend, block_of};
use crate::key::Key;
use crate::list::edits::ListEdit;
use crate::list::{BlockList, ListRules, ViewContent};
use crate::rows::map::RowRange;
use crate::rows::space::TableSpaceGauge;
use crate::rows::{BufferedRowTable, FrozenRowLayers, KeySet, TableFailure};
use crate::tracker::BlockTracker;
use crate::tracker::effect::{Action, Effect, Effects, LookUp};
use crate::tracker::event::{CopyEvent, Event};
use crate::tracker::facts::{CopySet, Durability, KeyCounts, Presence, SizedBlock, StoreFault};
use crate::tracker::state::pending_writes::QueuePosition;
use crate::tracker::ticket::Ticket;

pub(crate) struct BlockOwner<B: BlockStoreBackend> {
    /// Held exclusively by a turn, and shared by scans. Take it before `state`.
    turns: RwLock<()>,
    state: RwLock<OwnedState<B>>,
    /// The events that were [posted](Self::post), and that the next turn handles first.
    inbox: Mutex<Vec<TrackerEvent<B>>>,
    /// Whether the block list is in a table, and not in memory.
    pub(crate) has_table: bool,
    pub(crate) list_failure: Arc<TableFailure>,
    pub(crate) gauge: Arc<TableSpaceGauge>,
}

impl<B: BlockStoreBackend> BlockOwner<B> {
    /// Creates the owner of an empty list in memory.
    pub(crate) fn new(durability: Durability) -> Self {
        Self::with_list(BlockList::new(BufferedRowTable::default()), durability)
    }

    /// Creates the owner of the list saved in `rows`, including any saved blocks that aren't in the store yet.
    pub(crate) fn load(rows: BufferedRowTable) -> io::Result<Self> {
        let mut list = BlockList::new(rows);
        list.load()?;
        let pending = list.rows.all_pairs(RowRange::PendingWrites)?;
        let mut owner = Self::with_list(list, Durability::Durable);
        let state = owner.state.get_mut();
        for (key, bytes) in pending {
            let key = Key::new(&key);
            let block = block_of::<B>(&key, bytes.into()).ok().map(sized::<B>);
            let event = state.look_up(LookUp::Copy(key, CopyEvent::Loaded(block)))?;
            state.handle(event, &mut VecDeque::new());
        }
        Ok(owner)
    }

    fn with_list(list: BlockList, durability: Durability) -> Self {
        let lost = KeySet::Lost(0);
        let tracker = BlockTracker::new(durability, counts_of(&list, lost));
        Self {
            has_table: list.rows.has_table(),
            list_failure: Arc::clone(&list.rows.failure),
            gauge: Arc::clone(&list.rows.gauge),
            turns: RwLock::new(()),
            inbox: Mutex::default(),
            state: RwLock::new(OwnedState { tracker, list, inquiries: 0, effects: Vec::new() }),
        }
    }

    pub(crate) const fn view(&self) -> BlockView<'_, B> {
        BlockView(self)
    }

    /// Passes an event to the tracker, and returns what the tracker wants of the caller. Fails if the list does.
    pub(crate) fn handle(&self, event: TrackerEvent<B>) -> io::Result<Option<TrackerAction<B>>> {
        self.with_turn(|turn| turn.run([], event))
    }

    /// As [`handle`](Self::handle), for a caller that can't fail. A failure of the list is permanent, so the next
    /// command or job reports it.
    pub(crate) fn tell(&self, event: TrackerEvent<B>) -> Option<TrackerAction<B>> {
        self.handle(event).ok()?
    }

    /// As [`tell`](Self::tell), but doesn't wait for a turn or a scan that is running. The tracker gets the event when
    /// that ends, and before any later event.
    pub(crate) fn post(&self, event: TrackerEvent<B>) {
        self.inbox.lock().push(event);
        self.handle_posted();
    }

    /// Returns a guard that sends the event `failure`, unless the operation that it reports on is ended through the
    /// guard. So a ticket comes back even if the store panics.
    pub(crate) const fn guard(&self, failure: TrackerEvent<B>) -> RunningOperation<'_, B> {
        RunningOperation { owner: self, failure: Some(failure) }
    }

    /// Applies a command, whose block must already be verified, and returns its reply.
    pub(crate) fn apply(&self, key: &Key, command: BlockCommand<B::Block>) -> io::Result<bool> {
        self.with_turn(|turn| turn.apply(key, command))
    }

    pub(crate) fn change_list(&self, change: ListChange<'_, B::Block>) -> io::Result<()> {
        self.with_turn(|turn| turn.change_list(change))
    }

    /// Creates a frozen view of the list, which lasts until [`ListChange::ReleaseView`].
    pub(crate) fn freeze(&self, content: ViewContent) -> FrozenView {
        self.with_turn(|turn| {
            turn.edit(ListEdit::Freeze(content));
            let list = &turn.state.list;
            FrozenView { number: list.newest_view(), count: list.count(), rules: list.rules().clone() }
        })
    }

    /// Seals the list's write buffer if it is full, and returns the work that is due then.
    pub(crate) fn limit_rows(&self, moment: SealMoment) -> io::Result<DueWork> {
        self.with_turn(|turn| {
            let rows = &turn.state.list.rows;
            if rows.is_buffer_full() && (moment == SealMoment::Restore || !rows.has_uncommitted()) {
                turn.seal()?;
            } else if moment == SealMoment::Restore {
                return Ok(DueWork::default());
            }
            Ok(DueWork {
                must_flush: turn.state.tracker.must_flush(),
                has_waiting_work: turn.state.tracker.has_waiting_work(),
            })
        })
    }

    /// Requests a flush, once the store has been offered the pending blocks before `offered`.
    pub(crate) fn begin_flush(&self, offered: QueuePosition) -> io::Result<FlushStep> {
        self.with_turn(|turn| {
            let action = turn.run([], Event::FlushRequested { offered })?;
            if let Some(Action::StoreBeforeFlush(position)) = action {
                return Ok(FlushStep::Store(position));
            }
            let Some(Action::Flush { ticket, pending }) = action else {
                return Err(io::Error::other("an earlier flush of the block store hasn't ended"));
            };
            let mut rows = turn.state.list.rows.sealed_rows();
            if let Some((rows, pending)) = rows.as_mut().zip(pending) {
                for (key, block) in pending.changes {
                    rows.set_pending(&key, block.as_ref().map(B::bytes).cloned());
                }
                rows.is_extended |= pending.has_any;
            }
            Ok(FlushStep::Flush(ticket, rows))
        })
    }

    fn with_turn<T>(&self, work: impl FnOnce(&mut OwnerTurn<'_, B>) -> T) -> T {
        let result = work(&mut self.begin_turn(self.turns.write()));
        self.handle_posted();
        result
    }

    /// Lets `read` see the list while no turn changes it.
    fn scan<T>(&self, read: impl FnOnce(&BlockList) -> T) -> T {
        let no_turn = self.turns.read();
        let result = read(&self.state.read().list);
        drop(no_turn);
        self.handle_posted();
        result
    }

    /// Handles the posted events, unless a turn or a scan is running. That one calls this function when it ends.
    fn handle_posted(&self) {
        while !self.inbox.lock().is_empty()
            && let Some(exclusive) = self.turns.try_write()
        {
            drop(self.begin_turn(exclusive));
        }
    }

    fn begin_turn<'a>(&'a self, exclusive: RwLockWriteGuard<'a, ()>) -> OwnerTurn<'a, B> {
        let mut turn = OwnerTurn { state: self.state.upgradable_read(), _exclusive: exclusive };
        let posted = core::mem::take(&mut *self.inbox.lock());
        for event in posted {
            // A failure of the list is permanent, so the next command or job reports it.
            drop(turn.run([], event));
        }
        turn
    }

    /// Gives a test access to the tracker and the list.
    #[cfg(test)]
    pub(crate) fn inspect(&self) -> RwLockWriteGuard<'_, OwnedState<B>> {
        self.state.write()
    }
}

pub(crate) type TrackerEvent<B> = Event<<B as BlockStoreBackend>::Block, RepairWaiter>;
pub(crate) type TrackerAction<B> = Action<<B as BlockStoreBackend>::Block, RepairWaiter>;

/// The callback of a read that waits for a repair. It is called with the fetched block if the store had no space for
/// it, can't read it back, or doesn't respond. Otherwise it is simply dropped when the repair attempt ends.
pub(crate) type RepairWaiter = Box<dyn FnOnce(Bytes) + Send + Sync>;

/// See [`BlockOwner::guard`].
pub(crate) struct RunningOperation<'a, B: BlockStoreBackend> {
    owner: &'a BlockOwner<B>,
    failure: Option<TrackerEvent<B>>,
}

impl<B: BlockStoreBackend> RunningOperation<'_, B> {
    /// Reports the operation's `result`.
    pub(crate) fn end(mut self, result: TrackerEvent<B>) -> io::Result<Option<TrackerAction<B>>> {
        self.failure = None;
        self.owner.handle(result)
    }

    /// Reports the operation's result through a `change` to the list.
    pub(crate) fn end_with(mut self, change: ListChange<'_, B::Block>) -> io::Result<()> {
        self.failure = None;
        self.owner.change_list(change)
    }
}

impl<B: BlockStoreBackend> Drop for RunningOperation<'_, B> {
    fn drop(&mut self) {
        if let Some(failure) = self.failure.take() {
            self.owner.tell(failure);
        }
    }
}

/// A frozen view of the list, with the count and the rules that the list had then.
pub(crate) struct FrozenView {
    pub(crate) number: u64,
    pub(crate) count: u64,
    pub(crate) rules: ListRules,
}

/// When a full write buffer is to be sealed.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum SealMoment {
    /// Only if no transaction is open.
    BetweenTransactions,
    /// Even in the middle of a transaction, since the next start repeats an interrupted restore. No work is due unless
    /// the buffer was full.
    Restore,
}

#[derive(Clone, Copy, Default)]
pub(crate) struct DueWork {
    /// Whether a flush is too urgent to leave to the background task.
    pub(crate) must_flush: bool,
    /// Whether the background task has something to start.
    pub(crate) has_waiting_work: bool,
}

pub(crate) enum FlushStep {
    /// Offer the store the pending blocks before this position first.
    Store(QueuePosition),
    /// Flush the store, and then write these rows to the table.
    Flush(Ticket, Option<FrozenRowLayers>),
}

/// One caller's exclusive right to change the tracker and the list. Facts that it has looked up stay true until its own
/// next step.
struct OwnerTurn<'a, B: BlockStoreBackend> {
    state: RwLockUpgradableReadGuard<'a, OwnedState<B>>,
    _exclusive: RwLockWriteGuard<'a, ()>,
}

impl<B: BlockStoreBackend> OwnerTurn<'_, B> {
    /// Makes `edits` and handles `event` in one step, and then responds to the tracker's look-ups.
    fn run<'a>(
        &mut self,
        edits: impl IntoIterator<Item = ListEdit<'a>>,
        event: TrackerEvent<B>,
    ) -> io::Result<Option<TrackerAction<B>>> {
        let mut look_ups = VecDeque::new();
        let mut action = self.step(edits, Some(event), &mut look_ups);
        while let Some(look_up) = look_ups.pop_front() {
            let found = self.state.look_up(look_up)?;
            action = self.step([], Some(found), &mut look_ups).or(action);
        }
        Ok(action)
    }

    /// Makes an edit that doesn't concern the tracker.
    fn edit(&mut self, edit: ListEdit<'_>) {
        self.step([edit], None, &mut VecDeque::new());
    }

    /// The only place that changes the tracker or the list. The view sees all of a step or none of it.
    fn step<'a>(
        &mut self,
        edits: impl IntoIterator<Item = ListEdit<'a>>,
        event: Option<TrackerEvent<B>>,
        look_ups: &mut VecDeque<LookUp<B::Block>>,
    ) -> Option<TrackerAction<B>> {
        self.state.with_upgraded(|state| {
            edits.into_iter().for_each(|edit| state.list.edit(edit));
            state.handle(event?, look_ups)
        })
    }
}

pub(crate) struct OwnedState<B: BlockStoreBackend> {
    pub(crate) tracker: BlockTracker<B::Block, RepairWaiter>,
    pub(crate) list: BlockList,
    /// The number of the current [`KeySet::Lost`]. A set is emptied by dropping it, and continuing with the next one.
    inquiries: u64,
    /// Empty between steps, and kept for its allocation.
    effects: Effects<B::Block, RepairWaiter>,
}

impl<B: BlockStoreBackend> OwnedState<B> {
    /// Handles `event`, and performs those of its effects that need only memory.
    fn handle(
        &mut self,
        event: TrackerEvent<B>,
        look_ups: &mut VecDeque<LookUp<B::Block>>,
    ) -> Option<TrackerAction<B>> {
        let mut effects = core::mem::take(&mut self.effects);
        self.tracker.handle(event, &mut effects);
        let mut action = None;
        for effect in effects.drain(..) {
            match effect {
                Effect::SetRow(set, key, presence) => {
                    self.list.note_prefix(&key);
                    self.list.rows.change(self.key_set(set), key, presence == Presence::Present);
                }
                Effect::ForgetLosses => {
                    self.list.rows.drop_set(self.key_set(CopySet::Lost));
                    self.inquiries += 1;
                }
                Effect::ServeReads(waiters, block) => {
                    waiters.into_iter().for_each(|waiter| waiter(B::bytes(&block).clone()));
                }
                Effect::WakeReads(waiters) => drop(waiters),
                Effect::LookUp(look_up) => look_ups.push_back(look_up),
                Effect::Act(next) => action = Some(next),
            }
        }
        self.effects = effects;
        // A failure of the list may have come between a change and its event.
        if !self.list.rows.failure.has_failed() {
            debug_assert_eq!(self.tracker.counts(), counts_of(&self.list, self.key_set(CopySet::Lost)));
        }
        action
    }

    const fn key_set(&self, set: CopySet) -> KeySet {
        match set {
            CopySet::Missing => KeySet::Missing,
            CopySet::Lost => KeySet::Lost(self.inquiries),
            CopySet::Unconfirmed => KeySet::Unconfirmed,
            CopySet::Deleted => KeySet::Deleted,
        }
    }
}

fn counts_of(list: &BlockList, lost: KeySet) -> KeyCounts {
    KeyCounts {
        listed: list.count(),
        missing: list.rows.count(KeySet::Missing),
        lost: list.rows.count(lost),
        unconfirmed: list.rows.count(KeySet::Unconfirmed),
        deleted: list.rows.count(KeySet::Deleted),
    }
}

pub(crate) fn sized<B: BlockStoreBackend>(block: B::Block) -> SizedBlock<B::Block> {
    SizedBlock { bytes: B::bytes(&block).len(), block }
}

pub(crate) fn fault_of(error: &io::Error) -> StoreFault {
    StoreFault { kind: error.kind(), text: error.to_string() }
}
