//! The scrub's policy, state and decision logic.

use core::num::NonZeroU64;
use core::time::Duration;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

use blockraft_blocks::{HashCode, Multihash};
use blockraft_protocol::client::NodeHealth;
use tracing::{info, warn};

use crate::runtime;
use crate::scrub::checkpoint::{ScrubCheckpoint, ScrubPass, ScrubPassKind};
use crate::scrub::file_check::DeletedFileCheck;

/// How often and how fast a node hashes its blocks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ScrubPolicy {
    /// The time from the start of one pass to the start of the next, in whole seconds; 14 days by default.
    ///
    /// With `None`, a pass runs only when damage is known.
    pub period: Option<Duration>,
    /// The maximum average read rate of a pass; 8 MiB per second by default. Each block counts as at least 16 KiB.
    pub bytes_per_second: NonZeroU64,
}

impl Default for ScrubPolicy {
    fn default() -> Self {
        let bytes_per_second = NonZeroU64::new(8 << 20).expect("not zero");
        Self { period: Some(Duration::from_secs(14 * 86_400)), bytes_per_second }
    }
}

/// The progress and the findings of a node's scrub.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ScrubStatus {
    /// The policy in force.
    pub policy: ScrubPolicy,
    /// The number of blocks that the background pass has covered so far; `None` between passes.
    pub progress: Option<u64>,
    /// The time at which the last full pass ended.
    pub last_pass: Option<SystemTime>,
    /// Copies checked since the start of the node.
    pub checked: u64,
    /// Damaged or missing copies found since the start of the node.
    pub damaged: u64,
    /// Damaged or missing copies repaired since the start of the node.
    pub repaired: u64,
    /// Blocks for which no peer has sent a good copy so far, counted up to 1,024.
    pub unrepairable: usize,
}

/// The state of a block's copy at this node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum BlockCopyHealth {
    Whole,
    Bad,
    Deleted,
}

#[derive(Debug)]
pub(crate) struct ScrubState {
    pub(crate) policy: ScrubPolicy,
    pub(crate) kept: ScrubCheckpoint,
    /// Whether the next search for missing blocks has yet to begin.
    pub(crate) is_search_due: bool,
    is_searching: bool,
    /// The last block that the running search has looked up.
    search_after: Option<Multihash>,
    /// Whether the blocks that the Raft log referenced at startup are still being checked or repaired.
    pub(crate) is_repairing_log: bool,
    /// The blocks referenced by the Raft log that still have no local copy; `None` until all are checked, and while
    /// they are too many to list.
    pub(crate) log_lacks: Option<Vec<Multihash>>,
    /// The unrepairable blocks found since startup that didn't fit in the checkpoint's list; `None` if the total
    /// exceeds [`COMPARED_MAX`].
    unlisted: Option<BTreeSet<Multihash>>,
    pub(crate) files: Option<Arc<dyn DeletedFileCheck>>,
    pub(crate) checked: u64,
    damaged: u64,
    repaired: u64,
    read_warnings: WarningLimit,
    repair_warnings: WarningLimit,
}

/// Rate-limits the warnings about individual blocks, because a lost segment contains thousands of blocks.
#[derive(Debug, Default)]
pub(crate) struct WarningLimit {
    minute: u64,
    count: u64,
}

impl WarningLimit {
    pub(crate) const fn allows(&mut self, seconds: u64) -> bool {
        if self.minute != seconds / 60 {
            *self = Self { minute: seconds / 60, count: 0 };
        }
        self.count += 1;
        self.count <= WARNINGS_PER_MINUTE_MAX
    }
}

impl ScrubState {
    /// Creates the state at startup. A search for missing blocks is due, because the store may have lost any block
    /// while the node was down.
    pub(crate) fn new() -> Self {
        let policy = ScrubPolicy { period: None, ..ScrubPolicy::default() };
        Self {
            policy,
            kept: ScrubCheckpoint::default(),
            is_search_due: true,
            is_searching: false,
            search_after: None,
            is_repairing_log: true,
            log_lacks: None,
            unlisted: Some(BTreeSet::new()),
            files: None,
            checked: 0,
            damaged: 0,
            repaired: 0,
            read_warnings: WarningLimit::default(),
            repair_warnings: WarningLimit::default(),
        }
    }

    pub(crate) fn status(&self) -> ScrubStatus {
        ScrubStatus {
            policy: self.policy,
            progress: self.kept.pass.map(|pass| pass.checked),
            last_pass: self.kept.last.and_then(|(_, ended)| UNIX_EPOCH.checked_add(Duration::from_secs(ended))),
            checked: self.checked,
            damaged: self.damaged,
            repaired: self.repaired,
            unrepairable: self.kept.unrepairable.len(),
        }
    }

    /// Fills in the scrub's part of a node's health.
    pub(crate) fn report(&self, health: &mut NodeHealth) {
        let kept = &self.kept;
        health.damaged = self.damaged;
        health.repaired = self.repaired;
        health.unrepairable = kept.unrepairable.len() as u64;
        let may_lack_others = self.may_lack_unknown();
        health.lacks_copies =
            may_lack_others || kept.has_overflowed || self.is_repairing_log || !kept.unrepairable.is_empty();
        health.unrepairable_digest = (!may_lack_others && !kept.unrepairable.is_empty()).then(|| self.list_digest());
        health.last_scrub = kept.last.map(|(_, ended)| ended);
        health.scrub_blocks = kept.pass.map(|pass| pass.checked);
    }

    /// Returns the blocks for which no peer has sent a good copy so far, including those that don't fit into the
    /// checkpoint's list.
    pub(crate) fn unrepairable(&self) -> impl Iterator<Item = &Multihash> {
        self.kept.unrepairable.iter().chain(self.unlisted.iter().flatten())
    }

    pub(crate) fn is_unrepairable(&self, name: &Multihash) -> bool {
        self.kept.unrepairable.contains(name) || self.unlisted.as_ref().is_some_and(|names| names.contains(name))
    }

    /// Whether the node may lack a block that it doesn't know to be unrepairable.
    fn may_lack_unknown(&self) -> bool {
        let (kept, Some(unlisted)) = (&self.kept, &self.unlisted) else { return true };
        let is_known = |name: &Multihash| kept.unrepairable.contains(name) || unlisted.contains(name);
        let are_known = |names: &Vec<Multihash>| names.iter().all(is_known);
        // If the list of unrepairable blocks overflowed before a restart, the blocks that didn't fit are unknown: the
        // search for missing blocks finds absent copies again, but only a full scrub pass finds damaged ones.
        (kept.has_overflowed && unlisted.is_empty())
            || !self.has_searched()
            || !kept.queued.is_empty()
            || (self.is_repairing_log && !self.log_lacks.as_ref().is_some_and(are_known))
            || self.files.as_ref().is_some_and(|files| files.lacks_files())
    }

    /// A digest of the set of unrepairable blocks. Members of different releases compare it, so its definition is part
    /// of the wire format.
    fn list_digest(&self) -> u64 {
        let mut names: Vec<&[u8]> = self.unrepairable().map(Multihash::as_bytes).collect();
        names.sort_unstable();
        names.dedup();
        let hash = Multihash::of(HashCode::Sha2_256, &names.concat());
        hash.digest().first_chunk().map_or(0, |bytes| u64::from_be_bytes(*bytes))
    }

    /// Whether the search for missing blocks has ended, and no other is due.
    pub(crate) const fn has_searched(&self) -> bool {
        !self.is_search_due && !self.is_searching
    }

    /// Begins the search for missing blocks if one is due, or resumes the one that an error has interrupted. Returns
    /// the block after which the search continues.
    pub(crate) const fn begin_search(&mut self) -> Option<Multihash> {
        if self.is_search_due {
            self.is_search_due = false;
            self.is_searching = true;
            self.search_after = None;
        }
        self.search_after
    }

    /// Advances the search for missing blocks to `next`, or ends it if `next` is `None`.
    pub(crate) const fn advance_search(&mut self, next: Option<Multihash>) {
        self.is_searching = next.is_some();
        self.search_after = next;
    }

    /// Merges in the checkpoint saved before a restart. An urgent pass for damage found at this startup takes
    /// precedence over the saved pass.
    pub(crate) fn resume(&mut self, earlier: ScrubCheckpoint) {
        let kept = &mut self.kept;
        kept.pass = kept.pass.filter(|pass| pass.kind != ScrubPassKind::Periodic).or(earlier.pass);
        kept.last = kept.last.or(earlier.last);
        kept.reported = earlier.reported;
        kept.has_overflowed |= earlier.has_overflowed;
        kept.queued.extend(earlier.queued);
        for name in earlier.unrepairable {
            let list = if kept.unrepairable.len() < LISTED_MAX { &mut kept.unrepairable } else { &mut kept.queued };
            list.insert(name);
        }
        kept.queued.retain(|name| !kept.unrepairable.contains(name));
    }

    /// Returns the scrub pass to work on, starting a new one if it is due.
    pub(crate) fn pass(&mut self, now: u64) -> Option<ScrubPass> {
        let kept = &mut self.kept;
        let period = self.policy.period;
        let is_urgent = |pass: &ScrubPass| pass.kind != ScrubPassKind::Periodic;
        // If the last pass began in the future, the clock was wrong, so treat a new pass as due.
        let age = kept.last.and_then(|(begun, _)| now.checked_sub(begun)).unwrap_or(u64::MAX);
        // If the list of unrepairable blocks overflowed and has space again, repairs may be working, so search again
        // for the blocks that didn't fit. During a scrub pass that isn't merely periodic, wait until the list is empty,
        // but not for the end of the pass, which may take days.
        let listed_max = if kept.pass.as_ref().is_some_and(is_urgent) { 0 } else { LISTED_MAX - 1 };
        if kept.has_overflowed && kept.unrepairable.len() <= listed_max {
            kept.has_overflowed = false;
            self.unlisted = Some(BTreeSet::new());
            kept.note_damage();
            self.is_search_due = true;
        } else if kept.pass.is_none() && period.is_some_and(|period| period.as_secs().max(1) <= age) {
            kept.pass = Some(ScrubPass::new(ScrubPassKind::Periodic));
        }
        kept.pass.filter(|pass| is_urgent(pass) || period.is_some())
    }

    /// Advances `pass` by `blocks` blocks to `next`, or ends it. Does nothing if another pass has replaced it.
    pub(crate) fn advance(&mut self, pass: ScrubPass, blocks: usize, next: Option<Multihash>, now: u64) {
        if self.kept.pass != Some(pass) {
            return;
        }
        let begun = if pass.begun == 0 { now } else { pass.begun };
        let checked = pass.checked.saturating_add(blocks as u64);
        self.kept.pass = next.map(|_| ScrubPass { begun, checked, after: next, ..pass });
        if next.is_none() {
            self.note_full_pass((begun, now), checked);
        }
    }

    pub(crate) fn note_full_pass(&mut self, times: (u64, u64), blocks: u64) {
        self.kept.last = Some(times);
        if blocks > 0 {
            info!(blocks, unrepairable = self.kept.unrepairable.len(), "scrubbed_blocks");
        }
    }

    pub(crate) fn has_capacity(&self) -> bool {
        self.kept.queued.len() < LISTED_MAX
    }

    /// Queues a bad copy for repair, unless it is already queued or listed as unrepairable. Callers check the
    /// [capacity](Self::has_capacity) first.
    pub(crate) fn found(&mut self, name: Multihash) {
        if !self.kept.unrepairable.contains(&name) && self.kept.queued.insert(name) {
            self.damaged += 1;
        }
    }

    /// As [`found`](Self::found), but does nothing if the queue is full. For a caller that can't wait, and repairs the
    /// copy itself.
    pub(crate) fn record_if_capacity(&mut self, name: Multihash) {
        if self.has_capacity() {
            self.found(name);
        }
    }

    /// Queues a damaged copy that a read has found, like [`record_if_capacity`](Self::record_if_capacity), and logs a
    /// rate-limited warning.
    pub(crate) fn found_by_read(&mut self, multihash: Multihash) {
        if self.read_warnings.allows(now()) {
            warn!(%multihash, "read_damaged_copy");
        }
        self.record_if_capacity(multihash);
    }

    /// Updates the repair queue, the unrepairable list and the counters with the result of a repair.
    pub(crate) fn settle(&mut self, name: Multihash, verdict: BlockCopyHealth) {
        let kept = &mut self.kept;
        if let Some(unlisted) = self.unlisted.as_mut().filter(|_| verdict != BlockCopyHealth::Bad) {
            unlisted.remove(&name);
        }
        if !kept.queued.remove(&name) && (verdict == BlockCopyHealth::Bad || !kept.unrepairable.remove(&name)) {
            return;
        }
        match verdict {
            BlockCopyHealth::Whole => self.repaired += 1,
            BlockCopyHealth::Deleted => {}
            BlockCopyHealth::Bad if kept.unrepairable.len() < LISTED_MAX => {
                if self.repair_warnings.allows(now()) {
                    warn!(block = %name, "block_unrepairable");
                }
                kept.unrepairable.insert(name);
            }
            BlockCopyHealth::Bad => {
                kept.has_overflowed = true;
                if let Some(unlisted) = &mut self.unlisted {
                    unlisted.insert(name);
                }
                self.unlisted.take_if(|unlisted| LISTED_MAX + unlisted.len() > COMPARED_MAX);
            }
        }
    }
}

/// The current time, in seconds since 1970.
pub(crate) fn now() -> u64 {
    runtime::wall_clock().duration_since(UNIX_EPOCH).map_or(0, |time| time.as_secs())
}

/// The maximum length of the unrepairable list, and also of the repair queue: a pass waits while the queue is full.
pub(crate) const LISTED_MAX: usize = 1_024;

/// The maximum number of unrepairable blocks whose digest is reported. A snapshot with more lost blocks isn't installed
/// either.
pub(crate) const COMPARED_MAX: usize = 65_536;

const WARNINGS_PER_MINUTE_MAX: u64 = 10;
