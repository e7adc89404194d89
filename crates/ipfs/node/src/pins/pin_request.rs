//! A pin request as a pinning service receives it, and the note that records it in the pin.

use std::collections::BTreeMap;

use blockraft_blocks::Cid;
use blockraft_catalog::notes::{NOTES_BYTES_MAX, NOTES_MAX};
use blockraft_catalog::settings_records::DENYLIST_PIN;
use blockraft_catalog::{Label, MFS_PIN, Notes, PIN_REQUEST_NOTE, PinId, PinRoot};
use blockraft_node_core::member::write_error::WriteError;
use blockraft_protocol::client::dag::PinExtent;
use blockraft_types::LogIndex;
use thiserror::Error;

use crate::pins::dag::PinError;
use crate::pins::pin_info::PinInfo;
use crate::read::read_error::ReadError;
use crate::swarm::fetch_requests::{FetchError, FetchRequest};

/// A request for a recursive pin that waits for its blocks. See [`PinSet::submit_pin_request`](crate::PinSet::submit_pin_request).
#[derive(Clone, Debug)]
pub struct PinRequest {
    pub(crate) cid: Cid,
    pub(crate) name: Label,
    meta: BTreeMap<Label, Label>,
    pub(crate) milliseconds: u64,
    pub(crate) fetch: Option<FetchRequest>,
}

/// Why a pin request wasn't accepted.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum PinRequestError {
    /// The requested pin name is reserved.
    #[error("the name {0} is reserved; use another")]
    NameTaken(Label),
    /// The metadata has the key [`PIN_REQUEST_NOTE`].
    #[error("the key {PIN_REQUEST_NOTE} of `meta` is reserved; use another")]
    KeyTaken,
    /// The metadata is too large.
    #[error("`meta` may have at most {NOTES_MAX} keys, and {NOTES_BYTES_MAX} bytes in total")]
    TooMuchMeta,
    /// This existing pin has the same root and name, but different metadata.
    #[error("pin {0} has this root and name with other metadata: replace that pin, or choose another name")]
    OtherMeta(PinId),
    /// The fetch of the pin's blocks from the IPFS network couldn't be scheduled.
    #[error(transparent)]
    Fetch(#[from] FetchError),
    /// The replaced pin is gone, or the new pin was refused.
    #[error(transparent)]
    Pin(#[from] PinError),
    /// The pins couldn't be read.
    #[error(transparent)]
    Read(#[from] ReadError),
    /// A write failed, or its outcome is unknown.
    #[error(transparent)]
    Write(#[from] WriteError),
}

impl PinRequest {
    /// The metadata key in which clients of a pinning service state the expiry. Public only for the front ends.
    #[doc(hidden)]
    pub const EXPIRY_KEY: &str = "blockraft.expires";

    /// Creates a pin request with the timestamp `milliseconds`, counted since 1970. The name may be empty.
    ///
    /// # Errors
    /// The name or a key is reserved, or the metadata is too large.
    pub fn new(
        cid: Cid,
        name: Label,
        meta: BTreeMap<Label, Label>,
        milliseconds: u64,
    ) -> Result<Self, PinRequestError> {
        if [NAMELESS, MFS_PIN, DENYLIST_PIN].contains(&name.as_str()) || name.kept_reference().is_some() {
            return Err(PinRequestError::NameTaken(name));
        }
        if meta.keys().any(|key| key.as_str() == PIN_REQUEST_NOTE) {
            return Err(PinRequestError::KeyTaken);
        }
        let pin_request = Self { cid, name, meta, milliseconds, fetch: None };
        // Check that the pin's metadata would still fit if the id of a replaced pin were added to it.
        pin_request.notes(Some(PinId { opened: LogIndex(u64::MAX), number: u32::MAX }))?;
        Ok(pin_request)
    }

    /// Lets the cluster fetch missing blocks from the IPFS network.
    #[must_use]
    pub fn fetching(self, request: FetchRequest) -> Self {
        Self { fetch: Some(request), ..self }
    }

    pub(crate) fn has_meta_of(&self, pin: &PinInfo) -> bool {
        pin.meta().eq(self.meta.iter().map(|(key, value)| (key.as_str(), value.as_str())))
    }

    /// Whether this pin request has the same metadata as `pin`, ignoring the expiry.
    pub(crate) fn repeats(&self, pin: &PinInfo) -> bool {
        let counts = |(key, _): &(&str, &str)| *key != Self::EXPIRY_KEY;
        pin.meta().filter(counts).eq(self.meta.iter().map(|(key, value)| (key.as_str(), value.as_str())).filter(counts))
    }

    pub(crate) fn notes(&self, replaces: Option<PinId>) -> Result<Notes, PinRequestError> {
        let replaces = replaces.map(|id| format!(" {id}")).unwrap_or_default();
        // The note stores the CID to remember its version. Leave out an identity CID, which may be too long, and has
        // only one version.
        let cid = if PinRoot::for_cid(&self.cid).is_placeholder() { String::new() } else { self.cid.to_string() };
        let mut notes = self.meta.clone();
        notes.insert(label(PIN_REQUEST_NOTE)?, label(&format!("{} {cid}{replaces}", self.milliseconds))?);
        Notes::new(notes).map_err(|_| PinRequestError::TooMuchMeta)
    }
}

impl PinInfo {
    /// The pin's id in the Pinning Service API. `None` unless the pin is recursive, and came from a pin request or was
    /// named by a user.
    #[must_use]
    pub fn pin_request_id(&self) -> Option<PinId> {
        let is_known = !self.name.as_str().is_empty() || self.ordered_at().is_some();
        self.id.filter(|_| is_known && self.extent == PinExtent::Recursive && self.name.kept_reference().is_none())
    }

    /// The pin's name as the client gave it; empty for an unnamed pin.
    #[must_use]
    pub fn ordered_name(&self) -> &str {
        if self.name.as_str() == NAMELESS { "" } else { self.name.as_str() }
    }

    /// The time of the [`PinRequest`], in milliseconds since 1970.
    #[must_use]
    pub fn ordered_at(&self) -> Option<u64> {
        self.notes.requested_at()
    }

    /// The CID of the [`PinRequest`], unless it is an identity CID.
    #[must_use]
    pub fn ordered_cid(&self) -> Option<&str> {
        self.pin_request_word(1).filter(|word| !word.is_empty())
    }

    fn pin_request_word(&self, number: usize) -> Option<&str> {
        self.notes.as_map().iter().find(|(key, _)| key.as_str() == PIN_REQUEST_NOTE)?.1.as_str().split(' ').nth(number)
    }
}

pub(crate) fn label(text: &str) -> Result<Label, PinRequestError> {
    Label::new(text).map_err(|_| PinRequestError::TooMuchMeta)
}

/// The name in the catalog for pin requests without a name.
pub(crate) const NAMELESS: &str = "blockraft.order";
