//! The store of the cluster as a whole: `repo/stat`, `repo/gc` and `repo/verify`.

use axum::response::Response;
use blockraft_blocks::{Cid, Codec, Multihash};
use blockraft_node::Consistency;
use futures::{StreamExt, stream};
use serde_json::json;

use crate::rpc::call::{Call, json};
use crate::rpc::failure::Failure;
use crate::rpc::output::Form;

pub(crate) async fn stat(call: Call) -> Result<Response, Failure> {
    let count = call.node().count(Consistency::default()).await?.value;
    Ok(json(&json!({
        "RepoSize": count.bytes,
        // Kubo's word for "no limit".
        "StorageMax": u64::MAX,
        "NumObjects": count.blocks,
        "RepoPath": "",
        "Version": "fs-repo@16",
    })))
}

/// Removes all blocks without a pin, for the whole cluster.
pub(crate) async fn gc(call: Call) -> Result<Response, Failure> {
    let (text, node) = (call.cid_text()?, call.node().clone());
    let quiet = call.query.flag("silent", false)?;
    call.stream(Form::Lines, |output| async move {
        let (mut after, mut spared) = (None, 0);
        loop {
            let (sweep, removed) = node.sweep(after, PAGE).await?.value;
            for multihash in removed.into_iter().filter(|_| !quiet) {
                output.line(&json!({ "Key": { "/": text.text(&Cid::v1(Codec::RAW, multihash)) } })).await?;
            }
            (after, spared) = (sweep.next, spared + sweep.spared_blocks);
            if after.is_none() {
                if 0 < spared {
                    // Kubo's clients take any further line for a removed block or for an error.
                    tracing::info!(blocks = spared, "collection_spared_uploads");
                }
                return Ok(());
            }
        }
    })
    .await
}

/// Reads and hashes every block. A damaged copy is mended from another member on the way.
pub(crate) async fn verify(call: Call) -> Result<Response, Failure> {
    let node = call.node().clone();
    call.stream(Form::Lines, |output| async move {
        let (mut after, mut done, mut damaged) = (None, 0_u64, 0_u64);
        loop {
            let page = node.list(after, PAGE, Consistency::default()).await?.value;
            let read = |(multihash, _): (Multihash, _)| {
                let node = &node;
                async move { (multihash, node.get(multihash, Consistency::Local).await) }
            };
            let mut reads = Box::pin(stream::iter(page.entries).map(read).buffered(SIDE_BY_SIDE));
            while let Some((multihash, read)) = reads.next().await {
                done += 1;
                if let Err(error) = read {
                    damaged += 1;
                    let cid = Cid::v1(Codec::RAW, multihash);
                    let message = format!("block {cid} was corrupt ({})", Failure::from(error).message());
                    output.line(&json!({ "Msg": message, "Progress": 0 })).await?;
                }
            }
            output.line(&json!({ "Msg": "", "Progress": done })).await?;
            after = page.next;
            if after.is_none() {
                break;
            }
        }
        if damaged != 0 {
            return Err(Failure::new(format!("verify complete, {damaged} blocks were corrupt")));
        }
        output.line(&json!({ "Msg": "verify complete, all blocks validated.", "Progress": 0 })).await
    })
    .await
}

/// Blocks of one look at the catalog.
const PAGE: usize = 1_000;

/// Blocks read at once.
const SIDE_BY_SIDE: usize = 8;
