//! The bytes of files: `cat`.

use axum::response::Response;
use blockraft_blocks::Codec;
use blockraft_files::internal::download;
use blockraft_files::{Content, OpenRootError, open};
use futures::StreamExt;

use crate::rpc::call::RpcCall;
use crate::rpc::error::RpcError;
use crate::rpc::follow::readable_at;
use crate::rpc::output::StreamFormat;

pub(crate) async fn cat(call: RpcCall) -> Result<Response, RpcError> {
    let access = call.access();
    let paths = call.query.some_arguments()?;
    let mut skip = call.query.number("offset")?.unwrap_or(0);
    // Old clients send the length -1 to ask for the whole file.
    let length = if call.query.text("length") == Some("-1") { None } else { call.query.number("length")? };
    let mut parts = Vec::new();
    let mut total = 0;
    for path in paths {
        let cid = readable_at(&access, &path).await?;
        let content = open(&access, &cid).await.map_err(|error| match error {
            OpenRootError::Node(_) if cid.codec() != Codec::DAG_PB => RpcError::from(error).about("unknown node type"),
            error => error.into(),
        });
        let (bytes, target) = match content? {
            Content::File { bytes } => (bytes, None),
            Content::Directory => return Err(RpcError::new("this dag node is a directory")),
            // As in Kubo, the content of a symbolic link is its target.
            Content::Symlink { target } => (target.len() as u64, Some(target)),
        };
        if bytes == 0 && target.is_none() {
            // Validate an empty file now: the response may reach its announced length before this file is read, which
            // would hide a malformed one.
            download(access.clone(), cid.clone(), 0..0).next().await.transpose()?;
        }
        let start = skip.min(bytes);
        let taken = (bytes - start).min(length.unwrap_or(u64::MAX) - total);
        (skip, total) = (skip - start, total + taken);
        parts.push((cid, target, start..start + taken));
        if length == Some(total) {
            break;
        }
    }
    if i64::try_from(total).is_err() {
        return Err(RpcError::new("the files are too long for one response; ask for a part with the option length"));
    }
    call.stream(StreamFormat::Files(total), |output| async move {
        for (cid, target, range) in parts {
            if let Some(target) = target {
                output.bytes(target.slice(range.start as usize..range.end as usize)).await;
                continue;
            }
            let mut pieces = download(access.clone(), cid, range);
            while let Some(piece) = pieces.next().await {
                output.bytes(piece?).await;
            }
        }
        Ok(())
    })
    .await
}
