//! CAR files: the blocks along a path, then the blocks below the end of the path.

use std::io;

use axum::http::{StatusCode, header};
use axum::response::Response;
use blockraft_blocks::{Block, Cid, CidTarget, Codec, HashCode};
use blockraft_files::dag::car::CarEncoder;
use blockraft_files::dag::links::{LinksLimits, links};
use blockraft_files::dag::walk::{DuplicatePolicy, UnknownCodecPolicy, VisitedBlock, WalkLimits, WalkOptions};
use blockraft_files::internal::{CidMap, decode_offloaded, download_block, visits_large};
use blockraft_files::{AbsentBlock, BlockAccess, BlockAccessError, CatError, DagVisitError, FetchError};
use bytes::Bytes;
use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryStreamExt};
use thiserror::Error;

use crate::gateway::block::length;
use crate::gateway::conditions::unmet;
use crate::gateway::entity::{EntityError, EntityReader, blocks, entity};
use crate::gateway::error::GatewayError;
use crate::gateway::format::{CarDuplicatePolicy, CarFormat, DagScope, EntityByteRange};
use crate::gateway::headers::ResponseHeaders;
use crate::gateway::path_traversal::{PathRemainder, PathTraversal};
use crate::gateway::public_blocks::GatewayBlockAccess;
use crate::gateway::request::{GatewayRequest, ResponseBodyPresence};
use crate::gateway::streamed::{streamed, unsent};

/// An error that leaves a CAR response incomplete. The server breaks the connection, so that clients notice.
#[derive(Debug, Error)]
enum CarStreamError {
    #[error(transparent)]
    Fetch(#[from] FetchError),
    #[error(transparent)]
    Entity(#[from] EntityError),
    #[error(transparent)]
    Visit(#[from] DagVisitError),
    #[error(transparent)]
    Reread(#[from] CatError),
    #[error(transparent)]
    Record(#[from] io::Error),
    #[error("more than {BLOCKS_MAX} blocks in one response; request smaller parts")]
    TooMany,
}

impl CarStreamError {
    fn access(&self) -> Option<&BlockAccessError> {
        match self {
            Self::Fetch(FetchError::Access(error))
            | Self::Entity(EntityError::Fetch(FetchError::Access(error)))
            | Self::Visit(DagVisitError::Access(error)) => Some(error),
            Self::Fetch(_) | Self::Entity(_) | Self::Visit(_) | Self::Reread(_) | Self::Record(_) | Self::TooMany => {
                None
            }
        }
    }
}

type CarBlockStream = BoxStream<'static, Result<(Cid, Block), CarStreamError>>;

/// Responds with a CAR file of the blocks that `form` selects.
pub(crate) async fn car(
    access: &GatewayBlockAccess,
    gateway_request: &GatewayRequest,
    traversal: PathTraversal,
    form: CarFormat,
) -> Result<Response, GatewayError> {
    let CarFormat { scope, repeats } = form;
    let end = &traversal.end;
    // Check that the last block exists now, because status 404 can only be sent before the first byte.
    length(access, end).await?;
    let dups = if repeats == CarDuplicatePolicy::Sent { "y" } else { "n" };
    let choice = format!("{} {scope:?} {dups}", gateway_request.path);
    let choice = Block::hash(HashCode::Sha2_256, choice.into_bytes()).cid(Codec::RAW);
    let etag = format!("W/\"{end}.car.{choice}\"");
    let mut headers = ResponseHeaders::begin(gateway_request, &traversal, &etag);
    if let Some(status) = unmet(&gateway_request.headers, &headers) {
        return Ok(headers.unmet(status));
    }
    headers.set(header::CONTENT_TYPE, &format!("application/vnd.ipld.car; version=1; order=dfs; dups={dups}"));
    headers.set(header::ACCEPT_RANGES, "none");
    let last =
        gateway_request.path.names.last().map(|name| format!("_{}", String::from_utf8_lossy(name))).unwrap_or_default();
    headers.attach(gateway_request, &format!("{}{last}.car", gateway_request.path.root));
    let entity = match scope {
        // The path ends at a value inside a block, so that block is all that the client needs to verify the value.
        _ if traversal.rest == PathRemainder::Inside => Some(EntityReader::Block),
        // A whole file is sent like a whole DAG, because all blocks below a file's root belong to the file.
        DagScope::Entity(bytes) => {
            let entity = entity(access, end, bytes).await?;
            let is_whole_file = bytes == EntityByteRange::ALL && matches!(entity, EntityReader::File(_));
            (!is_whole_file).then_some(entity)
        }
        DagScope::Block => Some(EntityReader::Block),
        DagScope::All => None,
    };
    if gateway_request.wants == ResponseBodyPresence::HeadersOnly {
        return Ok(headers.finish(StatusCode::OK, unsent()));
    }
    let linked = match traversal.value.clone() {
        Some(value) if scope == DagScope::All => links_in(end.codec(), value).await?,
        Some(_) | None => Vec::new(),
    };
    let below: CarBlockStream = match entity {
        Some(entity) => blocks(access.clone(), end.clone(), entity).map_err(CarStreamError::from).boxed(),
        None => all(access.clone(), vec![end.clone()], repeats),
    };
    // Read the first block now: the existence check above read no bytes, and the HTTP status can report a failing
    // bucket only before the first byte is sent.
    let mut below = below.fuse();
    let first = below.next().await;
    if let Some(refusal) = first.as_ref().and_then(|first| GatewayError::of_bucket(first.as_ref().err()?.access()?)) {
        return Err(refusal);
    }
    let below = stream::iter(first).chain(below).chain(all(access.clone(), linked, repeats));
    let root = gateway_request.path.root.clone();
    let on_the_way = stream::iter(traversal.blocks.into_iter().map(Ok));
    let body = streamed(file(access.clone(), root, on_the_way.chain(below).boxed(), repeats));
    Ok(headers.finish(StatusCode::OK, body))
}

/// The links of a value inside of a block of `codec`, in the order of the bytes.
async fn links_in(codec: Codec, value: Bytes) -> Result<Vec<Cid>, GatewayError> {
    let found = decode_offloaded(value.len(), move || links(codec, &value, LinksLimits::NONE)).await;
    found.map_err(|error| GatewayError::of(StatusCode::NOT_IMPLEMENTED, &error))
}

/// Streams all blocks reachable from `roots`. A block whose codec can't be searched for links counts as having none.
fn all(access: GatewayBlockAccess, roots: Vec<Cid>, repeats: CarDuplicatePolicy) -> CarBlockStream {
    let repeats = match repeats {
        CarDuplicatePolicy::Sent => DuplicatePolicy::Visited,
        CarDuplicatePolicy::LeftOut => DuplicatePolicy::Skipped,
    };
    let budgets =
        WalkLimits { links: (repeats == DuplicatePolicy::Visited).then_some(LINKS_MAX), ..WalkLimits::default() };
    let options =
        WalkOptions { repeats, budgets, unknown_codecs: UnknownCodecPolicy::Leaves, ..WalkOptions::default() };
    let block = |visit| match visit {
        VisitedBlock::Block { cid, block, .. } => Ok((cid, block)),
        VisitedBlock::Missing { cid, .. } => Err(CarStreamError::from(FetchError::Absent(AbsentBlock { cid }))),
    };
    visits_large(access, roots, options).map(move |visit| block(visit?)).boxed()
}

/// Encodes `blocks` as a CAR file with the root `root`, and streams its bytes.
fn file(
    access: GatewayBlockAccess,
    root: Cid,
    blocks: CarBlockStream,
    repeats: CarDuplicatePolicy,
) -> BoxStream<'static, Result<Bytes, CarStreamError>> {
    let (mut encoder, header) = CarEncoder::begin(&[root]);
    let mut met = 0_usize;
    let mut sent = CidMap::new(&access.memory_budget());
    let pieces = blocks.map(move |block| {
        let (cid, block) = block?;
        // Limit the visits, including repeats: a malicious DAG of 100 blocks can have 2^50 paths.
        met += 1;
        if met > BLOCKS_MAX {
            return Err(CarStreamError::TooMany);
        }
        if repeats == CarDuplicatePolicy::LeftOut && !sent.add(&Cid::v1(cid.codec(), *block.multihash()))? {
            return Ok(None);
        }
        debug_assert!(matches!(cid.target(), CidTarget::Stored(_)), "identity CIDs have no block to send");
        let name = *block.multihash();
        let [head, bytes] = encoder.section(&cid, block.into_bytes());
        let bytes = download_block(access.clone(), name, bytes).map_err(CarStreamError::from);
        Ok(Some(stream::iter([Ok(head)]).chain(bytes).boxed()))
    });
    let pieces = pieces.filter_map(|section| std::future::ready(section.transpose())).try_flatten();
    stream::once(async { Ok(header) }).chain(pieces).boxed()
}

/// The maximum number of blocks visited in a DAG, including repeats: a terabyte with the usual chunk size.
const BLOCKS_MAX: usize = 4 << 20;

/// The maximum number of links followed for a CAR file that includes duplicate blocks. The block limit isn't enough:
/// links to identity CIDs take time too, but don't count as blocks.
const LINKS_MAX: u64 = 4 * BLOCKS_MAX as u64;
