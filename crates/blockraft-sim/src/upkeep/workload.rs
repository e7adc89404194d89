//! Starts GC and the clients at a node, and drives its wall clock and the cluster's upgrade.

use core::time::Duration;
use std::sync::Arc;

use blockraft_node::{CollectionMode, CollectionPolicy};
use parking_lot::Mutex;
use tokio::time::sleep;

use crate::chance::Chance;
use crate::real::host::Host;
use crate::upkeep::client::Client;
use crate::upkeep::clocks::WallClocks;
use crate::upkeep::{alarm, folders, settings, tenant, user};

pub(crate) fn start(host: &Host) -> Option<()> {
    let Host { boot, node, process, rows } = host.clone();
    let (seed, library, clocks, corrupts) = boot.stage(|stage| {
        let upkeep = stage.upkeep.as_ref().filter(|_| stage.forked() != Some(boot.place))?;
        Some((upkeep.seed, upkeep.library.clone(), upkeep.clocks, upkeep.has_alarms && stage.bucket.is_none()))
    })??;
    let (mode, grace) = (CollectionMode::Continuous, Duration::from_secs(1 + seed % 4));
    node.set_collection_policy(CollectionPolicy { mode, grace, blocks_per_second: user::COLLECTED_MAX });
    let chance = Arc::new(Mutex::new(Chance::new(seed + boot.number, boot.place as u64)));
    let client = Client { boot, node, rows, library, chance, author: None };
    process.spawn(upgrade(client.clone()));
    process.spawn(user::serve(client.clone()));
    process.spawn(folders::serve(client.clone()));
    process.spawn(alarm::serve(client.clone(), corrupts));
    process.spawn(set_clock(host.clone(), clocks?));
    process.spawn(tenant::serve(client.clone(), clocks?));
    process.spawn(settings::obey(client.clone()));
    process.spawn(settings::serve(client));
    Some(())
}

/// Lets the nodes announce the newest wire version. The leader then raises the cluster version.
async fn upgrade(client: Client) -> Option<()> {
    let (raise_at, is_crowded) =
        client.boot.stage(|stage| stage.upkeep.as_ref().map(|it| (it.raise_at, it.is_crowded)))??;
    while client.boot.stage(|stage| stage.now < raise_at)? || !client.node.is_leader() {
        sleep(PERIOD).await;
    }
    if is_crowded {
        tenant::add_crowd(&client).await;
    }
    client.boot.stage(|stage| stage.upkeep.iter_mut().for_each(|upkeep| upkeep.is_upgraded = true));
    while is_crowded && tenant::remove_crowd(&client).await.is_none() {
        sleep(PERIOD).await;
    }
    Some(())
}

async fn set_clock(host: Host, clocks: WallClocks) {
    while let Some(now) = host.boot.stage(|stage| stage.now) {
        host.process.set_wall_clock(Duration::from_millis(clocks.of(host.boot.place, now)));
        sleep(PERIOD).await;
    }
}

const PERIOD: Duration = Duration::from_secs(1);
