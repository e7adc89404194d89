//! Blocks as values: `dag/put`, `dag/get`, `dag/resolve` and `dag/stat`.

use axum::response::Response;
use blockraft_blocks::{Block, Cid, Codec, HashCode};
use blockraft_catalog::PinRoot;
use blockraft_files::BlockAccess;
use blockraft_files::dag::codec as values;
use blockraft_files::internal::{CidMap, MemoryReservation, decode_offloaded};
use bytes::Bytes;
use serde_json::json;

use crate::empty_directory::FilteredReadAccess;
use crate::rpc::block::{bad_option, codec, size_of, store, whole};
use crate::rpc::call::{RpcCall, bytes_of, json};
use crate::rpc::error::RpcError;
use crate::rpc::follow::{follow, readable_at};
use crate::rpc::link_walk::{LinkWalk, RepeatedLinkPolicy};
use crate::rpc::output::StreamFormat;

pub(crate) async fn put(call: RpcCall) -> Result<Response, RpcError> {
    let text = call.cid_text()?;
    let keep = call.query.flag("pin", false)?;
    let upload_factory = call.upload_factory(keep)?;
    let node = call.node().clone();
    let input = codec(&call.query, "input-codec", Codec::DAG_JSON)?;
    let stored = codec(&call.query, "store-codec", Codec::DAG_CBOR)?;
    let hash: HashCode = match call.query.text("hash") {
        Some(name) if !name.is_empty() => name.parse().map_err(bad_option)?,
        _ => HashCode::default(),
    };
    call.receive(|mut upload, output| async move {
        while let Some(part) = upload.next().await? {
            let bytes = whole(&node, part).await?;
            let block = decode_offloaded(bytes.len(), move || -> Result<Block, RpcError> {
                Ok(Block::hash(hash, values::encode(stored, &values::decode(input, &bytes)?)?))
            });
            let block = block.await?;
            let _memory = node.memory_budget().charge(block.bytes().len());
            let cid = block.cid(stored);
            store(&upload_factory, block, &cid, keep).await?;
            output.line(&json!({ "Cid": { "/": text.text(&cid) } })).await?;
        }
        Ok(())
    })
    .await
}

pub(crate) async fn get(call: RpcCall) -> Result<Response, RpcError> {
    let shown = codec(&call.query, "output-codec", Codec::DAG_JSON)?;
    let target = follow(&call.access(), call.query.argument()?).await?;
    let (block, mut memory) = block_with_memory(&call.access(), &target.cid).await?;
    let bytes = decode_offloaded(block.len(), move || -> Result<Vec<u8>, RpcError> {
        let value = values::decode(target.cid.codec(), &block)?;
        let steps: Vec<&str> = target.steps.iter().map(String::as_str).collect();
        Ok(values::encode(shown, value.resolve(&steps)?.value)?)
    });
    let bytes = bytes.await?;
    memory.resize(bytes.capacity());
    let bytes = memory.attach_parked(bytes.into());
    // Send `text/plain` to Kubo's command line, which would append a line feed to `application/json`.
    let text_type = if call.is_from_kubo() { "text/plain" } else { "application/json" };
    let content_type = if shown == Codec::DAG_JSON { text_type } else { "application/octet-stream" };
    call.stream(StreamFormat::Bytes(content_type), |output| async move {
        output.bytes(bytes).await;
        Ok(())
    })
    .await
}

/// Reads a block, and reserves memory for it and for its text. Holds nothing while it waits for the memory.
async fn block_with_memory(access: &FilteredReadAccess, cid: &Cid) -> Result<(Bytes, MemoryReservation), RpcError> {
    access.filter.check_cid(cid)?;
    let budget = access.node.memory_budget();
    let block = bytes_of(&access.node, cid).await?;
    let bytes = block.len() * MEMORY_PER_BYTE;
    if let Some(memory) = budget.reserve_now(bytes) {
        return Ok((block, memory));
    }
    drop(block);
    let memory = budget.reserve(bytes).await;
    let names = Vec::from_iter(cid.multihash().copied());
    let found = access.get_blocks(&names).await?.pop().flatten();
    Ok((found.ok_or_else(|| RpcError::absent(cid))?.into_bytes(), memory))
}

pub(crate) async fn resolve(call: RpcCall) -> Result<Response, RpcError> {
    let target = follow(&call.access(), call.query.argument()?).await?;
    let cid = call.cid_text()?.text(&target.cid);
    Ok(json(&json!({ "Cid": { "/": cid }, "RemPath": target.steps.join("/") })))
}

/// Counts the blocks of DAGs, and the blocks that the DAGs share.
pub(crate) async fn stat(call: RpcCall) -> Result<Response, RpcError> {
    let text = call.cid_text()?;
    let access = call.access();
    let paths = call.query.some_arguments()?;
    call.stream(StreamFormat::Lines, |output| async move {
        let mut all = CidMap::new(access.node.memory_budget());
        let mut stats = Vec::new();
        let mut unique_blocks = 0_u64;
        let mut unique_bytes = 0_u64;
        let mut all_bytes = 0_u64;
        for path in paths {
            let root = readable_at(&access, &path).await?;
            let mut blocks = 0_u64;
            let mut bytes = 0_u64;
            let mut walk = LinkWalk::new(access.node.clone(), RepeatedLinkPolicy::Skipped, u64::MAX)
                .filtered(access.filter.clone());
            walk.begin(&root)?;
            while let Some(found) = walk.next().await? {
                let size = size_of(&access.node, &found.cid).await?;
                blocks += 1;
                bytes += size;
                let name = PinRoot::for_cid(&found.cid);
                // Replace the CID's codec by a fixed one, so that a stored block counts as one unique block even if it
                // is linked with several codecs. Identity CIDs get a different fixed codec, to keep them apart from
                // stored blocks.
                let codec = if name.is_placeholder() { Codec::CBOR } else { Codec::RAW };
                if all.add(&Cid::v1(codec, name.dag_node().multihash))? {
                    unique_blocks += 1;
                    unique_bytes += size;
                }
            }
            all_bytes += bytes;
            stats.push(json!({ "Cid": text.text(&root), "Size": bytes, "NumBlocks": blocks }));
        }
        let ratio = if unique_bytes == 0 { 1.0 } else { all_bytes as f64 / unique_bytes as f64 };
        let stat = json!({
            "UniqueBlocks": unique_blocks,
            "TotalSize": unique_bytes,
            "SharedSize": all_bytes - unique_bytes,
            "Ratio": ratio,
            "DagStats": stats,
        });
        output.line(&stat).await
    })
    .await
}

/// A block and its dag-json text usually take at most this many times the length of the block.
const MEMORY_PER_BYTE: usize = 4;
