//! A member's process. It responds to each line of its input, and shuts down at the end of it.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{env, io};

use anyhow::{Context, Error, Result};
use blockraft::blobs::Blobs;
use blockraft::blocks::segment::{Options, SegmentStore};
use blockraft::blocks::{BlockStore, ByMultihash, CidStore};
use blockraft::quic::Quic;
use blockraft::{DurableMember, NodeId};
use clap::Args;
use serde::{Deserialize, Serialize};
use tracing_subscriber::filter::LevelFilter;

use crate::inputs::{Inputs, raw_cid};
use crate::logic::Logic;
use crate::work::{Worker, parts};

#[derive(Args)]
pub(crate) struct MemberOptions {
    id: u64,
    members: String,
    /// A [`Start`], as JSON.
    start: String,
    directory: PathBuf,
}

#[derive(Serialize, Deserialize)]
pub(crate) enum Start {
    Create,
    /// With so many blocks in its store, for an adoption.
    CreateWithBlocks {
        blocks: u64,
    },
    Restore {
        backup: PathBuf,
    },
    Join,
    Open,
}

#[tokio::main]
pub(crate) async fn serve(options: MemberOptions, seed: u64) -> Result<()> {
    tracing_subscriber::fmt().with_max_level(LevelFilter::WARN).with_writer(io::stderr).init();
    let MemberOptions { id, members, start, directory } = options;
    let id = NodeId(id);
    let inputs = Inputs { seed };
    let quic = Quic::from_secret(env::var("SECRET").context("set SECRET to the group's secret")?)?;
    let member = DurableMember::new(&directory, quic).with_state::<Logic>();
    let node = match serde_json::from_str(&start)? {
        Start::Create => member.create(id, members).await?,
        Start::CreateWithBlocks { blocks } => {
            fill_store(&directory.join("store"), inputs, blocks).await?;
            member.create(id, members).await?
        }
        Start::Restore { backup } => member.configure(|it| it.bootstrap_from(backup)).create(id, members).await?,
        Start::Join => member.join(id, members).await?,
        Start::Open => member.open().await?,
    };
    let worker = Worker { id, blobs: Blobs::new(&node), node, inputs };
    // This blocks only the main thread, which runs no other task.
    for line in io::stdin().lines() {
        let time = worker.execute(serde_json::from_str(&line?)?).await?;
        println!("{}", serde_json::to_string(&time)?);
    }
    worker.node.shutdown().await;
    Ok(())
}

async fn fill_store(path: &Path, inputs: Inputs, blocks: u64) -> Result<()> {
    let segments = Arc::new(SegmentStore::open(path, Options::default())?);
    let store = ByMultihash::new(segments.clone());
    for numbers in parts(blocks, BATCH_BLOCKS) {
        let batch = numbers.map(|number| inputs.mixed_block(number)).map(|bytes| (raw_cid(&bytes), bytes));
        store.put_many(&Vec::from_iter(batch)).await.map_err(Error::from_boxed)?;
    }
    Ok(segments.close().await?)
}

const BATCH_BLOCKS: u64 = 1_000;
