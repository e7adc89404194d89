//! The order of membership changes: first planned, then drawn from a seed.

use core::fmt;

use crate::cluster::rng::SeededRng;

/// An action of the operator, or an accident.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Step {
    /// The leader is killed and started again: the cost of an election, to compare the other steps with.
    Election,
    /// A node is invited, joins, and becomes a voter.
    Add,
    /// The leader is removed.
    RemoveLeader,
    /// Another member is removed.
    RemoveFollower,
    /// A follower's disk is rolled back, and then emptied: both times the node must be refused. Then a single command
    /// replaces the node.
    ReplaceWiped,
}

/// An endless sequence of steps, each fit for the number of members at the time.
#[derive(Clone, Debug)]
pub(crate) struct MembershipPlan {
    rng: SeededRng,
    members: usize,
    planned: std::slice::Iter<'static, Step>,
    is_alone: bool,
}

impl Step {
    /// Whether the step kills a process, so that requests to the process may be lost.
    pub(crate) const fn kills(self) -> bool {
        match self {
            Self::Election | Self::ReplaceWiped => true,
            Self::Add | Self::RemoveLeader | Self::RemoveFollower => false,
        }
    }

    const fn members_after(self, members: usize) -> usize {
        match self {
            Self::Add => members + 1,
            Self::RemoveLeader | Self::RemoveFollower => members - 1,
            Self::Election | Self::ReplaceWiped => members,
        }
    }
}

impl MembershipPlan {
    /// The plan of a cluster that begins with `members` members, at least three.
    pub(crate) fn draw(seed: u64, members: usize) -> Self {
        Self { rng: SeededRng::new(seed), members, planned: PLANNED.iter(), is_alone: true }
    }

    /// Single steps between other faults, without a plan and without mere elections.
    pub(crate) fn between_faults(seed: u64, members: usize) -> Self {
        Self { rng: SeededRng::new(seed), members, planned: [].iter(), is_alone: false }
    }

    /// Whether the steps are the run's only faults.
    pub(crate) const fn is_alone(&self) -> bool {
        self.is_alone
    }

    /// Whether the next step is among the planned steps, with which every membership plan begins.
    pub(crate) fn is_planned(&self) -> bool {
        self.planned.len() > 0
    }

    /// The next step.
    pub(crate) fn next(&mut self) -> Step {
        let fit: &[Step] = match self.members {
            0..=3 if !self.is_alone => &[Step::Add, Step::Add, Step::ReplaceWiped],
            _ if !self.is_alone => &[Step::RemoveLeader, Step::RemoveFollower],
            0..=3 => &[Step::Add, Step::Election, Step::ReplaceWiped],
            4..=5 => &[Step::Add, Step::RemoveLeader, Step::RemoveFollower, Step::Election, Step::ReplaceWiped],
            _ => &[Step::RemoveLeader, Step::RemoveFollower],
        };
        let step = self.planned.next().or_else(|| fit.get(self.rng.below(fit.len() as u64) as usize));
        let step = step.copied().unwrap_or(Step::Election);
        self.members = step.members_after(self.members);
        step
    }

    /// A random number below `count`.
    pub(crate) fn any(&mut self, count: usize) -> usize {
        self.rng.below(count as u64) as usize
    }
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Election => "kill the leader",
            Self::Add => "add a node",
            Self::RemoveLeader => "remove the leader",
            Self::RemoveFollower => "remove a follower",
            Self::ReplaceWiped => "replace a wiped node",
        })
    }
}

/// Two nodes are added, the leader is removed, a dead node is replaced.
const PLANNED: [Step; 5] = [Step::Election, Step::Add, Step::Add, Step::RemoveLeader, Step::ReplaceWiped];

#[cfg(test)]
mod tests {
    use super::{MembershipPlan, PLANNED, Step};

    #[test]
    fn every_plan_begins_as_planned_and_goes_on_as_its_seed_says() {
        let steps = |seed| {
            let mut plan = MembershipPlan::draw(seed, 3);
            (0..40).map(|_| plan.next()).collect::<Vec<Step>>()
        };
        assert_eq!(steps(7), steps(7));
        assert_ne!(steps(7), steps(8));
        assert_eq!(steps(7)[..5], PLANNED);
        assert!(steps(7)[5..].contains(&Step::RemoveFollower));
    }

    #[test]
    fn no_plan_leaves_fewer_than_three_members_or_more_than_six() {
        for seed in 0..50 {
            let mut plan = MembershipPlan::draw(seed, 3);
            for _ in 0..100 {
                plan.next();
                assert!((3..=6).contains(&plan.members), "seed {seed}");
            }
        }
    }
}
