//! The client of gradual pins and its judges around a single catalog, with steps of every small size.

use blockraft_blocks::{Block, HashCode};
use blockraft_catalog::{
    AnyRequest, BatchBuilder, BatchLimits, Catalog, Command, MemoryTable, SessionLimits, StepLimits,
};
use blockraft_types::{BodyDigest, ChainDigest, Entry, EntryHead, EntryKind, GroupId, LogIndex, Position, Term};

use crate::chance::Chance;
use crate::desk::Wanted;
use crate::law::Law;
use crate::marks::Mark;
use crate::oracle::Oracle;
use crate::pin_audit::PinAudit;
use crate::pinner::Pinner;
use crate::place::genesis;

/// The situations of a history, or its first breach.
fn history(seed: u64) -> Result<Vec<Mark>, (Law, String)> {
    let steps = StepLimits { vertices_max: 1 + seed as usize % 3, links_max: 1 + seed as usize % 4 };
    let mut catalog =
        Catalog::open(MemoryTable::new(), GroupId(0), ChainDigest::from_bytes([0; 16])).expect("a new one");
    catalog.limit_steps(steps);
    let mut oracle = Oracle::new(genesis(1), SessionLimits::FORMAT, steps);
    let mut pinner = Pinner::new(Chance::new(seed, 1));
    let blocks: Vec<Block> = (0..12_u8).map(|byte| Block::hash(HashCode::Sha2_256, vec![byte; 7])).collect();
    for index in 1..=300 {
        let request: AnyRequest = match pinner.ask(&oracle, &blocks) {
            Some(Wanted::Graph(command)) => command.into(),
            Some(Wanted::Command(command)) => command.into(),
            Some(Wanted::Put(block, _)) => {
                Command::Put { multihash: *block.multihash(), length: 7, inline: None }.into()
            }
            other => panic!("the client asks for {other:?}"),
        };
        let mut builder = BatchBuilder::new(BatchLimits::default());
        builder.push_any(request).expect("one command fits");
        let (body, position) = (builder.finish(), Position { term: Term(1), index: LogIndex(index) });
        let (chain, digest) = (catalog.state().chain, BodyDigest::of(&body));
        let head = EntryHead::chained(chain, position, EntryKind::Command, body.len() as u32, digest);
        let entries = [Entry { head, body }];
        let outcome = catalog.apply_any(&entries, |_| None).expect("it is the next entry")[0].outcomes[0];
        let audit = PinAudit::judged(&catalog.reader())?;
        oracle.applied(0, Term(1), &entries[0], &[outcome.settled(position)])?;
        oracle.judge_graph_outcomes(0, position, &[outcome])?;
        let rows = catalog.reader().list(None, 100).expect("the table is sound").value.rows;
        let (pins, expected) = (audit.pictures(), oracle.catalog());
        if pins != expected.pins || rows != expected.rows {
            return Err((Law::Convergence, format!("{pins:?} and {rows:?}, not {expected:?}")));
        }
    }
    Ok(oracle.take_marks())
}

#[test]
fn a_catalog_and_the_model_agree_after_every_step_of_a_pin() {
    let met: Vec<Mark> = (0..12).flat_map(|seed| history(seed).expect("no law is broken")).collect();
    for mark in [
        Mark::PinCompleted,
        Mark::PinStuck,
        Mark::PinExisted,
        Mark::PinAbandoned,
        Mark::PinReleased,
        Mark::PublishedWithPin,
        Mark::PublishedTooEarly,
        Mark::HeldByHalfDonePin,
    ] {
        assert!(met.contains(&mark), "never met: {}", mark.name());
    }
}

#[cfg(seeded_bugs)]
#[test]
fn each_law_of_pins_is_broken_by_its_mistake() {
    for (mistake, law) in
        [("CompleteTooEarly", Law::CompletePinHoldsAll), ("ReleaseStopsAtRoot", Law::ReleasedPinHoldsNothing)]
    {
        blockraft_catalog::planted::choose(Some(mistake));
        let is_broken = (0..24).any(|seed| history(seed).is_err_and(|(broken, _)| broken == law));
        blockraft_catalog::planted::choose(None);
        assert!(is_broken, "{mistake} doesn't break {law:?}");
    }
}
