//! Leads a member through the phases after its start: it catches up, checks its store, and saves the result.

use crate::key::Key;
use crate::tracker::BlockTracker;
use crate::tracker::effect::{Action, Effects, LookUp};
use crate::tracker::event::CopyEvent;
use crate::tracker::state::{OpenCheck, StartupPhase};
use crate::tracker::ticket::Ticket;

impl<Block: Clone, Waiter> BlockTracker<Block, Waiter> {
    pub(super) const fn has_caught_up(&self) -> bool {
        !matches!(self.startup, StartupPhase::Replaying { .. })
    }

    /// Whether the member has joined, and its startup check is complete or unnecessary: every block that the store
    /// lacked at the start is recorded as missing, both in memory and in the saved state.
    pub(super) const fn is_joined_and_checked(&self) -> bool {
        matches!(self.startup, StartupPhase::Replaying { needs_check: false } | StartupPhase::Ready)
            && !self.ownership.is_joining()
    }

    pub(super) fn caught_up(&mut self) {
        self.startup = match self.startup {
            StartupPhase::Replaying { needs_check: true } => StartupPhase::Checking { after: None },
            _ if self.ownership.is_joining() => StartupPhase::Saving,
            _ => StartupPhase::Ready,
        };
        self.queue.request_pass();
    }

    /// Returns to `phase`, from which all listed blocks are checked.
    pub(super) fn restart_check(&mut self, phase: StartupPhase) {
        self.startup = phase;
        self.checks.values_mut().for_each(|check| check.is_outdated = true);
    }

    pub(super) fn begin_check(&self, effects: &mut Effects<Block, Waiter>) {
        if let StartupPhase::Checking { after } = &self.startup {
            effects.push(LookUp::ListedPage { after: after.clone() }.into());
        }
    }

    /// Has the store asked for a page of listed blocks. If it may have torn copies, they all become missing instead, so
    /// that each is verified.
    pub(super) fn check_page(&mut self, mut keys: Vec<Key>, next: Option<Key>, effects: &mut Effects<Block, Waiter>) {
        if self.ownership.may_have_torn_copies() {
            effects.extend(keys.drain(..).map(|key| LookUp::Copy(key, CopyEvent::Distrusted).into()));
        }
        effects.push(Action::Check(self.checks.issue(OpenCheck { next, is_outdated: false }), keys).into());
    }

    pub(super) fn end_check(&mut self, ticket: Ticket) {
        let Some(check) = self.checks.redeem(ticket).filter(|check| !check.is_outdated) else { return };
        self.progress += 1;
        self.startup = match check.next {
            Some(next) => StartupPhase::Checking { after: Some(next) },
            None if self.counts.missing > 0 || self.ownership.is_joining() => StartupPhase::Saving,
            None => StartupPhase::Ready,
        };
    }
}
