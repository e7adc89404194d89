//! Trustless gateways as sources of blocks: `swarm_gateways`, and HTTP providers and origins.
//!
//! A gateway's multiaddress ends in `/http`, `/https` or `/tls/http`, optionally followed by `/http-path/PREFIX` and
//! `/p2p/ID`. The peer ID isn't verified, and the server must support HTTP/1.1.
//!
//! Concurrent requests are limited per fetch, per server, and for all servers outside `swarm_gateways` together. Half
//! of those 512 slots are reserved for one request per server. Nine unresponsive servers can therefore limit other HTTP
//! origins and providers to one request at a time, and 256 can make them wait. Peers and `swarm_gateways` have separate
//! slots.

use core::time::Duration;
use std::collections::HashMap;
use std::io;
use std::sync::{Arc, Weak};

use blockraft_blocks::{Block, Cid};
use bytes::Bytes;
use futures::future::ready;
use futures::stream::{self, BoxStream};
use futures::{FutureExt, StreamExt, TryStreamExt};
use parking_lot::Mutex;
use reqwest::{Response, StatusCode, Url};
use tokio::sync::{AcquireError, Semaphore, SemaphorePermit, watch};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use crate::bitswap::inbox::{BLOCKS_BUDGET_BYTES, BitswapInbox};
use crate::bitswap::liveness::SenderLiveness;
use crate::bitswap::receive_budget::ReceiveBudget;
use crate::bitswap::requester::FetchFailure;
use crate::bitswap::wants::{ReceivedBlock, WantType};
use crate::read_ahead::{CarDownload, CarReadAhead};
use crate::tasks::SwarmTasks;
use crate::web::{SILENT, UrlProvenance, WebClient, name_of, reason, refusal};

/// The state that the gateway suppliers of all fetches share.
#[derive(Debug)]
pub(crate) struct GatewayPool {
    web: Arc<WebClient>,
    named: Vec<Url>,
    block_bytes_max: usize,
    receive_budget: Arc<ReceiveBudget>,
    budget: Arc<Semaphore>,
    tasks: SwarmTasks,
    /// The request limits per server, for the configured gateways and for untrusted servers. The latter are keyed by
    /// scheme, host and port.
    servers: Mutex<HashMap<String, Weak<GatewaySlots>>>,
    /// The combined request limits of all servers that aren't in `swarm_gateways`.
    unknown_servers: GatewaySlots,
}

/// A gateway as a source of blocks for one fetch.
#[derive(Debug)]
pub(crate) struct GatewaySupplier {
    all: Arc<GatewayPool>,
    url: Url,
    named_by: UrlProvenance,
    server: Arc<GatewaySlots>,
    /// This fetch's own request limits, so that its requests for blocks that the gateway can't find don't delay other
    /// fetches.
    own: GatewaySlots,
    liveness: SenderLiveness,
    /// The reason for the last failed block request. A change also fails the block requests that are waiting for a
    /// slot.
    failure: watch::Sender<String>,
    ahead: Arc<CarReadAhead>,
    end: CancellationToken,
}

#[derive(Debug)]
struct GatewaySlots {
    /// The slots for requests of fetches that haven't yet received a block from the gateway. They are separate because
    /// a gateway may search for a long time for a block that nobody has.
    searches: GatewaySlotPool,
    /// The slots for the requests of fetches that have already received a block from the gateway.
    requests: GatewaySlotPool,
    /// The slots for CAR downloads. If none is free, the download is skipped.
    files: Arc<Semaphore>,
}

#[derive(Debug)]
struct GatewaySlotPool {
    slots: Semaphore,
    /// Additional permits for servers outside `swarm_gateways`. A request needs either its server's single permit, or
    /// one from the pool that all such servers share. So a few unresponsive servers can't take all slots.
    passes: Semaphore,
}

impl GatewayPool {
    pub(crate) fn new(
        web: &Arc<WebClient>,
        named: &[Url],
        block_bytes_max: usize,
        inbox: &BitswapInbox,
        tasks: &SwarmTasks,
    ) -> Arc<Self> {
        Arc::new(Self {
            web: Arc::clone(web),
            named: named.to_vec(),
            block_bytes_max: block_bytes_max.min(BLOCKS_BUDGET_BYTES - 1),
            receive_budget: Arc::clone(&inbox.receive_budget),
            budget: Arc::clone(&inbox.blocks_budget),
            tasks: tasks.clone(),
            servers: Mutex::default(),
            unknown_servers: GatewaySlots::new(ALL_UNKNOWN_SERVERS_LIMITS),
        })
    }

    pub(crate) fn named(&self) -> &[Url] {
        &self.named
    }

    /// Creates a block source that reads from the gateway at `url`, for one fetch. `url` must end with a slash.
    pub(crate) fn open(self: &Arc<Self>, url: &Url) -> Arc<GatewaySupplier> {
        let (named_by, name, limits) = if self.named.contains(url) {
            (UrlProvenance::Operator, url.to_string(), OF_NAMED)
        } else {
            (UrlProvenance::Untrusted, name_of(url), UNKNOWN_SERVER_LIMITS)
        };
        let mut servers = self.servers.lock();
        let server = servers.get(&name).and_then(Weak::upgrade).unwrap_or_else(|| {
            let server = Arc::new(GatewaySlots::new(limits));
            servers.retain(|_, known| known.strong_count() > 0);
            servers.insert(name, Arc::downgrade(&server));
            server
        });
        Arc::new(GatewaySupplier {
            all: Arc::clone(self),
            url: url.clone(),
            named_by,
            server,
            own: GatewaySlots::new(OF_FETCH),
            liveness: SenderLiveness::default(),
            failure: watch::Sender::default(),
            ahead: Arc::new(CarReadAhead::new(Arc::clone(&self.budget))),
            end: CancellationToken::new(),
        })
    }
}

impl GatewaySupplier {
    pub(crate) fn name(&self) -> String {
        name_of(&self.url)
    }

    pub(crate) async fn ask(&self, cid: &Cid, wanted: WantType) -> Result<ReceivedBlock, FetchFailure> {
        self.ahead.get(cid, |file| self.begin(file), self.ask_alone(cid, wanted).boxed()).await
    }

    /// Acquires a request slot from each limit that applies: the fetch's, the server's, and the one shared by all
    /// unconfigured servers. This order ensures that a waiting request never occupies a more widely shared slot.
    pub(crate) async fn admit(&self, wanted: WantType) -> Result<Vec<SemaphorePermit<'_>>, AcquireError> {
        let [own, server, unknown_servers] = [&self.own, &*self.server, &self.all.unknown_servers]
            .map(|slots| if wanted == WantType::Block { &slots.requests } else { &slots.searches });
        let mut held = vec![own.slots.acquire().await?, server.slots.acquire().await?];
        if self.named_by == UrlProvenance::Untrusted {
            held.push(tokio::select! {
                biased;
                pass = server.passes.acquire() => pass?,
                pass = unknown_servers.passes.acquire() => pass?,
            });
            held.push(unknown_servers.slots.acquire().await?);
        }
        Ok(held)
    }

    async fn ask_alone(&self, cid: &Cid, wanted: WantType) -> Result<ReceivedBlock, FetchFailure> {
        let mut failure = self.failure.subscribe();
        let _slots = tokio::select! {
            biased;
            _ = failure.changed(), if wanted == WantType::Block => return Err(FetchFailure::Failed(self.failure.borrow().clone())),
            slots = self.admit(wanted) => slots,
        };
        let received = Box::pin(self.request(cid)).await;
        if let (Err(reason), WantType::Block) = (&received, wanted) {
            self.failure.send_replace(reason.clone());
        }
        received.map_err(FetchFailure::Failed)?.ok_or(FetchFailure::Absent)
    }

    async fn request(&self, cid: &Cid) -> Result<Option<ReceivedBlock>, String> {
        let GatewayPool { web, receive_budget, block_bytes_max, .. } = &*self.all;
        let url = format!("{}ipfs/{cid}?format=raw", self.url);
        let response =
            timeout(SEARCH_TIME_MAX, web.request(&url, self.named_by, RAW, None)).await.map_err(|_| SILENT)??;
        match response.status() {
            StatusCode::OK => {}
            StatusCode::NOT_FOUND | StatusCode::GONE | StatusCode::UNAVAILABLE_FOR_LEGAL_REASONS => return Ok(None),
            _ => return Err(refusal(&response)),
        }
        let length_max = match response.content_length() {
            Some(length) => usize::try_from(length).ok().filter(|length| length <= block_bytes_max).ok_or(TOO_LONG)?,
            None => block_bytes_max + 1,
        };
        let read = receive_budget.read(&mut body(response).into_async_read(), length_max, &self.liveness).await;
        let (bytes, budget) = read.map_err(|error| format!("aborted its response: {error}"))?;
        if bytes.len() > *block_bytes_max {
            return Err(TOO_LONG.to_owned());
        }
        let block = Block::for_cid(cid, bytes).map_err(|_| "sent wrong bytes")?;
        Ok(Some(ReceivedBlock { block, permit: Some(Arc::new(budget)) }))
    }

    /// Starts downloading a CAR file in the background. Returns `false` if no download slot is free.
    fn begin(&self, file: Arc<CarDownload>) -> bool {
        let unknown_servers = (self.named_by == UrlProvenance::Untrusted).then_some(&self.all.unknown_servers);
        let slots = [&self.own, &*self.server].into_iter().chain(unknown_servers);
        let slots = slots.map(|slots| Arc::clone(&slots.files).try_acquire_owned());
        let Ok(slots) = slots.collect::<Result<Vec<_>, _>>() else { return false };
        let web = Arc::clone(&self.all.web);
        let ahead = Arc::clone(&self.ahead);
        let named_by = self.named_by;
        let url = format!("{}ipfs/{}?format=car&dag-scope=all", self.url, file.root);
        let parts = async move {
            let response = web.request(&url, named_by, CAR, None).await.ok();
            stream::iter(response.filter(|response| response.status() == StatusCode::OK)).flat_map(body)
        };
        let parts = parts.flatten_stream().filter_map(|part| ready(part.ok())).boxed();
        self.all.tasks.spawn(self.end.clone().run_until_cancelled_owned(async move {
            ahead.read(&file, parts).await;
            drop(slots);
        }));
        true
    }
}

impl Drop for GatewaySupplier {
    fn drop(&mut self) {
        self.end.cancel();
    }
}

impl GatewaySlots {
    fn new(GatewayLimits { requests, passes, files }: GatewayLimits) -> Self {
        let pool = || GatewaySlotPool { slots: Semaphore::new(requests), passes: Semaphore::new(passes) };
        Self { searches: pool(), requests: pool(), files: Arc::new(Semaphore::new(files)) }
    }
}

struct GatewayLimits {
    requests: usize,
    passes: usize,
    files: usize,
}

/// Streams the response body in chunks. The stream ends after the first error.
fn body(response: Response) -> BoxStream<'static, io::Result<Bytes>> {
    let next = |mut response: Response| async move {
        let part = response.chunk().await.map_err(|error| io::Error::other(reason(&error)))?;
        Ok(part.map(|part| (part, response)))
    };
    stream::try_unfold(response, next).boxed()
}

const RAW: &str = "application/vnd.ipld.raw";

const CAR: &str = "application/vnd.ipld.car; version=1; order=dfs; dups=n";

const TOO_LONG: &str = "sent more than block_bytes_max";

/// The maximum time to wait for a gateway's response to begin.
const SEARCH_TIME_MAX: Duration = Duration::from_secs(30);

const OF_FETCH: GatewayLimits = GatewayLimits { requests: 8, passes: 0, files: 8 };

const OF_NAMED: GatewayLimits = GatewayLimits { requests: 128, passes: 0, files: 16 };

const UNKNOWN_SERVER_LIMITS: GatewayLimits = GatewayLimits { requests: 32, passes: 1, files: 8 };

const ALL_UNKNOWN_SERVERS_LIMITS: GatewayLimits = GatewayLimits { requests: 512, passes: 256, files: 32 };
