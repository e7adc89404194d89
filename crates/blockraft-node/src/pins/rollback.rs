//! Keeps the tenant of a version when the operator moves a reference back to it.
//!
//! The catalog gives the new version to the author of the move, and releases an older version with the same root. So the
//! move is proposed in the name of the tenant, whose pin then becomes the newest version.

use std::sync::Arc;

use blockraft_catalog::{
    Author, CatalogReader, GraphOutcome, Label, Owner, PinModes, PinNames, PinPhase, PinRoot, PinSelection,
    RequestCommand, RowError, Table,
};
use blockraft_member::write_error::WriteError;
use blockraft_types::{Position, Turn};

use crate::node::Node;

impl Node {
    /// Carries out a command of `author`. Without an owner, a move to a tenant's version leaves that version with the tenant.
    pub(crate) async fn request_by(
        &self,
        author: Author,
        turn: Option<Turn>,
        command: RequestCommand,
    ) -> Result<(GraphOutcome, Position), WriteError> {
        let Some((name, version, root)) = moved_to(&command).filter(|_| author.owner.is_none()) else {
            return self.request(turn, command.by(author)).await;
        };
        let tenant = self.shared.reader.read_aside(move |rows| tenant_of_version(rows, &name, root)).await;
        let Some(tenant) = tenant.map_err(|error| self.unread(&error))? else {
            return self.request(turn, command.by(author)).await;
        };
        let (outcome, position) = self.request(turn, command.by(Author::new(Some(tenant), author.time))).await?;
        if matches!(outcome, GraphOutcome::ReferenceMoved | GraphOutcome::Published) {
            // The pin that the caller has set for the move didn't become the version.
            let staged = PinSelection::new(root, PinModes::Both, PinNames::Only(version));
            let _expires_otherwise = self.request(None, RequestCommand::RemoveOwnPins(staged).by(author)).await;
        }
        Ok((outcome, position))
    }
}

/// The reference that a command moves, the name of its versions' pins, and its new root.
fn moved_to(command: &RequestCommand) -> Option<(Label, Label, PinRoot)> {
    let (RequestCommand::ChangeReference(change) | RequestCommand::Publish { change, .. }) = command else {
        return None;
    };
    Some((change.name.clone(), change.name.version_pin()?, PinRoot::for_cid(&change.target.as_ref()?.0)))
}

/// The tenant that has the kept version `root` of a reference, and may still move that reference.
fn tenant_of_version(
    rows: &CatalogReader<Arc<dyn Table>>,
    name: &Label,
    root: PinRoot,
) -> Result<Option<Owner>, RowError> {
    for id in rows.retention(name)?.value.unwrap_or_default().pins {
        if let Some(pin) = rows.gradual_pin(&id)?.value
            && pin.phase == PinPhase::Complete
            && pin.spelled_root().matches(&root)
            && let Some(tenant) = pin.owner
            && rows.owner(&tenant)?.value.is_some_and(|record| record.references.contains(name))
        {
            return Ok(Some(tenant));
        }
    }
    Ok(None)
}
