//! Keeps the tenant of a version when the operator moves a reference back to it.
//!
//! The catalog gives the new version to the author of the move, and releases an older version with the same root. So the
//! move is proposed in the name of the tenant, whose pin then becomes the newest version. If the reference no longer
//! keeps that version, the tenant first gets a version pin again.

use core::iter::once;

use blockraft_blocks::Cid;
use blockraft_blocks::store::LIST_LIMIT_MAX;
use blockraft_catalog::{
    Author, GradualPin, GraphOutcome, Label, Owner, PinMode, PinModes, PinNames, PinPhase, PinRoot, PinSelection,
    RequestCommand, Retention, RowError,
};
use blockraft_node_core::keeper::Rows;
use blockraft_node_core::member::write_error::WriteError;
use blockraft_protocol::client::PinOptions;
use blockraft_types::{Position, Turn};
use futures::future::BoxFuture;

use crate::node::Node;
use crate::pins::graph::PinError;
use crate::read::read_error::ReadError;

impl Node {
    /// Carries out a command of `author`. Without an owner, a move to a tenant's version leaves that version with the tenant.
    pub(crate) async fn request_by(
        &self,
        author: Author,
        turn: Option<Turn>,
        command: RequestCommand,
    ) -> Result<(GraphOutcome, Position), WriteError> {
        let Some(step) = Move::of(&command).filter(|_| author.owner.is_none()) else {
            return self.request(turn, command.by(author)).await;
        };
        let found = self.tenant_version(&step.name, &step.target).await.map_err(|error| self.unread(&error))?;
        let Some(TenantVersion { tenant, is_kept }) = found else {
            return self.request(turn, command.by(author)).await;
        };
        let mut mover = Author::new(Some(tenant), author.time);
        // The version never expires, so the move may rely on a pin with any expiry.
        mover.expires = Some(0);
        let (outcome, position) = if is_kept {
            self.request(turn, command.by(mover)).await?
        } else {
            self.move_with_new_version(&step, mover, turn, command).await?
        };
        if matches!(outcome, GraphOutcome::ReferenceMoved | GraphOutcome::Published) {
            // The pin that the caller has set for the move didn't become the version.
            let _expires_otherwise = self.request(None, step.unstage().by(author)).await;
        }
        Ok((outcome, position))
    }

    /// The tenant that keeps `target` if the operator moves the reference there, as of this node's replica.
    pub(crate) async fn tenant_version(&self, name: &Label, target: &Cid) -> Result<Option<TenantVersion>, ReadError> {
        let name = name.clone();
        let root = PinRoot::for_cid(target);
        self.shared.reader.read_aside(move |rows| find_tenant_version(rows, &name, root)).await
    }

    /// Gives the mover a pin that the move makes the version, and moves the reference.
    fn move_with_new_version<'a>(
        &'a self,
        step: &'a Move,
        mover: Author,
        turn: Option<Turn>,
        command: RequestCommand,
    ) -> BoxFuture<'a, Result<(GraphOutcome, Position), WriteError>> {
        Box::pin(async move {
            let retention = self.retention(step.name.clone()).await.map_err(|error| self.unread(&error))?.value;
            let mut staging = self.pin_set().expiring(Some(self.cluster_time().expiry_after(Retention::STAGING_TIME)));
            staging.owner.clone_from(&mover.owner);
            let options = PinOptions::default().named(step.version.as_str());
            // A refusal, such as that of a full quota, stops no rollback: the catalog then adds a version without an owner.
            if let Err(PinError::Write(_) | PinError::Read(_)) = staging.add(&step.target, &options).await {
                return Err(self.unwritten());
            }
            let moving = Box::pin(self.request(turn, command.by(mover.clone())));
            let moved =
                if retention.is_some() { moving.await? } else { self.with_site_mark(&step.name, moving).await?? };
            // The catalog refuses this if the pin has become the version.
            let _expires_otherwise = self.request(None, step.unstage().by(mover)).await;
            Ok(moved)
        })
    }
}

/// A target of a reference that belongs to a tenant that may still move the reference.
pub(crate) struct TenantVersion {
    tenant: Owner,
    /// Whether the reference still keeps the tenant's version pin.
    is_kept: bool,
}

/// The move of a reference that can keep versions.
struct Move {
    name: Label,
    /// The name of the version pins.
    version: Label,
    target: Cid,
}

impl Move {
    fn of(command: &RequestCommand) -> Option<Self> {
        let (RequestCommand::ChangeReference(change) | RequestCommand::Publish { change, .. }) = command else {
            return None;
        };
        let version = change.name.version_pin()?;
        let target = change.target.as_ref()?.0.clone();
        Some(Self { name: change.name.clone(), version, target })
    }

    /// Removes the pin that an author has set for the move.
    fn unstage(&self) -> RequestCommand {
        let names = PinNames::Only(self.version.clone());
        RequestCommand::RemoveOwnPins(PinSelection::new(PinRoot::for_cid(&self.target), PinModes::Both, names))
    }
}

/// Looks among the kept versions first. For a root in the reference's history, any complete recursive pin counts.
fn find_tenant_version(rows: &Rows, name: &Label, root: PinRoot) -> Result<Option<TenantVersion>, RowError> {
    for id in rows.retention(name)?.value.unwrap_or_default().pins {
        if let Some(pin) = rows.gradual_pin(&id)?.value
            && pin.spelled_root().matches(&root)
            && let Some(tenant) = granted_tenant(rows, name, pin)?
        {
            return Ok(Some(TenantVersion { tenant, is_kept: true }));
        }
    }
    let Some(reference) = rows.reference(name)?.value else { return Ok(None) };
    let mut targets = once(&reference.target).chain(reference.history.iter().map(|(target, _)| target));
    if !targets.any(|target| PinRoot::for_cid(&target.0).vertex() == root.vertex()) {
        return Ok(None);
    }
    let mut after = None::<GradualPin>;
    loop {
        let page = rows.pins_of_root(&root.vertex().multihash, after.as_ref(), LIST_LIMIT_MAX)?.value;
        after = page.last().filter(|_| page.len() == LIST_LIMIT_MAX).map(|(_, pin)| pin.clone());
        for (_, pin) in page {
            if pin.root == root.vertex()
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
fn granted_tenant(rows: &Rows, name: &Label, pin: GradualPin) -> Result<Option<Owner>, RowError> {
    let keeps_graph = pin.phase == PinPhase::Complete && pin.mode == PinMode::Recursive;
    let Some(tenant) = pin.owner.filter(|_| keeps_graph) else { return Ok(None) };
    let is_granted = rows.owner(&tenant)?.value.is_some_and(|record| record.references.contains(name));
    Ok(is_granted.then_some(tenant))
}
