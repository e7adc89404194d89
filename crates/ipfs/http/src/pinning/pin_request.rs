//! The body of a pin request: `{"cid","name","origins","meta"}`.

use std::collections::BTreeMap;

use axum::http::StatusCode;
use blockraft_blocks::Cid;
use blockraft_catalog::Label;
use blockraft_catalog::label::LABEL_BYTES_MAX;
use blockraft_input::escape::escaped;
use blockraft_node::swarm::FetchRequest;
use blockraft_node::{Node, PinError, PinExtent, PinRequest, PinRequestError, PinSet};
use serde::Deserialize;
use serde_json::Value;

use crate::caller::Caller;
use crate::expiry::{self, META_KEY};
use crate::fetching::request_of;
use crate::pinning::created_at;
use crate::pinning::error::PinningError;

/// A validated pin request.
#[derive(Clone, Debug)]
pub(crate) struct ParsedPinRequest {
    pub(crate) pin_request: PinRequest,
    pub(crate) cid: Cid,
    pub(crate) expires: Option<u64>,
    /// A notice about the fields and origins without effect, if the request has any.
    pub(crate) ignored: Option<String>,
}

#[derive(Deserialize)]
struct PinRequestBody {
    cid: String,
    name: Option<String>,
    meta: Option<BTreeMap<String, String>>,
    /// The remaining fields. They include `origins`, which Kubo always sends, so even a node that doesn't fetch must
    /// accept it.
    #[serde(flatten)]
    others: BTreeMap<String, Value>,
}

impl ParsedPinRequest {
    pub(crate) fn parse(bytes: &[u8], node: &Node, caller: &Caller) -> Result<Self, PinningError> {
        let mut body: PinRequestBody = serde_json::from_slice(bytes).map_err(|error| {
            PinningError::bad_request(format!("the body must be a pin such as {{\"cid\":\"…\"}}: {error}"))
        })?;
        let cid = parse_cid(&body.cid)?;
        let label = |what: &str, text: String| {
            let refusal = format!("{what} may have at most {LABEL_BYTES_MAX} bytes");
            Label::new(text).map_err(|_| PinningError::bad_request(refusal))
        };
        let name = label("a name", body.name.unwrap_or_default())?;
        let expires = body.meta.as_ref().and_then(|meta| meta.get(META_KEY));
        let time = node.cluster_time();
        let expires =
            expires.map(|text| expiry::parse(META_KEY, text, time)).transpose().map_err(PinningError::bad_request)?;
        let mut meta = BTreeMap::new();
        for (key, value) in body.meta.unwrap_or_default() {
            meta.insert(label("a key of `meta`", key)?, label("a value of `meta`", value)?);
        }
        let fetch = node.fetches().then(|| request(body.others.remove("origins"), node, caller)).transpose()?;
        let notices = [notice_of(&body.others, fetch.is_some()), fetch.as_ref().and_then(notice_of_surplus)];
        let ignored = notices.into_iter().flatten().reduce(|first, second| format!("{first}; {second}"));
        let pin_request = PinRequest::new(cid.clone(), name, meta, created_at::next(time.now()))
            .map_err(|error| refusal_of(error, &cid))?;
        Ok(Self { pin_request: fetch.into_iter().fold(pin_request, PinRequest::fetching), cid, expires, ignored })
    }
}

/// Converts the failure of a pin request for `cid` in `pins` into an HTTP error. A quota error includes the owner's
/// usage.
pub(crate) async fn placed<T>(pins: &PinSet, result: Result<T, PinRequestError>, cid: &Cid) -> Result<T, PinningError> {
    if let Err(error @ PinRequestError::Pin(PinError::OverQuota)) = &result
        && let Some(usage) = pins.quota_usage(Some((cid, PinExtent::Recursive))).await
    {
        return Err(PinningError::new(StatusCode::INSUFFICIENT_STORAGE, format!("{error} ({usage})")));
    }
    result.map_err(|error| refusal_of(error, cid))
}

/// Converts the error of a pin request for `cid` to this API's format.
fn refusal_of(error: PinRequestError, cid: &Cid) -> PinningError {
    match error {
        PinRequestError::NameTaken(_) | PinRequestError::KeyTaken | PinRequestError::TooMuchMeta => {
            PinningError::bad_request(escaped(&error.to_string()).to_string())
        }
        PinRequestError::OtherMeta(pin) => PinningError::bad_request(format!(
            "{cid} is pinned under this name with other `meta`: post to /pins/{pin} to replace that pin, or choose another name"
        )),
        PinRequestError::Pin(PinError::Incomplete { .. }) => PinningError::new(
            StatusCode::CONFLICT,
            format!("blocks of {cid} are lost, so the pin wasn't replaced: upload them again, and repeat the request"),
        ),
        PinRequestError::Pin(PinError::Gone { .. }) => PinningError::new(StatusCode::NOT_FOUND, error.to_string()),
        PinRequestError::Pin(PinError::OverQuota) => {
            PinningError::new(StatusCode::INSUFFICIENT_STORAGE, error.to_string())
        }
        PinRequestError::Pin(PinError::NotAllowed | PinError::OwnerAbsent) => {
            PinningError::new(StatusCode::FORBIDDEN, error.to_string())
        }
        error => error.into(),
    }
}

/// The request for a fetch from these origins.
fn request(origins: Option<Value>, node: &Node, caller: &Caller) -> Result<FetchRequest, PinningError> {
    let origins: Option<Vec<String>> = serde_json::from_value(origins.unwrap_or_default()).map_err(|_| {
        PinningError::bad_request("`origins` must be a list of addresses such as \"/ip4/192.0.2.7/tcp/4001/p2p/ID\"")
    })?;
    let request = request_of(caller).with_origins(node, &origins.unwrap_or_default());
    request.map_err(|error| PinningError::bad_request(format!("`origins`: {error}")))
}

/// Returns a notice that lists the non-empty request fields that have no effect, if there are any.
fn notice_of(fields: &BTreeMap<String, Value>, fetches: bool) -> Option<String> {
    let filled = fields.iter().filter(|(_, value)| !value.is_null() && !value.as_array().is_some_and(Vec::is_empty));
    let names: Vec<&str> = filled.map(|(name, _)| name.as_str()).collect();
    let reason = if fetches {
        "this cluster knows cid, name, origins and meta"
    } else {
        "this cluster keeps cid, name and meta, and fetches no blocks from the network without swarm_fetch; see docs/use/swarm.md"
    };
    (!names.is_empty()).then(|| format!("{}: {reason}", names.join(", ")))
}

/// Returns a notice that lists the first origins beyond a fetch's limit, if there are any.
fn notice_of_surplus(request: &FetchRequest) -> Option<String> {
    let surplus = request.surplus_origins();
    let named: Vec<&str> = surplus.iter().take(NAMED_ORIGINS_MAX).map(String::as_str).collect();
    let more = match surplus.len() - named.len() {
        0 => String::new(),
        count => format!(" and {count} more"),
    };
    (!named.is_empty()).then(|| format!("{}{more}: too many origins for one fetch", named.join(", ")))
}

pub(crate) fn parse_cid(text: &str) -> Result<Cid, PinningError> {
    text.parse().map_err(|_| PinningError::bad_request(format!("{text:?} is not a valid CID")))
}

/// The maximum number of origins that a notice names.
const NAMED_ORIGINS_MAX: usize = 5;
