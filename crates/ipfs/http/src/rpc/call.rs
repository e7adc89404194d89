//! One call of a command.

use std::sync::Arc;

use axum::body::Body;
use axum::http::header::{TE, USER_AGENT};
use axum::http::request::Parts;
use axum::http::{HeaderMap, Request, StatusCode, Version};
use axum::response::Response;
use blockraft_blocks::{Cid, CidTarget};
use blockraft_input::text;
use blockraft_node::internal::{RequestRecord, UploadKind};
use blockraft_node::swarm::Swarm;
use blockraft_node::{Consistency, Node, PinSet, QuotaAccount};
use bytes::Bytes;
use futures::FutureExt;
use serde_json::Value;

use crate::caller::{Caller, is_browser, is_forwarded};
use crate::connections::timeouts::UPLOAD_TIMEOUT;
use crate::empty_directory::{self, FilteredReadAccess};
use crate::expiry;
use crate::handler_state::HandlerState;
use crate::read_filter::ContentReadFilter;
use crate::rpc::audit::outcome;
use crate::rpc::cid_text::CidOutputFormat;
use crate::rpc::deadline::RequestDeadline;
use crate::rpc::error::RpcError;
use crate::rpc::json::json as answer;
use crate::rpc::output::{MidStreamErrorFormat, RpcOutput, StreamFormat, stream};
use crate::rpc::query::RpcQuery;
use crate::rpc::revocation::until_revoked;
use crate::rpc::unsupported::NO_SWARM;
use crate::rpc::upload::{BodyChunks, MultipartUpload};
use crate::rpc::upload_factory::UploadFactory;

/// A request for a command.
pub(crate) struct RpcCall {
    pub(crate) served: Arc<HandlerState>,
    pub(crate) query: RpcQuery,
    pub(crate) caller: Caller,
    /// The request's audit record, which lists the command's arguments as the affected objects.
    pub(crate) record: RequestRecord,
    pub(crate) deadline: RequestDeadline,
    pub(crate) account: Option<Arc<QuotaAccount>>,
    late: MidStreamErrorFormat,
    headers: HeaderMap,
    pub(crate) body: BodyChunks,
}

impl RpcCall {
    pub(crate) fn new(
        served: Arc<HandlerState>,
        caller: Caller,
        record: RequestRecord,
        query: RpcQuery,
        request: Request<Body>,
    ) -> Self {
        let (parts, body) = request.into_parts();
        let body = until_revoked(body, &served.node, &caller);
        Self {
            account: caller.account(&served.node),
            served,
            query,
            caller,
            record,
            deadline: RequestDeadline::default(),
            late: late_failure(&parts),
            headers: parts.headers,
            body: BodyChunks::of(body, UPLOAD_TIMEOUT),
        }
    }

    /// Reads further arguments, one per line, from a multipart part called `stdin`.
    ///
    /// `ipfs pin add < list` sends the first line in the URL, and the others in such a part.
    pub(crate) async fn with_sent_arguments(mut self) -> Result<Self, RpcError> {
        let Ok(mut upload) = MultipartUpload::of(&self.headers, self.body.clone()) else { return Ok(self) };
        if let Some(part) = upload.next().await?.filter(|part| part.path == "stdin") {
            let too_long = || RpcError::bad_request(format!("more than {ARGUMENT_BYTES_MAX} bytes of arguments"));
            let bytes = part.into_bytes(ARGUMENT_BYTES_MAX).await?.ok_or_else(too_long)?;
            let text = text::decode(&bytes).map_err(|_| RpcError::bad_request("the arguments are not valid UTF-8"))?;
            self.query.add_arguments(&text)?;
            self.record.about(|| self.query.arguments());
        }
        // The connection can be reused only after the whole request has been read.
        self.body.clone().drain().await;
        Ok(self)
    }

    /// Whether the client is Kubo's command line.
    pub(crate) fn is_from_kubo(&self) -> bool {
        self.headers.get(USER_AGENT).is_some_and(|agent| agent.as_bytes().starts_with(b"go-ipfs-cmds"))
    }

    pub(crate) fn node(&self) -> &Node {
        &self.served.node
    }

    pub(crate) fn swarm(&self) -> Result<Arc<dyn Swarm>, RpcError> {
        self.node().swarm().ok_or_else(|| RpcError::new(NO_SWARM))
    }

    /// Access to the blocks that aren't on any denylist.
    pub(crate) fn access(&self) -> FilteredReadAccess {
        let filter = ContentReadFilter::new(self.served.denylist.clone());
        FilteredReadAccess { node: self.served.node.clone(), consistency: Consistency::default(), filter }
    }

    /// Returns an upload that stores blocks without a pin, and charges them to the caller's quota.
    pub(crate) fn unpinned_upload(&self) -> blockraft_node::internal::Upload {
        blockraft_node::internal::Upload::new(self.caller.pins(self.node()), self.account.clone(), UploadKind::Unpinned)
    }

    /// Returns a factory for uploads with the caller's pins and quota account. `pins` says whether the uploads will be
    /// pinned; if not, the expiry options are refused.
    pub(crate) fn upload_factory(&self, pins: bool) -> Result<UploadFactory, RpcError> {
        if !pins && let Some(name) = expiry::OPTIONS.iter().find(|name| self.query.bytes(name).next().is_some()) {
            return Err(RpcError::bad_request(format!(
                "option {name} needs a pin; ask for one, or leave the option out"
            )));
        }
        Ok(UploadFactory { pins: self.pins()?, account: self.account.clone() })
    }

    /// The pins of the caller.
    pub(crate) fn pins(&self) -> Result<PinSet, RpcError> {
        Ok(self.caller.pins(self.node()).expiring(self.expiry()?))
    }

    /// The requested expiry of pins.
    pub(crate) fn expiry(&self) -> Result<Option<u64>, RpcError> {
        let [at, within] = expiry::OPTIONS.map(|name| self.query.bytes(name).next().map(String::from_utf8_lossy));
        expiry::of_options(at.as_deref(), within.as_deref(), self.node().cluster_time()).map_err(RpcError::bad_request)
    }

    pub(crate) fn cid_text(&self) -> Result<CidOutputFormat, RpcError> {
        CidOutputFormat::of(&self.query)
    }

    /// Runs `command`, and streams its output as the response. Applies the deadline, and records the outcome for the
    /// audit log.
    pub(crate) fn stream<F, C>(
        &self,
        form: StreamFormat,
        command: C,
    ) -> impl Future<Output = Result<Response, RpcError>> + use<F, C>
    where
        C: FnOnce(RpcOutput) -> F,
        F: Future<Output = Result<(), RpcError>> + Send + 'static,
    {
        let deadline = self.deadline.clone();
        let record = self.record.clone();
        let note = move |done: &Result<(), RpcError>| record.end(|| outcome(done));
        stream(self.late, form, move |output| deadline.bound(command(output)).inspect(note))
    }

    /// Responds to an upload with JSON lines.
    pub(crate) async fn receive<F>(
        self,
        command: impl FnOnce(MultipartUpload, RpcOutput) -> F,
    ) -> Result<Response, RpcError>
    where
        F: Future<Output = Result<(), RpcError>> + Send + 'static,
    {
        let late = self.late;
        let deadline = self.deadline.clone();
        let record = self.record;
        let upload = MultipartUpload::of(&self.headers, self.body.clone())?;
        let rest = self.body;
        stream(late, StreamFormat::Lines, |output| {
            let command = Box::pin(deadline.bound(command(upload, output)));
            async move {
                let done = command.await;
                record.end(|| outcome(&done));
                if done.is_err() {
                    rest.drain().await;
                }
                done
            }
        })
        .await
    }
}

fn late_failure(request: &Parts) -> MidStreamErrorFormat {
    let headers = &request.headers;
    let asks = headers.get_all(TE).iter().any(|value| value.as_bytes().eq_ignore_ascii_case(b"trailers"));
    // Don't use trailers with browsers or proxies: Firefox and some proxies ask for trailers on their own, and then
    // don't pass them on.
    let reads = asks && request.version > Version::HTTP_10 && !is_browser(headers) && !is_forwarded(headers);
    if reads { MidStreamErrorFormat::Trailer } else { MidStreamErrorFormat::Break }
}

/// A response with one JSON value.
pub(crate) fn json(value: &Value) -> Response {
    answer(StatusCode::OK, value)
}

/// The bytes of a block, or the bytes inside of an identity CID.
pub(crate) async fn bytes_of(node: &Node, cid: &Cid) -> Result<Bytes, RpcError> {
    match cid.target() {
        CidTarget::Inline(bytes) => Ok(bytes.clone()),
        CidTarget::Stored(multihash) => {
            let read = move || async move {
                let found = node.get(*multihash, Consistency::default()).await?.value;
                let block = found.or_else(|| empty_directory::block(multihash)).ok_or_else(|| RpcError::absent(cid))?;
                let length = block.bytes().len();
                Ok::<_, RpcError>((block.into_bytes(), length))
            };
            let (bytes, reservation) = node.memory_budget().load(0, read).await?;
            Ok(reservation.attach(bytes))
        }
    }
}

/// The maximum total size of the arguments in an upload.
const ARGUMENT_BYTES_MAX: usize = 1 << 20;
