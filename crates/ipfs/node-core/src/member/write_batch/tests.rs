use blockraft_blocks::{HashCode, Multihash};
use blockraft_catalog::{ClusterVersion, DagCommand, PinId, batch};
use blockraft_types::LogIndex;

use super::*;

fn put(requester: u32) -> QueuedCommand<u32> {
    let multihash = Multihash::of(HashCode::Sha2_256, &requester.to_le_bytes());
    QueuedCommand { request: Command::Put { multihash, length: 4, inline: None }.into(), requester }
}

fn delete(requester: u32) -> QueuedCommand<u32> {
    let multihash = Multihash::of(HashCode::Sha2_256, &requester.to_le_bytes());
    QueuedCommand { request: Command::Delete { multihash }.into(), requester }
}

#[test]
fn puts_and_deletes_never_share_an_entry() {
    let mut gathered = vec![put(1), delete(2), put(3), delete(4)];
    let filled = fill(&mut gathered, BatchLimits::default());
    assert_eq!(filled.requesters, [1, 3]);
    assert_eq!(batch::decode(&filled.body).map(|requests| requests.len()), Ok(2));
    assert_eq!(fill(&mut gathered, BatchLimits::default()).requesters, [2, 4]);
    assert!(gathered.is_empty());
}

#[test]
fn steps_of_pins_share_an_entry_with_deletes_but_not_with_puts_or_a_raise_of_the_version() {
    let dag = |command: DagCommand, requester| QueuedCommand { request: command.into(), requester };
    let advance =
        |requester| dag(DagCommand::AdvancePin { pin: PinId { opened: LogIndex(1), number: requester } }, requester);
    let raise = dag(DagCommand::Request(RequestCommand::RaiseVersion(ClusterVersion::NEWEST)), 5);
    let mut gathered = vec![advance(1), delete(2), put(3), raise, advance(4)];
    let filled = fill(&mut gathered, BatchLimits::default());
    assert_eq!(filled.requesters, [1, 2, 4]);
    assert_eq!(batch::decode(&filled.body).map(|requests| requests.len()), Ok(3));
    assert_eq!(fill(&mut gathered, BatchLimits::default()).requesters, [3]);
    assert_eq!(fill(&mut gathered, BatchLimits::default()).requesters, [5]);
}

#[test]
fn what_does_not_fit_stays_in_its_order() {
    let mut gathered = vec![put(1), put(2), put(3)];
    let limits = BatchLimits { commands_max: 2, ..BatchLimits::default() };
    assert_eq!(fill(&mut gathered, limits).requesters, [1, 2]);
    assert_eq!(fill(&mut gathered, limits).requesters, [3]);
}

#[test]
fn a_command_that_fits_into_no_entry_is_refused_and_the_others_go() {
    let mut wrong = put(1);
    wrong.request.command =
        Command::Put { multihash: Multihash::of(HashCode::Sha2_256, b""), length: u32::MAX, inline: None }.into();
    let mut gathered = vec![wrong, put(2)];
    let filled = fill(&mut gathered, BatchLimits::default());
    assert_eq!((filled.requesters, filled.refused), (vec![2], vec![1]));
}
