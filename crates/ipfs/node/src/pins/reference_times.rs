//! Records when a user's reference was changed.
//!
//! The time is a second write, to the `Label::times_reference`. Every release replicates, compares and backs up such a
//! reference, so times need no new format or cluster version. If that write fails, the change simply has no time.

use std::sync::Arc;
use std::time::Duration;

use blockraft_catalog::{
    AsOf, CatalogReader, GraphOutcome, Label, Reference, ReferenceChange, ReferencePage, RequestCommand, RowError,
    Table, Target,
};
use blockraft_node_core::member::consistency::Consistency;
use blockraft_types::Position;
use futures::future::BoxFuture;
use tokio::time::timeout;

use crate::node::Node;

impl Node {
    /// Follows a command that has changed a reference at `position`, or earlier if the command was a repetition.
    pub(crate) fn record_reference_time(&self, command: RequestCommand, position: Position) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            if let (_, RequestCommand::ChangeReference(change) | RequestCommand::Publish { change, .. }) =
                command.split_author()
            {
                let _no_time_otherwise =
                    timeout(self.adaptive_timeout(TIMEOUT, 2), self.write_time(&change, position)).await;
            }
        })
    }

    async fn write_time(&self, made: &ReferenceChange, position: Position) -> Option<()> {
        let (times_name, now) = (made.name.times_reference()?, self.cluster_time().now() / 1_000);
        loop {
            // In this order, a deletion can't remove the time of a later change.
            let times = self.reference(times_name.clone(), Consistency::Linearizable).await.ok()?.value;
            let reference = self.reference(made.name.clone(), Consistency::Local).await.ok()?.value;
            let is_made =
                |(target, set): &(&Target, u64)| Some(*target) == made.target.as_ref() && *set <= position.index.0;
            let target = match (&reference, &times) {
                (Some(_), _) => {
                    let index = entries(reference.as_ref()).filter(is_made).map(|(_, set)| set).max()?;
                    // A repeated command must not push another change's time out of the history.
                    if entries(times.as_ref())
                        .any(|(time, _)| time.record().is_ok_and(|(at, _): (u64, u64)| at == index))
                    {
                        return Some(());
                    }
                    Some(Target::of_record(&(index, now)).ok()?)
                }
                (None, Some(_)) => None,
                (None, None) => return Some(()),
            };
            let change =
                ReferenceChange { name: times_name.clone(), expected: times.map(|times| times.target), target };
            let done = self.once(None, RequestCommand::ChangeReference(change).into()).await.ok()?;
            if done.graph != Some(GraphOutcome::ReferenceDiffers) {
                return Some(());
            }
        }
    }
}

/// A page of references without the records of times, which would double a user's list, unless `prefix` names them.
pub(super) fn list_without_times(
    rows: &CatalogReader<Arc<dyn Table>>,
    prefix: &str,
    after: Option<&Label>,
    limit: usize,
) -> Result<AsOf<ReferencePage>, RowError> {
    if prefix.starts_with(Label::TIMES_PREFIX) {
        return rows.references(prefix, after, limit);
    }
    let AsOf { mut position, value: mut page } = rows.references(prefix, after, limit)?;
    let hidden = page.references.extract_if(.., |(name, _)| name.as_str().starts_with(Label::TIMES_PREFIX)).count();
    if hidden > 0 && page.next.is_some() {
        let after_all_times = Label::new(format!("{}~", Label::TIMES_PREFIX)).ok();
        let rest = rows.references(prefix, page.next.max(after_all_times).as_ref(), hidden)?;
        page.references.extend(rest.value.references);
        (position, page.next) = (rest.position, rest.value.next);
    }
    Ok(AsOf { position, value: page })
}

/// All targets, each with the log index that set it.
fn entries(reference: Option<&Reference>) -> impl Iterator<Item = (&Target, u64)> {
    reference.into_iter().flat_map(|Reference { target, set, history, .. }| {
        history.iter().map(|(target, set)| (target, set.index.0)).chain([(target, set.index.0)])
    })
}

/// The longest delay for the response to a change that has already succeeded, plus the round trips.
const TIMEOUT: Duration = Duration::from_secs(3);
