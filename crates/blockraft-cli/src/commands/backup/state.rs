//! Chooses the backup or restore point for `blockraft backup restore --data`, and reports which damaged ones were
//! skipped.

use blockraft_server::backup::repository::{
    BackupError, BackupManifest, IntactBackupSearchOptions, NewestIntactState, Repository,
};

use crate::output::Output;

/// Chooses what to restore: the backup `id` if given, otherwise the newest backup, or the newest intact checkpoint or
/// restore point in a cluster's prefix.
///
/// One lost block can make months of checkpoints and restore points unusable. An ordinary restore skips them with a
/// warning. A takeover modifies the prefix, so it fails instead of skipping states that lack blocks, and the operator
/// must choose an id.
pub(super) async fn choose(
    repository: &Repository,
    id: Option<&str>,
    (search, is_takeover): (&IntactBackupSearchOptions, bool),
    output: &Output,
) -> Result<BackupManifest, BackupError> {
    let newest = repository.find(id.or(search.up_to.as_deref())).await;
    if id.is_some() || !newest.as_ref().map_or_else(BackupError::is_damage, |state| state.is_checkpoint) {
        return newest;
    }
    let NewestIntactState { state, skipped, .. } = repository.newest_intact(search).await?;
    let count = skipped.len();
    let lacks_blocks =
        skipped.iter().any(|(_, it)| matches!(it, BackupError::Incomplete { .. } | BackupError::Lost { .. }));
    match (state, skipped.into_iter().next()) {
        (Some(state), Some((id, error))) => {
            if lacks_blocks && is_takeover {
                output.warn(format_args!(
                    "damaged states: {count}, up to {id}. To use the newest intact state, which \
                     lacks all later writes, repeat with --id {}",
                    state.id
                ));
                return Err(error);
            }
            let alternative = if lacks_blocks {
                "; --accept-data-loss restores the newest state without its missing blocks instead"
            } else {
                ""
            };
            output.warn(format_args!("skipped damaged states: {count}, up to {id}: {error}"));
            output.warn(format_args!(
                "restoring {}, the newest intact state, which lacks all later writes{alternative}",
                state.id
            ));
            Ok(state)
        }
        (Some(state), None) => Ok(state),
        (None, Some((_, error))) => Err(error),
        (None, None) => newest,
    }
}
