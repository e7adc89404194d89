//! Files and directories for web browsers.

use axum::body::Body;
use axum::http::{StatusCode, header};
use axum::response::Response;
use blockraft_blocks::{Cid, Codec};
use blockraft_files::dag::path::ContentPath;
use blockraft_files::internal::DirectoryNode;
use blockraft_files::{Content, cat};
use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};

use crate::gateway::block::{part_of_a_block, value};
use crate::gateway::conditions::unmet;
use crate::gateway::error::GatewayError;
use crate::gateway::format::ValueFormat;
use crate::gateway::headers::ResponseHeaders;
use crate::gateway::html::add_slash;
use crate::gateway::listing::listing;
use crate::gateway::media_type::{BEGINNING_BYTES, UNKNOWN, by_bytes, by_name};
use crate::gateway::path_traversal::{PathProofMode, PathRemainder, PathTraversal, follow};
use crate::gateway::public_blocks::GatewayBlockAccess;
use crate::gateway::range::{announce, part};
use crate::gateway::request::{GatewayRequest, ResponseBodyPresence};
use crate::gateway::streamed::streamed;
use crate::gateway::value_page::{value_page, wants_page};
use crate::opened_root::OpenedRoot;
use crate::read_ahead::PrefetchedEntryAccess;

/// The content at the end of the path: a file, a page for a directory, the target of a symbolic link, or a value.
pub(crate) async fn content(
    access: &GatewayBlockAccess,
    gateway_request: &GatewayRequest,
    traversal: &PathTraversal,
) -> Result<Response, GatewayError> {
    let end = &traversal.end;
    if traversal.rest == PathRemainder::Inside {
        return Err(part_of_a_block(end));
    }
    if wants_page(gateway_request, end.codec()) {
        return value_page(access, gateway_request, traversal).await;
    }
    if let Some(form) = ValueFormat::of(end.codec()) {
        return value(access, gateway_request, traversal, form).await;
    }
    if !is_unixfs(end.codec()) {
        let text = format!("{end} has the codec {}; ask for format=raw or format=car", end.codec());
        return Err(GatewayError::new(StatusCode::BAD_REQUEST, text));
    }
    let mut headers = ResponseHeaders::begin(gateway_request, traversal, &format!("\"{end}\""));
    if let Some(index) = access.cached_index(&DirectoryNode::root(end.clone())).await? {
        headers.set_modified(index.metadata().modified);
        return directory(access, gateway_request, traversal, headers).await;
    }
    let opened = OpenedRoot::read(PrefetchedEntryAccess::new(access.clone()), end.clone()).await?;
    headers.set_modified(opened.metadata.modified);
    let name =
        gateway_request.path.names.last().map_or_else(|| end.to_string(), |name| String::from_utf8_lossy(name).into());
    match &opened.content {
        Content::File { .. } => file(gateway_request, headers, opened, &name).await,
        Content::Directory => directory(access, gateway_request, traversal, headers).await,
        Content::Symlink { target } => Ok(symlink(gateway_request, headers, target, &name)),
    }
}

/// The index page or the listing of the directory at the end of the path.
async fn directory(
    access: &GatewayBlockAccess,
    gateway_request: &GatewayRequest,
    traversal: &PathTraversal,
    headers: ResponseHeaders,
) -> Result<Response, GatewayError> {
    // Redirect a directory's URL to the form with a trailing slash, except for `go get`, which doesn't follow
    // redirects.
    if !gateway_request.is_directory() && gateway_request.query.get("go-get") != Some("1") {
        return Ok(add_slash(gateway_request));
    }
    match index(access, gateway_request, &traversal.end).await? {
        Some(page) => file(gateway_request, headers, page, INDEX).await,
        None => listing(access, gateway_request, traversal).await,
    }
}

/// Whether blocks of a codec can be files.
pub(crate) fn is_unixfs(codec: Codec) -> bool {
    matches!(codec, Codec::RAW | Codec::DAG_PB)
}

type PublicFile = OpenedRoot<GatewayBlockAccess>;

/// The index page of the directory at the end of the path.
async fn index(
    access: &GatewayBlockAccess,
    gateway_request: &GatewayRequest,
    directory: &Cid,
) -> Result<Option<PublicFile>, GatewayError> {
    let name = Bytes::from_static(INDEX.as_bytes());
    let page = match follow(
        access,
        &ContentPath { root: directory.clone(), names: vec![name.clone()] },
        PathProofMode::Dropped,
    )
    .await
    {
        Ok(traversal) if is_unixfs(traversal.end.codec()) => traversal.end,
        Ok(_) => return Ok(None),
        Err(refusal) if refusal.status == StatusCode::NOT_FOUND => return Ok(None),
        Err(refusal) => return Err(refusal),
    };
    let page = OpenedRoot::read(PrefetchedEntryAccess::new(access.clone()), page).await?;
    if !matches!(page.content, Content::File { .. }) {
        return Ok(None);
    }
    let names = [gateway_request.path.names.as_slice(), &[name]].concat();
    match access.denial_of(&gateway_request.path.root, &names).or_else(|| access.denial_of_inline(&page.cid)) {
        Some(denial) => Err(GatewayError::denied(&denial)),
        None => Ok(Some(page)),
    }
}

async fn file(
    gateway_request: &GatewayRequest,
    mut headers: ResponseHeaders,
    file: PublicFile,
    name: &str,
) -> Result<Response, GatewayError> {
    if let Some(status) = unmet(&gateway_request.headers, &headers) {
        return Ok(headers.unmet(status));
    }
    let (status, range) = announce(&gateway_request.headers, &mut headers, file.bytes);
    let media_type = match by_name(gateway_request.query.filled("filename").unwrap_or(name)) {
        Some(media_type) => media_type,
        None if name == INDEX => "text/html".to_owned(),
        None => match beginning(&file).await {
            Ok(beginning) => by_bytes(&beginning, file.bytes),
            // Fall back to an unknown media type: a range that starts later in the file must not fail because the first
            // block is absent.
            Err(refusal) if refusal.status == StatusCode::NOT_FOUND && range.start > 0 => UNKNOWN.to_owned(),
            Err(refusal) => return Err(refusal),
        },
    };
    headers.set(header::CONTENT_TYPE, &media_type);
    headers.dispose_as_asked(gateway_request, name);
    if gateway_request.wants == ResponseBodyPresence::HeadersOnly || range.is_empty() {
        return Ok(headers.finish(status, Body::empty()));
    }
    let mut pieces = file.access.download(file.cid, range);
    // Read the first piece now, because the status can report an error only before the first byte is sent.
    let first = pieces.try_next().await?.unwrap_or_default();
    let pieces = stream::once(async { Ok(first) }).chain(pieces);
    Ok(headers.finish(status, streamed(pieces)))
}

/// Reads the first bytes of a file, to detect its media type. Stops at an absent block, which is an error only if no
/// byte was read.
async fn beginning(file: &PublicFile) -> Result<Vec<u8>, GatewayError> {
    let mut pieces = cat(file.access.clone(), file.cid.clone(), 0..BEGINNING_BYTES);
    let mut beginning = Vec::new();
    while let Some(piece) = pieces.next().await {
        match piece.map_err(GatewayError::from) {
            Ok(piece) => beginning.extend_from_slice(&piece),
            Err(refusal) if refusal.status == StatusCode::NOT_FOUND && !beginning.is_empty() => break,
            Err(refusal) => return Err(refusal),
        }
    }
    Ok(beginning)
}

/// Responds with the link's target as text. The link isn't followed.
fn symlink(gateway_request: &GatewayRequest, mut headers: ResponseHeaders, target: &Bytes, name: &str) -> Response {
    if let Some(status) = unmet(&gateway_request.headers, &headers) {
        return headers.unmet(status);
    }
    headers.set(header::CONTENT_TYPE, "inode/symlink");
    headers.dispose_as_asked(gateway_request, name);
    let (status, range) = announce(&gateway_request.headers, &mut headers, target.len() as u64);
    match gateway_request.wants {
        ResponseBodyPresence::Bytes => headers.finish(status, Body::from(part(target, range))),
        ResponseBodyPresence::HeadersOnly => headers.finish(status, Body::empty()),
    }
}

/// The file name of a directory's index page.
pub(crate) const INDEX: &str = "index.html";
