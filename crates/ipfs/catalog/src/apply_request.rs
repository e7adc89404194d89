//! Applies each `RequestCommand`, and records its outcome in the client's session so that a retry gets the same result.

use blockraft_types::{Position, RequestId};

use crate::callers::imports::ImportTableOverlay;
use crate::callers::session::SessionLookup;
use crate::callers::session_code::StoredOutcomeCode;
use crate::callers::sessions::SessionTableOverlay;
use crate::commands::cluster_version::ClusterVersion;
use crate::commands::request_command::RequestCommand;
use crate::dag::node_id::DagNodeId;
use crate::lists::backlog::PinIndexBacklog;
use crate::outcomes::dag_outcome::DagOutcome;
use crate::outcomes::outcome::{Outcome, RecordedOutcome};
use crate::pins::gradual_pin::HoldMode;
use crate::pins::pin_id::PinId;
use crate::pins::pin_root::PinRoot;
use crate::pins::pin_rules::{OwnerFilter, PinRules};
use crate::storage::consistent_view::ReadRowError;

/// The state needed to apply one `RequestCommand`, including its position in the log.
pub(crate) struct RequestCommandContext<'run, 'view> {
    pub(crate) pins: PinRules<'run, 'view>,
    pub(crate) imports: &'run mut ImportTableOverlay<'view>,
    pub(crate) position: Position,
    /// The index of the command within the batch of its log entry.
    pub(crate) number: u32,
    pub(crate) request_id: Option<RequestId>,
}

impl RequestCommandContext<'_, '_> {
    /// Executes the command, unless its session has already executed it or rejects it.
    pub(crate) fn settle(
        mut self,
        sessions: &mut SessionTableOverlay<'_>,
        command: RequestCommand,
    ) -> Result<DagOutcome, ReadRowError> {
        self.pins.gradual.begin(self.pins.dag)?;
        self.pins.gradual.raise_version(ClusterVersion::Requests);
        let (author, command) = command.split_author();
        self.pins.gradual.author = author;
        let outcome = self.run_in_session(sessions, command);
        self.pins.gradual.author = None;
        outcome
    }

    fn run_in_session(
        &mut self,
        sessions: &mut SessionTableOverlay<'_>,
        command: RequestCommand,
    ) -> Result<DagOutcome, ReadRowError> {
        let Some(request_id) = self.request_id else { return self.obey(command) };
        match sessions.meet(&request_id, self.position.index) {
            SessionLookup::Nothing => {
                let outcome = self.obey(command)?;
                sessions.settle(
                    &request_id,
                    RecordedOutcome { outcome: StoredOutcomeCode::of(outcome).stored(), position: self.position },
                );
                Ok(outcome)
            }
            SessionLookup::Settled(first) => self.recall(&command, first),
            SessionLookup::Refused(outcome) => Ok(DagOutcome::Refused { outcome }),
        }
    }

    fn obey(&mut self, command: RequestCommand) -> Result<DagOutcome, ReadRowError> {
        if self.concerns_owners(&command) && !self.pins.gradual.knows_upkeep() {
            return Ok(DagOutcome::NotAllowed);
        }
        if let Some(refusal) = self.pins.refusal(&command)? {
            return Ok(refusal);
        }
        let pins = &mut self.pins;
        let position = self.position;
        let new_id = PinId { opened: position.index, number: self.number };
        match command {
            RequestCommand::Enable => Ok(DagOutcome::Enabled),
            RequestCommand::IndexPins { through } => {
                PinIndexBacklog::advance(&mut pins.gradual.store, pins.dag.view(), through).map(|()| DagOutcome::Done)
            }
            RequestCommand::RaiseVersion(version) => {
                if version >= ClusterVersion::Upkeep && !pins.gradual.knows_upkeep() {
                    PinIndexBacklog::begin(&mut pins.gradual.store, pins.dag, new_id)?;
                }
                if version >= ClusterVersion::Hosting && !pins.gradual.knows_hosting() {
                    pins.gradual.convert_usage(pins.dag.view())?;
                }
                pins.gradual.raise_version(version);
                pins.dag.raised = pins.dag.raised.max(version);
                Ok(DagOutcome::Enabled)
            }
            RequestCommand::OpenImport(holder) => {
                let import = holder.import(position.index, self.number, self.request_id.as_ref());
                let is_opened = !self.imports.is_open(&import) && self.imports.open(import) == Outcome::ImportOpened;
                Ok(if is_opened { DagOutcome::ImportOpened { import } } else { DagOutcome::ImportsFull })
            }
            RequestCommand::AddPin(request) => pins.add(position, new_id, &request, HoldMode::Shared),
            RequestCommand::AddPrivatePin(request) => pins.add(position, new_id, &request, HoldMode::Private),
            RequestCommand::CommitFolders(commit) => pins.commit_mfs(position, new_id, *commit),
            RequestCommand::PinLeaf(request) => pins.add_leaf(position, new_id, &request),
            RequestCommand::ConvertPin(pin) => pins.gradual.convert(pins.dag, &pin),
            RequestCommand::SetPinSize { pin, size } => pins.gradual.set_size(pins.dag, &pin, size),
            RequestCommand::AbandonPin { pin, notes } => pins.abandon(&pin, &notes),
            RequestCommand::RemovePins(selection) => pins.remove(&selection, OwnerFilter::Visible),
            RequestCommand::RemoveOwnPins(selection) => pins.remove(&selection, OwnerFilter::Own),
            RequestCommand::Lifetime(command) => pins.obey_lifetime(position, command),
            RequestCommand::SetExpiry(request) => pins.set_expiry(&request),
            RequestCommand::UpdatePin(update) => pins.update(new_id, &update),
            RequestCommand::ReleasePin(pin) => pins.gradual.release(pins.dag, &pin),
            RequestCommand::Owner(owner, change) => pins.change_owner(position.index, &owner, change),
            RequestCommand::Refund { names, through } => pins.gradual.refund(pins.dag, &names, through),
            // Refuse nested `Authored` wrappers: `settle` has already removed the outer one, and a valid command has at
            // most one.
            RequestCommand::Authored(_) => Ok(DagOutcome::NotAllowed),
            RequestCommand::ReplacePin { old, new } => pins.replace(&old, &new),
            RequestCommand::FinishReplacement { old, new } => pins.gradual.finish_replacement(pins.dag, old, new),
            RequestCommand::ChangeReference(change) => pins.gradual.move_reference(pins.dag, position, change),
            RequestCommand::Publish { import, change } => {
                if !self.imports.is_open(&import) {
                    return Ok(DagOutcome::ImportExpired);
                }
                if let Some(root) = change.target.as_ref().and_then(|target| DagNodeId::of(&target.0))
                    && !pins.is_pinned_for(&change.name, PinRoot::any(root))?
                {
                    return Ok(DagOutcome::PinIncomplete);
                }
                let outcome = pins.gradual.publish(pins.dag, position, None, Some(change))?;
                if outcome == DagOutcome::Published {
                    self.imports.end(import);
                }
                Ok(outcome)
            }
        }
    }

    const fn concerns_owners(&self, command: &RequestCommand) -> bool {
        self.pins.gradual.author.is_some()
            || matches!(
                command,
                RequestCommand::Lifetime(_) | RequestCommand::SetExpiry(_) | RequestCommand::UpdatePin(_)
            )
            || matches!(command, RequestCommand::Owner(..) | RequestCommand::Refund { .. })
    }

    /// Reconstructs the outcome of a retried command from the outcome recorded for its `first` execution. A pin that
    /// has been removed since isn't recreated.
    fn recall(&self, command: &RequestCommand, first: RecordedOutcome) -> Result<DagOutcome, ReadRowError> {
        let refused = DagOutcome::Refused { outcome: first.outcome };
        let Some(code) = StoredOutcomeCode::from_stored(first.outcome) else { return Ok(refused) };
        Ok(match (command, code) {
            (RequestCommand::OpenImport(holder), StoredOutcomeCode::ImportOpenedOrPinKept) => {
                DagOutcome::ImportOpened { import: holder.import(first.position.index, 0, self.request_id.as_ref()) }
            }
            (
                RequestCommand::AddPin(request) | RequestCommand::AddPrivatePin(request),
                StoredOutcomeCode::PinAdded | StoredOutcomeCode::AlreadyPinned,
            ) => {
                match self.pins.joined(request)? {
                    None => DagOutcome::PinAbsent,
                    // The matching pin lacks this request's metadata, so it isn't the pin of the first execution: that
                    // one was removed, and another client has created a new one.
                    Some((_, pin)) if !request.waits && !pin.notes.includes(&request.notes) => DagOutcome::PinAbsent,
                    Some((pin, _)) if code == StoredOutcomeCode::AlreadyPinned => DagOutcome::AlreadyPinned { pin },
                    Some((pin, _)) => DagOutcome::PinExists { pin },
                }
            }
            (_, StoredOutcomeCode::Done) if !self.concerns_owners(command) => DagOutcome::Enabled,
            (_, StoredOutcomeCode::OwnerAbsent | StoredOutcomeCode::OverQuota | StoredOutcomeCode::NotAllowed)
                if !self.concerns_owners(command) =>
            {
                refused
            }
            (_, code) => code.outcome().unwrap_or(refused),
        })
    }
}
