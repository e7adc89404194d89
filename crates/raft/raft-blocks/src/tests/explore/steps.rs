//! The steps that can follow a state.

use core::time::Duration;

use crate::tests::explore::model::{Command, InstallPhase, Model, Response, WriteKind};
use crate::tests::explore::store::{Block, BlockSet, Content};
use crate::tracker::effect::{Action, Effect};
use crate::tracker::event::{Event, SaveResult};
use crate::tracker::state::pending_writes::QueuePosition;
use crate::tracker::state::schedule::StoreJob;

#[derive(Clone, Copy, Debug)]
pub(super) enum Step {
    /// The member logs and applies a command.
    Commit(Command),
    /// The user copies a file into this member's store, and adopts it.
    AdoptOwnFile(Block),
    /// The member applies the next entry that it has logged before its start.
    Replay,
    CatchUp,
    BeginCheck,
    EndCheck,
    Join,
    Claim,

    BeginStore,
    BeginRemoval,
    EndWrite(Outcome),
    BeginFlush,
    /// Also writes the state of a save that has waited for this flush.
    EndFlush(Outcome),
    /// The save that the tracker asks for.
    BeginSave,
    /// A save that the tracker doesn't learn of.
    BeginCompaction,
    FailSave(SaveResult),

    BeginRepair,
    BeginRepairRead(Outcome),
    EndRepairRead,
    PeerResponds(Response),
    EndRepair,
    RetryRepairs,
    BeginInquiry,
    BeginReadForPeer(Block, Outcome),
    EndReadForPeer,
    /// A client's read finds no copy, and waits for a repair.
    ClientWaits(Block, Outcome),

    /// A snapshot with this list arrives. The log that it replaces may end with a put that wasn't applied.
    BeginInstall(BlockSet, Option<Block>),
    FinishList,
    SalvageLog,
    FinishSalvage,
    BeginFullSnapshot,
    EndFullSnapshot,
    DeleteUntracked(Block),
    GiveUpUntracked,

    Damage(Block, Content),
    /// The process restarts, and the store keeps its write cache.
    Crash,
    /// The machine restarts, and these are the contents of the files.
    PowerCut([Content; 2]),
    /// As `PowerCut`, and the store's path then leads to the other volume.
    Remount([Content; 2]),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    Done,
    NoSpace,
    Failed,
}

impl Model {
    /// What the member does by itself if nothing goes wrong. Taking the first of these steps again and again must
    /// finish all work.
    pub(super) fn own_steps(&self) -> Vec<Step> {
        let running = &self.running;
        if running.has_stopped {
            return vec![Step::Crash];
        }
        let (jobs, is_retry_planned) = self.due_jobs();
        let is_due = |job| jobs.contains(&job);
        let phase = self.install.map(|install| install.phase);
        let can_write = running.write.is_none();
        let is_flush_wanted = is_due(StoreJob::Flush) || running.save.is_some();
        let candidates = [
            (running.write.is_some(), Step::EndWrite(Outcome::Done)),
            (running.flush.is_some(), Step::EndFlush(Outcome::Done)),
            (running.check.is_some(), Step::EndCheck),
            (running.read.is_some(), Step::EndReadForPeer),
            (running.full_snapshot.is_some(), Step::EndFullSnapshot),
            (phase == Some(InstallPhase::Listing), Step::FinishList),
            (phase == Some(InstallPhase::Salvaging), Step::SalvageLog),
            (phase.is_none() && self.applied < self.log.len(), Step::Replay),
            (is_due(StoreJob::CatchUp) && self.has_applied_all(), Step::CatchUp),
            (is_due(StoreJob::Check) && running.check.is_none(), Step::BeginCheck),
            (is_due(StoreJob::Store) && can_write, Step::BeginStore),
            (is_due(StoreJob::Remove) && can_write, Step::BeginRemoval),
            (phase == Some(InstallPhase::Storing) && can_write && self.has_stored_salvage(), Step::FinishSalvage),
            (is_due(StoreJob::Save) && self.can_save(), Step::BeginSave),
            (is_flush_wanted && running.flush.is_none() && self.can_flush(is_due(StoreJob::Flush)), Step::BeginFlush),
            (is_due(StoreJob::Join), Step::Join),
            (is_due(StoreJob::Claim) && can_write, Step::Claim),
        ];
        let mut steps = Vec::new();
        for (is_possible, step) in candidates {
            if is_possible {
                steps.push(step);
            }
        }
        steps.extend(self.repair_step());
        if is_retry_planned && running.repair.is_none() {
            steps.push(Step::RetryRepairs);
        }
        steps
    }

    /// The jobs that the tracker would start now, and whether it would retry repairs after a pause. A copy of the
    /// tracker is asked, so that times are no part of the state, and a job may be delayed for any number of steps.
    fn due_jobs(&self) -> (Vec<StoreJob>, bool) {
        let mut tracker = self.tracker.clone();
        let mut jobs = Vec::new();
        let mut effects = Vec::new();
        loop {
            tracker.handle(Event::JobRequested { now: Duration::ZERO }, &mut effects);
            let Some(effect) = effects.pop() else { return (jobs, false) };
            let Effect::Act(Action::StartJob(job)) = effect else { return (jobs, true) };
            jobs.push(job);
        }
    }

    pub(super) const fn has_applied_all(&self) -> bool {
        self.install.is_none() && self.applied == self.log.len()
    }

    const fn can_save(&self) -> bool {
        self.install.is_none() && self.running.save.is_none()
    }

    /// Whether `store_pending` would return: the store has taken the blocks before `position`, or can't take them.
    pub(super) fn has_offered(&self, position: QueuePosition) -> bool {
        let report = self.tracker.status().report;
        let is_withheld = !report.is_recognised && !self.bounds().has_recognised_peer;
        self.tracker.pending_before(position).is_empty()
            || self.running.write.is_none() && (report.health.is_full || is_withheld)
    }

    fn has_stored_salvage(&self) -> bool {
        !self.tracker.status().is_removal_due && self.has_offered(QueuePosition::LAST)
    }

    /// With a table, every flush writes the sealed state, and so first offers the store its blocks.
    fn can_flush(&self, is_job: bool) -> bool {
        is_job && !self.bounds().has_table || self.running.save.is_none_or(|save| self.has_offered(save.queue_end))
    }

    fn repair_step(&self) -> Option<Step> {
        let Some(repair) = self.running.repair else {
            return self.tracker.status().has_queued_repairs.then_some(Step::BeginRepair);
        };
        if self.running.write.is_some_and(|write| write.kind == WriteKind::Fetched) {
            None
        } else if repair.read.is_some() {
            Some(Step::EndRepairRead)
        } else if !repair.to_read.is_empty() {
            Some(Step::BeginRepairRead(Outcome::Done))
        } else if repair.response.is_none() && !repair.wanted.is_empty() {
            self.running.write.is_none().then_some(Step::PeerResponds(Response::Blocks))
        } else {
            Some(Step::EndRepair)
        }
    }

    /// What users, the group and faults may do, within the budget.
    pub(super) fn outside_steps(&self) -> Vec<Step> {
        let mut steps = Vec::new();
        if !self.running.has_stopped {
            self.add_requests(&mut steps);
            self.add_faults(&mut steps);
        }
        if self.budget.restarts > 0 || self.running.has_stopped {
            let [first, second] = self.volumes[self.mounted].files;
            let cuts = Vec::from_iter(first.outcomes().flat_map(|one| second.outcomes().map(move |two| [one, two])));
            // Without unflushed files, a crash is the same as a power cut.
            if cuts.len() > 1 {
                steps.push(Step::Crash);
            }
            for files in cuts {
                steps.push(Step::PowerCut(files));
                if self.budget.remounts > 0 {
                    steps.push(Step::Remount(files));
                }
            }
        }
        steps
    }

    fn add_requests(&self, steps: &mut Vec<Step>) {
        let Self { budget, rows, running, .. } = self;
        let mut add = |is_possible: bool, step| {
            if is_possible {
                steps.push(step);
            }
        };
        let blocks = self.bounds().blocks;
        for block in blocks {
            if self.has_applied_all() {
                let is_listed = rows.listed.has(block);
                add(budget.puts > 0, Step::Commit(Command::Put(block)));
                add(budget.deletes > 0 && is_listed, Step::Commit(Command::Delete(block)));
                add(budget.adoptions > 0 && !is_listed, Step::Commit(Command::Adopt(block)));
                // `status_in_list` skips a deleted block.
                let is_new = !is_listed && !rows.deleted.overlaps(self.aliases(block));
                add(budget.adoptions > 0 && is_new && running.write.is_none(), Step::AdoptOwnFile(block));
                // The call is made in a linearizable read, which waits for the log to be applied.
                add(budget.untracked_calls > 0 && running.write.is_none(), Step::DeleteUntracked(block));
            }
            if budget.reads > 0 {
                add(running.read.is_none(), Step::BeginReadForPeer(block, Outcome::Done));
                add(running.read.is_none() && budget.read_errors > 0, Step::BeginReadForPeer(block, Outcome::Failed));
                let has_copy = self.is_pending(block) || self.file(block).content == Content::Intact;
                add(rows.listed.has(block) && !has_copy, Step::ClientWaits(block, Outcome::Done));
                let can_fail = budget.read_errors > 0 && !self.is_pending(block);
                add(rows.listed.has(block) && can_fail, Step::ClientWaits(block, Outcome::Failed));
            }
        }
        add(budget.untracked_calls > 0 && self.record.protects_untracked(), Step::GiveUpUntracked);
        add(budget.saves > 0 && self.can_save(), Step::BeginCompaction);
        add(budget.inquiries > 0 && !rows.missing.is_empty(), Step::BeginInquiry);
        let can_snapshot = self.install.is_none() && running.full_snapshot.is_none() && !rows.listed.is_empty();
        add(budget.full_snapshots > 0 && can_snapshot, Step::BeginFullSnapshot);
        if budget.installs > 0 && self.can_save() {
            for list in [BlockSet::NONE, BlockSet::FIRST, BlockSet::SECOND, BlockSet::BOTH] {
                if list.without(blocks).is_empty() {
                    add(true, Step::BeginInstall(list, None));
                    blocks.for_each(|block| add(budget.puts > 0, Step::BeginInstall(list, Some(block))));
                }
            }
        }
    }

    fn add_faults(&self, steps: &mut Vec<Step>) {
        let Self { budget, running, .. } = self;
        let mut add = |is_possible: bool, step| {
            if is_possible {
                steps.push(step);
            }
        };
        if let Some(write) = running.write {
            add(budget.refusals > 0 && write.kind != WriteKind::Removal, Step::EndWrite(Outcome::NoSpace));
            add(budget.failures > 0, Step::EndWrite(Outcome::Failed));
        }
        add(budget.failures > 0 && running.flush.is_some(), Step::EndFlush(Outcome::Failed));
        // A table that can't be written stops the member, as a failed flush does.
        if !self.bounds().has_table && running.save.is_some_and(|save| save.ticket.is_some()) {
            add(budget.refusals > 0, Step::FailSave(SaveResult::NoSpace));
            add(budget.failures > 0, Step::FailSave(SaveResult::Failed));
        }
        if running.repair.is_some() {
            let next = self.repair_step();
            add(
                budget.read_errors > 0 && matches!(next, Some(Step::BeginRepairRead(_))),
                Step::BeginRepairRead(Outcome::Failed),
            );
            for response in [Response::Denial, Response::Silence] {
                add(budget.denials > 0 && matches!(next, Some(Step::PeerResponds(_))), Step::PeerResponds(response));
            }
        }
        if budget.damages > 0 {
            for block in self.bounds().blocks {
                for content in [Content::Torn, Content::Absent] {
                    add(self.file(block).content == Content::Intact, Step::Damage(block, content));
                }
            }
        }
    }

    pub(super) fn after(&self, step: Step) -> Self {
        let mut next = self.clone();
        next.spend(step);
        next.take(step);
        next.check_state();
        next
    }

    fn spend(&mut self, step: Step) {
        let budget = &mut self.budget;
        let restart = u8::from(!self.running.has_stopped);
        match step {
            Step::Commit(Command::Put(_)) => budget.puts -= 1,
            Step::Commit(Command::Delete(_)) => budget.deletes -= 1,
            Step::Commit(Command::Adopt(_)) | Step::AdoptOwnFile(_) => budget.adoptions -= 1,
            Step::BeginCompaction => budget.saves -= 1,
            Step::EndWrite(Outcome::NoSpace) | Step::FailSave(SaveResult::NoSpace) => budget.refusals -= 1,
            Step::EndWrite(Outcome::Failed) | Step::EndFlush(Outcome::Failed) | Step::FailSave(_) => {
                budget.failures -= 1;
            }
            Step::BeginRepairRead(Outcome::Failed) => budget.read_errors -= 1,
            Step::PeerResponds(Response::Denial | Response::Silence) => budget.denials -= 1,
            Step::BeginInquiry => budget.inquiries -= 1,
            Step::BeginReadForPeer(_, outcome) | Step::ClientWaits(_, outcome) => {
                budget.reads -= 1;
                budget.read_errors -= u8::from(outcome == Outcome::Failed);
            }
            Step::BeginInstall(_, put) => {
                budget.installs -= 1;
                budget.puts -= u8::from(put.is_some());
            }
            Step::BeginFullSnapshot => budget.full_snapshots -= 1,
            Step::DeleteUntracked(_) | Step::GiveUpUntracked => budget.untracked_calls -= 1,
            Step::Damage(..) => budget.damages -= 1,
            Step::Crash | Step::PowerCut(_) => budget.restarts -= restart,
            Step::Remount(_) => {
                budget.restarts -= restart;
                budget.remounts -= 1;
            }
            _ => {}
        }
    }

    fn take(&mut self, step: Step) {
        match step {
            Step::Commit(command) => self.commit(command),
            Step::AdoptOwnFile(block) => self.adopt_own_file(block),
            Step::Replay => self.apply_next(),
            Step::CatchUp => drop(self.handle(Event::CaughtUp)),
            Step::BeginCheck => self.begin_check(),
            Step::EndCheck => self.end_check(),
            Step::Join => self.change_record(|record| record.is_joining = false),
            Step::Claim => self.claim(),

            Step::BeginStore => self.begin_store(),
            Step::BeginRemoval => self.begin_removal(),
            Step::EndWrite(outcome) => self.end_write(outcome),
            Step::BeginFlush => self.begin_flush(),
            Step::EndFlush(outcome) => self.end_flush(outcome),
            Step::BeginSave => self.begin_save(),
            Step::BeginCompaction => self.take_state(None),
            Step::FailSave(result) => self.fail_save(result),

            Step::BeginRepair => self.begin_repair(),
            Step::BeginRepairRead(outcome) => self.begin_repair_read(outcome),
            Step::EndRepairRead => self.end_repair_read(),
            Step::PeerResponds(response) => self.take_response(response),
            Step::EndRepair => self.end_repair(),
            Step::RetryRepairs => self.retry_repairs(),
            Step::BeginInquiry => self.begin_inquiry(Event::InquiryRequested),
            Step::BeginReadForPeer(block, outcome) => self.begin_read_for_peer(block, outcome),
            Step::EndReadForPeer => self.end_read_for_peer(),
            Step::ClientWaits(block, outcome) => self.wait_for_repair(block, outcome),

            Step::BeginInstall(list, put) => self.begin_install(list, put),
            Step::FinishList => self.finish_list(),
            Step::SalvageLog => self.salvage_log(),
            Step::FinishSalvage => self.finish_salvage(),
            Step::BeginFullSnapshot => self.running.full_snapshot = Some(self.rows.listed),
            Step::EndFullSnapshot => {
                self.running.full_snapshot = None;
                self.handle(Event::FullSnapshotEnded);
            }
            Step::DeleteUntracked(block) => self.delete_untracked(block),
            Step::GiveUpUntracked => self.change_record(|record| {
                record.may_delete_untracked = true;
                record.is_adopting = false;
            }),

            Step::Damage(block, content) => {
                self.file_mut(block).replace(content);
                self.excuse_damage(block);
            }
            Step::Crash => self.restart(),
            Step::PowerCut(files) => {
                self.cut_power(files);
                self.restart();
            }
            Step::Remount(files) => {
                self.cut_power(files);
                self.remount();
                self.restart();
            }
        }
    }
}
