//! What the tracker makes of a result if other events have come between the request and that result.

use std::collections::{BTreeMap, HashSet};

use crate::key::Key;
use crate::ownership_record::OwnershipRecord;
use crate::tracker::BlockTracker;
use crate::tracker::effect::{Action, Effect, LookUp, RemovalReason};
use crate::tracker::event::{CopyEvent, Event, FlushResult, ReadPurpose, ReadResult, WriteRequest, WriteResult};
use crate::tracker::facts::{BlockAbsenceVerdict, CopyFacts, Durability, FileFacts, KeyCounts, SizedBlock};
use crate::tracker::state::pending_writes::QueuePosition;
use crate::tracker::ticket::Ticket;

type Tracker = BlockTracker<(), ()>;

#[test]
fn no_write_starts_during_a_removal() {
    let mut tracker = tracker();
    let removal = begin_removal(&mut tracker);
    let facts = CopyFacts { key: key(), is_listed: false, absence: None };
    handle(&mut tracker, Event::Copy(facts, CopyEvent::Put(SizedBlock { block: (), bytes: 1 })));
    let request = Event::WriteRequested(WriteRequest::Pending(QueuePosition::LAST));
    assert_eq!(handle(&mut tracker, request.clone()), [Action::RefuseSecondWrite.into()]);
    end_removal(&mut tracker, removal);
    assert!(matches!(handle(&mut tracker, request)[..], [Effect::Act(Action::Write(..))]));
}

#[test]
fn only_a_read_that_overlaps_no_removal_verifies_a_copy() {
    let mut tracker = tracker();
    let before = begin_read(&mut tracker);
    let removal = begin_removal(&mut tracker);
    let within = begin_read(&mut tracker);
    assert_eq!(end_read(&mut tracker, within), [Action::ReadAgain.into()]);
    let across_the_end = begin_read(&mut tracker);
    end_removal(&mut tracker, removal);
    let after = begin_read(&mut tracker);
    assert_eq!(end_read(&mut tracker, before), [Action::ReadAgain.into()]);
    assert_eq!(end_read(&mut tracker, across_the_end), [Action::ReadAgain.into()]);
    assert_eq!(end_read(&mut tracker, after), [LookUp::Copy(key(), CopyEvent::Verified).into()]);
}

#[test]
fn a_check_begins_again_if_the_store_is_replaced_during_a_step() {
    let mut tracker = tracker();
    handle(&mut tracker, Event::CaughtUp);
    let effects = handle(&mut tracker, Event::ListedPageFound { keys: vec![key()], next: None });
    let [Effect::Act(Action::Check(ticket, _))] = effects[..] else { panic!("{effects:?}") };
    handle(&mut tracker, Event::StoreReplaced);
    handle(&mut tracker, Event::CheckEnded(ticket));
    assert_eq!(tracker.status().missing_blocks, None);
    assert_eq!(handle(&mut tracker, Event::CheckRequested), [LookUp::ListedPage { after: None }.into()]);
}

#[test]
fn a_flush_after_a_failed_one_saves_the_pending_blocks_again() {
    let mut tracker = tracker();
    let facts = CopyFacts { key: key(), is_listed: true, absence: None };
    handle(&mut tracker, Event::Copy(facts, CopyEvent::Put(SizedBlock { block: (), bytes: 1 })));
    handle(&mut tracker, Event::Sealed);
    for _ in 0..2 {
        let effects = handle(&mut tracker, Event::FlushRequested { offered: QueuePosition::LAST });
        let [Effect::Act(Action::Flush { ticket, pending: Some(pending) })] = &effects[..] else {
            panic!("{effects:?}")
        };
        assert_eq!(pending.changes, [(key(), Some(()))]);
        handle(&mut tracker, Event::FlushEnded(*ticket, FlushResult::Failed));
    }
}

/// If the block weren't missing, its replayed delete would erase a file that the member has brought along.
#[test]
fn a_verified_copy_stays_missing_only_while_the_member_is_joining() {
    for is_joining in [false, true] {
        let mut tracker = tracker();
        handle(&mut tracker, Event::RecordSaved(OwnershipRecord { is_joining, ..OwnershipRecord::default() }));
        let mut facts = CopyFacts { key: key(), is_listed: true, absence: None };
        handle(&mut tracker, Event::Copy(facts.clone(), CopyEvent::Adopted));
        facts.absence = Some(BlockAbsenceVerdict::Unknown);
        handle(&mut tracker, Event::Copy(facts, CopyEvent::Verified));
        assert_eq!(tracker.counts().missing, u64::from(is_joining));
    }
}

#[test]
fn an_operation_without_consequences_leaves_the_same_state() {
    let mut tracker = tracker();
    let states = HashSet::from([tracker.clone()]);
    let read = begin_read(&mut tracker);
    assert!(!states.contains(&tracker));
    end_read(&mut tracker, read);
    assert!(states.contains(&tracker));
}

fn tracker() -> Tracker {
    Tracker::new(Durability::Durable, KeyCounts { listed: 1, ..KeyCounts::default() })
}

fn key() -> Key {
    Key::new(b"key")
}

fn handle(tracker: &mut Tracker, event: Event<(), ()>) -> Vec<Effect<(), ()>> {
    let mut effects = Vec::new();
    tracker.handle(event, &mut effects);
    effects
}

fn begin_removal(tracker: &mut Tracker) -> Ticket {
    let effects =
        handle(tracker, Event::FilesFound(RemovalReason::Deleted, vec![FileFacts { key: key(), user: None }]));
    let [Effect::Act(Action::Write(ticket, _))] = effects[..] else { panic!("{effects:?}") };
    ticket
}

fn end_removal(tracker: &mut Tracker, ticket: Ticket) {
    handle(tracker, Event::WriteEnded(ticket, WriteResult::Done { unreadable: BTreeMap::new() }));
}

fn begin_read(tracker: &mut Tracker) -> Ticket {
    let effects = handle(tracker, Event::ReadRequested(key(), ReadPurpose::Verify));
    let [Effect::Act(Action::Read(ticket))] = effects[..] else { panic!("{effects:?}") };
    ticket
}

fn end_read(tracker: &mut Tracker, ticket: Ticket) -> Vec<Effect<(), ()>> {
    handle(tracker, Event::ReadEnded { ticket, key: key(), result: ReadResult::Intact })
}
