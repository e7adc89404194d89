//! Batches as earlier releases stored them: in the oldest version that has all their commands.

use blockraft_table::memory::MemoryTable;
use bytes::Bytes;

use super::golden::{STATE_KEY, lines};
use super::gradual::{leaf, link, node, open_pin, pin_id};
use super::history::{Log, delete, in_session, open, put, put_inline};
use super::sharing::add_pin;
use crate::commands::batch::{self, BatchLimits};
use crate::commands::command::Command;
use crate::commands::dag_command::{AnyCommand, DagCommand, Request};
use crate::pins::pin::PinMode;

/// Encodes a batch in one of the versions 1 to 6.
pub(super) fn encode(requests: &[Request]) -> Bytes {
    let newest = |requests: &[Request]| batch::encode(requests.iter().cloned(), BatchLimits::default()).unwrap();
    let body = newest(requests);
    let version = requests.iter().map(oldest_version).max().unwrap_or(1);
    if version > 1 {
        return with_version(version, &body);
    }
    let count_bytes = if requests.len() < 128 { 1 } else { 2 };
    let mut heads = body[..=count_bytes].to_vec();
    let mut inlined = Vec::new();
    for request in requests {
        let inline = match &request.command {
            AnyCommand::Basic(Command::Put { inline: Some(inline), .. }) => &inline[..],
            _ => &[],
        };
        // The version, the count and the absent request id come before the command.
        let alone = newest(core::slice::from_ref(request));
        heads.extend_from_slice(&alone[3..alone.len() - inline.len()]);
        inlined.extend_from_slice(inline);
    }
    with_version(1, &[heads, inlined].concat())
}

/// The body with another version byte.
pub(super) fn with_version(version: u8, body: &[u8]) -> Bytes {
    [&[version], &body[1..]].concat().into()
}

fn oldest_version(request: &Request) -> u8 {
    match request.command {
        AnyCommand::Basic(Command::Put { .. } | Command::Delete { .. } | Command::Noop)
            if request.request_id.is_none() =>
        {
            1
        }
        AnyCommand::Basic(Command::Put { .. } | Command::Delete { .. } | Command::Noop | Command::OpenSession) => 2,
        AnyCommand::Basic(_) => 3,
        AnyCommand::Dag(DagCommand::Request(_)) => 5,
        AnyCommand::Dag(DagCommand::Cold(_)) => 6,
        AnyCommand::Dag(_) => 4,
    }
}

#[test]
fn the_version_of_a_batch_changes_nothing_but_the_chain_digest() {
    let batches: [Vec<Request>; 5] = [
        vec![put(1).into(), put_inline(b"one").into(), put(2).into(), put(3).into()],
        vec![Command::OpenSession.into(), in_session(2, 1, 1, delete(3))],
        vec![link(node(1), [leaf(2)]).into()],
        vec![open_pin(node(1), PinMode::Recursive, "a").into(), DagCommand::AdvancePin { pin: pin_id(4, 0) }.into()],
        vec![add_pin(node(1), "b").into(), delete(2).into()],
    ];
    let replay = |mut log: Log| {
        let table = MemoryTable::new();
        let entries = batches.clone().map(|requests| log.commands(requests));
        let applied = open(&table).apply(&entries, |_| None).unwrap();
        let mut records = lines(&table);
        records.retain(|line| !line.starts_with(STATE_KEY));
        (entries.map(|entry| entry.body[0]), applied, records)
    };
    let (old_versions, old_applied, old_records) = replay(Log::with_old_batches());
    let (versions, applied, records) = replay(Log::new());
    assert_eq!((old_versions, versions), ([1, 2, 3, 4, 5], [9; 5]));
    assert_eq!((old_applied, old_records), (applied, records));
}
