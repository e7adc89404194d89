//! The last part of some runs: a second cluster meets faults that involve node identity, the health verdict or uploads.
//!
//! The network of the first cluster has one process per node and no handshake, and its checkers know one history. Here,
//! processes dial each other and pass the production identity checks.

mod cluster;
mod faults;
mod links;
mod record;
mod server;
mod tenant;
mod uploads;

use core::cell::RefCell;
use std::rc::Rc;

use blockraft_node::internal::simulation;
use tokio::runtime::Builder;
use tokio::time::sleep;

use crate::fault::{Fault, Faults};
use crate::limits::Limits;
use crate::real::alarms::AlarmChecker;
use crate::rng::SeededRng;
use crate::scenario::cluster::Cluster;
pub(crate) use crate::scenario::record::Record;
use crate::time::Time;
use crate::trace::Lines;

/// Runs the scenario of `seed`, if it has one, beginning at `now`. Returns its record and its end.
pub(crate) fn run(seed: u64, limits: &Limits, lines: Lines, now: Time) -> Option<(Record, Time)> {
    let mut rng = SeededRng::new(seed, 50);
    let nodes = rng.pick(&[3, 3, 4, 5])?.min(limits.nodes.unwrap_or(usize::MAX));
    let has_scenario = rng.permille(SCENARIO_PERMILLE);
    let drawn = Fault::OF_SCENARIOS.into_iter().filter(|_| rng.permille(700)).fold(Faults::NONE, Faults::with);
    let drawn = drawn.minus(limits.without);
    let has_faults = has_scenario && drawn != Faults::NONE;
    // Excluding the other scenarios selects this one.
    let is_selected = Fault::OF_SCENARIOS.into_iter().all(|fault| limits.without.has(fault));
    let has_uploads = (is_selected || !has_scenario && SeededRng::new(seed, 51).permille(UPLOADS_PERMILLE))
        && !limits.without.has(Fault::InterruptedUploads);
    if nodes < 3 || !(has_faults || has_uploads) {
        return None;
    }
    let nodes = if has_uploads { 3 } else { nodes };
    let runtime = Builder::new_current_thread().enable_time().start_paused(true).build();
    let runtime = runtime.expect("a runtime without I/O needs no resources");
    // Without a subscriber on this thread, `tracing` may disable the events that another thread's run checks.
    let _subscriber = tracing::subscriber::set_default(AlarmChecker);
    let (record, end) = runtime.block_on(simulation::run(seed, async {
        let record = Rc::new(RefCell::new(Record::new(rng, lines, now)));
        record.borrow_mut().say(format_args!("a scenario begins, with a new cluster of {nodes} nodes"));
        let mut cluster = Cluster::new(nodes, &record);
        if has_uploads {
            uploads::play(&mut cluster).await;
        } else {
            play(&mut cluster, drawn, limits.without).await;
        }
        drop(cluster);
        let end = record.borrow().now();
        (record, end)
    }));
    Some((Rc::into_inner(record).expect("all tasks have ended").into_inner(), end))
}

async fn play(cluster: &mut Cluster, drawn: Faults, without: Faults) -> Option<()> {
    cluster.heal().await?;
    sleep(cluster.millis(1_000, 6_000)).await;
    if drawn.has(Fault::LostBlocks) {
        faults::lose_blocks(cluster, without).await?;
    }
    if drawn.has(Fault::Clone) {
        faults::start_clone(cluster).await?;
    }
    if drawn.has(Fault::OldMajority) {
        faults::return_old_majority(cluster).await?;
    }
    Some(())
}

const SCENARIO_PERMILLE: u64 = 250;

/// Among the runs without another scenario.
const UPLOADS_PERMILLE: u64 = 20;
