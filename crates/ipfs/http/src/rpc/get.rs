//! Files and directories as a tar archive, or compressed: `get`.

use std::io::Write;
use std::mem;
use std::time::{SystemTime, UNIX_EPOCH};

use axum::response::Response;
use blockraft_blocks::Cid;
use blockraft_files::dag::path::ContentPath;
use blockraft_files::{BlockAccessError, Content};
use bytes::Bytes;
use flate2::Compression;
use flate2::write::GzEncoder;
use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryStreamExt};
use tokio::task::yield_now;

use crate::archive::tar_header::{TarHeaderBuilder, TimePrecision};
use crate::archive::{ArchiveError, archive};
use crate::empty_directory::FilteredReadAccess;
use crate::opened_root::OpenedRoot;
use crate::read_ahead::PrefetchedEntryAccess;
use crate::rpc::call::RpcCall;
use crate::rpc::error::RpcError;
use crate::rpc::follow::{immutable, readable_at};
use crate::rpc::output::{RpcOutput, StreamFormat};
use crate::rpc::query::RpcQuery;
use crate::rpc::repeat_limit::RepeatedCidLimit;

pub(crate) async fn get(call: RpcCall) -> Result<Response, RpcError> {
    let access = call.access();
    let asked = call.query.argument()?.to_owned();
    let path = immutable(&access, &asked).await?;
    let is_archive = call.query.flag("archive", false)?;
    let compression = compression(&call.query)?;
    let root = readable_at(&access, &path).await?;
    let parsed: ContentPath = path.parse()?;
    let name = parsed.names.last().cloned().unwrap_or_else(|| parsed.root.to_string().into());
    let filter = access.filter.clone();
    let root = OpenedRoot::read(PrefetchedEntryAccess::new(access), root).await?;
    let bytes = root.bytes;
    let mut pieces: ArchiveStream = if compression.is_some() && !is_archive {
        bare(root)?
    } else {
        // Without the option `archive`, the client unpacks the tar stream itself, and can restore times to the
        // nanosecond.
        let precision = if is_archive { TimePrecision::Seconds } else { TimePrecision::Nanoseconds };
        // Entries without a stored time get the current time for Kubo's command line. Other clients get a fixed time,
        // and so the same archive on each request.
        let unstored = if call.is_from_kubo() { SystemTime::now() } else { UNIX_EPOCH };
        let mut limit = RepeatedCidLimit::new(call.node().memory_budget());
        let check = move |names: &[Bytes], cid: &Cid| {
            filter
                .check_path(&parsed.root, &[parsed.names.as_slice(), names].concat())
                .and_then(|()| filter.check_name(&asked, names))
                .and_then(|()| filter.check_cid(cid))
                .map_err(|blocked| BlockAccessError::new("writing an archive", blocked))?;
            limit.count(cid).map_err(|error| BlockAccessError::new("writing an archive", error))
        };
        archive(root, name, TarHeaderBuilder::new(precision, unstored), check)
            .map_err(failure)?
            .map_err(failure)
            .boxed()
    };
    let form = StreamFormat::Bytes(if compression.is_some() { "application/gzip" } else { "application/x-tar" });
    let streaming = call.stream(form, move |output| async move {
        if let Some(level) = compression {
            return compress(pieces, level, output).await;
        }
        while let Some(piece) = pieces.try_next().await? {
            output.bytes(piece).await;
        }
        Ok(())
    });
    let mut response = streaming.await?;
    // Clients use this header for their progress bars.
    response.headers_mut().insert("x-content-length", bytes.into());
    Ok(response)
}

type ArchiveStream = BoxStream<'static, Result<Bytes, RpcError>>;

fn compression(query: &RpcQuery) -> Result<Option<Compression>, RpcError> {
    if !query.flag("compress", false)? {
        return Ok(None);
    }
    match query.text("compression-level").map(str::parse) {
        None => Ok(Some(Compression::default())),
        Some(Ok(level @ 1..=9)) => Ok(Some(Compression::new(level))),
        Some(_) => Err(RpcError::new("compression level must be between 1 and 9")),
    }
}

/// The bytes of a file, without an archive around them.
fn bare(root: OpenedRoot<FilteredReadAccess>) -> Result<ArchiveStream, RpcError> {
    match root.content {
        Content::File { bytes } => Ok(root.access.download(root.cid, 0..bytes).map_err(RpcError::from).boxed()),
        Content::Symlink { target } => Ok(stream::iter([Ok(target)]).boxed()),
        Content::Directory => Err(RpcError::new("file is not regular; compress a directory with the option archive")),
    }
}

async fn compress(mut pieces: ArchiveStream, level: Compression, output: RpcOutput) -> Result<(), RpcError> {
    let mut encoder = GzEncoder::new(Vec::new(), level);
    while let Some(piece) = pieces.try_next().await? {
        for part in piece.chunks(YIELD_AFTER_BYTES) {
            encoder.write_all(part)?;
            output.bytes(mem::take(encoder.get_mut())).await;
            yield_now().await;
        }
    }
    output.bytes(encoder.finish()?).await;
    Ok(())
}

/// Converts an archive error. The inner errors are unwrapped, because `RpcError` recognises an absent block by the
/// error's type.
fn failure(error: ArchiveError) -> RpcError {
    match error {
        ArchiveError::Open(error) => error.into(),
        ArchiveError::List(error) => error.into(),
        ArchiveError::Cat(error) => error.into(),
        ArchiveError::Refused(_)
        | ArchiveError::Name(_)
        | ArchiveError::LinkAndClimb
        | ArchiveError::LongPath
        | ArchiveError::ShortFile => error.into(),
    }
}

/// The maximum number of bytes to compress before yielding to other tasks.
const YIELD_AFTER_BYTES: usize = 32 << 10;
