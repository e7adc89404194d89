//! Encodes and decodes [`DagOperation`] and [`DagResult`] as frames.

use blockraft_types::Position;
use blockraft_types::frames::frame::{self, DecodeError, EncodeError, Frame};
use blockraft_types::frames::kind::FrameKind;
use bytes::Bytes;

use crate::client::dag::{
    COVER_MAX, DagOperation, DagResult, MISSING_MAX, NAMED_PINS_MAX, NOTES_MAX, PINS_MAX, PinMetadataEntry,
    REASON_BYTES_MAX,
};
use crate::client::dag_change::DagChange;
use crate::client::open_import::IMPORTS_MAX;
use crate::client::pin_options::{UnpinNames, UnpinOptions};
use crate::client::pin_search::PinRows;
use crate::client::reference::{HISTORY_MAX, NAME_BYTES_MAX, REFERENCES_MAX};
use crate::client::refusal::Refusal;
use crate::client::request::{WireOperation, WireRequest};
use crate::client::response::{WireResponse, WireResult};

/// A request about a DAG.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DagRequest {
    /// The highest log position that the client has seen in any response; [`Position::ZERO`] before the first response.
    pub position: Position,
    /// The requested operation.
    pub operation: DagOperation,
}

/// The response of a node to a [`DagRequest`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DagResponse {
    /// The request was carried out.
    Success {
        /// The log position of the state that the response reflects.
        position: Position,
        /// The result.
        result: DagResult,
    },
    /// The request was refused, or its outcome is unknown.
    Refused(Refusal),
}

impl DagRequest {
    /// Encodes this request as a frame.
    ///
    /// # Errors
    /// Fails if a name or a pin's metadata exceeds its size limit.
    pub fn encode(&self) -> Result<Frame, EncodeError> {
        let name_bytes = match &self.operation {
            DagOperation::Reference { name, .. } => name.len(),
            DagOperation::SearchPins(search, _) => search.text.len(),
            DagOperation::KeptVersions(name) => name.len(),
            DagOperation::References { prefix, after, .. } => prefix.len().max(after.as_ref().map_or(0, String::len)),
            DagOperation::InSession { change, .. } => match &**change {
                DagChange::AddPin(_, options) | DagChange::AddPinWith(_, options, _) => {
                    check_notes(&options.meta)?;
                    options.name.len()
                }
                DagChange::RemovePins(_, UnpinOptions { names: UnpinNames::Only(name), .. })
                | DagChange::RemovePinsOf(_, UnpinOptions { names: UnpinNames::Only(name), .. }, _)
                | DagChange::SetOwner(name, _)
                | DagChange::RemoveOwner(name) => name.len(),
                DagChange::RemovePinsOf(..) => 0,
                DagChange::SetExpiry(_, options, _) => options.name.len(),
                DagChange::EditPin(_, options, _, edit) => {
                    check_notes(edit.meta.as_deref().unwrap_or_default())?;
                    options.name.len()
                }
                DagChange::KeepVersions(name, _) => name.len(),
                DagChange::ChangeReference(change) | DagChange::Publish(_, change) => change.name.len(),
                DagChange::OpenImport | DagChange::EndImport(_) | DagChange::RemovePins(..) => 0,
            },
            _ => 0,
        };
        frame::at_most("bytes of a name", name_bytes, NAME_BYTES_MAX)?;
        let operation = WireOperation::Graph(self.operation.clone());
        frame::encode(FrameKind::ClientRequest, &WireRequest { position: self.position, operation }, Vec::new())
    }

    /// Decodes a DAG request from a frame received in two parts; see [`decode_parts`](frame::decode_parts).
    ///
    /// # Errors
    /// Fails if the frame isn't a valid DAG request.
    pub fn decode_parts(head: Bytes, tail: Bytes) -> Result<Self, DecodeError> {
        let (request, tail): (WireRequest, Bytes) = frame::decode_parts(FrameKind::ClientRequest, head, tail)?;
        match request.operation {
            WireOperation::Graph(operation) if tail.is_empty() => Ok(Self { position: request.position, operation }),
            _ => Err(DecodeError::Bodies { kind: FrameKind::ClientRequest }),
        }
    }
}

impl DagResponse {
    /// Encodes this response as a frame.
    ///
    /// # Errors
    /// Fails if a list or a string in the response exceeds its size limit.
    pub fn encode(&self) -> Result<Frame, EncodeError> {
        let response = match self {
            Self::Success { position, result } => {
                match result {
                    DagResult::PinIncomplete { missing } => frame::at_most("blocks", missing.len(), MISSING_MAX)?,
                    DagResult::Pins { pins, .. } => frame::at_most("pins", pins.len(), PINS_MAX)?,
                    DagResult::PinRows(rows) => frame::at_most("pins", rows.pins.len(), PinRows::MAX)?,
                    DagResult::PinRefused { reason } => {
                        frame::at_most("bytes of a reason", reason.len(), REASON_BYTES_MAX)?;
                    }
                    DagResult::NamedPins { pins, .. } => {
                        frame::at_most("pins", pins.len(), NAMED_PINS_MAX)?;
                        let longest = pins.iter().map(|pin| pin.name.len()).max();
                        frame::at_most("bytes of a name", longest.unwrap_or(0), NAME_BYTES_MAX)?;
                    }
                    DagResult::Reference { reference: Some(reference) } => {
                        frame::at_most("previous CIDs", reference.history.len(), HISTORY_MAX)?;
                    }
                    DagResult::References { references, .. } => {
                        frame::at_most("references", references.len(), REFERENCES_MAX)?;
                        let longest = references.iter().map(|listed| listed.name.len()).max();
                        frame::at_most("bytes of a name", longest.unwrap_or(0), NAME_BYTES_MAX)?;
                    }
                    DagResult::Cover { pins, .. } => {
                        frame::at_most("pins", pins.len(), COVER_MAX)?;
                        for covering in pins {
                            frame::at_most("bytes of a name", covering.pin.name.len(), NAME_BYTES_MAX)?;
                            check_notes(&covering.notes)?;
                        }
                    }
                    DagResult::Imports(imports) => frame::at_most("imports", imports.len(), IMPORTS_MAX)?,
                    _ => {}
                }
                WireResponse::Answered { position: *position, answer: WireResult::Graph(result.clone()) }
            }
            Self::Refused(refusal) => WireResponse::Refused(*refusal),
        };
        frame::encode(FrameKind::ClientResponse, &response, Vec::new())
    }

    /// Decodes a DAG response from a frame received in two parts; see [`decode_parts`](frame::decode_parts).
    ///
    /// # Errors
    /// Fails if the frame is neither a valid DAG response nor a refusal.
    pub fn decode_parts(head: Bytes, tail: Bytes) -> Result<Self, DecodeError> {
        let (response, tail): (WireResponse, Bytes) = frame::decode_parts(FrameKind::ClientResponse, head, tail)?;
        match response {
            WireResponse::Answered { position, answer: WireResult::Graph(result) } if tail.is_empty() => {
                Ok(Self::Success { position, result })
            }
            WireResponse::Refused(refusal) if tail.is_empty() => Ok(Self::Refused(refusal)),
            _ => Err(DecodeError::Bodies { kind: FrameKind::ClientResponse }),
        }
    }
}

fn check_notes(notes: &[PinMetadataEntry]) -> Result<(), EncodeError> {
    frame::at_most("notes", notes.len(), NOTES_MAX)?;
    let longest = notes.iter().map(|note| note.key.len().max(note.value.len())).max();
    frame::at_most("bytes of a note", longest.unwrap_or(0), NAME_BYTES_MAX)
}

#[cfg(test)]
mod tests;
