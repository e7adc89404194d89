//! Named references to CIDs, and the pins that keep their targets and versions.
//!
//! The catalog moves a pin with each reference that keeps versions or is a site. A node gives every other reference
//! such a pin when it is first set. Before it deletes blocks, the node also looks for references without one, such as
//! those from an old backup. A tenant's deployment is charged to that tenant, and a pin that is added later has no
//! owner.
//!
//! Such a pin may take long to fill. In a cluster with references, a block deletion therefore obeys the same guard as
//! GC: it waits while an incomplete pin may need the block, and after the request timeout it is refused as overloaded,
//! so that clients retry.

use core::iter::once;
use core::time::Duration;
use std::collections::BTreeSet;
use std::sync::Arc;

use blockraft_blocks::store::LIST_LIMIT_MAX;
use blockraft_blocks::{Cid, Codec, Multihash};
use blockraft_catalog::{
    CatalogReader, CommandAuthor, DagCommand, DagOutcome, GradualPin, Label, LifetimeCommand, NewPin, Notes, Owner,
    PinId, PinMode, PinPhase, PinRoot, PinSelection, ReadRowError, Reference, ReferenceChange, ReferencePage,
    ReferenceRetention, ReferenceTarget, RequestCommand, ReservedReferenceKind, Table, UnpinModeFilter,
    UnpinNameFilter, VERSIONS_MAX, ValueAtLogPosition,
};
use blockraft_node_core::keeper::KeeperCatalog;
use blockraft_node_core::member::consistency::Consistency;
use blockraft_node_core::member::write_error::{NotProposedReason, WriteError};
use blockraft_protocol::client::PinOptions;
use blockraft_types::{NodeId, Position, RequestId};
use futures::future::{BoxFuture, join_all};
use tokio::time::{Instant, sleep, timeout};

use crate::node::Node;
use crate::node::blocks::foreign_outcome;
use crate::pins::attempt::refusal;
use crate::pins::dag::PinError;
use crate::pins::references::{PublishError, PublishRequest, ReferenceError, published};
use crate::read::read_error::ReadError;
use crate::read_response::ReadResponse;

impl Node {
    /// The reference with this name, if any.
    ///
    /// # Errors
    /// See [`ReadError`].
    pub async fn reference(
        &self,
        name: Label,
        consistency: Consistency,
    ) -> Result<ReadResponse<Option<Reference>>, ReadError> {
        self.shared.reader.look_up(consistency, move |rows| rows.reference(&name)).await
    }

    /// Lists the references whose names begin with `prefix`, from the first name after `after`.
    ///
    /// # Errors
    /// See [`ReadError`].
    pub async fn references(
        &self,
        prefix: String,
        after: Option<Label>,
        limit: usize,
        consistency: Consistency,
    ) -> Result<ReadResponse<ReferencePage>, ReadError> {
        self.shared
            .reader
            .look_up(consistency, move |rows| list_without_times(rows, &prefix, after.as_ref(), limit))
            .await
    }

    /// Sets, moves or deletes a reference, provided that it is as expected. Returns the position of the change.
    ///
    /// The reference keeps its current target pinned, as far as the blocks are present. It can also
    /// [keep earlier versions](Self::keep_versions_in).
    ///
    /// # Errors
    /// See [`ReferenceError`]. After [`Unknown`](WriteError::Unknown), read the reference before you repeat the call.
    pub async fn change_reference(&self, change: ReferenceChange) -> Result<Position, ReferenceError> {
        self.change_reference_once(None, change).await
    }

    /// Changes a reference as the command `request_id` of a session.
    ///
    /// # Errors
    /// See [`ReferenceError`].
    pub async fn change_reference_in(
        &self,
        request_id: RequestId,
        change: ReferenceChange,
    ) -> Result<Position, ReferenceError> {
        self.change_reference_once(Some(request_id), change).await
    }

    async fn change_reference_once(
        &self,
        request_id: Option<RequestId>,
        change: ReferenceChange,
    ) -> Result<Position, ReferenceError> {
        let may_keep_versions = change.name.version_pin().is_some();
        let command = RequestCommand::ChangeReference(change);
        let (outcome, position) = if may_keep_versions {
            // Attach a `CommandAuthor`, because it supplies the timestamp of the reference's new version.
            Box::pin(self.request_by(CommandAuthor::new(None, self.cluster_time().now()), request_id, command)).await?
        } else {
            self.request(request_id, command).await?
        };
        match outcome {
            DagOutcome::ReferenceMoved => Ok(position),
            DagOutcome::ReferenceDiffers => Err(ReferenceError::Differs { position }),
            DagOutcome::PinIncomplete => Err(ReferenceError::NotPinned),
            _ => Err(foreign_outcome().into()),
        }
    }

    /// Atomically ends an import and changes a reference, provided that a pin is complete. Returns the position.
    ///
    /// # Errors
    /// See [`PublishError`].
    pub async fn publish(&self, publication: PublishRequest) -> Result<Position, PublishError> {
        let PublishRequest { import, pin, reference } = publication;
        let command = DagCommand::Publish { import, pin, reference: reference.clone() };
        let position = published(self.dag_command(command).await?)?;
        if let Some(change) = reference {
            let command = RequestCommand::ChangeReference(change);
            self.record_reference_time(command.clone(), position).await;
            self.hold_changed_reference(command).await;
        }
        Ok(position)
    }
}

impl Node {
    /// What a reference keeps pinned; `None` if it keeps nothing.
    ///
    /// # Errors
    /// See [`ReadError`].
    pub async fn retention(&self, name: Label) -> Result<ReadResponse<Option<ReferenceRetention>>, ReadError> {
        self.shared.reader.look_up(Consistency::Linearizable, move |rows| rows.retention(&name)).await
    }

    /// Lets a reference keep its last `versions` targets pinned, from the current one on. 0 restores the default,
    /// which keeps only the current target. The reference needn't exist yet.
    ///
    /// # Errors
    /// See [`PinError`].
    pub async fn keep_versions_in(
        &self,
        request_id: Option<RequestId>,
        name: Label,
        versions: u8,
    ) -> Result<Position, PinError> {
        if name.version_pin().is_none() || versions > VERSIONS_MAX {
            let reason = format!(
                "a reference keeps at most {VERSIONS_MAX} versions, and none if its name has more than 241 bytes or \
                 begins with blockraft/"
            );
            return Err(PinError::Options { reason });
        }
        let keeping =
            Box::pin(self.change_retention(request_id, LifetimeCommand::Keep { name: name.clone(), versions }));
        if versions > 0 {
            return keeping.await;
        }
        // Mark the reference as a served site during the change, because a site's current version stays pinned.
        // Otherwise setting 0 versions would unpin the current one too.
        self.with_site_mark(&name, keeping).await?
    }

    /// Records that this member serves exactly these references as sites, so that each keeps its target pinned. The
    /// leader also removes the site records of former members. Names that can't keep versions are skipped.
    ///
    /// # Errors
    /// See [`PinError`]. The call may be repeated after any error.
    pub async fn serve_sites(&self, sites: &BTreeSet<Label>) -> Result<(), PinError> {
        let own = self.shared.identity.node;
        let mut unmarked = sites.clone();
        let mut after = None;
        loop {
            let page = self.shared.reader.read_aside(move |rows| rows.retentions(after.as_ref())).await?;
            after = page.last().map(|(name, _)| name.clone());
            let members = self.memberships().borrow().membership.clone();
            for (name, retention) in page {
                for node in retention.servers {
                    let is_former = self.is_leader() && members.incarnation(node).is_none();
                    if is_former || (node == own && !unmarked.remove(&name)) {
                        self.change_retention(None, LifetimeCommand::StopServing { name: name.clone(), node }).await?;
                    }
                }
            }
            if after.is_none() {
                break;
            }
        }
        for name in unmarked.into_iter().filter(|name| name.version_pin().is_some()) {
            self.change_retention(None, LifetimeCommand::Serve { name, node: own }).await?;
        }
        Ok(())
    }

    async fn change_retention(
        &self,
        request_id: Option<RequestId>,
        command: LifetimeCommand,
    ) -> Result<Position, PinError> {
        match self.pin_set().request(request_id, RequestCommand::Lifetime(command)).await? {
            (DagOutcome::Done, position) => Ok(position),
            (outcome, _) => Err(refusal(outcome)),
        }
    }
}

// Makes every user's reference keep its current target pinned.
//
// The catalog keeps the current version of a site, also after the last member has stopped serving it. A node therefore
// marks a reference as a site and removes the mark again. From then on, the catalog moves the pin with the reference.
// These commands are idempotent, never lower a number of versions, and are known to release 0.7.0.
//
// A node does this after each change of a reference. Before it deletes blocks, it also looks for references that were
// missed: those of an earlier release or of a restored backup, and those whose node stopped in between.
impl Node {
    /// Runs after a command that changed a reference, and pins the new target. If this fails, the next block deletion
    /// repeats it.
    pub(crate) fn hold_changed_reference(&self, command: RequestCommand) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            if let (_, RequestCommand::ChangeReference(change) | RequestCommand::Publish { change, .. }) =
                command.split_author()
                && change.target.is_some()
                && !ReservedReferenceKind::covers(change.name.as_str())
            {
                let limit = self.adaptive_timeout(HOLD_TIMEOUT, ROUND_TRIPS);
                let _repeated_before_a_deletion = timeout(limit, self.hold_reference(&change.name)).await;
            }
        })
    }

    /// Waits until deleting these blocks can't remove the content of a reference.
    ///
    /// The pin of a large target may still be incomplete after the request that set it has returned, so this waits for
    /// incomplete pins in the same way as GC.
    pub(crate) fn prepare_deletion<'a>(&'a self, names: &'a [Multihash]) -> BoxFuture<'a, Result<(), WriteError>> {
        Box::pin(async move {
            let reader = &self.shared.reader;
            let within = self.shared.request_timeout;
            if matches!(has_user_references(&reader.rows), Ok(false)) {
                return Ok(());
            }
            let deadline = Instant::now() + within;
            self.hold_all_references().await?;
            while reader.may_need_any(names).await.map_err(|error| self.unread(&error))? {
                if Instant::now() >= deadline {
                    // An incomplete pin may still need these blocks. Report that as `Overloaded`, because clients of
                    // every release retry later when they get that reason.
                    let reason = NotProposedReason::Overloaded;
                    return Err(WriteError::NotProposed { within, reason, leader: self.current_leader() });
                }
                sleep(GUARD_PAUSE).await;
            }
            Ok(())
        })
    }

    /// Pins the target of each reference that doesn't have a pin yet. Call it before deleting blocks.
    pub(crate) fn hold_all_references(&self) -> BoxFuture<'_, Result<(), WriteError>> {
        Box::pin(async move {
            let reader = &self.shared.reader;
            let next_search = &self.shared.gc.next_reference_search;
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
                    // Report an unknown outcome as not proposed: whatever became of these pin commands, the caller's
                    // deletion hasn't begun.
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

    /// Ensures that one reference has a pin on its target, and advances that pin over the blocks that are present.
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
                let is_held = known.iter().any(|pin| pin.name.as_str() == LONG_NAME_PIN && pin.keeps_dag());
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
                // The new version's pin is incomplete, so advance it briefly. The keeper does the rest, and adds
                // missing blocks once they arrive. GC and deletions spare the DAG meanwhile.
                let _keeper_continues = self.advance_pin(version, FILL_TIME).await;
                // Catch up, so that GC's check for incomplete pins and the caller's next local read see this pin.
                let reader = &self.shared.reader;
                reader.look_up(Consistency::Linearizable, CatalogReader::cluster_version).await.map_err(unread)?;
            }
            Ok(())
        })
    }

    /// Runs `work` while a reference is temporarily marked as a served site, so that its current version stays pinned
    /// whatever `work` does.
    ///
    /// If the mark is left behind, the leader removes it, as it does the marks of former members.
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

// Records when a user's reference was changed.
//
// The time is stored with a second write, in a companion reference (`Label::times_reference`). Every release
// replicates, compares and backs up such a reference, so times need no new format or cluster version. If that write
// fails, the change simply has no time.
impl Node {
    /// Runs after a command that changed a reference, and records the time of the change. The change was made at
    /// `position`, or earlier if the command was a retry.
    pub(crate) fn record_reference_time(&self, command: RequestCommand, position: Position) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            if let (_, RequestCommand::ChangeReference(change) | RequestCommand::Publish { change, .. }) =
                command.split_author()
            {
                let _no_time_otherwise =
                    timeout(self.adaptive_timeout(TIME_RECORD_TIMEOUT, 2), self.write_time(&change, position)).await;
            }
        })
    }

    async fn write_time(&self, made: &ReferenceChange, position: Position) -> Option<()> {
        let times_name = made.name.times_reference()?;
        let now = self.cluster_time().now() / 1_000;
        loop {
            // Read the timestamp record before the reference, so that handling a deleted reference can't remove the
            // timestamp of a later change.
            let times = self.reference(times_name.clone(), Consistency::Linearizable).await.ok()?.value;
            let reference = self.reference(made.name.clone(), Consistency::Local).await.ok()?.value;
            let is_made = |(target, set): &(&ReferenceTarget, u64)| {
                Some(*target) == made.target.as_ref() && *set <= position.index.0
            };
            let target = match (&reference, &times) {
                (Some(_), _) => {
                    let index = entries(reference.as_ref()).filter(is_made).map(|(_, set)| set).max()?;
                    // Skip a change that already has a timestamp: a retried command must not push another change's
                    // timestamp out of the history.
                    if entries(times.as_ref())
                        .any(|(time, _)| time.record().is_ok_and(|(at, _): (u64, u64)| at == index))
                    {
                        return Some(());
                    }
                    Some(ReferenceTarget::of_record(&(index, now)).ok()?)
                }
                (None, Some(_)) => None,
                (None, None) => return Some(()),
            };
            let change =
                ReferenceChange { name: times_name.clone(), expected: times.map(|times| times.target), target };
            let done = self.once(None, RequestCommand::ChangeReference(change).into()).await.ok()?;
            if done.dag != Some(DagOutcome::ReferenceDiffers) {
                return Some(());
            }
        }
    }
}

// Preserves a tenant's ownership of a version when the operator rolls a reference back to that version.
//
// The catalog gives the new version to the author of the move, and releases an older version with the same root. So the
// move is proposed in the name of the tenant, whose pin then becomes the newest version. If the reference no longer
// keeps that version, the tenant first gets a version pin again.
impl Node {
    /// Commits a command on behalf of `author`. If the author has no owner and moves a reference to a tenant's version,
    /// the tenant keeps owning that version.
    pub(crate) async fn request_by(
        &self,
        author: CommandAuthor,
        request_id: Option<RequestId>,
        command: RequestCommand,
    ) -> Result<(DagOutcome, Position), WriteError> {
        let Some(step) = ReferenceMove::of(&command).filter(|_| author.owner.is_none()) else {
            return self.request(request_id, command.by(author)).await;
        };
        let found = self.tenant_version(&step.name, &step.target).await.map_err(|error| self.unread(&error))?;
        let Some(TenantVersion { tenant, is_kept }) = found else {
            return self.request(request_id, command.by(author)).await;
        };
        let mut mover = CommandAuthor::new(Some(tenant), author.time);
        // Let the move use the tenant's pin however soon that expires: the move turns it into a version of the
        // reference, which never expires.
        mover.expires = Some(0);
        let (outcome, position) = if is_kept {
            self.request(request_id, command.by(mover)).await?
        } else {
            self.move_with_new_version(&step, mover, request_id, command).await?
        };
        if matches!(outcome, DagOutcome::ReferenceMoved | DagOutcome::Published) {
            // Remove the temporary pin that the caller set for the move, since the tenant's pin became the version
            // instead.
            let _expires_otherwise = self.request(None, step.unstage().by(author)).await;
        }
        Ok((outcome, position))
    }

    /// Finds the tenant that would own the version if the operator moved the reference to `target`, according to this
    /// node's replica.
    pub(crate) async fn tenant_version(&self, name: &Label, target: &Cid) -> Result<Option<TenantVersion>, ReadError> {
        let name = name.clone();
        let root = PinRoot::for_cid(target);
        self.shared.reader.read_aside(move |rows| find_tenant_version(rows, &name, root)).await
    }

    /// Pins the new target on behalf of the command's author, and then moves the reference. The move turns that pin
    /// into the reference's newest version.
    fn move_with_new_version<'a>(
        &'a self,
        step: &'a ReferenceMove,
        mover: CommandAuthor,
        request_id: Option<RequestId>,
        command: RequestCommand,
    ) -> BoxFuture<'a, Result<(DagOutcome, Position), WriteError>> {
        Box::pin(async move {
            let retention = self.retention(step.name.clone()).await.map_err(|error| self.unread(&error))?.value;
            let mut staging =
                self.pin_set().expiring(Some(self.cluster_time().expiry_after(ReferenceRetention::STAGING_TIME)));
            staging.owner.clone_from(&mover.owner);
            let options = PinOptions::default().named(step.version.as_str());
            // Fail only on a read or write error. If the tenant's pin is refused, for example over a full quota, the
            // rollback continues, and the catalog adds a version without an owner.
            if let Err(PinError::Write(_) | PinError::Read(_)) = staging.add(&step.target, &options).await {
                return Err(self.unwritten());
            }
            let moving = Box::pin(self.request(request_id, command.by(mover.clone())));
            let moved =
                if retention.is_some() { moving.await? } else { self.with_site_mark(&step.name, moving).await?? };
            // Remove the temporary pin. The catalog refuses this if the pin has become the reference's version.
            let _expires_otherwise = self.request(None, step.unstage().by(mover)).await;
            Ok(moved)
        })
    }
}

/// Whether any reference exists outside the reserved namespace. Takes at most two seeks, so that a cluster without
/// references deletes blocks at full speed.
fn has_user_references(rows: &KeeperCatalog) -> Result<bool, ReadRowError> {
    match rows.references("", None, 1)?.value.references.first() {
        Some((name, _)) if ReservedReferenceKind::covers(name.as_str()) => {
            Ok(!rows.references("", after_reserved().as_ref(), 1)?.value.references.is_empty())
        }
        first => Ok(first.is_some()),
    }
}

/// Scans one page of references. Returns those whose target needs a pin and has none, and the start of the next page.
fn unheld(rows: &KeeperCatalog, after: Option<&Label>) -> Result<(Vec<Label>, Option<Label>), ReadRowError> {
    let page = rows.references("", after, HOLD_PAGE)?.value;
    let mut names = Vec::new();
    for (name, reference) in page.references {
        let needs_pin = !ReservedReferenceKind::covers(name.as_str()) && !is_self_contained(&reference.target.0);
        if needs_pin && rows.retention(&name)?.value.is_none() {
            names.push(name);
        }
    }
    let skips_reserved = page.next.as_ref().is_some_and(|next| ReservedReferenceKind::covers(next.as_str()));
    Ok((names, page.next.max(after_reserved().filter(|_| skips_reserved))))
}

/// A name that sorts after all of blockraft's reserved reference names.
fn after_reserved() -> Option<Label> {
    Label::new(format!("{}{}", ReservedReferenceKind::NAMESPACE, char::MAX)).ok()
}

/// Whether a CID contains all its content inline (a raw identity CID), and so needs no block.
fn is_self_contained(target: &Cid) -> bool {
    target.multihash().is_none() && target.codec() == Codec::RAW
}

/// A page of references without the timestamp references, which would double the length of a user's list, unless
/// `prefix` selects them.
fn list_without_times(
    rows: &CatalogReader<Arc<dyn Table>>,
    prefix: &str,
    after: Option<&Label>,
    limit: usize,
) -> Result<ValueAtLogPosition<ReferencePage>, ReadRowError> {
    if prefix.starts_with(Label::TIMES_PREFIX) {
        return rows.references(prefix, after, limit);
    }
    let ValueAtLogPosition { mut position, value: mut page } = rows.references(prefix, after, limit)?;
    let hidden = page.references.extract_if(.., |(name, _)| name.as_str().starts_with(Label::TIMES_PREFIX)).count();
    if hidden > 0 && page.next.is_some() {
        let after_all_times = Label::new(format!("{}~", Label::TIMES_PREFIX)).ok();
        let rest = rows.references(prefix, page.next.max(after_all_times).as_ref(), hidden)?;
        page.references.extend(rest.value.references);
        position = rest.position;
        page.next = rest.value.next;
    }
    Ok(ValueAtLogPosition { position, value: page })
}

/// Iterates over a reference's earlier and current targets, each with the log index that set it.
fn entries(reference: Option<&Reference>) -> impl Iterator<Item = (&ReferenceTarget, u64)> {
    reference.into_iter().flat_map(|Reference { target, set, history, .. }| {
        history.iter().map(|(target, set)| (target, set.index.0)).chain([(target, set.index.0)])
    })
}

/// A version of a reference, owned by a tenant that is still allowed to move the reference.
pub(crate) struct TenantVersion {
    tenant: Owner,
    /// Whether the reference still keeps the tenant's version pin.
    is_kept: bool,
}

/// A change that points a reference to a new target, for a reference that can keep versions.
struct ReferenceMove {
    name: Label,
    /// The pin name that the reference's versions use.
    version: Label,
    target: Cid,
}

impl ReferenceMove {
    fn of(command: &RequestCommand) -> Option<Self> {
        let (RequestCommand::ChangeReference(change) | RequestCommand::Publish { change, .. }) = command else {
            return None;
        };
        let version = change.name.version_pin()?;
        let target = change.target.as_ref()?.0.clone();
        Some(Self { name: change.name.clone(), version, target })
    }

    /// Builds the command that removes the temporary pin that an author set for the move.
    fn unstage(&self) -> RequestCommand {
        let names = UnpinNameFilter::Only(self.version.clone());
        RequestCommand::RemoveOwnPins(PinSelection::new(PinRoot::for_cid(&self.target), UnpinModeFilter::Both, names))
    }
}

/// Finds a tenant that pins `root` and may move the reference. Searches the reference's kept versions first. Otherwise,
/// if `root` is in the reference's history, any complete recursive pin of it qualifies.
fn find_tenant_version(
    rows: &KeeperCatalog,
    name: &Label,
    root: PinRoot,
) -> Result<Option<TenantVersion>, ReadRowError> {
    for id in rows.retention(name)?.value.unwrap_or_default().pins {
        if let Some(pin) = rows.gradual_pin(&id)?.value
            && pin.root_with_cid_version().matches(&root)
            && let Some(tenant) = granted_tenant(rows, name, pin)?
        {
            return Ok(Some(TenantVersion { tenant, is_kept: true }));
        }
    }
    let Some(reference) = rows.reference(name)?.value else { return Ok(None) };
    let mut targets = once(&reference.target).chain(reference.history.iter().map(|(target, _)| target));
    if !targets.any(|target| PinRoot::for_cid(&target.0).dag_node() == root.dag_node()) {
        return Ok(None);
    }
    let mut after = None::<GradualPin>;
    loop {
        let page = rows.pins_of_root(&root.dag_node().multihash, after.as_ref(), LIST_LIMIT_MAX)?.value;
        after = page.last().filter(|_| page.len() == LIST_LIMIT_MAX).map(|(_, pin)| pin.clone());
        for (_, pin) in page {
            if pin.root == root.dag_node()
                && let Some(tenant) = granted_tenant(rows, name, pin)?
            {
                return Ok(Some(TenantVersion { tenant, is_kept: false }));
            }
        }
        if after.is_none() {
            return Ok(None);
        }
    }
}

/// The owner of a complete recursive pin, if it may move the reference.
fn granted_tenant(rows: &KeeperCatalog, name: &Label, pin: GradualPin) -> Result<Option<Owner>, ReadRowError> {
    let keeps_dag = pin.phase == PinPhase::Complete && pin.mode == PinMode::Recursive;
    let Some(tenant) = pin.owner.filter(|_| keeps_dag) else { return Ok(None) };
    let is_granted = rows.owner(&tenant)?.value.is_some_and(|record| record.references.contains(name));
    Ok(is_granted.then_some(tenant))
}

/// The node id with which a reference is temporarily marked as a served site. No member has this id.
pub(crate) const NO_MEMBER: NodeId = NodeId(0);

/// The name of the ordinary pin for the target of a reference whose name is too long for versions.
const LONG_NAME_PIN: &str = "blockraft/long-ref";

/// The maximum time that the response to a successful reference change waits for the new target to be pinned. Network
/// round trips are added to it.
const HOLD_TIMEOUT: Duration = Duration::from_secs(5);
const ROUND_TRIPS: u32 = 8;

/// Roughly how long a request works on pinning a reference's target.
const FILL_TIME: Duration = Duration::from_secs(1);

/// How long a deletion waits before it checks again whether an incomplete pin needs its blocks.
const GUARD_PAUSE: Duration = Duration::from_millis(100);

const HOLD_PAGE: usize = 256;
const HOLDS_AT_ONCE: usize = 32;

/// The pause between two searches for unpinned references, per page searched. It limits the time spent searching if
/// there are very many references.
const REST_PER_PAGE: Duration = Duration::from_millis(25);

/// The maximum time that the response to a successful reference change waits for its timestamp to be recorded. Network
/// round trips are added to it.
const TIME_RECORD_TIMEOUT: Duration = Duration::from_secs(3);

#[cfg(test)]
mod tests;
