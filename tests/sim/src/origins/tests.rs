//! Negative controls with two equal requests.

use blockraft_node::internal::simulation::{TaskEvent, TaskId};
use blockraft_types::{BodyDigest, ChainDigest, Entry, EntryKind, EntryMetadata, LogIndex, Position, Term};
use bytes::Bytes;

use crate::invariant::{Invariant, Verdict};
use crate::origins::Origins;

#[test]
fn each_request_may_have_one_entry() {
    let mut origins = two_requests();
    assert_eq!(invariant(commit(&mut origins, 1, &[FIRST])), None);
    assert_eq!(invariant(commit(&mut origins, 2, &[SECOND])), None);
    assert_eq!(invariant(commit(&mut origins, 3, &[FIRST])), Some(Invariant::AtMostOnce));
    assert_eq!(invariant(commit(&mut two_requests(), 1, &[FIRST, FIRST])), Some(Invariant::AtMostOnce));
}

#[test]
fn a_lost_write_does_not_excuse_a_refused_write_in_the_log() {
    let mut origins = two_requests();
    assert_eq!(invariant(origins.refused(SECOND)), None);
    assert_eq!(invariant(commit(&mut origins.clone(), 1, &[FIRST])), None);
    assert_eq!(invariant(commit(&mut origins, 1, &[SECOND])), Some(Invariant::NotProposedNeverHappens));

    let mut origins = two_requests();
    assert_eq!(invariant(commit(&mut origins, 1, &[SECOND])), None);
    assert_eq!(invariant(origins.refused(SECOND)), Some(Invariant::NotProposedNeverHappens));
}

#[test]
fn a_write_that_is_acknowledged_with_the_entry_of_an_equal_one_is_a_violation() {
    let mut origins = two_requests();
    assert_eq!(invariant(commit(&mut origins, 1, &[FIRST])), None);
    assert_eq!(invariant(origins.acknowledged(FIRST, at(1))), None);
    assert_eq!(invariant(origins.acknowledged(SECOND, at(1))), Some(Invariant::WritesAreTrue));
}

fn two_requests() -> Origins {
    let mut origins = Origins::default();
    origins.requested(FIRST);
    origins.requested(SECOND);
    origins
}

/// Proposes, appends and commits a batch. All batches have equal bytes.
fn commit(origins: &mut Origins, index: u64, submitters: &[TaskId]) -> Verdict {
    let task = TaskId(100 + index);
    let body = Bytes::copy_from_slice(b"x");
    origins.observe(task, TaskEvent::Proposes { body: &body, submitters: submitters.to_vec() });
    let chain = ChainDigest::from_bytes([0; 16]);
    let head = EntryMetadata::chained(chain, at(index), EntryKind::Command, 1, BodyDigest::of(&body));
    origins.observe(task, TaskEvent::Appended(&[Entry { head, body }]));
    origins.committed(at(index))
}

fn at(index: u64) -> Position {
    Position { term: Term(1), index: LogIndex(index) }
}

fn invariant(verdict: Verdict) -> Option<Invariant> {
    verdict.err().map(|(invariant, _)| invariant)
}

const FIRST: TaskId = TaskId(1);
const SECOND: TaskId = TaskId(2);
