//! Deletion of unused blocks: those that aren't in the catalog, referenced by the uncompacted log, or leased.
//!
//! The state machine owns the catalog, so a catalog query is an effect, and its response is an input. The query can't
//! race with applied entries. A block enters the catalog only through an entry, and the ledger cancels a query as soon
//! as the block gets an entry, a lease or a put, or is deleted; a late response has an outdated id and is ignored.
//!
//! No deletion starts before replay has rebuilt the set of blocks that the log references, and blocks leave the set
//! only through a *synced* compaction.
//!
//! Deleted blocks that wait for their entries to leave the log trigger a compaction:
//!
//! | deleted blocks waiting | the node compacts |
//! |---|---|
//! | more than 4,096 | within ten seconds if all members have the entries, and otherwise after `log_seconds_max` |
//! | more than 65,536, or any on a full disk | at once, even if a lagging member then needs a snapshot |
//!
//! A restart resets the count of waiting blocks.

use std::collections::{BTreeMap, BTreeSet};

use blockraft_blocks::Multihash;
use blockraft_types::{LostLogTail, Term};

use crate::payloads::config::PayloadExchangeConfig;
use crate::payloads::effect::ExchangeEffect;
use crate::payloads::ledger::BlockLedger;
use crate::payloads::payload::{BlockDescriptor, Payload};
use crate::payloads::status::OrphanSweepStatus;
use crate::payloads::ticket::CatalogQueryId;
use crate::payloads::tickets::RequestIdAllocator;

#[derive(Debug)]
pub(crate) struct PayloadReclaimer {
    checks: BTreeMap<CatalogQueryId, ReclaimCheck>,
    checking: usize,
    sweep: StartupSweep,
    /// Whether the outstanding request for a page of the store's block listing came from the snapshot cleanup rather
    /// than from the sweep for orphans. Pages carry no request id, so this flag decides who gets the page.
    is_lent: bool,
    /// The lost tail of the log, until it is recovered. The sweep for orphans waits meanwhile, because the lost
    /// entries' blocks would look like orphans.
    lost: Option<LostLogTail>,
}

#[derive(Debug)]
enum ReclaimCheck {
    /// Blocks due for reclamation.
    Due(Vec<Multihash>),
    /// The blocks on one page of the orphan sweep that the ledger doesn't track, and the cursor for the next page.
    Swept(Vec<BlockDescriptor>, Option<Multihash>),
}

/// The progress of the startup sweep, which lists the store to find orphaned blocks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum StartupSweep {
    AwaitReplay,
    /// The sweep pauses until tick `until`, then lists the blocks that follow the multihash `after`.
    Pause {
        after: Option<Multihash>,
        until: u64,
    },
    /// The sweep is waiting for a page of the store's listing, or for the catalog query about that page's blocks. If
    /// the sweep has to start over, `again` is the tick at which it may do so. It first finishes this page, because the
    /// response to a second request could be mistaken for it.
    Page {
        again: Option<u64>,
    },
    Done,
}

impl PayloadReclaimer {
    pub(crate) const fn new() -> Self {
        Self { checks: BTreeMap::new(), checking: 0, sweep: StartupSweep::AwaitReplay, is_lent: false, lost: None }
    }

    pub(crate) const fn log_lost(&mut self, lost: LostLogTail) {
        self.lost = Some(lost);
    }

    /// Records the term of a new entry or an installed snapshot. Resumes the orphan sweep if that term shows that the
    /// log's lost tail is recovered.
    pub(crate) fn log_reaches(&mut self, term: Term) {
        self.lost.take_if(|lost| lost.is_recovered_by(term));
    }

    pub(crate) fn replay_finished(&mut self) {
        if self.sweep == StartupSweep::AwaitReplay {
            self.sweep = StartupSweep::Pause { after: None, until: 0 };
        }
    }

    pub(crate) fn tick<P: Payload>(
        &mut self,
        now: u64,
        config: &PayloadExchangeConfig,
        (ledger, tickets, out): (&mut BlockLedger<P>, &mut RequestIdAllocator, &mut Vec<ExchangeEffect<P>>),
    ) {
        if self.sweep == StartupSweep::AwaitReplay || ledger.is_poisoned() {
            return;
        }
        let budget = config.reclaims_max.saturating_sub(self.checking + ledger.reclaiming());
        if budget > 0 {
            let ticket = CatalogQueryId(tickets.draw());
            let names = ledger.check_due(ticket, budget);
            if !names.is_empty() {
                self.ask(ticket, ReclaimCheck::Due(names.clone()), names, out);
            }
        }
        if let StartupSweep::Pause { after, until } = self.sweep
            && until <= now
            && self.lost.is_none()
            && !self.is_lent
            && ledger.staged_and_surplus_blocks() < config.staged_blocks_max
        {
            self.sweep = StartupSweep::Page { again: None };
            out.push(ExchangeEffect::ListStore { after, limit: config.sweep_page });
        }
    }

    /// Reserves the next page of the store's listing for a component other than the sweep. Returns `false` if a page is
    /// already outstanding or the replay hasn't finished.
    pub(crate) const fn lend_listing(&mut self) -> bool {
        let is_free = !self.is_lent && matches!(self.sweep, StartupSweep::Pause { .. } | StartupSweep::Done);
        self.is_lent |= is_free;
        is_free
    }

    /// Records that a page of the store's listing has arrived. Returns whether it was reserved with `lend_listing`.
    pub(crate) const fn end_loan(&mut self) -> bool {
        core::mem::replace(&mut self.is_lent, false)
    }

    /// Handles a page of the store's listing for the orphan sweep, by querying the catalog for the blocks that the
    /// ledger doesn't track.
    pub(crate) fn listed<P: Payload>(
        &mut self,
        entries: Vec<BlockDescriptor>,
        next: Option<Multihash>,
        pause_until: u64,
        (ledger, tickets, out): (&mut BlockLedger<P>, &mut RequestIdAllocator, &mut Vec<ExchangeEffect<P>>),
    ) {
        if !matches!(self.sweep, StartupSweep::Page { .. }) {
            return;
        }
        let unknown: Vec<BlockDescriptor> = entries.into_iter().filter(|named| !ledger.listed(named.name)).collect();
        if unknown.is_empty() {
            self.next_page(next, pause_until);
            return;
        }
        let names = unknown.iter().map(|named| named.name).collect();
        self.ask(CatalogQueryId(tickets.draw()), ReclaimCheck::Swept(unknown, next), names, out);
    }

    /// Handles the response to a `CheckRows` effect: `absent` lists the blocks that aren't in the catalog.
    pub(crate) fn rows_checked<P: Payload>(
        &mut self,
        ticket: CatalogQueryId,
        absent: &[Multihash],
        pause_until: u64,
        (ledger, out): (&mut BlockLedger<P>, &mut Vec<ExchangeEffect<P>>),
    ) {
        let absent: BTreeSet<Multihash> = absent.iter().copied().collect();
        match self.checks.remove(&ticket) {
            None => {}
            Some(ReclaimCheck::Due(names)) => {
                self.checking -= names.len();
                for name in names {
                    ledger.row_checked(name, ticket, absent.contains(&name), out);
                }
            }
            Some(ReclaimCheck::Swept(unknown, next)) => {
                self.checking -= unknown.len();
                // Only record the orphans for now. They are checked again after the grace period, so that a block that
                // gets used in the meantime is kept.
                for named in unknown.into_iter().filter(|named| absent.contains(&named.name)) {
                    ledger.found_orphan(named);
                }
                self.next_page(next, pause_until);
            }
        }
    }

    /// Restarts the orphan sweep from the beginning at tick `at`, because any block may have left the catalog.
    pub(crate) fn sweep_again(&mut self, at: u64) {
        match &mut self.sweep {
            StartupSweep::AwaitReplay => {}
            StartupSweep::Page { again } => *again = Some(at),
            StartupSweep::Pause { .. } | StartupSweep::Done => {
                self.sweep = StartupSweep::Pause { after: None, until: at }
            }
        }
    }

    pub(crate) const fn checking(&self) -> usize {
        self.checking
    }

    pub(crate) const fn sweep(&self) -> OrphanSweepStatus {
        match self.sweep {
            StartupSweep::AwaitReplay => OrphanSweepStatus::Waiting,
            StartupSweep::Pause { .. } | StartupSweep::Page { .. } => OrphanSweepStatus::Running,
            StartupSweep::Done => OrphanSweepStatus::Done,
        }
    }

    fn next_page(&mut self, next: Option<Multihash>, until: u64) {
        self.sweep = match (self.sweep, next) {
            (StartupSweep::Page { again: Some(at) }, _) => StartupSweep::Pause { after: None, until: at },
            (_, Some(next)) => StartupSweep::Pause { after: Some(next), until },
            (_, None) => StartupSweep::Done,
        };
    }

    fn ask<P>(
        &mut self,
        ticket: CatalogQueryId,
        check: ReclaimCheck,
        names: Vec<Multihash>,
        out: &mut Vec<ExchangeEffect<P>>,
    ) {
        self.checking += names.len();
        self.checks.insert(ticket, check);
        out.push(ExchangeEffect::CheckRows { ticket, names });
    }
}
