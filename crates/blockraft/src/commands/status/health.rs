//! The health of a member in words and in JSON.

use blockraft_client::status::furthest;
use blockraft_client::{NodeHealth, StoreHealth};
use blockraft_types::NodeId;
use serde_json::{Value, json};

use crate::commands::status::asked::{Asked, Healths, group, of_node};
use crate::size;

/// The disk, the copies and the catch-up of one member.
#[derive(Debug)]
pub(crate) struct Condition {
    pub(crate) health: Option<NodeHealth>,
    /// The blocks that a member far behind has, and the blocks of the cluster.
    catch_up: Option<(u64, u64)>,
}

impl Condition {
    pub(crate) fn of(node: NodeId, nodes: &[Asked], healths: &Healths) -> Self {
        let health = healths.get(&node).and_then(|health| health.as_ref().ok()).copied();
        let catch_up = of_node(nodes, node).zip(furthest(nodes).and_then(group)).and_then(|(own, ahead)| {
            let entries = ahead.last_applied.index.0.saturating_sub(own.last_applied.index.0);
            let bytes = ahead.block_bytes.saturating_sub(own.block_bytes);
            let blocks = ahead.blocks.saturating_sub(own.blocks);
            let is_far = FAR_ENTRIES < entries || (0 < entries && (FAR_BYTES < bytes || FAR_BLOCKS < blocks));
            let done = health.and_then(|health| health.snapshot_blocks).or(is_far.then_some(own.blocks))?;
            Some((done.min(ahead.blocks), ahead.blocks))
        });
        Self { health, catch_up }
    }

    /// Why the cluster can't rely on the member.
    pub(crate) fn troubles(&self) -> Vec<String> {
        let catch_up = self.catch_up.map(|(done, all)| format!("it is catching up: {done} of {all} blocks"));
        let health = self.health.as_ref();
        [health.and_then(store_trouble), health.and_then(copies_trouble), catch_up].into_iter().flatten().collect()
    }

    pub(super) fn add_to(&self, object: &mut Value) {
        object["catch_up"] = json!(self.catch_up.map(|(done, all)| json!({ "blocks": done, "of": all })));
        object["health"] = json!(self.health.map(|health| json!({
            "store": health.store.as_str(),
            "free_bytes": health.free_bytes,
            "damaged": health.damaged,
            "repaired": health.repaired,
            "unrepairable": health.unrepairable,
            "lacks_copies": health.lacks_copies,
            "last_scrub": health.last_scrub,
            "scrub_blocks": health.scrub_blocks,
        })));
    }
}

pub(crate) fn store_trouble(health: &NodeHealth) -> Option<String> {
    Some(match (health.store, health.free_bytes) {
        (StoreHealth::Working, _) => return None,
        (StoreHealth::Full, Some(free)) => format!("its disk is full ({} free, reserve included)", size::human(free)),
        (StoreHealth::Full, None) => "its disk is full".to_owned(),
        (StoreHealth::Stalled, _) => "its disk doesn't finish its writes".to_owned(),
        _ => "its block store takes no writes; check the disk, then restart the node".to_owned(),
    })
}

fn copies_trouble(health: &NodeHealth) -> Option<String> {
    match health.unrepairable {
        0 => health.lacks_copies.then(|| "it is repairing damaged or missing copies".to_owned()),
        blocks => Some(format!("it gets no good copy of {blocks} of its blocks; see `blockraft scrub`")),
    }
}

/// A smaller lag is usual under load.
const FAR_ENTRIES: u64 = 1_000;
const FAR_BLOCKS: u64 = 10_000;
const FAR_BYTES: u64 = 64 << 20;
