//! Merges Kubo's mutable folders into those of the cluster. No entry of the cluster is replaced.

use blockraft_blocks::Cid;
use blockraft_catalog::{FOLDERS_PIN, FOLDERS_REFERENCE};
use blockraft_client::{Client, Consistency, GraphError, PinOptions, ReferenceChange};
use blockraft_files::mutable::{Change, Draft, FolderError, FolderPath, Source, Stat};
use blockraft_files::{EntryKind, list};
use futures::TryStreamExt;

use crate::commands::pin::failure;
use crate::exit::{Failure, causes};

/// The result of a merge.
#[derive(Debug, Default)]
pub(super) struct Merged {
    /// The entries that were brought in, each with all that is below.
    pub(super) added: u64,
    /// The entries that stayed behind, each with the reason.
    pub(super) failed: Vec<(FolderPath, String)>,
}

/// The caller has an import open, and has put all blocks below `theirs` that Kubo has.
pub(super) async fn merge(client: &Client, theirs: Cid) -> Result<Merged, Failure> {
    let (mut merged, mut ahead) = (Merged::default(), vec![(FolderPath::ROOT, theirs)]);
    while let Some((path, cid)) = ahead.pop() {
        match take(client, &path, &cid).await? {
            Taken::Added => merged.added += 1,
            Taken::Present => {}
            Taken::Failed(reason) => merged.failed.push((path, reason)),
            Taken::ByEntries => {
                let entries = list(client, cid).map_ok(|entry| (path.join(entry.name), entry.cid));
                match entries.try_collect::<Vec<_>>().await {
                    Ok(entries) => ahead.extend(entries.into_iter().rev()),
                    Err(error) => merged.failed.push((path, causes(&error))),
                }
            }
        }
    }
    Ok(merged)
}

enum Taken {
    Added,
    Present,
    /// The cluster has a folder at the path, and the entries are merged one by one.
    ByEntries,
    Failed(String),
}

async fn take(client: &Client, path: &FolderPath, cid: &Cid) -> Result<Taken, Failure> {
    let theirs = match Stat::read(client, cid).await {
        Ok(theirs) => theirs,
        Err(error) => return Ok(Taken::Failed(causes(&error))),
    };
    // Kubo can hold a folder without all its blocks. Then the whole entries of that folder come along.
    let mut is_whole = true;
    for _ in 0..ATTEMPTS_MAX {
        let before = client.reference(FOLDERS_REFERENCE, Consistency::Linearizable).await;
        let before = before.map_err(|error| failure(&error))?.map(|reference| reference.current.target);
        let mut draft = Draft::new(client, before.clone());
        let changed = match draft.stat(path).await {
            Ok(ours) if ours.cid == theirs.cid => return Ok(Taken::Present),
            Ok(ours) if ours.kind != EntryKind::Folder || theirs.kind != EntryKind::Folder => {
                return Ok(Taken::Failed("the cluster has other content there; move that away, and repeat".to_owned()));
            }
            Ok(ours) if path.names().is_empty() && ours.links == 0 && is_whole => {
                draft = Draft::new(client, Some(cid.clone()));
                Ok(())
            }
            Ok(_) => return Ok(Taken::ByEntries),
            Err(FolderError::Absent) if is_whole => {
                let from = Source::Content(theirs.clone());
                draft.apply(&Change::Copy { from, to: path.clone(), parents: false, force: false }).await
            }
            Err(FolderError::Absent) => {
                draft.apply(&Change::MakeFolder { path: path.clone(), parents: false, naming: None }).await
            }
            Err(error) => Err(error),
        };
        let root = match async {
            changed?;
            draft.store().await
        }
        .await
        {
            Ok(stored) => stored.root,
            Err(error) => return Ok(Taken::Failed(causes(&error))),
        };
        match publish(client, before, root).await {
            Ok(false) => {}
            Ok(true) => return Ok(if is_whole { Taken::Added } else { Taken::ByEntries }),
            Err(GraphError::Incomplete { .. }) if is_whole && theirs.kind == EntryKind::Folder => is_whole = false,
            Err(error @ (GraphError::Unavailable(_) | GraphError::Unknown { .. })) => return Err(failure(&error)),
            Err(error) => return Ok(Taken::Failed(causes(&error))),
        }
    }
    Ok(Taken::Failed("others change the folders all the time".to_owned()))
}

/// Whether the reference has moved. Otherwise the leader releases the pin, or has done so too early.
async fn publish(client: &Client, expected: Option<Cid>, root: Cid) -> Result<bool, GraphError> {
    client.pin_set().add(&root, &PinOptions::default().named(FOLDERS_PIN).exact_cid()).await?;
    let change = ReferenceChange { name: FOLDERS_REFERENCE.to_owned(), expected, target: Some(root) };
    match client.change_reference(change).await {
        Err(GraphError::ReferenceDiffers | GraphError::Impossible { .. }) => Ok(false),
        changed => changed.map(|()| true),
    }
}

/// How often an entry is tried while others change the folders.
const ATTEMPTS_MAX: usize = 100;
