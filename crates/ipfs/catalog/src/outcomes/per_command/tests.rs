use blockraft_blocks::{Codec, HashCode, Multihash};
use blockraft_types::{ImportId, LogIndex};

use super::*;
use crate::dag::links::DagLinks;
use crate::dag::node_id::DagNodeId;
use crate::pins::pin::PinMode;

fn commands() -> Vec<Command> {
    let multihash = Multihash::of(HashCode::Sha2_256, b"a block");
    let import = ImportId { opened: LogIndex(1), number: 0 };
    let root = DagNodeId { multihash, codec: Codec::DAG_CBOR };
    vec![
        Command::Put { multihash, length: 7, inline: None },
        Command::Delete { multihash },
        Command::Noop,
        Command::OpenSession,
        Command::OpenImport,
        Command::KeepImport { import },
        Command::EndImport { import },
        Command::ExpireImport { import, last_kept: LogIndex(1) },
        Command::Link { parent: root, links: DagLinks::default() },
        Command::Pin { root, mode: PinMode::Direct },
        Command::Unpin { root, mode: PinMode::Direct },
        Command::Collect { multihash },
    ]
}

#[test]
fn each_outcome_is_some_commands_or_says_that_none_was_carried_out() {
    for number in 1..=u8::MAX {
        let Ok(outcome) = Outcome::try_from(number) else { continue };
        let is_command_outcome = commands().iter().any(|command| command.may_come_to(outcome));
        assert_ne!(is_command_outcome, outcome.session_rejection().is_some(), "{outcome:?}");
    }
}

#[test]
fn a_put_never_comes_to_what_a_delete_does() {
    let outcomes = [Outcome::Deleted, Outcome::Absent, Outcome::HeldByPin];
    for outcome in outcomes {
        assert_eq!(PutOutcome::try_from(outcome), Err(MismatchedCommandOutcome { outcome }));
        assert_eq!(DeleteOutcome::try_from(outcome).map(Outcome::from), Ok(outcome));
    }
    let outcome = Outcome::Created;
    assert_eq!(DeleteOutcome::try_from(outcome), Err(MismatchedCommandOutcome { outcome }));
}
