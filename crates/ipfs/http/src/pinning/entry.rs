//! A pin as the API reports it.

use std::collections::BTreeMap;

use axum::http::StatusCode;
use blockraft_catalog::PinId;
use blockraft_input::date;
use blockraft_node::{Consistency, Node, PinInfo, PinSet, ReadError};
use blockraft_types::LogIndex;
use serde_json::{Value, json};

use crate::pinning::created_at::PinCreationTime;
use crate::pinning::error::PinningError;
use crate::pinning::offer::FetchCapability;
use crate::pinning::status::{MISSING_MAX, PinningStatus};

/// A pin with its status.
#[derive(Clone, Debug)]
pub(crate) struct PinEntry {
    pub(crate) id: PinId,
    pub(crate) pin: PinInfo,
    pub(crate) status: PinningStatus,
}

/// Reads a `requestid`, such as `123.0`.
pub(crate) fn parse_id(text: &str) -> Result<PinId, PinningError> {
    let numbers = text.split_once('.').and_then(|(opened, number)| Some((opened.parse().ok()?, number.parse().ok()?)));
    let id = numbers.map(|(opened, number)| PinId { opened: LogIndex(opened), number });
    id.filter(|id| id.to_string() == text).ok_or_else(|| absent(text))
}

fn absent(id: &str) -> PinningError {
    PinningError::new(StatusCode::NOT_FOUND, format!("no pin has the requestid {id:?}"))
}

impl PinEntry {
    /// Reads the current state of a pin, whichever node received its request.
    pub(crate) async fn read(node: &Node, pins: &PinSet, id: PinId) -> Result<Self, PinningError> {
        let pin = pins.get(id, Consistency::Linearizable).await?;
        let pin = pin.filter(|pin| pin.pin_request_id().is_some()).ok_or_else(|| absent(&id.to_string()))?;
        Ok(Self::with_status(node, id, pin).await?)
    }

    pub(crate) async fn with_status(node: &Node, id: PinId, pin: PinInfo) -> Result<Self, ReadError> {
        let status = PinningStatus::of(node, id, &pin, node.cluster_time().now()).await?;
        Ok(Self { id, pin, status })
    }

    pub(crate) fn created(&self) -> PinCreationTime {
        PinCreationTime::of(self.id, self.pin.created)
    }

    pub(crate) fn to_json(&self, offer: &FetchCapability) -> Value {
        let cid = self.pin.ordered_cid().map_or_else(|| self.pin.cid.to_string(), str::to_owned);
        let mut pin = json!({ "cid": cid, "meta": BTreeMap::from_iter(self.pin.meta()) });
        if !self.pin.ordered_name().is_empty() {
            pin["name"] = json!(self.pin.ordered_name());
        }
        let mut info = self.info(offer);
        // Report the pin's current expiry time in `info`. The one in `meta` is from the first request, and later
        // requests may have changed it.
        if let Some(expires) = self.pin.expires.and_then(|time| date::rfc3339(i128::from(time) * 1_000_000)) {
            info["expires"] = expires.into();
        }
        json!({
            "requestid": self.id.to_string(),
            "status": self.status.name(),
            "created": self.created().text(),
            "pin": pin,
            "delegates": offer.delegates,
            "info": info,
        })
    }

    /// Builds the `info` object: details for human readers, and for clients of this release.
    fn info(&self, offer: &FetchCapability) -> Value {
        let (details, missing): (_, &[String]) = match &self.status {
            PinningStatus::Pinned if !self.pin.is_measured => {
                let details = "all blocks are pinned, and the cluster is still counting them: ask again for the size";
                (Some(details.to_owned()), &[])
            }
            PinningStatus::Queued | PinningStatus::Pinning | PinningStatus::Pinned => (None, &[]),
            PinningStatus::Unfit { reason } => return json!({ "status_details": reason }),
            PinningStatus::Fetching { missing, awaited, .. } => (awaited.clone(), missing),
            PinningStatus::FetchFailed { reason, missing } => {
                (Some(format!("the fetch failed: {reason}; to retry, send the pin request again")), missing)
            }
            PinningStatus::Lost { missing } => {
                (Some("the cluster has no good copy of some blocks: upload the content again".to_owned()), missing)
            }
            PinningStatus::Failed { missing } => {
                let least = if missing.len() == MISSING_MAX { "at least " } else { "" };
                (Some(format!("{least}{} blocks are missing, and {}", missing.len(), offer.advice())), missing)
            }
        };
        let (blocks, bytes) = self.pin.progress.map_or((0, 0), |held| (held.blocks, held.bytes));
        let mut info = json!({ "blocks": blocks.to_string(), "bytes": bytes.to_string() });
        if let Some(details) = details {
            info["status_details"] = details.into();
        }
        if !missing.is_empty() {
            info["missing"] = missing.join(" ").into();
        }
        info
    }
}
