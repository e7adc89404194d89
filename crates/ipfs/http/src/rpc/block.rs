//! Single blocks: `block/put`, `block/get`, `block/stat` and `block/rm`.

use axum::response::Response;
use blockraft_blocks::{Block, Cid, Codec, HashCode};
use blockraft_files::BlockAccess;
use blockraft_files::dag::dag_jose;
use blockraft_files::internal::download_block;
use blockraft_node::internal::UploadKind;
use blockraft_node::{DeleteOutcome, Node, NotProposedReason, PinExtent, WriteError};
use futures::{StreamExt, stream};
use serde_json::json;

use crate::empty_directory;
use crate::rpc::call::{RpcCall, bytes_of, json};
use crate::rpc::cid_text::CidOutputFormat;
use crate::rpc::error::RpcError;
use crate::rpc::follow::{block_at, readable_at};
use crate::rpc::output::StreamFormat;
use crate::rpc::pin::name_of;
use crate::rpc::pins;
use crate::rpc::query::RpcQuery;
use crate::rpc::upload::UploadPart;
use crate::rpc::upload_factory::UploadFactory;
use crate::token::TokenScope;

pub(crate) async fn put(call: RpcCall) -> Result<Response, RpcError> {
    let form = BlockCidOptions::of(&call.query)?;
    let text = call.cid_text()?;
    let keep = call.query.flag("pin", false)?;
    let upload_factory = call.upload_factory(keep)?;
    let node = call.node().clone();
    call.receive(|mut upload, output| async move {
        while let Some(part) = upload.next().await? {
            let block = Block::hash(form.hash, whole(&node, part).await?);
            let cid = form.cid(&block);
            let size = block.bytes().len();
            store(&upload_factory, block, &cid, keep).await?;
            output.line(&json!({ "Key": text.text(&cid), "Size": size })).await?;
        }
        Ok(())
    })
    .await
}

/// Reads a whole multipart part, as the bytes of one block.
pub(crate) async fn whole(node: &Node, part: UploadPart) -> Result<bytes::Bytes, RpcError> {
    let bytes_max = node.block_limits().block_bytes_max() as usize;
    part.into_bytes_within(node.memory_budget(), bytes_max).await?.ok_or_else(|| {
        let limit = if bytes_max == 2 << 20 { "2MiB".to_owned() } else { format!("{bytes_max} bytes") };
        RpcError::new(format!(
            "produced block is over {limit}: big blocks can't be exchanged with other peers. consider using UnixFS for \
             automatic chunking of bigger files"
        ))
    })
}

/// Puts a block, and pins it recursively if requested.
pub(crate) async fn store(upload_factory: &UploadFactory, block: Block, cid: &Cid, keep: bool) -> Result<(), RpcError> {
    let upload = upload_factory.upload(if keep { UploadKind::Pinned } else { UploadKind::Unpinned });
    let stored = async {
        upload.put_blocks(vec![block]).await?;
        if keep {
            let options = pins::options(PinExtent::Recursive, None)?;
            pins::explained(
                &upload_factory.pins,
                Some((cid, options.extent)),
                upload.pin(vec![cid.clone()], &options).await?,
                RpcError::from,
            )
            .await?;
        }
        Ok::<_, RpcError>(())
    };
    let stored = stored.await;
    upload.finish(stored).await
}

/// The options that determine the CID of a block.
#[derive(Clone, Copy)]
struct BlockCidOptions {
    codec: Codec,
    hash: HashCode,
    is_v0: bool,
}

impl BlockCidOptions {
    fn of(query: &RpcQuery) -> Result<Self, RpcError> {
        let hash: HashCode = match query.text("mhtype") {
            Some(name) if !name.is_empty() => name.parse().map_err(bad_option)?,
            _ => HashCode::default(),
        };
        if let Some(length) = query.text("mhlen").filter(|length| !matches!(*length, "" | "-1"))
            && length.parse() != Ok(hash.digest_bytes())
        {
            let digest = hash.digest_bytes();
            return Err(RpcError::bad_request(format!(
                "mhlen: {hash} has {digest} bytes, and truncated digests are not supported"
            )));
        }
        let named = codec(query, "cid-codec", Codec::RAW)?;
        // The option `format` is the predecessor of `cid-codec`, and uses different names for the codecs.
        let (codec, is_v0) = match query.text("format").filter(|format| !format.is_empty()) {
            Some("v0") => (Codec::DAG_PB, true),
            Some("protobuf") => (Codec::DAG_PB, false),
            Some("cbor") => (Codec::DAG_CBOR, false),
            Some(_) => (codec(query, "format", named)?, false),
            None => (named, false),
        };
        if named != Codec::RAW && named != codec {
            return Err(RpcError::bad_request("options format and cid-codec name different codecs; send one"));
        }
        if is_v0 && hash != HashCode::Sha2_256 {
            return Err(RpcError::bad_request("format=v0 needs mhtype=sha2-256"));
        }
        Ok(Self { codec, hash, is_v0 })
    }

    fn cid(self, block: &Block) -> Cid {
        let v0 = if self.is_v0 { Cid::v0(*block.multihash()).ok() } else { None };
        v0.unwrap_or_else(|| block.cid(self.codec))
    }
}

/// Parses the codec in the option `name`, or returns `default` if the option isn't set.
pub(crate) fn codec(query: &RpcQuery, name: &str, default: Codec) -> Result<Codec, RpcError> {
    match query.text(name).filter(|codec| !codec.is_empty()) {
        Some("dag-jose") => Ok(dag_jose::CODEC),
        Some(codec) => codec.parse().map_err(bad_option),
        None => Ok(default),
    }
}

pub(crate) fn bad_option(error: impl std::error::Error) -> RpcError {
    RpcError::bad_request(error.to_string())
}

pub(crate) async fn get(call: RpcCall) -> Result<Response, RpcError> {
    let cid = readable_at(&call.access(), call.query.argument()?).await?;
    let bytes = bytes_of(call.node(), &cid).await?;
    let mut pieces = match cid.multihash() {
        Some(name) => download_block(call.access(), *name, bytes),
        None => stream::iter([Ok(bytes)]).boxed(),
    };
    call.stream(StreamFormat::Bytes("application/vnd.ipld.raw"), |output| async move {
        while let Some(piece) = pieces.next().await {
            output.bytes(piece?).await;
        }
        Ok(())
    })
    .await
}

pub(crate) async fn stat(call: RpcCall) -> Result<Response, RpcError> {
    let text = call.cid_text()?;
    let cid = readable_at(&call.access(), call.query.argument()?).await?;
    // The empty directory is reported as present even if it isn't stored. So store it now if the caller may write: the
    // client may skip uploading a block that it finds here, and then link to it.
    if call.caller.may(TokenScope::Write) {
        let _is_readable_anyway = empty_directory::store(call.unpinned_upload(), &cid).await;
    }
    Ok(json(&json!({ "Key": text.text(&cid), "Size": size_of(call.node(), &cid).await? })))
}

/// Returns the length of a block without reading its bytes.
pub(crate) async fn size_of(node: &Node, cid: &Cid) -> Result<u64, RpcError> {
    let Some(multihash) = cid.multihash() else { return Ok(bytes_of(node, cid).await?.len() as u64) };
    let row = node.stat(*multihash, blockraft_node::Consistency::default()).await?.value;
    row.map(|row| u64::from(row.length))
        .or_else(|| empty_directory::length(multihash))
        .ok_or_else(|| RpcError::absent(cid))
}

pub(crate) async fn rm(call: RpcCall) -> Result<Response, RpcError> {
    let text = call.cid_text()?;
    let access = call.access();
    let record = call.record.clone();
    let force = call.query.flag("force", false)?;
    let quiet = call.query.flag("quiet", false)?;
    // Resolve all paths before removing any block, since one path may lead through a block that another argument
    // removes.
    let paths = call.query.some_arguments()?;
    let mut cids = Vec::new();
    for path in &paths {
        cids.push(block_at(&access, path).await);
    }
    let has_block = cids.iter().any(Result::is_ok);
    call.stream(StreamFormat::Lines, |output| async move {
        for (path, cid) in paths.into_iter().zip(cids) {
            let cid = match cid {
                Err(failure) if has_block => {
                    record.end_object(&format!("error: {}", failure.message()));
                    output.line(&json!({ "Hash": path, "Error": failure.message() })).await?;
                    continue;
                }
                cid => cid?,
            };
            let hash = text.text(&cid);
            let outcome = remove(&access.node, &cid).await?;
            record.end_object(match outcome {
                DeleteOutcome::Deleted => "done",
                DeleteOutcome::Absent => "absent",
                DeleteOutcome::HeldByPin => "refused: pinned",
            });
            match outcome {
                DeleteOutcome::Deleted if quiet => {}
                DeleteOutcome::Absent if force && quiet => {}
                DeleteOutcome::Absent if force => output.line(&json!({ "Hash": hash })).await?,
                DeleteOutcome::Deleted => output.line(&json!({ "Hash": hash })).await?,
                DeleteOutcome::Absent => {
                    output.line(&json!({ "Hash": hash, "Error": format!("ipld: could not find {cid}") })).await?;
                }
                DeleteOutcome::HeldByPin => {
                    let error = why_held(&access.node, &cid, text).await?;
                    output.line(&json!({ "Hash": hash, "Error": error })).await?;
                }
            }
        }
        Ok(())
    })
    .await
}

async fn remove(node: &Node, cid: &Cid) -> Result<DeleteOutcome, RpcError> {
    let Some(multihash) = cid.multihash() else { return Ok(DeleteOutcome::Absent) };
    Ok(DeleteOutcome::try_from(node.delete_once(*multihash).await.map_err(not_deleted)?.outcome)?)
}

/// Converts the error of a block deletion. A deletion that had to wait for an incomplete pin also fails as
/// `Overloaded`, because clients of the last release understand no better reason, so the message mentions both causes.
fn not_deleted(error: WriteError) -> RpcError {
    match error {
        WriteError::NotProposed { within, reason: NotProposedReason::Overloaded, .. } => RpcError::new(format!(
            "not deleted within {within:?}: an unfinished pin may need the block, or the leader is overloaded; try again later"
        )),
        error => error.into(),
    }
}

async fn why_held(node: &Node, cid: &Cid, text: CidOutputFormat) -> Result<String, RpcError> {
    if let Some(extent) = node.pin_set().of(cid).await?.iter().filter(|pin| pin.is_complete).map(|pin| pin.extent).max()
    {
        return Ok(format!("pinned: {}", name_of(extent)));
    }
    Ok(match pins::root_above(node, &node.pin_set(), cid, |_, _| true).await? {
        Some(root) => format!("pinned via {}", text.text(&root)),
        None if node.mfs_root().await?.is_none() => "pinned: an unfinished pin holds the block".to_owned(),
        None => "pinned: MFS or an unfinished pin holds the block".to_owned(),
    })
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use blockraft_node::{NotProposedReason, WriteError};

    use super::not_deleted;

    #[test]
    fn a_deletion_that_may_have_waited_for_a_pin_says_so() {
        let failure = |reason| not_deleted(WriteError::NotProposed { within: Duration::ZERO, reason, leader: None });
        assert!(failure(NotProposedReason::Overloaded).message().contains("an unfinished pin may need the block"));
        assert!(failure(NotProposedReason::NoLeader).message().contains("no leader is known"));
    }
}
