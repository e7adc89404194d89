//! Blocks as values: `dag/put`, `dag/get`, `dag/resolve` and `dag/stat`.

use std::collections::BTreeSet;

use axum::response::Response;
use blockraft_blocks::{Block, Codec, HashCode};
use blockraft_catalog::PinRoot;
use blockraft_graph::codec as values;
use serde_json::json;

use crate::rpc::block::{bad_option, codec, size_of, store, whole};
use crate::rpc::call::{Call, bytes_of, json};
use crate::rpc::descent::{Descent, Repeats};
use crate::rpc::failure::Failure;
use crate::rpc::follow::{block_at, follow};
use crate::rpc::output::Form;

pub(crate) async fn put(call: Call) -> Result<Response, Failure> {
    let (text, keep) = (call.cid_text()?, call.query.flag("pin", false)?);
    let (payer, node) = (call.payer(keep)?, call.node().clone());
    let input = codec(&call.query, "input-codec", Codec::DAG_JSON)?;
    let stored = codec(&call.query, "store-codec", Codec::DAG_CBOR)?;
    let hash: HashCode = match call.query.text("hash") {
        Some(name) if !name.is_empty() => name.parse().map_err(bad_option)?,
        _ => HashCode::default(),
    };
    call.receive(|mut upload, output| async move {
        while let Some(part) = upload.next().await? {
            let value = values::decode(input, &whole(&node, part).await?)?;
            let block = Block::hash(hash, values::encode(stored, &value)?);
            let cid = block.cid(stored);
            store(&payer, block, &cid, keep).await?;
            output.line(&json!({ "Cid": { "/": text.text(&cid) } })).await?;
        }
        Ok(())
    })
    .await
}

pub(crate) async fn get(call: Call) -> Result<Response, Failure> {
    let shown = codec(&call.query, "output-codec", Codec::DAG_JSON)?;
    let place = follow(&call.access(), call.query.argument()?).await?;
    let value = values::decode(place.cid.codec(), &bytes_of(call.node(), &place.cid).await?)?;
    let steps: Vec<&str> = place.steps.iter().map(String::as_str).collect();
    let bytes = values::encode(shown, value.resolve(&steps)?.value)?;
    // Kubo's command line would add a line feed to `application/json`.
    let text_type = if call.is_from_kubo() { "text/plain" } else { "application/json" };
    let content_type = if shown == Codec::DAG_JSON { text_type } else { "application/octet-stream" };
    call.stream(Form::Bytes(content_type), |output| async move {
        output.bytes(bytes).await;
        Ok(())
    })
    .await
}

pub(crate) async fn resolve(call: Call) -> Result<Response, Failure> {
    let place = follow(&call.access(), call.query.argument()?).await?;
    let cid = call.cid_text()?.text(&place.cid);
    Ok(json(&json!({ "Cid": { "/": cid }, "RemPath": place.steps.join("/") })))
}

/// Counts the blocks of graphs, and what the graphs share.
pub(crate) async fn stat(call: Call) -> Result<Response, Failure> {
    let (text, access) = (call.cid_text()?, call.access());
    let paths = call.query.some_arguments()?;
    call.stream(Form::Lines, |output| async move {
        let (mut all, mut unique_bytes, mut all_bytes, mut stats) = (BTreeSet::new(), 0, 0, Vec::new());
        for path in paths {
            let root = block_at(&access, &path).await?;
            let (mut blocks, mut bytes) = (0_u64, 0_u64);
            let mut descent = Descent::new(access.node.clone(), vec![root.clone()], Repeats::Skipped, u64::MAX);
            while let Some(found) = descent.next().await? {
                let size = size_of(&access.node, &found.cid).await?;
                blocks += 1;
                bytes += size;
                let name = PinRoot::for_cid(&found.cid);
                if all.insert((name.vertex().multihash, name.is_stand_in())) {
                    unique_bytes += size;
                }
            }
            all_bytes += bytes;
            stats.push(json!({ "Cid": text.text(&root), "Size": bytes, "NumBlocks": blocks }));
        }
        let ratio = if unique_bytes == 0 { 1.0 } else { all_bytes as f64 / unique_bytes as f64 };
        let stat = json!({
            "UniqueBlocks": all.len(),
            "TotalSize": unique_bytes,
            "SharedSize": all_bytes - unique_bytes,
            "Ratio": ratio,
            "DagStats": stats,
        });
        output.line(&stat).await
    })
    .await
}
