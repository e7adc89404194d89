//! Puts with exact latencies, and the number of blocks that the cluster removes meanwhile.

use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use blockraft_client::{Client, ClientConfig};
use blockraft_history::material;
use blockraft_history::report::Event;
use futures::{StreamExt, TryStreamExt, stream};

use crate::measure::LoadOptions;

/// Puts blocks, which must be new to the cluster, and reports the 99th percentile and the removed blocks.
///
/// Blocks are counted directly before and after the puts: a collector that works only in an idle cluster must not pass
/// for a cheap collector.
///
/// # Errors
/// A put failed, or no node tells a status.
pub async fn run(config: ClientConfig, options: LoadOptions) -> Result<()> {
    let client = &Client::connect(config).await?;
    let before = stored(client).await?;
    let begun = Instant::now();
    let numbers = 0..options.bytes_max / (options.block_bytes as u64).max(1);
    let puts = numbers.take_while(|_| begun.elapsed() < options.time).map(|number| async move {
        let block = material::block(options.seed, number, options.block_bytes);
        let invoked = Instant::now();
        client.put(block).await.map(|_| invoked.elapsed())
    });
    let mut took: Vec<Duration> =
        stream::iter(puts).buffer_unordered(options.clients.max(1) as usize).try_collect().await?;
    let removed = (before + took.len() as u64).saturating_sub(stored(client).await?);
    client.close().await;
    took.sort_unstable();
    let slow = took.get(took.len() * 99 / 100).context("no block was put")?;
    for (name, value, unit) in
        [("latency of 99 %", slow.as_secs_f64() * 1e3, "ms"), ("removed blocks", removed as f64, "blocks")]
    {
        Event::Measured { name: name.to_owned(), value, unit: unit.to_owned() }.tell();
    }
    Ok(())
}

/// The number of blocks at the most advanced node.
async fn stored(client: &Client) -> Result<u64> {
    let groups = client.status_all().await.into_iter().filter_map(|(_, said)| said.ok()?.groups.into_iter().next());
    let group = groups.max_by_key(|group| group.last_applied.index.0).context("no node tells a status")?;
    Ok(group.blocks)
}
