//! `blockraft bench`.

mod bottleneck;
mod load;

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use blockraft_blocks::Multihash;
use blockraft_client::status::furthest;
use blockraft_client::{Client, PutStageDurations, PutStageLatencies};
use blockraft_types::NodeId;
use clap::Args;
use futures::future::join_all;
use serde_json::json;

use crate::connection::ConnectionArguments;
use crate::exit::{CliExitCode, CommandError};
use crate::output::Output;
use crate::size;
use crate::stage_times::{self, ms};
use crate::value_parsers;

use self::bottleneck::{NodeTimes, bottleneck};
use self::load::{BenchLoad, BenchOperation, BenchResult};

/// Measure how fast the cluster puts and gets blocks, and name the bottleneck.
///
/// Puts random blocks, gets them back, and deletes them again.
#[derive(Debug, Args)]
#[command(after_help = AFTER_HELP)]
pub(crate) struct BenchArguments {
    /// The number of concurrent puts or gets
    #[arg(long, default_value_t = 16, value_parser = clap::value_parser!(u16).range(1..=1_024))]
    clients: u16,
    /// The block size, from 32 bytes to 2 MiB
    #[arg(long, value_name = "SIZE", default_value = "256KiB", value_parser = parse_block_size)]
    size: usize,
    /// The duration in seconds of each phase: first puts, then gets
    #[arg(long, default_value_t = 5, value_parser = value_parsers::seconds(1..=3_600))]
    seconds: u64,
    /// The maximum amount of data to write. Every node stores it until the benchmark finishes
    #[arg(long, value_name = "SIZE", default_value = "1GiB", value_parser = size::parse)]
    bytes_max: u64,
    #[command(flatten)]
    connection: ConnectionArguments,
}

pub(crate) async fn run(arguments: BenchArguments, output: &mut Output) -> Result<CliExitCode, CommandError> {
    let clients = connect(&arguments.connection).await?;
    let nodes: Vec<NodeId> = clients.iter().flat_map(Client::members).map(|member| member.node).collect();
    let nodes: Vec<NodeId> = BTreeSet::from_iter(nodes).into_iter().collect();
    let is_over = Arc::new(AtomicBool::new(false));
    let interrupted = Arc::clone(&is_over);
    let watching = tokio::spawn(async move {
        if tokio::signal::ctrl_c().await.is_ok() {
            interrupted.store(true, Ordering::Relaxed);
        }
    });
    let load = BenchLoad {
        clients,
        tasks: arguments.clients.into(),
        block_bytes: arguments.size,
        blocks_max: (arguments.bytes_max / arguments.size as u64).clamp(1, BLOCKS_MAX),
        time: Duration::from_secs(arguments.seconds),
        is_over,
    };
    let before = put_times(&load.clients, &nodes).await;
    let (put, names) = load.put().await;
    let after = put_times(&load.clients, &nodes).await;
    let leader = leader(&load.clients).await;
    let got = load.get(&names).await;
    let left = delete(&load.clients, &names).await;
    watching.abort();

    print(&put, output)?;
    print(&got, output)?;
    let stages = since(&before, &after);
    print_stages(&stages, output)?;
    if let Some(limit) = bottleneck(put.times.quantile(0.5), leader, &stages) {
        output.line(format_args!("Most of a put's time goes to {limit}."), || json!({ "limit": limit.to_string() }))?;
    }
    if left > 0 {
        output.complain(format_args!("{left} of the blocks that were put could not be deleted again"));
    }
    join_all(load.clients.iter().map(Client::close)).await;
    Ok(if left > 0 || put.failed + got.failed > 0 { CliExitCode::Failed } else { CliExitCode::Done })
}

/// Connects one client per reachable member, to spread the load as many clients would that each pick a random member.
/// The first client may still send its small puts to the leader.
///
/// If the user named a node, connects a single client.
async fn connect(connection: &ConnectionArguments) -> Result<Vec<Client>, CommandError> {
    let first = connection.connect().await?;
    if connection.names_a_node() {
        return Ok(vec![first]);
    }
    let members = first.members();
    let others = members.iter().filter(|member| first.certificate_of(member.node).is_none());
    let others = join_all(others.map(|member| connection.connect_first_to(member.node))).await;
    Ok([first].into_iter().chain(others.into_iter().flatten()).collect())
}

async fn leader(clients: &[Client]) -> Option<NodeId> {
    let statuses = clients.first()?.status_all().await;
    furthest(&statuses)?.groups.first()?.leader
}

async fn put_times(clients: &[Client], nodes: &[NodeId]) -> BTreeMap<NodeId, PutStageLatencies> {
    let Some(client) = clients.first() else { return BTreeMap::new() };
    let asking = nodes.iter().map(|node| async { (*node, client.put_times_of(*node).await) });
    let responses = join_all(asking).await.into_iter();
    responses.filter_map(|(node, times)| Some((node, times.ok()??))).collect()
}

/// Computes each node's latency histograms per put stage for the interval between two reports. Nodes missing from
/// either report are left out.
fn since(
    before: &BTreeMap<NodeId, PutStageLatencies>,
    after: &BTreeMap<NodeId, PutStageLatencies>,
) -> BTreeMap<NodeId, NodeTimes> {
    let of_node = |(node, now): (&NodeId, &PutStageLatencies)| {
        let earlier = &before.get(node)?.stages;
        let since = |now: &PutStageDurations| {
            let earlier = earlier.iter().find(|earlier| earlier.stage == now.stage)?;
            Some((now.stage.clone(), now.times.since(&earlier.times)))
        };
        Some((*node, now.stages.iter().filter_map(since).filter(|(_, times)| times.count() > 0).collect()))
    };
    after.iter().filter_map(of_node).collect()
}

/// Deletes the blocks that were put, and returns how many couldn't be deleted.
async fn delete(clients: &[Client], names: &[Multihash]) -> usize {
    let Some(client) = clients.first() else { return names.len() };
    let mut left = 0;
    for names in names.chunks(DELETES_AT_ONCE) {
        left += client.delete_many(names).await.iter().filter(|outcome| outcome.is_err()).count();
    }
    left
}

fn print(measured: &BenchResult, output: &mut Output) -> Result<(), CommandError> {
    let name = match measured.operation {
        BenchOperation::Put => "put",
        BenchOperation::Get => "get",
    };
    let rate = measured.rate();
    let bytes = measured.rate() * measured.block_bytes as f64;
    let [median, slowest] = [0.5, 0.99].map(|share| ms(measured.times.quantile(share)));
    let failed = measured.failed;
    let failures = if failed == 0 { String::new() } else { format!(", {failed} failed") };
    output.line(
        format_args!(
            "{name}  {rate:.0} blocks/s, {}/s, half within {median:.1} ms, 99 % within {slowest:.1} ms{failures}",
            size::human(bytes as u64)
        ),
        || {
            json!({
                "operation": name, "blocks_per_second": rate, "bytes_per_second": bytes, "median_ms": median,
                "p99_ms": slowest, "failed": failed,
            })
        },
    )
}

fn print_stages(nodes: &BTreeMap<NodeId, NodeTimes>, output: &mut Output) -> Result<(), CommandError> {
    for (node, stages) in nodes.iter().filter(|(_, stages)| !stages.is_empty()) {
        let words = stages
            .iter()
            .map(|(stage, times)| format!("{stage} {:.1}/{:.1}", ms(times.quantile(0.5)), ms(times.quantile(0.99))));
        let words = words.collect::<Vec<_>>().join(", ");
        output.line(
            format_args!("node {node}  {words} ms"),
            || json!({ "node": node.0, "put_times": stage_times::object(stages) }),
        )?;
    }
    Ok(())
}

fn parse_block_size(text: &str) -> Result<usize, String> {
    let bytes = size::parse(text)?;
    match usize::try_from(bytes) {
        Ok(bytes) if (load::BLOCK_BYTES_MIN..=BLOCK_BYTES_MAX).contains(&bytes) => Ok(bytes),
        _ => Err("expected 32 bytes to 2 MiB, such as 1KiB or 256KiB".to_owned()),
    }
}

/// The maximum block size for the benchmark, in bytes: the largest that every cluster accepts.
const BLOCK_BYTES_MAX: usize = 2 << 20;

/// How many blocks one run puts at most.
const BLOCKS_MAX: u64 = 1_000_000;

const DELETES_AT_ONCE: usize = 4_096;

const AFTER_HELP: &str = "\
Example:
  blockraft bench --size 4KiB --clients 64

Writes random blocks, reads them back, deletes them, and prints the throughput.
For the puts that each node received, it also prints the median and 99th
percentile latency of these stages, in ms:
  hash         hashing a request's blocks, including the wait for a thread
  put          the whole put on the node, after hashing
  room         backpressure: waiting because too many puts were in progress
  copies       replicating blocks that aren't inlined in the log to a majority
  entry        committing the log entry and applying it on the node
  block_write  one synced block write on this node, for puts through any node
  log_write    one synced log write on this node, for puts through any node

The last line names the bottleneck of the median put: a stage, a node's disk, or
the client and its network. `status --json` shows the same latencies since each
node started. Ctrl-C stops the benchmark and deletes its blocks. If the process
is killed, the blocks remain.

JSON for put and for get: {\"operation\", \"blocks_per_second\", \"bytes_per_second\",
  \"median_ms\", \"p99_ms\", \"failed\"}
JSON for each node: {\"node\", \"put_times\": {STAGE: {\"count\", \"median_ms\",
  \"p99_ms\", \"histogram\": [{\"up_to_ms\", \"count\"}]}}}
JSON for the bottleneck: {\"limit\"}
Histograms omit empty bins. Each bin counts the latencies from `up_to_ms` / 1.41
to `up_to_ms`.";
