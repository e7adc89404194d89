//! Starts GC and the clients at a node, and drives its wall clock.

use core::time::Duration;
use std::sync::Arc;

use blockraft_node::{GcMode, GcPolicy};
use parking_lot::Mutex;
use tokio::time::sleep;

use crate::real::host::Host;
use crate::rng::SeededRng;
use crate::upkeep::client::Client;
use crate::upkeep::clocks::WallClocks;
use crate::upkeep::{alarm, mfs, settings, tenant, user};

pub(crate) fn start(host: &Host) -> Option<()> {
    let Host { boot, node, process, rows } = host.clone();
    let (seed, library, clocks, corrupts) = boot.env(|env| {
        let upkeep = env.upkeep.as_ref().filter(|_| env.forked() != Some(boot.node_index))?;
        Some((upkeep.seed, upkeep.library.clone(), upkeep.clocks, upkeep.has_alarms && env.bucket.is_none()))
    })??;
    let mode = GcMode::Continuous;
    let grace = Duration::from_secs(1 + seed % 4);
    node.set_gc_policy(GcPolicy { mode, grace, blocks_per_second: user::COLLECTED_MAX });
    let rng = Arc::new(Mutex::new(SeededRng::new(seed + boot.number, boot.node_index as u64)));
    let client = Client { boot, node, rows, library, rng, author: None };
    process.spawn(user::serve(client.clone()));
    process.spawn(mfs::serve(client.clone()));
    process.spawn(alarm::serve(client.clone(), corrupts));
    process.spawn(set_clock(host.clone(), clocks?));
    process.spawn(tenant::serve(client.clone(), clocks?));
    process.spawn(settings::obey(client.clone()));
    process.spawn(settings::serve(client));
    Some(())
}

async fn set_clock(host: Host, clocks: WallClocks) {
    while let Some(now) = host.boot.env(|env| env.now) {
        host.process.set_wall_clock(Duration::from_millis(clocks.of(host.boot.node_index, now)));
        sleep(PERIOD).await;
    }
}

const PERIOD: Duration = Duration::from_secs(1);
