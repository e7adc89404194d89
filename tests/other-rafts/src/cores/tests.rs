use anyhow::Result;

use super::ours::Ours;
use super::raft::Theirs;
use super::{COMPACTED_ENTRIES, Members, Until, measure};

/// Forgets the fourth proposed command.
struct Forgetful<M> {
    members: M,
    proposed: usize,
}

impl<M: Members> Members for Forgetful<M> {
    fn start() -> Result<Self> {
        Ok(Self { members: M::start()?, proposed: 0 })
    }

    fn propose(&mut self, mut commands: Vec<Vec<u8>>) -> Result<()> {
        let forgotten = 3_usize.checked_sub(self.proposed).filter(|at| *at < commands.len());
        self.proposed += commands.len();
        forgotten.into_iter().for_each(|at| drop(commands.remove(at)));
        if commands.is_empty() { Ok(()) } else { self.members.propose(commands) }
    }

    fn round(&mut self) -> Result<()> {
        self.members.round()
    }

    fn applied(&self) -> u64 {
        self.members.applied()
    }

    fn compact(&mut self) -> Result<()> {
        self.members.compact()
    }
}

fn applies_everything<M: Members>() {
    for clients in [1, 64, 1_024] {
        let mut members = M::start().unwrap();
        measure(&mut members, clients, Until::Applied(2 * COMPACTED_ENTRIES + 100)).unwrap();
    }
}

fn misses_a_lost_command<M: Members>() {
    for clients in [1, 64] {
        let mut members = Forgetful::<M>::start().unwrap();
        assert!(measure(&mut members, clients, Until::Applied(100)).is_err());
    }
}

#[test]
fn our_members_apply_everything() {
    applies_everything::<Ours>();
    misses_a_lost_command::<Ours>();
}

#[test]
fn the_members_of_raft_apply_everything() {
    applies_everything::<Theirs>();
    misses_a_lost_command::<Theirs>();
}
