//! Chooses the state for `blockraft backup restore --data`, and tells what was skipped.

use blockraft_backup::{Backup, BackupError, Intact, Repository, Search};

use crate::output::Output;

/// The backup `id`. Without an id: the newest backup, or the newest intact state in a cluster's prefix.
pub(super) async fn choose(
    repository: &Repository,
    id: Option<&str>,
    search: &Search,
    output: &Output,
) -> Result<Backup, BackupError> {
    let newest = repository.find(id.or(search.up_to.as_deref())).await;
    if id.is_some() || !newest.as_ref().map_or_else(BackupError::is_damage, |state| state.is_checkpoint) {
        return newest;
    }
    let Intact { state, skipped, .. } = repository.newest_intact(search).await?;
    let count = skipped.len();
    match (state, skipped.into_iter().next()) {
        (Some(state), Some((id, error))) => {
            let alternative = if matches!(error, BackupError::Incomplete { .. } | BackupError::Lost { .. }) {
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
