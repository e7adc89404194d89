//! The file or directory at the end of a path as a tar archive.

use std::time::SystemTime;

use axum::http::{StatusCode, header};
use axum::response::Response;
use blockraft_blocks::Cid;
use blockraft_files::BlockAccessError;
use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use thiserror::Error;

use crate::active_denylist::DenylistMatch;
use crate::archive::tar_header::{TarHeaderBuilder, TimePrecision};
use crate::archive::{ArchiveError, archive};
use crate::gateway::block::length;
use crate::gateway::conditions::unmet;
use crate::gateway::content::is_unixfs;
use crate::gateway::error::GatewayError;
use crate::gateway::headers::ResponseHeaders;
use crate::gateway::path_traversal::PathTraversal;
use crate::gateway::public_blocks::GatewayBlockAccess;
use crate::gateway::request::{GatewayRequest, ResponseBodyPresence};
use crate::gateway::streamed::{streamed, unsent};
use crate::opened_root::OpenedRoot;
use crate::read_ahead::PrefetchedEntryAccess;

/// Sends an archive whose top entry has the CID as its name.
pub(crate) async fn tar(
    access: &GatewayBlockAccess,
    gateway_request: &GatewayRequest,
    traversal: &PathTraversal,
) -> Result<Response, GatewayError> {
    let end = &traversal.end;
    if !is_unixfs(end.codec()) {
        length(access, end).await?;
        let text = format!("{end} has the codec {}, and is not a file or directory; ask for raw or car", end.codec());
        return Err(GatewayError::new(StatusCode::NOT_ACCEPTABLE, text));
    }
    let root = OpenedRoot::read(PrefetchedEntryAccess::new(access.clone()), end.clone()).await?;
    // The `ETag` is weak, because entries without a stored modification time get the current time.
    let mut headers = ResponseHeaders::begin(gateway_request, traversal, &format!("W/\"{end}.x-tar\""));
    if let Some(status) = unmet(&gateway_request.headers, &headers) {
        return Ok(headers.unmet(status));
    }
    headers.set(header::CONTENT_TYPE, "application/x-tar");
    headers.attach(gateway_request, &format!("{end}.tar"));
    let heads = TarHeaderBuilder::new(TimePrecision::Seconds, SystemTime::now());
    let mut pieces = archive(root, end.to_string().into(), heads, check(access.clone(), gateway_request))?.fuse();
    // Hold back the first bytes, because the status can report an error only before the first byte is sent.
    let mut held = Vec::new();
    let mut bytes = 0;
    while bytes < HELD_BYTES
        && let Some(piece) = pieces.try_next().await?
    {
        bytes += piece.len();
        held.push(Ok(piece));
    }
    Ok(match gateway_request.wants {
        ResponseBodyPresence::Bytes => headers.finish(StatusCode::OK, streamed(stream::iter(held).chain(pieces))),
        ResponseBodyPresence::HeadersOnly => headers.finish(StatusCode::OK, unsent()),
    })
}

/// Why the gateway refuses to add an entry to an archive.
#[derive(Debug, Error)]
enum ExcludedEntry {
    #[error("the archive would contain an entry that isn't served here")]
    Denied(DenylistMatch),
    #[error("more than {ENTRIES_MAX} entries in one archive; ask for smaller parts")]
    TooMany,
}

/// Checks paths and identity CIDs against the denylist, since the check on block reads doesn't see them.
fn check(
    access: GatewayBlockAccess,
    gateway_request: &GatewayRequest,
) -> impl FnMut(&[Bytes], &Cid) -> Result<(), BlockAccessError> + use<> {
    let path = gateway_request.path.clone();
    let mut entries = 0;
    move |names, cid| {
        // Limit the number of entries: a malicious DAG of 100 blocks can have 2^50 paths.
        entries += 1;
        let names = [path.names.as_slice(), names].concat();
        let denied = access.denial_of(&path.root, &names).or_else(|| access.denial_of_inline(cid));
        let excluded = denied.map(ExcludedEntry::Denied).or((entries > ENTRIES_MAX).then_some(ExcludedEntry::TooMany));
        excluded.map_or(Ok(()), |excluded| Err(BlockAccessError::new("writing an archive", excluded)))
    }
}

impl From<ArchiveError> for GatewayError {
    fn from(error: ArchiveError) -> Self {
        match error {
            ArchiveError::Open(error) => error.into(),
            ArchiveError::List(error) => error.into(),
            ArchiveError::Cat(error) => error.into(),
            ArchiveError::Refused(error) => match error.source.downcast_ref() {
                Some(ExcludedEntry::Denied(denial)) => Self::denied(denial),
                Some(ExcludedEntry::TooMany) | None => error.into(),
            },
            ArchiveError::Name(_) | ArchiveError::LinkAndClimb | ArchiveError::LongPath | ArchiveError::ShortFile => {
                Self::of(StatusCode::UNPROCESSABLE_ENTITY, &error)
            }
        }
    }
}

/// How many bytes of an archive are buffered before the status is sent, so that early errors get an error status.
const HELD_BYTES: usize = 64 << 10;

const ENTRIES_MAX: usize = 4 << 20;
