//! The end of a healed run: the keeper has to finish its work, and the catalogs have to pass production's audit.

use blockraft_catalog::{Command, DagCommand, GradualPin, OwnerChange, OwnerUpdate, PinId, PinPhase, RequestCommand};
use blockraft_node_core::keeper::KeeperCatalog;
use blockraft_types::LogIndex;

use crate::client_operation::ClientOperation;
use crate::invariant::{Invariant, Violation, demand};
use crate::node_index::index_of;
use crate::oracle::{Oracle, Presence};
use crate::owner_audit::check_owners;
use crate::pins::Pin;
use crate::simulation::Simulation;
use crate::upkeep::alarm::unresolved;
use crate::upkeep::clocks::HORIZON;
use crate::upkeep::library::WorkloadData;
use crate::upkeep::setting_audit::check_setting;

/// Demands that the keeper finishes all pins without a client's help, and that garbage is collected.
pub(crate) fn finish_upkeep(simulation: &mut Simulation, timeout: u64) -> Result<(), Violation> {
    let Some(upkeep) = &simulation.env.upkeep else { return Ok(()) };
    let library = upkeep.library.clone();
    let second = 1_000_000 / u64::from(upkeep.speed);
    simulation.run(upkeep.users_end.max(simulation.env.now), |_| false)?;
    let deadline = simulation.env.now + timeout + WAITS_SECONDS * second;
    loop {
        let oracle = &simulation.env.oracle;
        let now = simulation.env.now;
        let node_indices = Vec::from_iter(oracle.membership().members().map(|(node, _)| index_of(node)));
        let node_index = node_indices
            .iter()
            .find(|node_index| simulation.members[**node_index].applied() == Some(LogIndex(oracle.len() as u64)));
        let rows = node_index.and_then(|node_index| simulation.members[*node_index].rows());
        let work =
            rows.map_or_else(|| Some("no member is up to date".to_owned()), |rows| work(oracle, &rows, &library));
        let Some(what) = work else { return Ok(()) };
        if now > deadline {
            return Err(Violation { invariant: Invariant::KeeperFinishes, at: now, what });
        }
        if let Some(&node_index) = node_index {
            // Saves the wait until the imports of absent clients expire.
            let imports = oracle.catalog().imports.into_keys().take(IMPORTS_AT_ONCE);
            let imports = imports.map(|import| ClientOperation::Command(Command::EndImport { import }));
            // No comparison ends an alarm while a member is lost.
            let alarm = unresolved(oracle)
                .filter(|_| node_indices.iter().any(|node_index| !simulation.members[*node_index].is_living()));
            let alarm = alarm.map(|change| ClientOperation::Dag(DagCommand::MoveReference(change)));
            for wanted in imports.chain(ample_quotas(oracle)).chain(alarm) {
                let (id, client) = simulation.clients.probe();
                simulation.members[node_index].ask(&mut simulation.env, id, client, wanted);
            }
        }
        simulation.run(now + 3 * second, |_| false)?;
    }
}

/// The operator's commands after which every stopped pin has to continue.
fn ample_quotas(oracle: &Oracle) -> Vec<ClientOperation> {
    let mut update = OwnerUpdate::default();
    update.quota = Some(Some(AMPLE_QUOTA));
    let tight = oracle.accounts().rights.iter().filter(|(_, it)| it.quota.is_some_and(|quota| quota < AMPLE_QUOTA));
    let commands = tight.map(|(owner, _)| RequestCommand::Owner(owner.clone(), OwnerChange::Set(update.clone())));
    commands.map(|command| ClientOperation::Dag(DagCommand::Request(command))).collect()
}

/// Demands that settled members have one digest, and the holds that their pins and links give.
pub(crate) fn audit_catalogs(simulation: &Simulation, node_indices: &[usize]) -> Result<(), Violation> {
    let mut first = None;
    for (node_index, rows) in
        node_indices.iter().filter_map(|node_index| Some((*node_index, simulation.members[*node_index].rows()?)))
    {
        let verdict = audit(&rows).map_err(|what| (Invariant::HoldsRecount, what)).and_then(|digest| {
            if let Some(upkeep) = simulation.env.upkeep.as_ref().filter(|upkeep| upkeep.clocks.is_some()) {
                check_owners(&simulation.env.oracle, &rows)?;
                check_setting(&upkeep.library, &rows)?;
            }
            let (node_index, expected) = *first.get_or_insert((node_index, digest));
            demand(digest == expected, Invariant::Convergence, || format!("node {} has another digest", node_index + 1))
        });
        let at = simulation.env.now;
        verdict.map_err(|(invariant, what)| Violation {
            invariant,
            at,
            what: format!("node {}: {what}", node_index + 1),
        })?;
    }
    Ok(())
}

/// The digest of a catalog whose counts are right.
fn audit(rows: &KeeperCatalog) -> Result<[u8; 16], String> {
    let export = rows.export().map_err(|error| error.to_string())?;
    let recount = export.recount(&|| true).map_err(|error| error.to_string())?;
    if recount.faults + rows.underflows() > 0 {
        return Err(format!("{recount:?}, and {} underflows", rows.underflows()));
    }
    export.digest(&|| true).map_err(|error| error.to_string())
}

/// Some work that is left. `rows` has applied all entries.
fn work(oracle: &Oracle, rows: &KeeperCatalog, library: &WorkloadData) -> Option<String> {
    if let Some(change) = unresolved(oracle) {
        return Some(format!("{} stays", change.name));
    }
    if let Some(charge) = oracle.accounts().charges.first_key_value() {
        return Some(format!("the charge {charge:?} stays"));
    }
    if !matches!(rows.next_index_step(), Ok(None)) {
        return Some("the index stays incomplete".to_owned());
    }
    let picture = oracle.catalog();
    for (id, pin) in oracle.pins().all() {
        let record = rows.gradual_pin(id).ok().and_then(|record| record.value);
        let counts = picture.pins.get(id).and_then(|pin| pin.counts);
        let is_sized = |it: &GradualPin| counts.is_none_or(|counts| counts == (it.vertices, it.blocks, it.bytes));
        if !record.as_ref().is_some_and(|record| is_sized(record) && is_finished(oracle, *id, pin, record)) {
            return Some(format!("{id:?} stays {record:?}, with {counts:?} and {:?}", pin.terms));
        }
    }
    let mut names = picture.rows.iter().map(|(name, _)| name).filter(|name| library.has(name));
    let garbage =
        names.find(|name| picture.block_refs.get(name).is_none_or(|carried| !carried.block_refs.is_held()))?;
    Some(format!("{garbage} is garbage, and stays"))
}

pub(crate) fn is_finished(oracle: &Oracle, id: PinId, pin: &Pin, record: &GradualPin) -> bool {
    match pin.phase {
        _ if record.is_mfs_pin() => oracle.pins().of_mfs == Some(id),
        _ if pin.terms.expires.is_some_and(|expiry| expiry < HORIZON) => false,
        PinPhase::Releasing => false,
        PinPhase::Filling => {
            let lacks_all = pin.wanted().all(|dag_node| oracle.presence(&dag_node.multihash) == Presence::Absent);
            record.waits_for_blocks() && pin.wanted().count() > 0 && lacks_all
        }
        PinPhase::Complete => {
            let replaces = record
                .notes
                .replaced_pin()
                .is_some_and(|old| oracle.pins().may_replace(old, id) && !oracle.pins().is_version(old));
            !replaces && !record.needs_measuring() && !record.needs_converting()
        }
    }
}

/// More than the keeper's longest wait, by its clock.
const WAITS_SECONDS: u64 = 150;

const IMPORTS_AT_ONCE: usize = 4;

const AMPLE_QUOTA: u64 = 1 << 20;
