//! A pin as the API tells it.

use axum::http::StatusCode;
use blockraft_catalog::{GradualPin, PinId, PinMode, PinPhase};
use blockraft_node::{Consistency, Node, ReadError};
use blockraft_types::LogIndex;
use serde_json::{Value, json};

use crate::pinning::order::{Noted, name_of};
use crate::pinning::refusal::Refusal;
use crate::pinning::status::{MISSING_MAX, Status};
use crate::pinning::when::When;
use crate::rpc::cid_text::cid_of;

/// A pin with its status.
#[derive(Clone, Debug)]
pub(crate) struct Entry {
    pub(crate) id: PinId,
    pub(crate) pin: GradualPin,
    pub(crate) noted: Noted,
    pub(crate) status: Status,
}

/// The API knows recursive pins alone. A pin that is being released is gone for clients.
pub(crate) fn is_told(pin: &GradualPin) -> bool {
    // `blockraft pin` makes some pins without a name in steps, and others at once. The API knows none of them.
    let has_face = !pin.name.as_str().is_empty() || Noted::of(pin).milliseconds.is_some();
    has_face && pin.mode == PinMode::Recursive && pin.phase != PinPhase::Releasing
}

/// Reads a `requestid`, such as `123.0`.
pub(crate) fn parse_id(text: &str) -> Result<PinId, Refusal> {
    let numbers = text.split_once('.').and_then(|(opened, number)| Some((opened.parse().ok()?, number.parse().ok()?)));
    let id = numbers.map(|(opened, number)| PinId { opened: LogIndex(opened), number });
    id.filter(|id| id.to_string() == text).ok_or_else(|| absent(text))
}

fn absent(id: &str) -> Refusal {
    Refusal::new(StatusCode::NOT_FOUND, format!("no pin has the requestid {id:?}"))
}

impl Entry {
    /// Reads a pin as of now, through whichever node the pin was ordered.
    pub(crate) async fn read(node: &Node, id: PinId) -> Result<Self, Refusal> {
        let pin = node.gradual_pin(id, Consistency::Linearizable).await?.value;
        let pin = pin.filter(is_told).ok_or_else(|| absent(&id.to_string()))?;
        let noted = Noted::of(&pin);
        Ok(Self::with_status(node, id, pin, noted).await?)
    }

    pub(crate) async fn with_status(node: &Node, id: PinId, pin: GradualPin, noted: Noted) -> Result<Self, ReadError> {
        let status = Status::of(node, id, &pin).await?;
        Ok(Self { id, pin, noted, status })
    }

    pub(crate) fn created(&self) -> When {
        When::of(self.id, self.noted.milliseconds)
    }

    pub(crate) fn to_json(&self) -> Value {
        let cid = self.noted.cid.clone().unwrap_or_else(|| cid_of(&self.pin.root).to_string());
        let mut pin = json!({ "cid": cid, "meta": self.noted.meta });
        if !name_of(&self.pin).is_empty() {
            pin["name"] = json!(name_of(&self.pin));
        }
        json!({
            "requestid": self.id.to_string(),
            "status": self.status.name(),
            "created": self.created().text(),
            "pin": pin,
            // The specification wants libp2p addresses for uploads. The cluster has no such address, and Kubo would dial any.
            "delegates": [],
            "info": self.info(),
        })
    }

    /// Details for people, and for clients of this release.
    fn info(&self) -> Value {
        let held = json!({ "blocks": self.pin.blocks.to_string(), "bytes": self.pin.bytes.to_string() });
        let missing = match &self.status {
            Status::Queued | Status::Pinning | Status::Pinned => return held,
            Status::Unfit { reason } => return json!({ "status_details": reason }),
            Status::Failed { missing } => missing,
        };
        let least = if missing.len() == MISSING_MAX { "at least " } else { "" };
        let details = format!(
            "{least}{} blocks are missing, and this cluster fetches none from the network: upload them, for example with `ipfs dag export CID | blockraft import`, and ask again",
            missing.len()
        );
        json!({
            "blocks": held["blocks"], "bytes": held["bytes"], "status_details": details, "missing": missing.join(" "),
        })
    }
}
