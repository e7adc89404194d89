//! Watches the catalog of a running node: scans it for damage, and finishes a rebuild once the node has caught up.

use core::time::Duration;
use std::fs;
use std::path::PathBuf;
use std::sync::Arc;

use blockraft_catalog::Table;
use blockraft_node::{Consistency, Node};
use blockraft_table::KeyRange;
use blockraft_table_rocksdb::DatabaseHealth;
use tokio::task::spawn_blocking;
use tokio::time::{sleep, timeout};
use tracing::{error, info, warn};

use crate::file_access::is_absent;
use crate::rebuild::{membership_file, permit, previous_stores, replacement};
use crate::repair_advice;

/// Waits for any catalog rebuild to finish and cleans up after it, then keeps the file `membership` up to date. The
/// file isn't written earlier, because a rebuild replays old configurations.
pub(crate) async fn follow(node: Node, directory: PathBuf) {
    let aside = previous_stores::aside(&directory);
    if !is_absent(&aside) {
        while timeout(WAIT_TIMEOUT, caught_up(&node)).await.is_err() {
            if node.status().leader().is_none() {
                warn!(advice = NO_LEADER, "catalog_rebuild_waits_for_leader");
            }
        }
        permit::release(&node).await;
        // Now that the catalog is rebuilt, search it for blocks whose local copy is lost. The search at startup saw a
        // nearly empty catalog.
        node.note_lost_copies();
        let _repeated_after_the_next_start = spawn_blocking(move || fs::remove_dir_all(aside)).await;
        info!("catalog_rebuilt");
    }
    membership_file::keep(&node, directory).await;
}

async fn caught_up(node: &Node) {
    while node.status().driver.core.lost_tail.is_some() || node.count(Consistency::Linearizable).await.is_err() {
        sleep(PAUSE).await;
    }
}

/// Reads the entire catalog table now and after each `period`, so that the table detects and reports any damage. Never
/// returns.
pub(crate) async fn scan(table: Arc<dyn Table>, period: Duration) {
    let mut first = Vec::new();
    loop {
        let table = Arc::clone(&table);
        let from = first.clone();
        let page = spawn_blocking(move || table.view().scan(KeyRange { first: &from, end: END }, PAGE)).await;
        let Ok(Ok(page)) = page else {
            sleep(WAIT_TIMEOUT).await;
            continue;
        };
        first = page.get(PAGE - 1).map_or_else(Vec::new, |(last, _)| [last.as_slice(), &[0]].concat());
        drop(page);
        sleep(if first.is_empty() { period } else { PAUSE }).await;
    }
}

/// Resolves once the catalog is damaged and the cluster can do without this node. Until then, the intact part is
/// served.
pub(crate) async fn rebuild_is_due(node: &Node, health: &DatabaseHealth) {
    while !health.is_damaged() {
        sleep(LOOK_INTERVAL).await;
    }
    error!(advice = repair_advice::CATALOG, "catalog_damaged");
    // Access the marker file on a blocking thread: the disk may hang, and this future runs in the same task as the
    // shutdown.
    let marker = health.marker().to_owned();
    let is_requested = spawn_blocking(move || {
        let is_requested = fs::read(&marker).is_ok_and(|marker| marker == replacement::REQUESTED);
        if !is_requested {
            let _or_it_counts_as_a_request = fs::write(&marker, replacement::POSTPONED);
        }
        is_requested
    });
    if matches!(is_requested.await, Ok(true)) {
        sleep(REQUEST_DELAY).await;
    }
    let mut permit = core::pin::pin!(permit::take(node));
    while timeout(WAIT_TIMEOUT, &mut permit).await.is_err() {
        warn!(advice = NO_PERMIT, "catalog_rebuild_waits_for_turn");
    }
    demand_rebuild(health);
}

/// Writes the marker file that makes the next start rebuild the catalog at once.
pub(crate) fn demand_rebuild(health: &DatabaseHealth) {
    let _or_the_damage_is_found_again = fs::write(health.marker(), replacement::DUE);
}

const NO_PERMIT: &str = "members rebuild one at a time, while all run and the cluster takes writes: start or remove members that \
are down. If the other voters are a healthy majority, you can also replace this member: see `blockraft members --help`";

const NO_LEADER: &str = "start the other members; if healthy members are a minority, run `blockraft recover` on one of \
them; if all are rebuilding, `recover` falls back to the saved files; if those are damaged, see `blockraft backup restore --help`";

/// A key that sorts after all keys of a catalog.
const END: &[u8] = &[u8::MAX; 8];
/// How long a requested rebuild waits after the start. A rolling restart stops the next member as soon as this one is
/// ready, so this one must not stop again at that moment.
const REQUEST_DELAY: Duration = Duration::from_secs(5);
const PAGE: usize = 256;
const PAUSE: Duration = Duration::from_millis(50);
const LOOK_INTERVAL: Duration = Duration::from_millis(500);
const WAIT_TIMEOUT: Duration = Duration::from_secs(30);
