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

/// More notes than a pin may have, or longer notes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("a pin may have at most {NOTES_MAX} metadata entries, with {NOTES_BYTES_MAX} bytes in total")]
pub struct TooManyNotes;

impl Notes {
    /// Checks the number and the length of the notes. The [`PIN_REQUEST_NOTE`] doesn't count.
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

    /// The user's notes of `meta`, with the [`PIN_REQUEST_NOTE`] of these notes.
    pub(crate) fn with_meta(&self, meta: &Self) -> Self {
        let request_note = self.0.iter().filter(|(key, _)| key.as_str() == PIN_REQUEST_NOTE);
        let meta = meta.0.iter().filter(|(key, _)| key.as_str() != PIN_REQUEST_NOTE);
        Self(meta.chain(request_note).map(|(key, value)| (key.clone(), value.clone())).collect())
    }

    /// Whether each note of `others` is among these notes.
    #[must_use]
    pub fn includes(&self, others: &Self) -> bool {
        others.0.iter().all(|(key, value)| self.0.get(key) == Some(value))
    }

    /// The pin that the [`PIN_REQUEST_NOTE`] names as replaced.
    #[must_use]
    pub fn replaced_pin(&self) -> Option<PinId> {
        self.pin_in_word(2)
    }

    /// The pin from which this pin has inherited the right to replace `old`.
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

    /// All notes.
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

/// Parses a pin id as it is displayed. Public only for the node.
#[must_use]
pub fn parse_id(text: &str) -> Option<PinId> {
    let (opened, number) = text.split_once('.')?;
    Some(PinId { opened: LogIndex(opened.parse().ok()?), number: number.parse().ok()? })
}

/// The key of the note that describes a pin request. Its value lists the time in milliseconds, the CID, and the id of a
/// replaced pin if any. If the request only continues a replacement that another pin began, the id of that pin follows.
pub const PIN_REQUEST_NOTE: &str = "blockraft.order";

/// The maximum number of notes of a pin, apart from the [`PIN_REQUEST_NOTE`].
pub const NOTES_MAX: usize = 8;

/// The maximum number of bytes of these notes.
pub const NOTES_BYTES_MAX: usize = 1_024;
