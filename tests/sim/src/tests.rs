//! The checkers must reject wrong histories.

mod pins;
mod upkeep;

use blockraft_blocks::{HashCode, Multihash};
use blockraft_catalog::batch::{self, BatchLimits};
use blockraft_catalog::{
    BlockRecord, BlockRowPage, Command, Outcome, PinStepLimits, RecordedOutcome, Request, SessionLimits,
};
use blockraft_node_core::member::consistency::Consistency;
use blockraft_node_core::member::write_machine::CompletedWrite;
use blockraft_types::{
    BodyDigest, ChainDigest, Entry, EntryKind, EntryMetadata, LogIndex, Position, RequestId, SessionId,
    SessionSequenceNumber, Term,
};

use crate::admin::Admin;
use crate::client_operation::ClientOperation;
use crate::environment::{End, Environment};
use crate::history::{ReadResponse, Survey, SurveyResponse};
use crate::invariant::Invariant;
use crate::limits::Limits;
use crate::listing::Listing;
use crate::member::Member;
use crate::node_index::genesis;
use crate::oracle::{Oracle, Presence};
use crate::parameters::RunParameters;
use crate::rng::SeededRng;
use crate::session::Session;
use crate::time::Time;
use crate::trace::Lines;

#[test]
fn an_admin_asks_for_no_more_than_the_disks_can_bear() {
    let parameters = RunParameters::draw(1, &Limits::default());
    let env = Environment::new(1, RunParameters { nodes: 3, spares: 0, ..parameters }, Lines::Dropped);
    let mut members: Vec<Member> = (0..3).map(|node_index| Member::new(node_index, 1, genesis(3))).collect();
    members.iter_mut().for_each(Member::format);
    let admin = Admin::new();
    assert!(admin.is_quorum(&env, &members, |node_index| node_index != 0));
    assert!(!admin.is_quorum(&env, &members, |node_index| node_index == 0));
}

/// A history of committed entries.
struct HighWaterMark {
    oracle: Oracle,
    chain: ChainDigest,
    next: u64,
}

impl HighWaterMark {
    fn new() -> Self {
        Self::keeping(SessionLimits::FORMAT)
    }

    fn keeping(sessions: SessionLimits) -> Self {
        Self {
            oracle: Oracle::new(genesis(1), sessions, PinStepLimits::FORMAT),
            chain: ChainDigest::from_bytes([0; 16]),
            next: 1,
        }
    }

    fn entry(&mut self, requests: Vec<impl Into<Request>>) -> Entry {
        let body = batch::encode(requests, BatchLimits::default()).expect("a few commands fit");
        let position = Position { term: Term(1), index: LogIndex(self.next) };
        let digest = BodyDigest::of(&body);
        let head = EntryMetadata::chained(self.chain, position, EntryKind::Command, body.len() as u32, digest);
        Entry { head, body }
    }

    fn applied(&mut self, node: usize, entry: &Entry, outcome: Outcome) -> Result<(), Invariant> {
        let outcomes = settled(entry.head.position, &[outcome]);
        self.oracle.applied(node, Term(1), entry, &outcomes).map(drop).map_err(|(invariant, _)| invariant)
    }

    fn commit(&mut self, commands: Vec<Command>, outcomes: &[Outcome]) -> Result<Position, Invariant> {
        let position = Position { term: Term(1), index: LogIndex(self.next) };
        self.commit_as(commands, &settled(position, outcomes))
    }

    fn commit_as(
        &mut self,
        requests: Vec<impl Into<Request>>,
        settled: &[RecordedOutcome],
    ) -> Result<Position, Invariant> {
        let entry = self.entry(requests);
        self.oracle.applied(0, Term(1), &entry, settled).map_err(|(invariant, _)| invariant)?;
        self.chain = entry.head.chain;
        self.next += 1;
        Ok(entry.head.position)
    }
}

fn settled(position: Position, outcomes: &[Outcome]) -> Vec<RecordedOutcome> {
    outcomes.iter().map(|&outcome| RecordedOutcome { outcome, position }).collect()
}

fn name() -> Multihash {
    Multihash::of(HashCode::Sha2_256, b"a block")
}

fn put() -> Command {
    Command::Put { multihash: name(), length: 7, inline: None }
}

fn delete() -> Command {
    Command::Delete { multihash: name() }
}

fn deleted() -> (HighWaterMark, Position, Position) {
    let mut past = HighWaterMark::new();
    let here = past.commit(vec![put()], &[Outcome::Created]).expect("it is created");
    let gone = past.commit(vec![delete()], &[Outcome::Deleted]).expect("it is deleted");
    past.oracle.acknowledge(Time(1_000_000), gone.index);
    (past, here, gone)
}

#[test]
fn a_stale_response_is_told_from_a_fresh_one() {
    let (past, here, gone) = deleted();
    let read = |consistency, position, presence, not_before| {
        let min_index = past.oracle.min_index();
        ReadResponse { name: name(), consistency, position, presence, min_index, not_before }
            .check(&past.oracle)
            .is_ok()
    };
    let now = Time(2_000_000);
    let long_ago = Time(500_000);
    let confirmed = Consistency::Confirmed { at_least: Position::ZERO };
    assert!(read(Consistency::Linearizable, gone, Presence::Absent, now));
    assert!(!read(Consistency::Linearizable, here, Presence::Present, now), "the delete was acknowledged before");
    assert!(!read(Consistency::Linearizable, gone, Presence::Present, now), "it isn't there");
    assert!(read(Consistency::Local, here, Presence::Present, now));
    assert!(read(confirmed, here, Presence::Present, long_ago), "a young delete may be missed");
    assert!(!read(confirmed, here, Presence::Present, now), "an old one may not");
    assert!(!read(confirmed, Position::ZERO, Presence::Absent, now), "absence is never stale");
}

#[test]
fn a_page_or_a_count_that_is_wrong_or_stale_is_found_out() {
    let (past, here, gone) = deleted();
    let row = BlockRecord { length: 7, created: here };
    let page = |names: &[Multihash], next| BlockRowPage { rows: names.iter().map(|name| (*name, row)).collect(), next };
    let says = |consistency, position, survey| {
        let min_index = past.oracle.min_index();
        SurveyResponse { consistency, position, min_index, survey }.check(&past.oracle).is_ok()
    };
    let listed = |consistency, position, after, page| says(consistency, position, Survey::Page { after, page });
    let local = Consistency::Local;
    let linearizable = Consistency::Linearizable;
    assert!(listed(local, here, None, page(&[name()], None)));
    assert!(listed(local, here, Some(name()), page(&[], None)), "it begins behind that");
    assert!(listed(linearizable, gone, None, page(&[], None)));
    assert!(!listed(local, here, None, page(&[], None)), "it lacks one");
    assert!(!listed(local, gone, None, page(&[name()], None)), "it was deleted");
    assert!(!listed(linearizable, here, None, page(&[name()], None)), "the delete was acknowledged before");
    let confirmed = Consistency::Confirmed { at_least: Position::ZERO };
    assert!(!listed(confirmed, here, None, page(&[name()], None)), "no listing misses that");
    let counted = |position, blocks, bytes| says(local, position, Survey::Count { blocks, bytes });
    assert!(counted(here, 1, 7) && counted(gone, 0, 0));
    assert!(!counted(gone, 1, 7) && !counted(here, 1, 8));
}

#[test]
fn a_listing_that_lacks_what_was_always_there_or_names_it_twice_is_found_out() {
    let mut past = HighWaterMark::new();
    let [first, second] = [&b"one"[..], b"another"].map(|bytes| Multihash::of(HashCode::Sha2_256, bytes));
    let (first, second) = (first.min(second), first.max(second));
    let put = |multihash| Command::Put { multihash, length: 7, inline: None };
    past.commit(vec![put(first), put(second)], &[Outcome::Created; 2]).expect("they are created");
    past.commit(vec![Command::Delete { multihash: first }], &[Outcome::Deleted]).expect("it is deleted");
    let checked = |pages: &[(&[Multihash], u64)]| {
        let mut listing = Listing::default();
        for (names, index) in pages {
            let rows = names.iter().map(|name| (*name, BlockRecord { length: 7, created: at(1) })).collect();
            listing.take(BlockRowPage { rows, next: None }, at(*index));
        }
        listing.check(&past.oracle).map_err(|(invariant, _)| invariant)
    };
    assert_eq!(checked(&[(&[first], 1), (&[second], 1)]), Ok(()));
    assert_eq!(checked(&[(&[first], 1), (&[second], 2)]), Ok(()), "it went in between");
    assert_eq!(checked(&[(&[], 1), (&[second], 2)]), Ok(()), "so it may be missing");
    assert_eq!(
        checked(&[(&[first], 1), (&[], 2)]),
        Err(Invariant::ReadsAreTrue),
        "the other one was there all the while"
    );
    assert_eq!(checked(&[(&[second], 1), (&[second], 2)]), Err(Invariant::ReadsAreTrue), "once");
    assert_eq!(checked(&[(&[first, second], 2)]), Err(Invariant::ReadsAreTrue), "it was gone all the while");
}

#[test]
fn replicas_that_part_are_found_out() {
    let (mut past, _, _) = deleted();
    let entry = past.entry(vec![put()]);
    assert_eq!(past.applied(0, &entry, Outcome::AlreadyPresent), Err(Invariant::StateMachineSafety));
    past.next = 2;
    let other = past.entry(vec![put()]);
    assert_eq!(past.applied(1, &other, Outcome::Created), Err(Invariant::StateMachineSafety));
}

#[test]
fn an_attempt_happens_at_most_once_and_never_after_it_was_called_off() {
    let wanted = ClientOperation::Delete(name(), None);
    let mut past = HighWaterMark::new();
    past.oracle.requested(&wanted);
    let position = past.commit(vec![delete()], &[Outcome::Absent]).expect("it is the first time");
    let checked = |outcome| past.oracle.check_response(&wanted, LogIndex::ZERO, RecordedOutcome { outcome, position });
    assert!(checked(Outcome::Absent).is_ok());
    assert!(checked(Outcome::Deleted).is_err());
    let invented = RecordedOutcome { outcome: Outcome::Absent, position: at(2) };
    assert_eq!(past.oracle.check_response(&wanted, LogIndex::ZERO, invented).unwrap_err().0, Invariant::WritesAreTrue);
    assert_eq!(
        past.oracle.responded(&wanted, LogIndex::ZERO, None).map_err(|(invariant, _)| invariant),
        Err(Invariant::NotProposedNeverHappens)
    );
    assert_eq!(past.commit(vec![delete()], &[Outcome::Absent]), Err(Invariant::AtMostOnce));

    let mut past = HighWaterMark::new();
    past.oracle.requested(&wanted);
    past.oracle.responded(&wanted, LogIndex::ZERO, None).expect("it didn't happen yet");
    assert_eq!(past.commit(vec![delete()], &[Outcome::Absent]), Err(Invariant::AtMostOnce));
}

#[test]
fn a_later_request_does_not_excuse_a_refused_write_in_the_log() {
    let wanted = ClientOperation::Delete(name(), None);
    let mut past = HighWaterMark::new();
    let began = past.oracle.requested(&wanted);
    past.commit(vec![delete()], &[Outcome::Absent]).expect("it was requested");
    past.oracle.requested(&wanted);
    assert_eq!(past.oracle.responded(&wanted, began, None).unwrap_err().0, Invariant::NotProposedNeverHappens);
}

/// The session opened by the entry at `opened`, with its first request id.
fn first_request_id(opened: u64) -> (SessionId, RequestId) {
    let session = SessionId { opened: LogIndex(opened), number: 0 };
    (session, RequestId { session, sequence: SessionSequenceNumber(1), first_unanswered: SessionSequenceNumber(1) })
}

fn with_request_id(request_id: RequestId, command: Command) -> Vec<Request> {
    vec![Request { request_id: Some(request_id), command: command.into() }]
}

fn at(index: u64) -> Position {
    Position { term: Term(1), index: LogIndex(index) }
}

#[test]
fn a_repeated_command_that_is_carried_out_again_or_told_otherwise_is_found_out() {
    let mut past = HighWaterMark::new();
    let (_, request_id) = first_request_id(1);
    past.commit(vec![Command::OpenSession], &[Outcome::SessionOpened]).expect("it is opened");
    past.commit(vec![put()], &[Outcome::Created]).expect("it is created");
    past.commit_as(with_request_id(request_id, delete()), &settled(at(3), &[Outcome::Deleted])).expect("it is deleted");
    past.commit(vec![put()], &[Outcome::Created]).expect("somebody puts it again");
    let mut again = |said| past.commit_as(with_request_id(request_id, delete()), &[said]);
    assert_eq!(again(RecordedOutcome { outcome: Outcome::Deleted, position: at(5) }), Err(Invariant::AtMostOnce));
    assert_eq!(again(RecordedOutcome { outcome: Outcome::Absent, position: at(3) }), Err(Invariant::AtMostOnce));
    assert_eq!(
        again(RecordedOutcome { outcome: Outcome::SessionExpired, position: at(5) }),
        Err(Invariant::StateMachineSafety)
    );
    let mut past = HighWaterMark::new();
    past.commit(vec![Command::OpenSession], &[Outcome::SessionOpened]).expect("it is opened");
    let claimed = past.commit_as(
        with_request_id(request_id, put()),
        &[RecordedOutcome { outcome: Outcome::Created, position: at(1) }],
    );
    assert_eq!(claimed, Err(Invariant::AtMostOnce), "it was never carried out before");
}

#[test]
fn an_expired_session_that_writes_is_found_out() {
    let one = SessionLimits { sessions_max: 1, outcomes_max: 9 };
    let opened = || {
        let mut past = HighWaterMark::keeping(one);
        past.commit(vec![Command::OpenSession, Command::OpenSession], &[Outcome::SessionOpened; 2]).expect("they open");
        past
    };
    let ((_, request_id), write) = (first_request_id(1), |outcome| settled(at(2), &[outcome]));
    assert_eq!(
        opened().commit_as(with_request_id(request_id, put()), &write(Outcome::Created)),
        Err(Invariant::AtMostOnce)
    );
    assert_eq!(opened().commit_as(with_request_id(request_id, put()), &write(Outcome::SessionExpired)), Ok(at(2)));
}

#[test]
fn a_client_that_is_told_two_stories_of_one_write_says_so() {
    let mut past = HighWaterMark::new();
    let (id, request_id) = first_request_id(1);
    past.commit(vec![Command::OpenSession], &[Outcome::SessionOpened]).expect("it is opened");
    let mut session = Session::new(id, 4);
    let asked = session.begin(ClientOperation::Delete(name(), None), LogIndex(1));
    assert_eq!(asked, ClientOperation::Delete(name(), Some(request_id)));
    let written = RecordedOutcome { outcome: Outcome::Absent, position: at(2) };
    let invariant = |verdict: Result<(), (Invariant, String)>| verdict.map_err(|(invariant, _)| invariant);
    assert_eq!(
        invariant(
            session.clone().hear(End::Written(CompletedWrite { settled: written, dag: None, number: 0 }), &past.oracle)
        ),
        Err(Invariant::AtMostOnce),
        "it wasn't yet"
    );
    past.commit_as(with_request_id(request_id, delete()), &[written]).expect("it is the first time");
    assert_eq!(
        invariant(session.clone().hear(End::NothingHappened, &past.oracle)),
        Err(Invariant::NotProposedNeverHappens)
    );
    assert_eq!(invariant(session.clone().hear(End::Expired, &past.oracle)), Err(Invariant::NotProposedNeverHappens));
    assert_eq!(invariant(session.hear(End::Unknown, &past.oracle)), Ok(()));
    assert!(session.is_open());
    assert_eq!(session.again(&mut SeededRng::new(1, 1)), Some(asked));
    assert_eq!(
        invariant(session.hear(End::Written(CompletedWrite { settled: written, dag: None, number: 0 }), &past.oracle)),
        Ok(())
    );
    assert!(!session.is_open());
    session.again(&mut SeededRng::new(1, 1));
    let otherwise = End::Written(CompletedWrite {
        settled: RecordedOutcome { outcome: Outcome::Deleted, ..written },
        dag: None,
        number: 0,
    });
    assert_eq!(invariant(session.clone().hear(otherwise, &past.oracle)), Err(Invariant::AtMostOnce));
    assert_eq!(invariant(session.hear(End::Expired, &past.oracle)), Ok(()), "it was answered before");
    session.begin(ClientOperation::Delete(name(), None), LogIndex(2));
    assert_eq!(
        invariant(session.hear(End::Written(CompletedWrite { settled: written, dag: None, number: 0 }), &past.oracle)),
        Err(Invariant::AtMostOnce),
        "it has expired"
    );
}

#[test]
fn a_seed_draws_the_same_numbers_for_ever() {
    let mut rng = SeededRng::new(7, 3);
    let drawn = [rng.draw(), rng.draw(), rng.draw()];
    assert_eq!(drawn, [0xf714_a59c_296c_5bc3, 0x644e_7303_fe6d_3c07, 0x166c_987c_09f7_b9fb]);
}
