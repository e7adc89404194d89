//! Merges Kubo's MFS into the cluster's. No entry of the cluster is replaced.
//!
//! Entries are merged in batches, each of which produces one new root. A batch that can't be pinned is halved
//! repeatedly, until the failing entry is found.

use blockraft_blocks::Cid;
use blockraft_catalog::{MFS_PIN, MFS_REFERENCE};
use blockraft_client::{Client, Consistency, DagError, PinOptions, ReferenceChange};
use blockraft_files::mfs::{Change, CopySource, MfsDraft, MfsError, MfsPath, MfsStat};
use blockraft_files::{BlockAccess, EntryKind, list};
use futures::TryStreamExt;

use crate::commands::pin::failure;
use crate::exit::{CliExitCode, CommandError, causes};
use crate::migration::block_copier::{BlockCopier, MigrationRunMode};

/// The result of a merge.
#[derive(Debug, Default)]
pub(super) struct MergeResult {
    /// The number of entries that were added. A directory with all its contents counts as one.
    pub(super) added: u64,
    /// The entries that weren't migrated, each with the reason.
    pub(super) failed: Vec<(String, CommandError)>,
    /// The permission error, if this client isn't allowed to change the cluster's MFS at all.
    pub(super) barred: Option<DagError>,
}

/// An entry of Kubo's MFS.
#[derive(Clone)]
struct MfsItem {
    path: MfsPath,
    cid: Cid,
    /// False for a directory that can't be pinned as a whole. Its intact entries are then migrated individually.
    is_whole: bool,
}

/// The result of merging one item into an MFS draft.
enum MergeOutcome {
    Added(EntryKind),
    Present,
    /// The cluster already has a directory at this path, so the two directories are merged entry by entry.
    ByEntries,
    Failed(CommandError),
}

/// Merges Kubo's MFS root `theirs` into the cluster's MFS. A dry run publishes nothing.
///
/// The caller must have an import open, and `blocks` must provide every block below `theirs` that Kubo has.
pub(super) async fn merge(
    copier: &BlockCopier<'_>,
    blocks: &dyn BlockAccess,
    theirs: Cid,
) -> Result<MergeResult, CommandError> {
    let mut merged = MergeResult::default();
    let mut ahead = vec![vec![MfsItem { path: MfsPath::ROOT, cid: theirs, is_whole: true }]];
    while let Some(mut batch) = ahead.pop() {
        let (taken, published) = take(copier, blocks, &batch).await?;
        match (published, batch.as_mut_slice(), taken.as_slice()) {
            (Ok(()), ..) => {
                for (item, taken) in batch.into_iter().zip(taken) {
                    ahead.extend(merged.note(blocks, item, taken).await.chunks(BATCH).rev().map(<[MfsItem]>::to_vec));
                }
            }
            (Err(error), ..) if is_barring(&error) => return Ok(MergeResult { barred: Some(error), ..merged }),
            (Err(error @ (DagError::Unavailable(_) | DagError::Unknown { .. })), ..) => {
                return Err(failure(&error));
            }
            (Err(_), [item], [MergeOutcome::Added(EntryKind::Directory)]) => {
                item.is_whole = false;
                ahead.push(batch);
            }
            (Err(error), [item], _) => {
                merged.failed.push((item.path.to_string(), CommandError::new(CliExitCode::Failed, reason_of(&error))));
            }
            (Err(_), ..) => {
                let second = batch.split_off(batch.len() / 2);
                ahead.extend([second, batch]);
            }
        }
    }
    Ok(merged)
}

impl MergeResult {
    /// Records the outcome of an item whose batch was published, and returns the item's children that still have to be
    /// merged.
    async fn note(
        &mut self,
        blocks: &dyn BlockAccess,
        MfsItem { path, cid, .. }: MfsItem,
        taken: MergeOutcome,
    ) -> Vec<MfsItem> {
        match taken {
            MergeOutcome::Added(_) => self.added += 1,
            MergeOutcome::Present => {}
            MergeOutcome::Failed(reason) => self.failed.push((path.to_string(), reason)),
            MergeOutcome::ByEntries => {
                let items = list(blocks, cid).map_ok(|entry| MfsItem {
                    path: path.join(entry.name),
                    cid: entry.cid,
                    is_whole: true,
                });
                match items.try_collect().await {
                    Ok(items) => return items,
                    Err(error) => self.failed.push((path.to_string(), failed(&error))),
                }
            }
        }
        Vec::new()
    }
}

/// Merges the entries of `batch` into the cluster's latest MFS root. The returned outcomes are valid only if the MFS
/// reference was then updated to the new root.
async fn take(
    copier: &BlockCopier<'_>,
    blocks: &dyn BlockAccess,
    batch: &[MfsItem],
) -> Result<(Vec<MergeOutcome>, Result<(), DagError>), CommandError> {
    for _ in 0..ATTEMPTS_MAX {
        let before = match copier.client.reference(MFS_REFERENCE, Consistency::Linearizable).await {
            Ok(reference) => reference.map(|reference| reference.current.target),
            Err(error) => return Ok((Vec::new(), Err(error))),
        };
        let mut draft = MfsDraft::new(blocks, before.clone());
        let mut taken = Vec::new();
        for item in batch {
            taken.push(
                merge_item(blocks, &mut draft, item).await.unwrap_or_else(|error| MergeOutcome::Failed(failed(&error))),
            );
        }
        let stored =
            draft.store().await.map_err(|error| CommandError::failed("storing the merged MFS directories", &error))?;
        if copier.effect == MigrationRunMode::DryRun || before.as_ref() == Some(&stored.root) {
            return Ok((taken, Ok(())));
        }
        match publish(copier.client, before, stored.root).await {
            Ok(false) => {}
            published => return Ok((taken, published.map(|_| ()))),
        }
    }
    Err(CommandError::failed("merging the MFS directories", &DagError::ReferenceDiffers))
}

async fn merge_item<'a>(
    blocks: &'a dyn BlockAccess,
    draft: &mut MfsDraft<'a>,
    item: &MfsItem,
) -> Result<MergeOutcome, MfsError> {
    let MfsItem { path, cid, is_whole } = item;
    let theirs = MfsStat::read(blocks, &item.cid).await?;
    match draft.stat(path).await {
        Ok(ours) if ours.cid == theirs.cid => Ok(MergeOutcome::Present),
        Ok(ours) if ours.kind != EntryKind::Directory || theirs.kind != EntryKind::Directory => {
            Ok(MergeOutcome::Failed(CommandError::new(
                CliExitCode::Failed,
                "the cluster has different content at this path; move it, and try again",
            )))
        }
        Ok(ours) if path.names().is_empty() && ours.links == 0 && *is_whole => {
            *draft = MfsDraft::new(blocks, Some(cid.clone()));
            Ok(MergeOutcome::Added(EntryKind::Directory))
        }
        Ok(_) => Ok(MergeOutcome::ByEntries),
        Err(MfsError::Absent) if *is_whole => {
            let kind = theirs.kind;
            let from = CopySource::Content(theirs);
            draft.apply(&Change::Copy { from, to: path.clone(), parents: false, force: false }).await?;
            Ok(MergeOutcome::Added(kind))
        }
        Err(MfsError::Absent) => {
            let made = Change::MakeDirectory { path: path.clone(), parents: false, cid_format: None };
            let mode = theirs.metadata.mode.map(|mode| Change::SetMode(path.clone(), mode));
            let time = theirs.metadata.modified.map(|time| Change::SetTime(path.clone(), time));
            for change in [Some(made), mode, time].into_iter().flatten() {
                draft.apply(&change).await?;
            }
            Ok(MergeOutcome::ByEntries)
        }
        Err(error) => Err(error),
    }
}

/// Creates the error for an MFS entry that couldn't be migrated.
fn failed(error: &(dyn std::error::Error + 'static)) -> CommandError {
    CommandError::new(CliExitCode::Failed, causes(error)).caused_by(error)
}

/// Describes why an entry couldn't be pinned. The usual message for an incomplete pin quotes the root CID, which would
/// mean nothing to the user here.
fn reason_of(error: &DagError) -> String {
    match error {
        DagError::Incomplete { missing, .. } if let Some(first) = missing.first() => {
            format!("Kubo didn't supply block {first}")
        }
        error => causes(error),
    }
}

/// Whether the client lacks the permission to change MFS.
pub(super) const fn is_barring(error: &DagError) -> bool {
    matches!(error, DagError::Refused { .. })
}

/// Pins `root`, and moves the MFS reference from `expected` to it. Returns whether the reference was moved. If it
/// wasn't, the new pin needs no cleanup: the leader removes unused MFS pins, and may even have made the move fail by
/// removing this one.
pub(crate) async fn publish(client: &Client, expected: Option<Cid>, root: Cid) -> Result<bool, DagError> {
    client.pin_set().add(&root, &PinOptions::default().named(MFS_PIN).exact_cid()).await?;
    let change = ReferenceChange { name: MFS_REFERENCE.to_owned(), expected, target: Some(root) };
    match client.change_reference(change).await {
        Err(DagError::ReferenceDiffers | DagError::Impossible { .. }) => Ok(false),
        changed => changed.map(|()| true),
    }
}

/// The maximum number of attempts to publish a batch while other clients change MFS concurrently.
pub(crate) const ATTEMPTS_MAX: usize = 100;

/// The maximum number of entries in a batch. Until the batch is published, one version of the parent directory is kept
/// per entry.
const BATCH: usize = 256;
