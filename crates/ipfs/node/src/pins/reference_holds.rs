//! Makes every user's reference keep its current target pinned.
//!
//! The catalog keeps the current version of a site, also after the last member has stopped serving it. A node therefore
//! marks a reference as a site and removes the mark again. From then on, the catalog moves the pin with the reference.
//! These commands are idempotent, never lower a number of versions, and are known to release 0.7.0.
//!
//! A node does this after each change of a reference. Before it deletes blocks, it also looks for references that were
//! missed: those of an earlier release or of a restored backup, and those whose node stopped in between.

use core::time::Duration;

use blockraft_blocks::{Cid, Codec, Multihash};
use blockraft_catalog::{
    CatalogReader, Label, LifetimeCommand, NewPin, Notes, PinId, PinMode, PinPhase, RequestCommand, Reserved, RowError,
};
use blockraft_node_core::keeper::Rows;
use blockraft_node_core::member::consistency::Consistency;
use blockraft_node_core::member::write_error::{Obstacle, WriteError};
use blockraft_types::NodeId;
use futures::future::{BoxFuture, join_all};
use tokio::time::{Instant, sleep, timeout};

use crate::node::Node;

impl Node {
    /// Follows a command that has changed a reference. If this fails, the next deletion of blocks repeats it.
    pub(crate) fn hold_changed_reference(&self, command: RequestCommand) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            if let (_, RequestCommand::ChangeReference(change) | RequestCommand::Publish { change, .. }) =
                command.split_author()
                && change.target.is_some()
                && !Reserved::covers(change.name.as_str())
            {
                let limit = self.adaptive_timeout(TIMEOUT, ROUND_TRIPS);
                let _repeated_before_a_deletion = timeout(limit, self.hold_reference(&change.name)).await;
            }
        })
    }

    /// Waits until deleting these blocks can't take the content of a reference.
    ///
    /// The pin of a large target fills for longer than a request works on it, so this obeys the same guard as GC.
    pub(crate) fn prepare_deletion<'a>(&'a self, names: &'a [Multihash]) -> BoxFuture<'a, Result<(), WriteError>> {
        Box::pin(async move {
            let (reader, within) = (&self.shared.reader, self.shared.request_timeout);
            if matches!(has_user_references(&reader.rows), Ok(false)) {
                return Ok(());
            }
            let deadline = Instant::now() + within;
            self.hold_all_references().await?;
            while reader.may_need_any(names).await.map_err(|error| self.unread(&error))? {
                if Instant::now() >= deadline {
                    // Clients of every release retry later after this obstacle.
                    let reason = Obstacle::Overloaded;
                    return Err(WriteError::NotProposed { within, reason, leader: self.current_leader() });
                }
                sleep(GUARD_PAUSE).await;
            }
            Ok(())
        })
    }

    /// Pins the target of each reference that doesn't keep it yet. Call it before collecting blocks.
    pub(crate) fn hold_all_references(&self) -> BoxFuture<'_, Result<(), WriteError>> {
        Box::pin(async move {
            let (reader, next_search) = (&self.shared.reader, &self.shared.collection.next_reference_search);
            let is_recent = next_search.lock().is_some_and(|next| Instant::now() < next);
            if is_recent || matches!(has_user_references(&reader.rows), Ok(false)) {
                return Ok(());
            }
            let mut after = None;
            let mut full_pages = 0;
            loop {
                let page = reader.read_aside(move |rows| unheld(rows, after.as_ref())).await;
                let (names, next) = page.map_err(|error| self.unread(&error))?;
                for names in names.chunks(HOLDS_AT_ONCE) {
                    let held = join_all(names.iter().map(|name| self.hold_reference(name))).await;
                    // The deletion hasn't begun, whatever became of these commands.
                    held.into_iter().collect::<Result<(), _>>().map_err(|error| match error {
                        WriteError::Unknown { .. } => self.unwritten(),
                        error => error,
                    })?;
                }
                after = next;
                if after.is_none() {
                    break;
                }
                full_pages += 1;
            }
            *next_search.lock() = (full_pages > 1).then(|| Instant::now() + REST_PER_PAGE * full_pages);
            Ok(())
        })
    }

    /// Makes one reference keep its target, and pins the blocks that are present.
    pub(crate) fn hold_reference<'a>(&'a self, name: &'a Label) -> BoxFuture<'a, Result<(), WriteError>> {
        Box::pin(async move {
            let unread = |error| self.unread(&error);
            let reference = self.reference(name.clone(), Consistency::Linearizable).await.map_err(unread)?.value;
            let Some(target) = reference.map(|reference| reference.target.0) else { return Ok(()) };
            let mut version = self.current_version(name, Consistency::Local).await?;
            if version.is_none() && is_self_contained(&target) {
                return Ok(());
            }
            let pins = self.pin_set();
            let root = pins.prepare_root(&target).await?;
            if name.version_pin().is_none() {
                let known = pins.of(&target).await.map_err(unread)?;
                let is_held = known.iter().any(|pin| pin.name.as_str() == LONG_NAME_PIN && pin.keeps_graph());
                if !is_held && let Ok(pin_name) = Label::new(LONG_NAME_PIN) {
                    let mut request = NewPin::new(root, PinMode::Recursive, pin_name, Notes::default());
                    request.waits = true;
                    pins.request(None, RequestCommand::AddPin(request)).await?;
                    let known = pins.of(&target).await.map_err(unread)?;
                    version = known.iter().find(|pin| pin.name.as_str() == LONG_NAME_PIN).and_then(|pin| pin.id);
                }
            } else if version.is_none() {
                self.with_site_mark(name, async {}).await?;
                version = self.current_version(name, Consistency::Linearizable).await?;
            }
            let Some(version) = version else { return Ok(()) };
            let pin = self.gradual_pin(version, Consistency::Local).await.map_err(unread)?.value;
            if pin.is_some_and(|pin| pin.phase == PinPhase::Filling) {
                // The keeper does the rest, and adds missing blocks once they arrive. GC and deletions spare the DAG meanwhile.
                let _keeper_continues = self.advance_pin(version, FILL_TIME).await;
                // The guard of GC and the caller's next local read have to see the pin.
                let reader = &self.shared.reader;
                reader.look_up(Consistency::Linearizable, CatalogReader::cluster_version).await.map_err(unread)?;
            }
            Ok(())
        })
    }

    /// Runs `work` while a reference is marked as a site, and so keeps its current version whatever `work` does.
    ///
    /// The leader removes a mark that is left behind, as it does those of former members.
    pub(crate) async fn with_site_mark<T>(&self, name: &Label, work: impl Future<Output = T>) -> Result<T, WriteError> {
        let pins = self.pin_set();
        let mark = LifetimeCommand::Serve { name: name.clone(), node: NO_MEMBER };
        pins.request(None, RequestCommand::Lifetime(mark)).await?;
        let done = work.await;
        let unmark = LifetimeCommand::StopServing { name: name.clone(), node: NO_MEMBER };
        let _leader_removes_it_otherwise = pins.request(None, RequestCommand::Lifetime(unmark)).await;
        Ok(done)
    }

    async fn current_version(&self, name: &Label, consistency: Consistency) -> Result<Option<PinId>, WriteError> {
        let name = name.clone();
        let found = self.shared.reader.look_up(consistency, move |rows| rows.retention(&name)).await;
        Ok(found.map_err(|error| self.unread(&error))?.value.and_then(|retention| retention.pins.first().copied()))
    }
}

/// Two seeks at most, so that a cluster without references deletes blocks at full speed.
fn has_user_references(rows: &Rows) -> Result<bool, RowError> {
    match rows.references("", None, 1)?.value.references.first() {
        Some((name, _)) if Reserved::covers(name.as_str()) => {
            Ok(!rows.references("", after_reserved().as_ref(), 1)?.value.references.is_empty())
        }
        first => Ok(first.is_some()),
    }
}

/// The references on one page that need a version and have none, and the start of the next page.
fn unheld(rows: &Rows, after: Option<&Label>) -> Result<(Vec<Label>, Option<Label>), RowError> {
    let page = rows.references("", after, PAGE)?.value;
    let mut names = Vec::new();
    for (name, reference) in page.references {
        let needs_pin = !Reserved::covers(name.as_str()) && !is_self_contained(&reference.target.0);
        if needs_pin && rows.retention(&name)?.value.is_none() {
            names.push(name);
        }
    }
    let skips_reserved = page.next.as_ref().is_some_and(|next| Reserved::covers(next.as_str()));
    Ok((names, page.next.max(after_reserved().filter(|_| skips_reserved))))
}

/// A name that sorts after those of the program's own references.
fn after_reserved() -> Option<Label> {
    Label::new(format!("{}{}", Reserved::NAMESPACE, char::MAX)).ok()
}

/// Whether a CID carries all its content, and needs no block.
fn is_self_contained(target: &Cid) -> bool {
    target.multihash().is_none() && target.codec() == Codec::RAW
}

/// The server in the temporary mark. No member has this id.
pub(crate) const NO_MEMBER: NodeId = NodeId(0);

/// The ordinary pin for the target of a reference whose name is too long for versions.
const LONG_NAME_PIN: &str = "blockraft/long-ref";

/// The longest delay for the response to a change that has already succeeded, plus the round trips.
const TIMEOUT: Duration = Duration::from_secs(5);
const ROUND_TRIPS: u32 = 8;

/// How long a request works on the pin of a target, about.
const FILL_TIME: Duration = Duration::from_secs(1);

/// How long a deletion waits before it asks the guard again.
const GUARD_PAUSE: Duration = Duration::from_millis(100);

const PAGE: usize = 256;
const HOLDS_AT_ONCE: usize = 32;

/// The pause between two searches, which limits their share of the time if there are very many references.
const REST_PER_PAGE: Duration = Duration::from_millis(25);

#[cfg(test)]
mod tests;
