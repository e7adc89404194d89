//! The bytes of a single block.

use axum::body::Body;
use axum::http::{StatusCode, header};
use axum::response::Response;
use blockraft_blocks::{Cid, CidTarget, Codec};
use blockraft_files::internal::download;
use blockraft_files::{AbsentBlock, BlockAccess, FetchError};
use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};

use crate::gateway::conditions::unmet;
use crate::gateway::error::GatewayError;
use crate::gateway::format::ValueFormat;
use crate::gateway::headers::{ResponseHeaders, is_download};
use crate::gateway::path_traversal::{PathRemainder, PathTraversal};
use crate::gateway::public_blocks::GatewayBlockAccess;
use crate::gateway::range::{announce, part};
use crate::gateway::request::{GatewayRequest, ResponseBodyPresence};
use crate::gateway::streamed::streamed;

/// Serves the raw block at the end of the path, for clients that verify it.
pub(crate) async fn raw(
    access: &GatewayBlockAccess,
    gateway_request: &GatewayRequest,
    traversal: &PathTraversal,
) -> Result<Response, GatewayError> {
    let cid = &traversal.end;
    let etag = format!("\"{cid}.raw\"");
    let mut headers = ResponseHeaders::begin(gateway_request, traversal, &etag);
    headers.set(header::CONTENT_TYPE, "application/vnd.ipld.raw");
    headers.attach(gateway_request, &format!("{cid}.bin"));
    send(access, gateway_request, cid, headers).await
}

/// Serves the block at the end of the path, provided that its codec matches the requested format `form`. Blocks are
/// never converted.
pub(crate) async fn value(
    access: &GatewayBlockAccess,
    gateway_request: &GatewayRequest,
    traversal: &PathTraversal,
    form: ValueFormat,
) -> Result<Response, GatewayError> {
    let cid = &traversal.end;
    if traversal.rest == PathRemainder::Inside {
        return Err(part_of_a_block(cid));
    }
    if !form.codecs.contains(&cid.codec()) {
        length(access, cid).await?;
        let text = format!("{cid} has the codec {}, and blocks aren't converted; ask for raw or car", cid.codec());
        return Err(GatewayError::new(StatusCode::NOT_ACCEPTABLE, text));
    }
    let mut headers = ResponseHeaders::begin(gateway_request, traversal, &format!("\"{cid}.{}\"", form.name));
    headers.set(header::CONTENT_TYPE, form.media_type);
    let name = format!("{cid}.{}", if form.is_text() { "json" } else { "cbor" });
    let treatment = if form.is_text() && !is_download(gateway_request) { "inline" } else { "attachment" };
    headers.dispose(treatment, gateway_request.query.filled("filename").unwrap_or(&name));
    headers.set(header::X_CONTENT_TYPE_OPTIONS, "nosniff");
    send(access, gateway_request, cid, headers).await
}

/// The error for a path that ends at a value inside a block.
pub(crate) fn part_of_a_block(cid: &Cid) -> GatewayError {
    let text = format!("the path ends at a value inside of {cid}, and only whole blocks are served; ask for car");
    GatewayError::new(StatusCode::NOT_IMPLEMENTED, text)
}

async fn send(
    access: &GatewayBlockAccess,
    gateway_request: &GatewayRequest,
    cid: &Cid,
    mut headers: ResponseHeaders,
) -> Result<Response, GatewayError> {
    let bytes = length(access, cid).await?;
    if let Some(status) = unmet(&gateway_request.headers, &headers) {
        return Ok(headers.unmet(status));
    }
    let (status, range) = announce(&gateway_request.headers, &mut headers, bytes);
    if gateway_request.wants == ResponseBodyPresence::HeadersOnly {
        if let Some(name) = cid.multihash()
            && access.is_lost(*name).await?
        {
            return Err(absent(cid).into());
        }
        return Ok(headers.finish(status, Body::empty()));
    }
    let Some(name) = cid.multihash().filter(|_| bytes > SHORT_BLOCK_BYTES_MAX) else {
        return Ok(headers.finish(status, Body::from(part(&read(access, cid).await?, range))));
    };
    let mut pieces = download(access.clone(), Cid::v1(Codec::RAW, *name), range);
    // Read the first piece now, because the status can report a failure only before the first byte is sent.
    let first = pieces.try_next().await?.unwrap_or_default();
    Ok(headers.finish(status, streamed(stream::iter([Ok(first)]).chain(pieces))))
}

/// Returns the length of a block without reading its bytes.
pub(crate) async fn length(access: &GatewayBlockAccess, cid: &Cid) -> Result<u64, GatewayError> {
    match cid.target() {
        CidTarget::Inline(bytes) => Ok(bytes.len() as u64),
        CidTarget::Stored(name) => {
            let length = access.length(*name).await?;
            Ok(length.ok_or_else(|| absent(cid))?)
        }
    }
}

pub(crate) async fn read(access: &GatewayBlockAccess, cid: &Cid) -> Result<Bytes, GatewayError> {
    match cid.target() {
        CidTarget::Inline(bytes) => Ok(bytes.clone()),
        CidTarget::Stored(name) => {
            let block = access.get_blocks(std::slice::from_ref(name)).await?.pop().flatten();
            Ok(block.ok_or_else(|| absent(cid))?.into_bytes())
        }
    }
}

fn absent(cid: &Cid) -> FetchError {
    FetchError::Absent(AbsentBlock { cid: cid.clone() })
}

/// The maximum size of a block that is sent in one piece instead of being streamed. Such a block fits the buffer memory
/// that every request is charged for.
const SHORT_BLOCK_BYTES_MAX: u64 = 64 << 10;
