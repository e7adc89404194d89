#[cfg(mutations)]
use super::*;
use crate::explore::invariant::History;
use blockraft_core::PositionWithDigest;
#[cfg(mutations)]
use blockraft_core::mutations;
use blockraft_types::{ChainDigest, LogIndex, Position, Term};

#[test]
fn only_an_open_change_of_ones_own_is_given_up() {
    let chain = ChainDigest::from_bytes([7; 16]);
    let position = Position { term: Term(2), index: LogIndex(1) };
    let joint = PositionWithDigest { position, chain };
    let mut history = History::default();
    assert!(history.gives_up(joint, Term(2)).is_ok());
    assert!(history.gives_up(joint, Term(3)).is_err(), "another leader may have left it");
    let mut later = history.clone();
    later.commit(position, chain, Term(3));
    assert!(later.gives_up(joint, Term(2)).is_ok(), "this leader's time is over");
    history.commit(position, chain, Term(2));
    assert!(history.gives_up(joint, Term(2)).is_err(), "it is left towards the new voters");
}

/// Controls: these bounds must soon reveal all of the mutations.
#[cfg(mutations)]
#[test]
fn mutations_that_small_bounds_reveal_are_found() {
    for mutation_name in REVEALED {
        mutations::choose(Some(mutation_name));
        let found = BOUNDS_WITH_TEETH.iter().find_map(|bounds| {
            let example = explore(*bounds, 20_000, |config| config).err()?;
            Some((example.states, example.broken.invariant))
        });
        mutations::choose(None);
        let (states, expected_invariant) = found.unwrap_or_else(|| panic!("nobody noticed {mutation_name}"));
        println!("{mutation_name:<28} {states:>6} states  {expected_invariant}");
    }
}

#[cfg(mutations)]
#[test]
fn mutations_of_set_voters_are_found() {
    for (mutation, space, invariant) in [
        ("VotersChangeAtOnce", VoterSpace::SWAP, "quorums meet"),
        ("DemotedLeaderStays", VoterSpace::SWAP, "a demoted leader steps down"),
        ("DemotionRemoves", VoterSpace::SWAP, "every member is a voter or a learner"),
        ("RevertKeepsDemotion", VoterSpace::REVERTED, "every member is a voter or a learner"),
        ("OutdatedVotersAccepted", VoterSpace::THERE_AND_BACK, "stale requests are refused"),
    ] {
        mutations::choose(Some(mutation));
        let found = explore_voters(&space, 20_000, |config| config).err();
        mutations::choose(None);
        assert_eq!(found.map(|example| example.broken.invariant), Some(invariant), "{mutation}");
    }
}

#[cfg(mutations)]
const REVEALED: [&str; 8] = [
    "VoteBeforePersist",
    "VoteForgotten",
    "AckBeforePersist",
    "OwnCopyBeforePersist",
    "CommitBeyondProof",
    "MatchOnSend",
    "PreVoteGrantsCountAsVotes",
    "RevertsInAnyTerm",
];

#[cfg(mutations)]
const BOUNDS_WITH_TEETH: [Bounds; 4] = [
    Bounds { timeouts: 1, disk: Disk::Late, ..Bounds::SMALL },
    Bounds { timeouts: 1, reads: 1, beats: 2, crashes: 0, ..Bounds::SMALL },
    Bounds { timeouts: 2, crashes: 1, ..Bounds::SMALL },
    space::ONE_IS_REPLACED_OR_NOT,
];
