//! The replicated state of fetches, as references. Any member can report the state of a fetch, and take it over.
//!
//! | reference | record |
//! |---|---|
//! | `blockraft/fetch/PIN` | the [`UnfinishedFetch`], while the fetch lasts |
//! | `blockraft/fetch-note/PIN/origin/ADDRESS` | none |
//! | `blockraft/fetch-note/PIN/asked/N` | a line about a source of a missing block |
//! | `blockraft/fetch-note/PIN/failure/N` | a part of the reason why the fetch failed |
//! | `blockraft/fetcher/NODE` | a counter that the node raises while it fetches |

use std::collections::BTreeMap;

use blockraft_catalog::inline_record::RECORD_BYTES_MAX;
use blockraft_catalog::{Label, PinId, Reference, ReferenceChange, ReferenceTarget, ReservedReferenceKind};
use blockraft_node_core::member::consistency::Consistency;
use blockraft_types::{LogIndex, NodeId};
use futures::future::join_all;
use serde::{Deserialize, Serialize};
use tracing::warn;

use crate::node::Node;
use crate::pins::references::ReferenceError;
use crate::read::read_error::ReadError;
use crate::token::TokenUsage;

/// The job record of a fetch, which exists until the fetch ends.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct UnfinishedFetch {
    /// The member that fetches.
    pub(super) node: NodeId,
    /// The name of the token whose quota is charged for the fetched blocks, and an empty usage record that
    /// distinguishes the token from a later one with the same name.
    pub(super) payer: Option<(String, TokenUsage)>,
    /// How many times the fetch was requested again. Each repeated request changes this record, so a failing earlier
    /// attempt, which deletes the record only if it is unchanged, can't delete the renewed job.
    pub(super) repeats: u32,
}

/// The notes of a fetch: its origins, the sources that it asked, and its failure. They are keyed by the part of their
/// reference name that follows the pin id.
#[derive(Clone, Debug)]
pub(super) struct FetchNotes {
    pin: PinId,
    records: BTreeMap<String, ReferenceTarget>,
}

/// The kinds of notes with text.
#[derive(Clone, Copy, Debug)]
pub(super) enum FetchTextNoteKind {
    Asked,
    Failure,
}

impl UnfinishedFetch {
    /// Reads the job record of a pin's fetch. A record written by a newer release is treated as absent.
    pub(super) async fn read(node: &Node, pin: PinId, consistency: Consistency) -> Result<Option<Self>, ReadError> {
        Ok(node.reference(label(format!("{JOBS}{pin}")), consistency).await?.value.as_ref().and_then(Self::of))
    }

    fn of(reference: &Reference) -> Option<Self> {
        reference.target.record().ok()
    }

    /// Reads the next page of fetch jobs from this node's replica, each with the log index of its last change. Wraps
    /// around after the last page.
    pub(super) async fn page(node: &Node, after: &mut Option<Label>) -> Vec<(PinId, Self, LogIndex)> {
        let Ok(page) = node.references(JOBS.to_owned(), after.take(), PAGE, Consistency::Local).await else {
            return Vec::new();
        };
        *after = page.value.next;
        let references = page.value.references.into_iter();
        references
            .filter_map(|(name, found)| Some((pin_of(&name, JOBS)?, Self::of(&found)?, found.set.index)))
            .collect()
    }

    /// Ends the pin's fetch as failed. The reason is recorded before the fetch's record is deleted.
    pub(super) async fn fail(&self, node: &Node, pin: PinId, reason: &str, asked: &[String]) {
        let Ok(notes) = FetchNotes::read(node, pin, Consistency::Linearizable).await else { return };
        if notes.set_lines(node, FetchTextNoteKind::Asked, asked).await.is_ok()
            && notes.set_lines(node, FetchTextNoteKind::Failure, &parts(reason)).await.is_ok()
            && Self::change(node, pin, Some(self), None).await.is_ok()
        {
            node.shared.swarm.counts.lock().failed += 1;
            warn!(%pin, reason, "fetch_failed");
        }
    }

    /// Creates, changes or deletes the job record of a pin's fetch, by compare-and-swap against `expected`.
    pub(super) async fn change(
        node: &Node,
        pin: PinId,
        expected: Option<&Self>,
        job: Option<&Self>,
    ) -> Result<(), ReferenceError> {
        let name = label(format!("{JOBS}{pin}"));
        let expected = expected.map(record);
        let target = job.map(record);
        node.change_reference(ReferenceChange { name, expected, target }).await.map(drop)
    }
}

impl FetchNotes {
    pub(super) async fn read(node: &Node, pin: PinId, consistency: Consistency) -> Result<Self, ReadError> {
        let prefix = format!("{NOTES}{pin}/");
        let page = node.references(prefix.clone(), None, NOTES_MAX, consistency).await?.value.references;
        let note = |(name, reference): (Label, Reference)| {
            Some((name.as_str().strip_prefix(&prefix)?.to_owned(), reference.target))
        };
        Ok(Self { pin, records: page.into_iter().filter_map(note).collect() })
    }

    pub(super) fn origins(&self) -> Vec<String> {
        self.records.keys().filter_map(|name| name.strip_prefix(ORIGIN)).map(str::to_owned).collect()
    }

    pub(super) fn lines(&self, text: FetchTextNoteKind) -> Vec<String> {
        let own = self.records.iter().filter(|(name, _)| name.starts_with(text.prefix()));
        own.filter_map(|(_, target)| target.record().ok()).collect()
    }

    /// Whether [`set_lines`](Self::set_lines) would change nothing.
    pub(super) fn has_lines(&self, text: FetchTextNoteKind, lines: &[String]) -> bool {
        self.lines(text).iter().eq(lines.iter().take(LINES_MAX).map(|line| beginning(line)))
    }

    /// Adds origins (addresses to fetch from) to the fetch, and drops earlier ones if there would be more than
    /// `ORIGINS_MAX`.
    pub(super) async fn add_origins(&self, node: &Node, origins: &[String]) -> Result<(), ReferenceError> {
        let earlier = self.origins();
        let all = origins.iter().chain(earlier.iter().filter(|origin| !origins.contains(origin))).take(ORIGINS_MAX);
        self.replace(node, ORIGIN, all.map(|origin| (format!("{ORIGIN}{origin}"), record(&()))).collect()).await
    }

    /// Replaces the lines of a text note. Overlong lines are truncated, and lines beyond `LINES_MAX` are dropped.
    pub(super) async fn set_lines(
        &self,
        node: &Node,
        text: FetchTextNoteKind,
        lines: &[String],
    ) -> Result<(), ReferenceError> {
        let note = |(number, line): (usize, &String)| (format!("{}{number}", text.prefix()), record(&beginning(line)));
        self.replace(node, text.prefix(), lines.iter().take(LINES_MAX).enumerate().map(note).collect()).await
    }

    pub(super) async fn clear(&self, node: &Node) -> Result<(), ReferenceError> {
        self.replace(node, "", BTreeMap::new()).await
    }

    /// Replaces the notes whose names begin with `prefix`. A note that somebody else has changed meanwhile stays.
    async fn replace(
        &self,
        node: &Node,
        prefix: &str,
        new: BTreeMap<String, ReferenceTarget>,
    ) -> Result<(), ReferenceError> {
        let gone = self.records.keys().filter(|name| name.starts_with(prefix) && !new.contains_key(*name));
        let changes = gone.chain(new.keys()).filter_map(|name| {
            let expected = self.records.get(name).cloned();
            let target = new.get(name).cloned();
            let name = Label::new(format!("{NOTES}{}/{name}", self.pin)).ok()?;
            (expected != target).then(|| node.change_reference(ReferenceChange { name, expected, target }))
        });
        let changed = join_all(changes.collect::<Vec<_>>()).await.into_iter();
        changed
            .filter_map(Result::err)
            .find(|error| !matches!(error, ReferenceError::Differs { .. }))
            .map_or(Ok(()), Err)
    }
}

impl FetchTextNoteKind {
    const fn prefix(self) -> &'static str {
        match self {
            Self::Asked => "asked/",
            Self::Failure => "failure/",
        }
    }
}

/// Cuts a text into lines that fit into records.
fn parts(mut text: &str) -> Vec<String> {
    let mut parts = Vec::new();
    while !text.is_empty() {
        let part = beginning(text);
        parts.push(part.to_owned());
        text = text.strip_prefix(part).unwrap_or_default();
    }
    parts
}

fn beginning(text: &str) -> &str {
    text.get(..text.floor_char_boundary(RECORD_BYTES_MAX - 1)).unwrap_or_default()
}

/// Parses the pin id that follows `prefix` in a reference name.
pub(super) fn pin_of(name: &Label, prefix: &str) -> Option<PinId> {
    let (opened, number) = name.as_str().strip_prefix(prefix)?.split('/').next()?.split_once('.')?;
    Some(PinId { opened: LogIndex(opened.parse().ok()?), number: number.parse().ok()? })
}

/// The name of the reference that holds a member's fetch heartbeat counter.
pub(super) fn beat_label(node: NodeId) -> Label {
    label(format!("{}{}", ReservedReferenceKind::Fetcher.prefix(), node.0))
}

pub(super) fn record(record: &impl Serialize) -> ReferenceTarget {
    ReferenceTarget::of_record(record).expect("every fetch record is within the size limit")
}

fn label(name: String) -> Label {
    Label::new(name).expect("a prefix and two numbers fit into a label")
}

pub(super) const PAGE: usize = 1_000;

pub(super) const JOBS: &str = ReservedReferenceKind::FetchJob.prefix();

pub(super) const NOTES: &str = ReservedReferenceKind::FetchNote.prefix();

const ORIGIN: &str = "origin/";

/// The maximum number of origins per fetch, which is as many as the Pinning Service API allows.
pub(super) const ORIGINS_MAX: usize = 20;

/// The maximum length of an origin address, in bytes. The address is part of a reference name, which also needs space
/// for the prefix and the pin id.
pub(super) const ORIGIN_BYTES_MAX: usize = 190;

/// The maximum number of lines in a text note. Line numbers have one digit, so that the note names sort correctly.
const LINES_MAX: usize = 10;

/// The page size for reading a fetch's notes. It exceeds the number that a fetch can have, even after concurrent
/// requests.
const NOTES_MAX: usize = 256;

#[cfg(test)]
mod tests {
    use blockraft_catalog::Label;
    use blockraft_test_inputs::check_parser;

    use super::{JOBS, label, parts, pin_of, record};

    #[test]
    fn mutated_job_names_give_a_pin_that_survives_printing() {
        check_parser(&["12.0", "18446744073709551615.7/origin/a"], |bytes| {
            let name = Label::new(format!("{JOBS}{}", String::from_utf8_lossy(bytes)));
            let Some(pin) = name.ok().and_then(|name| pin_of(&name, JOBS)) else { return false };
            assert_eq!(pin_of(&label(format!("{JOBS}{pin}")), JOBS), Some(pin));
            true
        });
    }

    #[test]
    fn mutated_failure_texts_fit_into_records_without_loss() {
        check_parser(&["no peer has the block: é🦀 ".repeat(9)], |bytes| {
            let text = String::from_utf8_lossy(bytes);
            assert_eq!(
                String::from_iter(parts(&text).iter().map(|part| record(part).record::<String>().unwrap())),
                text
            );
            true
        });
    }
}
