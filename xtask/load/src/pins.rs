//! Sets many pins, and times look-ups among the pins over HTTP.

use std::net::SocketAddr;
use std::time::Instant;

use anyhow::Result;
use blockraft_blocks::Codec;
use blockraft_client::{Client, ClientConfig, OnUnknown};
use blockraft_history::material;
use blockraft_history::report::Event;
use futures::{StreamExt, TryStreamExt, stream};

use crate::http_client::HttpClient;

/// The pins to set, and the look-ups.
#[derive(Clone, Debug, clap::Args)]
pub struct PinOptions {
    /// The number of pins that earlier runs have set
    #[arg(long, default_value_t = 0)]
    pub from: u64,
    /// The number of pins afterwards
    #[arg(long)]
    pub to: u64,
    /// The `http_api` of a node
    #[arg(long)]
    pub api: SocketAddr,
    /// The CID of a pinned root
    #[arg(long)]
    pub root: String,
    /// The CID of a block below a pinned root
    #[arg(long)]
    pub leaf: String,
}

/// Puts and pins tiny blocks, and then reports the time of every look-up.
///
/// # Errors
/// A put, a pin or a look-up failed.
pub async fn run(config: ClientConfig, options: PinOptions) -> Result<()> {
    let PinOptions { from, to, api, root, leaf } = options;
    let client = Client::connect(config).await?;
    for first in (from..to).step_by(PAGE) {
        let blocks: Vec<_> = (first..to).take(PAGE).map(|number| material::block(0, number, 16)).collect();
        let cids: Vec<_> = blocks.iter().map(|block| block.cid(Codec::RAW)).collect();
        for outcome in client.put_many(blocks, OnUnknown::Resolve).await {
            outcome?;
        }
        let (set, options) = (client.pin_set(), blockraft_client::PinOptions::default());
        let pins: Vec<_> = cids.iter().map(|cid| set.add(cid, &options)).collect();
        stream::iter(pins).buffer_unordered(PINS_AT_ONCE).try_collect::<Vec<_>>().await?;
    }
    client.close().await;
    let rpc = HttpClient::new(api);
    for (name, query, lines) in [
        ("root", format!("arg={root}"), 1),
        ("leaf", format!("arg={leaf}"), 1),
        ("page", "type=recursive".to_owned(), PAGE.min(usize::try_from(to)?)),
    ] {
        for _ in 0..LOOK_UPS {
            let begun = Instant::now();
            rpc.lines(&format!("pin/ls?stream=true&{query}"), lines).await?;
            let value = begun.elapsed().as_secs_f64() * 1e3;
            Event::Measured { name: name.to_owned(), value, unit: "ms".to_owned() }.tell();
        }
    }
    Ok(())
}

const PAGE: usize = 1_000;
const PINS_AT_ONCE: usize = 64;
const LOOK_UPS: u32 = 21;
