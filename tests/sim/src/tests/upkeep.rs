//! Negative controls for the checks of MFS, GC, expiry and the catalog alarm.

use core::time::Duration;
use std::collections::BTreeSet;

use blockraft_catalog::audit::AUDIT_ALARM;
use blockraft_catalog::{
    ClusterVersion, DagCommand, DagNodeId, DagOutcome, Label, Names, NewPin, Notes, PinMode, PinRoot, ReferenceChange,
    ReferenceTarget, RequestCommand,
};
use blockraft_node::internal::simulation::{TaskEvent, TaskId};
use blockraft_node::{AuditFinding, CatalogAlarm, CatalogAudit};
use blockraft_types::{LogIndex, NodeId};

use crate::client_operation::ClientOperation;
use crate::ending::is_finished;
use crate::invariant::{Invariant, Verdict};
use crate::tests::pins::Pair;
use crate::tests::{HighWaterMark, at, put};
use crate::upkeep::alarm::{check_audit, unresolved};
use crate::upkeep::checker::{Checker, check_found, check_gone};
use crate::upkeep::clocks::HORIZON;
use crate::upkeep::library::WorkloadData;

#[test]
fn an_mfs_root_that_loses_a_file_or_brings_old_content_back_is_a_violation() {
    let library = WorkloadData::default();
    let [old, new, other] = [(); 3].map(|()| library.leaf());
    let roots = |roots: &[&[DagNodeId]]| invariant(check_roots(roots).1);
    assert_eq!(roots(&[&[old], &[new], &[new, other]]), None);
    assert_eq!(roots(&[&[old], &[new], &[old]]), Some(Invariant::MfsKeepsChanges));
    assert_eq!(roots(&[&[old, other], &[new]]), Some(Invariant::MfsKeepsChanges));
}

#[test]
fn an_acknowledged_mfs_write_that_no_root_has_had_is_a_violation() {
    let library = WorkloadData::default();
    let [old, new, lost] = [(); 3].map(|()| library.leaf());
    let (checker, _) = check_roots(&[&[old], &[new]]);
    assert_eq!(invariant(checker.check_written(old)), None);
    assert_eq!(invariant(checker.check_written(lost)), Some(Invariant::MfsKeepsChanges));
}

#[test]
fn an_mfs_name_that_is_found_or_renamed_after_its_rename_is_a_violation() {
    let mut gone = BTreeSet::new();
    assert_eq!(invariant(check_gone(&mut gone, "old")), None);
    assert_eq!(invariant(check_found(&gone, "new")), None);
    assert_eq!(invariant(check_found(&gone, "old")), Some(Invariant::MfsKeepsChanges));
    assert_eq!(invariant(check_gone(&mut gone, "old")), Some(Invariant::MfsKeepsChanges));
}

#[test]
fn gc_of_a_block_is_a_violation_if_its_node_knew_of_a_pin_that_needs_the_block() {
    let soon = Duration::from_secs(1);
    let violated = Some(Invariant::GcSparesPins);
    assert_eq!(collect(OPENED.next(), None, soon), violated);
    assert_eq!(collect(OPENED, Some(OPENED), soon), violated, "the pin is younger than the age limit");
    assert_eq!(collect(OPENED, Some(OPENED.previous()), soon), None, "the pin came after the selection");
    assert_eq!(collect(OPENED.next(), None, Duration::from_secs(120)), None, "the pin has stalled");
}

#[test]
fn a_pin_that_outlives_its_expiry_is_unfinished_work() {
    let mut pair = Pair::new(0);
    let library = WorkloadData::default();
    let leaf = library.leaf();
    pair.commit(ClientOperation::Put(library.block(leaf).unwrap(), None)).unwrap();
    let pin = NewPin::new(PinRoot::any(leaf), PinMode::Recursive, Label::default(), Notes::default());
    pair.commit(ClientOperation::Request(RequestCommand::PinLeaf(pin), None)).unwrap();
    let (id, pin) = pair.oracle.pins().all().first_key_value().unwrap();
    let record = pair.catalog.reader().gradual_pin(id).unwrap().value.unwrap();
    let is_finished = |expires| {
        let mut pin = pin.clone();
        pin.terms.expires = expires;
        is_finished(&pair.oracle, *id, &pin, &record)
    };
    assert!(is_finished(None) && is_finished(Some(HORIZON)));
    assert!(!is_finished(Some(HORIZON - 1)));
}

#[test]
fn differing_catalogs_or_an_alarm_without_a_cause_are_a_violation() {
    let read = |byte, faults| AuditFinding::Read { digest: [byte; 16], faults: Some(faults) };
    let audit = |second, alarm| {
        let mut audit = CatalogAudit::default();
        (audit.members, audit.alarm) = (vec![(NodeId(1), read(1, 0)), (NodeId(2), second)], alarm);
        invariant(check_audit(&audit, false))
    };
    assert_eq!(audit(read(1, 0), None), None);
    assert_eq!(audit(AuditFinding::Awaited, None), None);
    for wrong in [read(2, 0), read(1, 1), AuditFinding::Unreadable] {
        assert_eq!(audit(wrong, None), Some(Invariant::NoAlarm), "{wrong:?}");
    }
    assert_eq!(audit(read(1, 0), Some(CatalogAlarm::Differs(vec![NodeId(2)]))), Some(Invariant::NoAlarm));
}

#[test]
fn gc_during_a_catalog_alarm_is_a_violation_and_the_alarm_is_unfinished_work() {
    let mut pair = Pair::new(0);
    pair.commit(ClientOperation::Request(RequestCommand::RaiseVersion(ClusterVersion::Hosting), None)).unwrap();
    assert_eq!(unresolved(&pair.oracle), None);
    let target = Some(ReferenceTarget::of_record(&CatalogAlarm::Differs(vec![NodeId(1)])).unwrap());
    let alarm = ReferenceChange { name: Label::new(AUDIT_ALARM).unwrap(), expected: None, target };
    pair.commit(ClientOperation::Dag(DagCommand::MoveReference(alarm))).unwrap();
    assert!(unresolved(&pair.oracle).is_some());
    pair.commit(ClientOperation::Dag(DagCommand::CollectOlder { names: Names::default(), before: LogIndex(1) }))
        .unwrap();
    let says = |outcome| invariant(pair.oracle.check_dag_response(at(3), 0, outcome));
    assert_eq!(says(DagOutcome::CollectionHeld), None);
    assert_eq!(says(DagOutcome::Collected { blocks: 0, bytes: 0 }), Some(Invariant::WritesAreTrue));
}

/// Shows a new checker a series of MFS roots.
fn check_roots(roots: &[&[DagNodeId]]) -> (Checker, Verdict) {
    let mut checker = Checker::default();
    let mut oracle = Pair::new(0).oracle;
    oracle.mfs_entries.extend(roots.iter().map(|files| files.to_vec()));
    let verdict = checker.check_roots(&mut oracle);
    (checker, verdict)
}

/// Puts a DAG and opens its pin. After `wait`, GC takes the leaf, with the age limit `before`.
fn collect(before: LogIndex, selected_at: Option<LogIndex>, wait: Duration) -> Option<Invariant> {
    let mut pair = Pair::new(0);
    let mut checker = Checker::default();
    let library = WorkloadData::default();
    let leaf = library.leaf();
    let root = library.file(vec![leaf]);
    for dag_node in [leaf, root] {
        pair.commit(ClientOperation::Put(library.block(dag_node).unwrap(), None)).unwrap();
    }
    let open = DagCommand::OpenPin { root, mode: PinMode::Recursive, name: Label::default(), notes: Notes::default() };
    pair.commit(ClientOperation::Dag(open)).unwrap();
    checker.check_gc(&mut pair.oracle, &library, Duration::ZERO).unwrap();

    if let Some(applied) = selected_at {
        // Only the position and the address of the body matter.
        let entry = HighWaterMark { next: OPENED.next().0, ..HighWaterMark::new() }.entry(vec![put()]);
        let task = TaskId(1);
        let origins = &mut pair.oracle.origins;
        origins.observe(task, TaskEvent::SelectsGarbage(applied));
        origins.observe(task, TaskEvent::Proposes { body: &entry.body, submitters: vec![task] });
        origins.observe(task, TaskEvent::Appended(&[entry]));
    }
    let names = Names::new(vec![leaf.multihash]).unwrap();
    pair.commit(ClientOperation::Dag(DagCommand::CollectOlder { names, before })).unwrap();
    invariant(checker.check_gc(&mut pair.oracle, &library, wait))
}

fn invariant(verdict: Verdict) -> Option<Invariant> {
    verdict.err().map(|(invariant, _)| invariant)
}

/// The entry that opens the pin in [`collect`].
const OPENED: LogIndex = LogIndex(3);
