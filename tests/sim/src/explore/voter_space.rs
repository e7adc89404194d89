//! Named spaces in which leaders are asked to promote and demote members with `set_voters`.

use crate::explore::bounds::{Begin, Bounds, Disk};
use crate::explore::space::Size;

/// Bounds in which every membership change is a call of [`Raft::set_voters`](blockraft_core::Raft::set_voters).
///
/// A leader may be asked for any of the `requests` at any time, based on any configuration that was ever committed.
/// So the calls include all stale and repeated ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct VoterSpace {
    /// The subject of the space.
    pub name: &'static str,
    /// The bounds of the space. `changes` limits only the calls that begin a change, and `change` is ignored.
    pub bounds: Bounds,
    /// The requested sets of voters. Ids begin at 1, and the learners follow the voters. Member 1 is the first leader,
    /// and [`Begin::AmidChange`] asks it for the first set.
    pub requests: &'static [&'static [u64]],
    /// The duration of an exploration.
    pub size: Size,
}

impl VoterSpace {
    /// All spaces.
    pub const ALL: &'static [Self] = &[
        Self::new("a follower of three is demoted, with a timeout", Bounds { timeouts: 1, ..AMID }, &[&[1, 2]]),
        Self::new("the leader of three is demoted, with a timeout", Bounds { timeouts: 1, ..AMID }, &[&[2, 3]]),
        Self::new(
            "the leader of two and a learner swap roles, with a timeout",
            Bounds { members: 2, learners: 1, timeouts: 1, ..AMID },
            &[&[2, 3]],
        ),
        Self::SWAP,
        Self::THERE_AND_BACK,
        Self::REVERTED,
        Self::large(
            "the leader of three is demoted, with a timeout, a power cut and a lost message",
            Bounds { timeouts: 1, crashes: 1, losses: 1, ..AMID },
            &[&[2, 3]],
        ),
        Self::large("the leader of three is demoted, with two timeouts", Bounds { timeouts: 2, ..AMID }, &[&[2, 3]]),
        Self::large(
            "the leader of two and a learner swap roles or not, with a timeout and a power cut",
            Bounds { members: 2, learners: 1, timeouts: 1, crashes: 1, reverts: 1, ..AMID },
            &[&[2, 3]],
        ),
        Self::large(
            "the voters of two change twice, with two timeouts, a power cut and a lost message",
            Bounds { members: 2, timeouts: 2, crashes: 1, losses: 1, changes: 1, ..AMID },
            &[&[1], &[2], &[1, 2]],
        ),
        Self::large(
            "the leader of two is demoted, with an entry, a read, a timeout and a power cut",
            Bounds { members: 2, timeouts: 1, crashes: 1, beats: 1, reads: 1, proposals: 1, ..AMID },
            &[&[2]],
        ),
    ];

    /// The old and the new voters have no member in common.
    pub(crate) const SWAP: Self = Self::new(
        "the only voter and a learner swap roles, with a timeout, a power cut and late disks",
        Bounds { members: 1, learners: 1, timeouts: 1, crashes: 1, disk: Disk::Late, ..AMID },
        &[&[2]],
    );

    /// The first request becomes stale, although the voters are the same again.
    pub(crate) const THERE_AND_BACK: Self = Self::new(
        "one of two is demoted and promoted again, with a timeout, a power cut and a lost message",
        Bounds { members: 2, timeouts: 1, crashes: 1, losses: 1, changes: 1, ..AMID },
        &[&[1], &[1, 2]],
    );

    /// A demotion is completed or reverted.
    pub(crate) const REVERTED: Self = Self::new(
        "the leader of two is demoted or not, with a timeout",
        Bounds { members: 2, timeouts: 1, reverts: 1, ..AMID },
        &[&[2]],
    );

    /// A space of [`Size::Small`].
    #[must_use]
    pub const fn new(name: &'static str, bounds: Bounds, requests: &'static [&'static [u64]]) -> Self {
        Self { name, bounds, requests, size: Size::Small }
    }

    const fn large(name: &'static str, bounds: Bounds, requests: &'static [&'static [u64]]) -> Self {
        Self { name, bounds, requests, size: Size::Large }
    }
}

/// The leader of three has just begun the first request, and nothing fails.
const AMID: Bounds = Bounds { timeouts: 0, proposals: 0, crashes: 0, begin: Begin::AmidChange, ..Bounds::SMALL };
