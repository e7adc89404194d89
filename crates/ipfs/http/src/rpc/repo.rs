//! The store of the cluster as a whole: `repo/stat`, `repo/gc` and `repo/verify`.

use axum::response::Response;
use blockraft_blocks::{Cid, Codec};
use blockraft_node::{Consistency, GcPageError, PinError, ReadError};
use serde_json::json;

use crate::rpc::call::{RpcCall, json};
use crate::rpc::error::RpcError;
use crate::rpc::output::StreamFormat;

/// Handles `repo/stat`. An owner gets its own usage, its quota, and the number of its pins.
pub(crate) async fn stat(call: RpcCall) -> Result<Response, RpcError> {
    let (bytes, quota, objects) = if let Some(owner) = call.caller.owner() {
        let record = call.node().owner(owner, Consistency::default()).await?.value.ok_or(PinError::OwnerAbsent)?;
        (record.usage.bytes(), record.quota, record.usage.pins)
    } else {
        let count = call.node().count(Consistency::default()).await?.value;
        (count.bytes, None, count.blocks)
    };
    Ok(json(&json!({
        "RepoSize": bytes,
        // `u64::MAX` is Kubo's value for "no limit".
        "StorageMax": quota.unwrap_or(u64::MAX),
        "NumObjects": objects,
        "RepoPath": "",
        "Version": "fs-repo@16",
    })))
}

/// Removes all blocks without a pin, for the whole cluster. An owner removes only its own uploads.
pub(crate) async fn gc(call: RpcCall) -> Result<Response, RpcError> {
    let text = call.cid_text()?;
    let node = call.node().clone();
    let record = call.record.clone();
    let quiet = call.query.flag("silent", false)?;
    let owner = call.caller.owner().cloned();
    call.stream(StreamFormat::Lines, |output| async move {
        let mut after = None;
        let mut spared = 0;
        let mut blocks = 0;
        loop {
            let swept = match &owner {
                Some(owner) => node.sweep_uploads_of(owner, after).await,
                None => node.sweep(after, PAGE).await.map(|swept| swept.value),
            };
            let (sweep, removed) = match swept {
                // An incomplete pin is blocking GC. Explain which one only to callers without an owner, because the pin
                // may belong to another owner.
                Err(error @ GcPageError::Pinning) if owner.is_none() => {
                    let advice = node.gc_pause().await.unwrap_or_else(|| "ask again".to_owned());
                    return Err(RpcError::new(format!("{error}; {advice}")));
                }
                swept => swept?,
            };
            blocks += sweep.blocks;
            record.about(|| [format!("{blocks} blocks")]);
            for multihash in removed.into_iter().filter(|_| !quiet) {
                output.line(&json!({ "Key": { "/": text.text(&Cid::v1(Codec::RAW, multihash)) } })).await?;
            }
            (after, spared) = (sweep.next, spared + sweep.spared_blocks);
            if after.is_none() {
                if spared > 0 {
                    // Log the number of uploaded blocks that GC spared, instead of sending it: Kubo's clients read any
                    // further line as a removed block or an error.
                    tracing::info!(blocks = spared, "collection_spared_uploads");
                }
                return Ok(());
            }
        }
    })
    .await
}

/// Runs a scrub pass, which also repairs damaged copies from other members.
pub(crate) async fn verify(call: RpcCall) -> Result<Response, RpcError> {
    let node = call.node().clone();
    call.stream(StreamFormat::Lines, |output| async move {
        let mut run = node.scrub_now();
        let mut done = 0_u64;
        let mut damaged = 0_u64;
        while let Some(step) = run.step().await? {
            done += step.checked;
            for multihash in step.unrepairable {
                damaged += 1;
                let cid = Cid::v1(Codec::RAW, multihash);
                let failure = RpcError::from(ReadError::NoCopy { multihash });
                let message = format!("block {cid} was corrupt ({})", failure.message());
                output.line(&json!({ "Msg": message, "Progress": 0 })).await?;
            }
            output.line(&json!({ "Msg": "", "Progress": done })).await?;
        }
        if damaged != 0 {
            return Err(RpcError::new(format!("verify complete, {damaged} blocks were corrupt")));
        }
        let message = match node.bucket_status().cold_blocks {
            0 => "verify complete, all blocks validated.".to_owned(),
            cold => format!("verify complete, all blocks validated. {cold} copies in the bucket were not read."),
        };
        output.line(&json!({ "Msg": message, "Progress": 0 })).await
    })
    .await
}

/// The number of blocks in one catalog read.
const PAGE: usize = 1_000;
