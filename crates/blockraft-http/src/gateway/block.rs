//! The bytes of a single block.

use axum::body::Body;
use axum::http::{StatusCode, header};
use axum::response::Response;
use blockraft_blocks::{Cid, CidTarget};
use blockraft_files::{AbsentBlock, BlockAccess, FetchError};
use bytes::Bytes;

use crate::gateway::asked::{Asked, Wants};
use crate::gateway::form::ValueForm;
use crate::gateway::headers::{Headers, is_known};
use crate::gateway::public_blocks::PublicBlocks;
use crate::gateway::range::Part;
use crate::gateway::refusal::Refusal;
use crate::gateway::trail::{Rest, Trail};

/// The block at the end of the path, for clients with verification.
pub(crate) async fn raw(access: &PublicBlocks, asked: &Asked, trail: &Trail) -> Result<Response, Refusal> {
    let cid = &trail.end;
    if trail.rest == Rest::Inside {
        return Err(part_of_a_block(cid));
    }
    let etag = format!("\"{cid}.raw\"");
    let mut headers = Headers::begin(asked, trail, &etag);
    headers.set(header::CONTENT_TYPE, "application/vnd.ipld.raw");
    headers.attach(asked, &format!("{cid}.bin"));
    send(access, asked, cid, &etag, headers).await
}

/// The block at the end of the path, provided that the codec fits `form`. No block is converted.
pub(crate) async fn value(
    access: &PublicBlocks,
    asked: &Asked,
    trail: &Trail,
    form: ValueForm,
) -> Result<Response, Refusal> {
    let cid = &trail.end;
    if !form.codecs.contains(&cid.codec()) {
        let text = format!("{cid} has the codec {}, and blocks aren't converted; ask for raw or car", cid.codec());
        return Err(Refusal::new(StatusCode::NOT_ACCEPTABLE, text));
    }
    if trail.rest == Rest::Inside {
        return Err(part_of_a_block(cid));
    }
    let etag = format!("\"{cid}.{}\"", cid.codec());
    let mut headers = Headers::begin(asked, trail, &etag);
    headers.set(header::CONTENT_TYPE, form.media_type);
    headers.dispose_as_asked(asked, &cid.to_string());
    headers.set(header::X_CONTENT_TYPE_OPTIONS, "nosniff");
    send(access, asked, cid, &etag, headers).await
}

/// The refusal of a path to a value inside of a block.
pub(crate) fn part_of_a_block(cid: &Cid) -> Refusal {
    let text = format!("the path ends at a value inside of {cid}, and only whole blocks are served; ask for car");
    Refusal::new(StatusCode::NOT_IMPLEMENTED, text)
}

async fn send(
    access: &PublicBlocks,
    asked: &Asked,
    cid: &Cid,
    etag: &str,
    mut headers: Headers,
) -> Result<Response, Refusal> {
    let bytes = length(access, cid).await?;
    if is_known(&asked.headers, etag) {
        return Ok(headers.not_modified());
    }
    if asked.wants == Wants::HeadersOnly {
        let (status, _) = Part::Whole.announce(&mut headers, bytes);
        return Ok(headers.finish(status, Body::empty()));
    }
    let (status, range) = Part::read(&asked.headers, etag, bytes).announce(&mut headers, bytes);
    let block = read(access, cid).await?;
    let range = range.start as usize..range.end as usize;
    let part = if block.get(range.clone()).is_some() { block.slice(range) } else { Bytes::new() };
    Ok(headers.finish(status, Body::from(part)))
}

/// The length, without reading the bytes.
pub(crate) async fn length(access: &PublicBlocks, cid: &Cid) -> Result<u64, Refusal> {
    match cid.target() {
        CidTarget::Inline(bytes) => Ok(bytes.len() as u64),
        CidTarget::Stored(name) => {
            let length = access.length(*name).await?;
            Ok(length.ok_or_else(|| absent(cid))?)
        }
    }
}

async fn read(access: &PublicBlocks, cid: &Cid) -> Result<Bytes, Refusal> {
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
