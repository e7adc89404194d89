//! A key-value map with built-in clients, which `cargo xtask bench --only raft-node` compares with etcd.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::Result;
use blockraft_raft::{App, RaftNode, Snapshot, SnapshotReader};
use tokio::task::JoinSet;

use crate::raft;

#[derive(Default)]
pub(crate) struct KeyValue(BTreeMap<String, Arc<str>>);

impl App for KeyValue {
    type Command = (String, String);
    type Reply = ();

    fn apply(&mut self, (key, value): Self::Command) {
        self.0.insert(key, value.into());
    }

    fn snapshot(&self) -> Snapshot {
        Snapshot::of_items(self.0.clone().into_iter().map(|(key, value)| (key, value.to_string())))
    }

    fn restore(&mut self, snapshot: SnapshotReader<'_>) -> io::Result<()> {
        self.0.clear();
        snapshot.items().try_for_each(|pair| pair.map(|pair| self.apply(pair)))
    }
}

pub(crate) async fn respond(node: &RaftNode<KeyValue>, request: &str) -> Result<String> {
    match Vec::from_iter(request.split(' '))[..] {
        ["count"] => Ok(node.read(|map| map.0.len()).await?.to_string()),
        ["load", clients, value_bytes, seconds] => {
            let value = "x".repeat(value_bytes.parse()?);
            let begun = Instant::now();
            let end = begun + Duration::from_secs(seconds.parse::<u32>()?.into());
            let clients: JoinSet<_> =
                (0..clients.parse::<u32>()?).map(|_| write_until(node.clone(), value.clone(), end)).collect();
            let writes = clients.join_all().await.into_iter().sum::<Result<u32>>()?;
            Ok(format!("{writes} {}", f64::from(writes) / begun.elapsed().as_secs_f64()))
        }
        _ => raft::operate(node, request).await,
    }
}

/// Writes new keys in random order, one at a time, and returns their number. A key is as long as a block's multihash.
async fn write_until(node: RaftNode<KeyValue>, value: String, end: Instant) -> Result<u32> {
    let mut writes = 0;
    while Instant::now() < end {
        let key = format!("{:034x}", rand::random::<u128>());
        node.append_entry((key, value.clone())).await?;
        writes += 1;
    }
    Ok(writes)
}
