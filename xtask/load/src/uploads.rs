//! Uploads new small files to the RPC of a node or of Kubo, as fast as possible.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use anyhow::Result;
use blockraft_history::material;
use blockraft_history::report::Event;
use futures::future::try_join_all;

use crate::http_client::HttpClient;
use crate::measure::LoadOptions;

/// Calls `command` with one file per request, and reports the throughput.
///
/// # Errors
/// An upload failed.
pub async fn run(api: SocketAddr, command: &str, options: LoadOptions) -> Result<()> {
    let rpc = HttpClient::new(api);
    let count = AtomicU64::new(0);
    let begun = Instant::now();
    let count_max = options.bytes_max / options.block_bytes.max(1) as u64;
    let client = async |_| {
        while begun.elapsed() < options.time && count.load(Ordering::Relaxed) < count_max {
            let number = count.fetch_add(1, Ordering::Relaxed);
            rpc.upload(command, &material::content(options.seed, number, options.block_bytes)).await?;
        }
        anyhow::Ok(())
    };
    try_join_all((0..options.clients).map(client)).await?;
    let value = count.into_inner() as f64 / begun.elapsed().as_secs_f64();
    Event::Measured { name: "throughput".to_owned(), value, unit: "files/s".to_owned() }.tell();
    Ok(())
}
