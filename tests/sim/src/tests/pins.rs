//! The clients of gradual pins and their checkers around a single catalog, with steps of every small size.

use blockraft_blocks::{Block, HashCode};
use blockraft_catalog::{
    AnyOutcome, BatchBuilder, BatchLimits, Catalog, Command, DagCommand, MemoryTable, NewPin, PinRoot, PinStepLimits,
    Request, RequestCommand, SessionLimits,
};
use blockraft_node_core::member::write_machine::CompletedWrite;
use blockraft_test_inputs::sized;
use blockraft_types::{BodyDigest, ChainDigest, Entry, EntryKind, EntryMetadata, GroupId, LogIndex, Position, Term};

use crate::client_operation::ClientOperation;
use crate::coverage::CoveragePoint;
use crate::environment::End;
use crate::invariant::Invariant;
use crate::node_index::genesis;
use crate::oracle::Oracle;
use crate::pin_audit::PinAudit;
use crate::pinner::Pinner;
use crate::requester::Requester;
use crate::rng::SeededRng;

/// A catalog and the model, compared after every command.
pub(super) struct Pair {
    pub(super) catalog: Catalog<MemoryTable>,
    pub(super) oracle: Oracle,
}

impl Pair {
    pub(super) fn new(seed: u64) -> Self {
        let steps = PinStepLimits { dag_nodes_max: 1 + seed as usize % 3, links_max: 1 + seed as usize % 4 };
        let mut catalog =
            Catalog::open(MemoryTable::new(), GroupId(0), ChainDigest::from_bytes([0; 16])).expect("a new one");
        catalog.limit_steps(steps);
        Self { catalog, oracle: Oracle::new(genesis(1), SessionLimits::FORMAT, steps) }
    }

    pub(super) fn commit(&mut self, wanted: ClientOperation) -> Result<End, (Invariant, String)> {
        let Self { catalog, oracle } = self;
        let request: Request = match wanted {
            ClientOperation::Dag(command) => command.into(),
            ClientOperation::Command(command) => command.into(),
            ClientOperation::Request(command, request_id) => Request { request_id, command: command.into() },
            ClientOperation::OpenSession => Command::OpenSession.into(),
            ClientOperation::Put(block, _) => {
                Command::Put { multihash: *block.multihash(), length: 7, inline: None }.into()
            }
            other => panic!("the client asks for {other:?}"),
        };
        let index = oracle.len() as u64 + 1;
        let mut builder = BatchBuilder::new(BatchLimits::default());
        builder.push(request).expect("one command fits");
        let body = builder.finish();
        let position = Position { term: Term(1), index: LogIndex(index) };
        let chain = catalog.state().chain;
        let digest = BodyDigest::of(&body);
        let head = EntryMetadata::chained(chain, position, EntryKind::Command, body.len() as u32, digest);
        let entries = [Entry { head, body }];
        let outcome = catalog.apply(&entries, |_| None).expect("it is the next entry")[0].outcomes[0];
        let audit = PinAudit::checked(&catalog.reader())?;
        oracle.applied(0, Term(1), &entries[0], &[outcome.settled(position)])?;
        oracle.check_dag_outcomes(0, position, &[outcome])?;
        let rows = catalog.reader().list(None, 100).expect("the table is sound").value.rows;
        let pins = audit.pictures();
        let expected = oracle.catalog();
        if pins != expected.pins || rows != expected.rows {
            return Err((Invariant::Convergence, format!("{pins:?} and {rows:?}, not {expected:?}")));
        }

        let dag = if let AnyOutcome::Dag(outcome) = outcome { Some(outcome) } else { None };
        Ok(End::Written(CompletedWrite { settled: outcome.settled(position), dag, number: 0 }))
    }
}

/// The situations of a history, or its first violation.
fn history(seed: u64) -> Result<Vec<CoveragePoint>, (Invariant, String)> {
    let mut pair = Pair::new(seed);
    let mut pinner = Pinner::new(SeededRng::new(seed, 1));
    let blocks: Vec<Block> = (0..12_u8).map(|byte| Block::hash(HashCode::Sha2_256, vec![byte; 7])).collect();
    for _ in 0..300 {
        pair.commit(pinner.ask(&pair.oracle, &blocks).expect("there are blocks"))?;
    }
    Ok(pair.oracle.take_coverage())
}

/// Like [`history`], for requests of several clients. Each write passes through `alter`.
fn requests(
    seed: u64,
    alter: fn(ClientOperation) -> ClientOperation,
) -> Result<Vec<CoveragePoint>, (Invariant, String)> {
    let mut pair = Pair::new(seed);
    let mut rng = SeededRng::new(seed, 0);
    let mut clients = [1, 2, 3, 4].map(|purpose| Requester::new(SeededRng::new(seed, purpose)));
    for _ in 0..100 {
        let client = &mut clients[rng.below(4) as usize];
        for _ in 0..rng.between(1, 7) {
            let end = pair.commit(alter(client.ask(&pair.oracle)))?;
            client.hear(end, &mut pair.oracle)?;
        }
    }
    Ok(pair.oracle.take_coverage())
}

#[test]
fn a_catalog_and_the_model_agree_on_requests_for_the_same_pins() {
    let mut unmet = vec![
        CoveragePoint::FailedRequestReleased,
        CoveragePoint::FailedBesideAcknowledged,
        CoveragePoint::AcknowledgedPinRemoved,
        CoveragePoint::OtherCidVersionStayed,
        CoveragePoint::RepeatedAfterRelease,
    ];
    for seed in 0..24 {
        if seed >= sized(4, 24) && unmet.is_empty() {
            break;
        }
        let met = requests(seed, |wanted| wanted).expect("no law is broken");
        unmet.retain(|mark| !met.contains(mark));
    }
    assert!(unmet.is_empty(), "never met: {unmet:?}");
}

#[test]
fn a_failed_request_that_releases_an_acknowledged_pin_is_found_out() {
    let release = |wanted| match wanted {
        ClientOperation::Dag(DagCommand::Request(RequestCommand::AbandonPin { pin, .. })) => {
            ClientOperation::Dag(DagCommand::ReleasePin { pin })
        }
        other => other,
    };
    let violation = (0..24).find_map(|seed| requests(seed, release).err());
    assert_eq!(violation.map(|(invariant, _)| invariant), Some(Invariant::AcknowledgedPinStays));
}

#[test]
fn a_catalog_and_the_model_agree_after_every_step_of_a_pin() {
    let met: Vec<CoveragePoint> = (0..12).flat_map(|seed| history(seed).expect("no law is broken")).collect();
    for mark in [
        CoveragePoint::PinCompleted,
        CoveragePoint::PinStuck,
        CoveragePoint::PinExisted,
        CoveragePoint::PinAbandoned,
        CoveragePoint::PinReleased,
        CoveragePoint::PublishedWithPin,
        CoveragePoint::PublishedTooEarly,
        CoveragePoint::HeldByHalfDonePin,
    ] {
        assert!(met.contains(&mark), "never met: {}", mark.name());
    }
}

#[test]
fn a_catalog_and_the_model_agree_on_shared_holds_and_conversions() {
    let blocks: Vec<Block> = (0..12_u8).map(|byte| Block::hash(HashCode::Sha2_256, vec![byte; 7])).collect();
    for seed in 0..sized(10, 48) {
        let mut pair = Pair::new(seed);
        let mut rng = SeededRng::new(seed, 0);
        let mut pinner = Pinner::new(SeededRng::new(seed, 1));
        for _ in 0..300 {
            let wanted = match pinner.ask(&pair.oracle, &blocks).expect("there are blocks") {
                ClientOperation::Dag(DagCommand::OpenPin { root, mode, name, notes }) if rng.permille(600) => {
                    ClientOperation::Request(
                        RequestCommand::AddPin(NewPin::new(PinRoot::any(root), mode, name, notes)),
                        None,
                    )
                }
                ClientOperation::Dag(DagCommand::Publish { pin: Some(pin), .. }) => {
                    ClientOperation::Request(RequestCommand::ConvertPin(pin), None)
                }
                other => other,
            };
            assert_eq!(pair.commit(wanted).err(), None, "seed {seed}");
        }
    }
}

#[cfg(mutations)]
#[test]
fn each_invariant_of_pins_is_broken_by_its_mutation() {
    for (mutation, invariant) in [
        ("CompleteTooEarly", Invariant::CompletePinHoldsAll),
        ("ReleaseStopsAtRoot", Invariant::ReleasedPinHoldsNothing),
    ] {
        blockraft_catalog::mutations::choose(Some(mutation));
        let is_broken = (0..24).any(|seed| history(seed).is_err_and(|(broken, _)| broken == invariant));
        blockraft_catalog::mutations::choose(None);
        assert!(is_broken, "{mutation} doesn't break {invariant:?}");
    }
}
