//! Files and directories for web browsers.

use axum::body::Body;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use blockraft_blocks::{Cid, Codec};
use blockraft_files::{Content, cat, open};
use blockraft_graph::path::ContentPath;
use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};

use crate::gateway::asked::{Asked, Wants};
use crate::gateway::block::{part_of_a_block, value};
use crate::gateway::form::ValueForm;
use crate::gateway::headers::{Headers, is_known};
use crate::gateway::listing::listing;
use crate::gateway::media_type::{BEGINNING_BYTES, by_bytes, by_name};
use crate::gateway::public_blocks::PublicBlocks;
use crate::gateway::range::Part;
use crate::gateway::refusal::Refusal;
use crate::gateway::streamed::streamed;
use crate::gateway::trail::{Rest, Trail, follow};

/// The content at the end of the path: a file, a page for a directory, or a value.
pub(crate) async fn content(access: &PublicBlocks, asked: &Asked, trail: &Trail) -> Result<Response, Refusal> {
    let end = &trail.end;
    if trail.rest == Rest::Inside {
        return Err(part_of_a_block(end));
    }
    if let Some(form) = ValueForm::of(end.codec()) {
        return value(access, asked, trail, form).await;
    }
    if !is_unixfs(end.codec()) {
        let text = format!("{end} has the codec {}; ask for format=raw or format=car", end.codec());
        return Err(Refusal::new(StatusCode::BAD_REQUEST, text));
    }
    match open(access, end).await? {
        Content::File { bytes } => {
            let name = asked.path.names.last().map(|name| String::from_utf8_lossy(name).into_owned());
            file(access, asked, trail, File { cid: end, bytes, name: name.as_deref() }).await
        }
        Content::Directory if !asked.is_folder() => {
            // Browsers resolve relative links against the last slash of the address.
            let query = asked.spelled_query.as_ref().map(|query| format!("?{query}")).unwrap_or_default();
            let location = format!("{}/{query}", asked.spelled);
            Ok((StatusCode::MOVED_PERMANENTLY, [(header::LOCATION, location)]).into_response())
        }
        Content::Directory => match index(access, end).await? {
            Some((cid, bytes)) => {
                let mut names = asked.path.names.clone();
                names.push(Bytes::from_static(INDEX.as_bytes()));
                if let Some(reason) =
                    access.denial_of(&asked.path.root, &names).or_else(|| access.denial_of_inline(&cid))
                {
                    return Err(Refusal::denied(reason));
                }
                file(access, asked, trail, File { cid: &cid, bytes, name: Some(INDEX) }).await
            }
            None => listing(access, asked, trail).await,
        },
        Content::Symlink { .. } => {
            let text = format!("{end} is a symbolic link, and symbolic links aren't followed");
            Err(Refusal::new(StatusCode::NOT_IMPLEMENTED, text))
        }
    }
}

/// Whether blocks of a codec can be files.
pub(crate) fn is_unixfs(codec: Codec) -> bool {
    matches!(codec, Codec::RAW | Codec::DAG_PB)
}

/// The index page of a directory, with the length.
async fn index(access: &PublicBlocks, directory: &Cid) -> Result<Option<(Cid, u64)>, Refusal> {
    let path = ContentPath { root: directory.clone(), names: vec![Bytes::from_static(INDEX.as_bytes())] };
    let page = match follow(access, &path).await {
        Ok(trail) if is_unixfs(trail.end.codec()) => trail.end,
        Ok(_) => return Ok(None),
        Err(refusal) if refusal.status == StatusCode::NOT_FOUND => return Ok(None),
        Err(refusal) => return Err(refusal),
    };
    match open(access, &page).await? {
        Content::File { bytes } => Ok(Some((page, bytes))),
        Content::Directory | Content::Symlink { .. } => Ok(None),
    }
}

struct File<'a> {
    cid: &'a Cid,
    bytes: u64,
    name: Option<&'a str>,
}

async fn file(access: &PublicBlocks, asked: &Asked, trail: &Trail, file: File<'_>) -> Result<Response, Refusal> {
    let File { cid, bytes, name } = file;
    let etag = format!("\"{cid}\"");
    let mut headers = Headers::begin(asked, trail, &etag);
    if is_known(&asked.headers, &etag) {
        return Ok(headers.not_modified());
    }
    let chosen_name = asked.query.get("filename");
    let media_type = match chosen_name.or(name).and_then(by_name) {
        Some(media_type) => media_type,
        None => by_bytes(&beginning(access, cid).await?).to_owned(),
    };
    headers.set(header::CONTENT_TYPE, &media_type);
    headers.dispose_as_asked(asked, name.unwrap_or(&cid.to_string()));
    if asked.wants == Wants::HeadersOnly {
        let (status, _) = Part::Whole.announce(&mut headers, bytes);
        return Ok(headers.finish(status, Body::empty()));
    }
    let (status, range) = Part::read(&asked.headers, &etag, bytes).announce(&mut headers, bytes);
    if range.is_empty() {
        return Ok(headers.finish(status, Body::empty()));
    }
    let mut pieces = cat(access.clone(), cid.clone(), range).fuse();
    // A status can tell of a fault only in front of the first byte.
    let first = pieces.try_next().await?.unwrap_or_default();
    let pieces = stream::once(async { Ok(first) }).chain(pieces);
    Ok(headers.finish(status, streamed(pieces)))
}

async fn beginning(access: &PublicBlocks, cid: &Cid) -> Result<Vec<u8>, Refusal> {
    let pieces: Vec<Bytes> = cat(access.clone(), cid.clone(), 0..BEGINNING_BYTES).try_collect().await?;
    Ok(pieces.concat())
}

/// The name of index pages.
const INDEX: &str = "index.html";
