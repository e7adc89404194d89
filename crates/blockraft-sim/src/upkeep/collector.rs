//! A continuous collection of the users' blocks behind production's guard, and the judge of that guard.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};

use blockraft_blocks::Multihash;
use blockraft_blocks::store::LIST_LIMIT_MAX;
use blockraft_catalog::{GraphCommand, Names, PinId, PinPhase, Row};
use blockraft_keeper::{Guard, Host, Replica};
use blockraft_types::LogIndex;

use crate::call::Call;
use crate::law::{Law, demand};
use crate::marks::Mark;
use crate::upkeep::host::KeeperHost;

/// Collects the blocks that are older than a round. Never ends.
pub(crate) async fn collect(host: KeeperHost) {
    loop {
        let (guard, end) = (Guard::default(), host.now() + GUARD_LIFE);
        while host.now() < end {
            let before = host.rows().state().position.index.next();
            host.sleep(ROUND).await;
            round(&host, &guard, before, end).await;
        }
    }
}

async fn round(host: &KeeperHost, guard: &Guard, before: LogIndex, end: Duration) -> Option<()> {
    let (mut garbage, needed) = (garbage(host, before)?, needs(host));
    let found = garbage.len();
    if guard.spare(host, &mut garbage).await.ok()?.is_some() {
        host.meet(Mark::CollectionPaused);
        return None;
    }
    if garbage.len() < found {
        host.meet(Mark::SparedForPin);
    }
    if garbage.is_empty() || end <= host.now() {
        return None;
    }
    for (pin, blocks) in needs(host).iter().filter(|(pin, blocks)| needed.get(pin) == Some(blocks)) {
        let lost = blocks.keys().find(|name| garbage.contains(name));
        host.node.line.tell(Call::Judge(demand(lost.is_none(), Law::CollectionSparesPins, || {
            format!("a collection takes {lost:?}, which {pin:?} has yet to hold")
        })));
    }
    let names = Names::new(garbage.into_iter().take(NAMES_MAX).collect()).ok()?;
    host.commit(GraphCommand::CollectOlder { names, before }).await.ok().map(drop)
}

fn garbage(host: &KeeperHost, before: LogIndex) -> Option<BTreeSet<Multihash>> {
    let (mut garbage, mut after) = (BTreeSet::new(), None);
    loop {
        let page = host.rows().list(after, LIST_LIMIT_MAX).ok()?.value;
        for (name, _) in page.rows.iter().filter(|(name, row)| row.created.index < before && host.library.has(name)) {
            if host.rows().bond(name).ok()?.value.is_none_or(|bond| !bond.is_held()) {
                garbage.insert(*name);
            }
        }
        after = page.next;
        if after.is_none() {
            return Some(garbage);
        }
    }
}

/// The incomplete pins whose blocks are all present, with those blocks.
fn needs(host: &KeeperHost) -> BTreeMap<PinId, BTreeMap<Multihash, Row>> {
    let rows = |root| host.library.graph(root).into_iter().map(|vertex| Some((vertex.multihash, host.row(vertex)?)));
    let filling = host.pins().into_iter().filter(|(_, pin)| pin.phase == PinPhase::Filling);
    filling.filter_map(|(id, pin)| Some((id, rows(pin.root).collect::<Option<_>>()?))).collect()
}

const ROUND: Duration = Duration::from_secs(3);

/// Shorter than the standstill after which a guard may give a pin up.
const GUARD_LIFE: Duration = Duration::from_secs(100);

/// The blocks of one command: few, since worlds have small bounds for entries.
const NAMES_MAX: usize = 6;
