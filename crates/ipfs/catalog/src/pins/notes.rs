//! Metadata that users attach to a pin.

use std::collections::BTreeMap;

use blockraft_types::LogIndex;
use serde::{Deserialize, Serialize};
use thiserror::Error;

use crate::pins::label::Label;
use crate::pins::pin_id::PinId;

/// A pin's metadata: a small map of text keys to text values.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(into = "BTreeMap<Label, Label>", try_from = "BTreeMap<Label, Label>")]
pub struct Notes(BTreeMap<Label, Label>);

/// The error for pin metadata with too many entries or too many bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("a pin may have at most {NOTES_MAX} metadata entries, with {NOTES_BYTES_MAX} bytes in total")]
pub struct TooManyNotes;

impl Notes {
    /// Creates pin metadata after checking the number and total size of its entries. The [`PIN_REQUEST_NOTE`] is exempt
    /// from the limits.
    ///
    /// # Errors
    /// More than [`NOTES_MAX`] notes, or more than [`NOTES_BYTES_MAX`] bytes.
    pub fn new(notes: BTreeMap<Label, Label>) -> Result<Self, TooManyNotes> {
        if fit(notes.iter().filter(|(key, _)| key.as_str() != PIN_REQUEST_NOTE)) {
            Ok(Self(notes))
        } else {
            Err(TooManyNotes)
        }
    }

    /// Returns the user-defined entries of `meta`, plus the [`PIN_REQUEST_NOTE`] entry of `self`.
    pub(crate) fn with_meta(&self, meta: &Self) -> Self {
        let request_note = self.0.iter().filter(|(key, _)| key.as_str() == PIN_REQUEST_NOTE);
        let meta = meta.0.iter().filter(|(key, _)| key.as_str() != PIN_REQUEST_NOTE);
        Self(meta.chain(request_note).map(|(key, value)| (key.clone(), value.clone())).collect())
    }

    /// Whether `self` contains every key-value pair of `others`.
    #[must_use]
    pub fn includes(&self, others: &Self) -> bool {
        others.0.iter().all(|(key, value)| self.0.get(key) == Some(value))
    }

    /// The id of the pin that this pin replaces, as recorded in the [`PIN_REQUEST_NOTE`].
    #[must_use]
    pub fn replaced_pin(&self) -> Option<PinId> {
        self.pin_in_word(2)
    }

    /// If this pin continues a replacement of `old` that another pin began, returns the id of that other pin.
    pub(crate) fn first_claimant(&self, old: PinId) -> Option<PinId> {
        self.pin_in_word(3).filter(|_| self.replaced_pin() == Some(old))
    }

    /// The time in the [`PIN_REQUEST_NOTE`], in milliseconds since 1970.
    #[must_use]
    pub fn requested_at(&self) -> Option<u64> {
        self.request_note_word(0)?.parse().ok()
    }

    fn request_note_word(&self, word: usize) -> Option<&str> {
        self.0.iter().find(|(key, _)| key.as_str() == PIN_REQUEST_NOTE)?.1.as_str().split(' ').nth(word)
    }

    fn pin_in_word(&self, word: usize) -> Option<PinId> {
        parse_id(self.request_note_word(word)?)
    }

    /// All metadata entries.
    #[must_use]
    pub const fn as_map(&self) -> &BTreeMap<Label, Label> {
        &self.0
    }
}

impl TryFrom<BTreeMap<Label, Label>> for Notes {
    type Error = TooManyNotes;

    fn try_from(notes: BTreeMap<Label, Label>) -> Result<Self, TooManyNotes> {
        Self::new(notes)
    }
}

impl From<Notes> for BTreeMap<Label, Label> {
    fn from(notes: Notes) -> Self {
        notes.0
    }
}

fn fit<'a>(notes: impl Iterator<Item = (&'a Label, &'a Label)> + Clone) -> bool {
    let bytes: usize = notes.clone().map(|(key, value)| key.as_str().len() + value.as_str().len()).sum();
    notes.count() <= NOTES_MAX && bytes <= NOTES_BYTES_MAX
}

/// Parses a pin id from its `Display` form. Public only for use by the node crates.
#[must_use]
pub fn parse_id(text: &str) -> Option<PinId> {
    let (opened, number) = text.split_once('.')?;
    Some(PinId { opened: LogIndex(opened.parse().ok()?), number: number.parse().ok()? })
}

/// The metadata key that describes a pin request. Its value lists the time in milliseconds, the CID, and the id of a
/// replaced pin if any. If the request only continues a replacement that another pin began, the id of that pin follows.
pub const PIN_REQUEST_NOTE: &str = "blockraft.order";

/// The maximum number of metadata entries of a pin, not counting the [`PIN_REQUEST_NOTE`].
pub const NOTES_MAX: usize = 8;

/// The maximum total size in bytes of a pin's metadata keys and values, not counting the `PIN_REQUEST_NOTE`.
pub const NOTES_BYTES_MAX: usize = 1_024;
