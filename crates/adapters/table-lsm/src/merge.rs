//! Merges runs, one output file at a time.

use std::io;

use blockraft_table::KeyRange;
use bytes::Bytes;

use crate::cursor::MergeCursor;
use crate::file::{BuiltFile, Caching, FileBuilder};
use crate::keys::{KeyRangeSet, separator};
use crate::run::Run;

/// The result of [`merge_step`].
pub(crate) struct MergeStep {
    /// The merged entries, unless all were dropped. Its bounds don't overlap the rest of the inputs.
    pub(crate) file: Option<BuiltFile>,
    /// The inputs without the keys that were merged.
    pub(crate) rest: Vec<Run>,
    /// The size of the keys and values that were read.
    pub(crate) input_bytes: usize,
}

/// Merges the lowest keys of `inputs` into a file of about `file_bytes`. A tombstone is dropped unless `is_needed` says
/// that an older run may have its key.
pub(crate) fn merge_step(
    inputs: &[Run],
    file_bytes: usize,
    mut is_needed: impl FnMut(&[u8]) -> bool,
) -> io::Result<MergeStep> {
    let slices = || inputs.iter().flat_map(Run::slices);
    let first = slices().map(|slice| &slice.first).min().cloned().unwrap_or_default();
    let inputs_end = slices().map(|slice| &slice.end).max().cloned().unwrap_or_default();
    let mut cursor = MergeCursor::new(inputs, KeyRange { first: &first, end: &inputs_end }, Caching::Bypass)?;
    let expected_bytes = file_bytes.min(inputs.iter().map(Run::file_bytes).sum());
    let mut builder = FileBuilder::with_capacity(expected_bytes + expected_bytes / 8);
    let mut end = inputs_end.clone();
    while let Some(entry) = cursor.entry() {
        if entry.value().is_some() || is_needed(entry.key()) {
            builder.add(entry.key(), entry.value());
        }
        let is_full = builder.bytes() >= file_bytes || cursor.passed_bytes / INPUT_FILES_MAX >= file_bytes;
        let last_key = is_full.then(|| entry.key().to_vec());
        cursor.advance()?;
        if let Some((last_key, next)) = last_key.zip(cursor.entry()) {
            end = Bytes::copy_from_slice(separator(&last_key, next.key()));
            break;
        }
    }
    let mut file = builder.finish();
    if let Some(file) = &mut file {
        file.first = file.first.clone().max(first.clone());
        file.end = file.end.clone().min(end.clone());
    }
    let mut merged = KeyRangeSet::default();
    merged.insert(first.clone(), end);
    let rest = inputs.iter().map(|run| run.without(&merged)).collect();
    Ok(MergeStep { file, rest, input_bytes: cursor.passed_bytes })
}

/// A step also ends after reading this many times the file size, since a flush may be waiting for it.
const INPUT_FILES_MAX: usize = 4;
