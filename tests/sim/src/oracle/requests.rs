//! Request commands in the committed history, and their repetitions.

use blockraft_catalog::audit::AUDIT_ALARM;
use blockraft_catalog::{
    AnyCommand, ClusterVersion, DagCommand, DagNodeId, DagOutcome, Names, Outcome, PinId, PinMode, PinPhase, PinRoot,
    RecordedOutcome, RequestCommand,
};
use blockraft_types::{LogIndex, Position, RequestId};

use crate::coverage::CoveragePoint;
use crate::invariant::{Invariant, Verdict};
use crate::oracle::Oracle;
use crate::pin_rules::{PinRules, Reach};
use crate::tenancy::NO_AUTHOR;

impl Oracle {
    /// Notes and checks the response that a pin is set.
    pub(crate) fn acknowledge_pin(&mut self, pin: PinId) -> Verdict {
        self.promises.acknowledge(pin);
        self.promises.check(self.pins())
    }

    /// The DAG commands of the last entry, with their outcomes.
    pub(crate) fn last_commands(&self) -> impl Iterator<Item = (&DagCommand, DagOutcome)> {
        self.committed.last().into_iter().flat_map(|last| {
            (0..).zip(&last.requests).filter_map(|(number, request)| {
                let AnyCommand::Dag(command) = &request.command else { return None };
                Some((command, *self.dag_outcomes.get(&(last.position.index, number))?))
            })
        })
    }

    /// The blocks of each GC command in the last entry, and the first index that its node may not have applied when it
    /// selected them.
    pub(crate) fn last_collections(&self) -> impl Iterator<Item = (&Names, LogIndex)> {
        self.committed.last().into_iter().flat_map(|last| {
            last.requests.iter().enumerate().filter_map(|(number, request)| {
                let AnyCommand::Dag(DagCommand::CollectOlder { names, before }) = &request.command else {
                    return None;
                };
                let selected_at = self.origins.selected_at(last.position, number);
                Some((names, selected_at.map_or(*before, |applied| applied.next().max(*before))))
            })
        })
    }

    pub(super) fn has_alarm(&self) -> bool {
        self.references.named().keys().any(|name| name.as_str() == AUDIT_ALARM)
    }

    pub(super) fn settle_request(
        &mut self,
        position: Position,
        number: u32,
        request_id: Option<&RequestId>,
        command: &RequestCommand,
    ) -> Verdict {
        let (author, command) = &command.clone().split_author();
        self.tenancy.author = author.clone().unwrap_or(NO_AUTHOR);
        let outcome = if let Some(first) = request_id.and_then(|request_id| self.ledger.meet(request_id, position)) {
            self.coverage.extend((first.position.term < position.term).then_some(CoveragePoint::RequestRepeated));
            self.recall(request_id, command, first)
        } else {
            let before = self.dag.held();
            let outcome = self.obey_request(position, number, request_id, command)?;
            self.renew_unheld(&before, position);
            if let Some(request_id) = request_id {
                self.ledger.settle(request_id, RecordedOutcome { outcome: code_of(outcome), position });
            }
            outcome
        };
        self.dag_outcomes.insert((position.index, number), outcome);
        Ok(())
    }

    pub(super) const fn rules(&mut self) -> PinRules<'_> {
        PinRules {
            dag: &mut self.dag,
            rows: &self.catalog,
            promises: &mut self.promises,
            coverage: &mut self.coverage,
            author: &self.tenancy.author,
        }
    }

    fn obey_request(
        &mut self,
        position: Position,
        number: u32,
        request_id: Option<&RequestId>,
        command: &RequestCommand,
    ) -> Result<DagOutcome, (Invariant, String)> {
        if let Some(refusal) = self.refusal(command) {
            self.coverage.extend((refusal != DagOutcome::OwnerAbsent).then_some(CoveragePoint::OwnerRefused));
            return Ok(refusal);
        }
        Ok(match command {
            RequestCommand::Owner(owner, change) => self.change_owner(position, owner, change),
            RequestCommand::Refund { names, through } => self.refund(names, *through),
            RequestCommand::Lifetime(command) => self.obey_lifetime(position, command),
            RequestCommand::SetExpiry(request) => self.set_expiry(request),
            RequestCommand::UpdatePin(update) => self.update_pin(PinId { opened: position.index, number }, update),
            RequestCommand::ReleasePin(pin) => self.rules().remove_gradual(*pin),
            RequestCommand::RemoveOwnPins(selection) => self.rules().remove(selection, Reach::Own),
            RequestCommand::Enable => DagOutcome::Enabled,
            RequestCommand::IndexPins { .. } => DagOutcome::Done,
            RequestCommand::OpenImport(holder) => {
                let import = holder.import(position.index, number, request_id);
                let is_opened = self.dag.open(import) == Outcome::ImportOpened;
                if is_opened { DagOutcome::ImportOpened { import } } else { DagOutcome::ImportsFull }
            }
            RequestCommand::AddPin(request) => self.rules().add(PinId { opened: position.index, number }, request),
            RequestCommand::PinLeaf(request) => {
                self.rules().add_leaf(PinId { opened: position.index, number }, request)
            }
            RequestCommand::ConvertPin(pin) => self.dag.convert(&self.catalog, *pin),
            RequestCommand::AbandonPin { pin, notes } => self.rules().abandon(*pin, notes),
            RequestCommand::RemovePins(selection) => self.rules().remove(selection, Reach::All),
            RequestCommand::ReplacePin { old, new } => self.rules().replace(*old, *new),
            RequestCommand::ChangeReference(change) => self.change_reference(position, change),
            RequestCommand::CommitFolders(commit) => {
                self.commit_mfs(position, PinId { opened: position.index, number }, commit)
            }
            RequestCommand::FinishReplacement { old, new } => self.rules().finish_replacement(*old, *new),
            RequestCommand::SetPinSize { pin, .. } => match self.pins().phase(*pin) {
                None => DagOutcome::PinAbsent,
                Some(PinPhase::Complete) => DagOutcome::PinComplete,
                Some(PinPhase::Filling | PinPhase::Releasing) => DagOutcome::PinIncomplete,
            },
            RequestCommand::RaiseVersion(ClusterVersion::Hosting | ClusterVersion::Denylists) => {
                self.dag.gradual.knows_upkeep = true;
                self.dag.gradual.knows_hosting = true;
                DagOutcome::Enabled
            }
            RequestCommand::Publish { import, change } => {
                let root = change.target.as_ref().and_then(|target| DagNodeId::of(&target.0));
                let lacks_pin = root.is_some_and(|root| !self.rules().is_pinned_recursively(PinRoot::any(root)));
                if lacks_pin && self.dag.imports().contains_key(import) {
                    DagOutcome::PinIncomplete
                } else {
                    self.publish(position, Some(*import), None, Some(change))
                }
            }
            _ => return Err((Invariant::StateMachineSafety, format!("{position} has a request that no client sent"))),
        })
    }

    /// The outcome of a command for which the session has responded with `first`.
    fn recall(
        &mut self,
        request_id: Option<&RequestId>,
        command: &RequestCommand,
        first: RecordedOutcome,
    ) -> DagOutcome {
        let code = first.outcome;
        if code == Outcome::Nothing
            && matches!(
                command,
                RequestCommand::Owner(..)
                    | RequestCommand::Lifetime(_)
                    | RequestCommand::SetExpiry(_)
                    | RequestCommand::UpdatePin(_)
            )
        {
            return DagOutcome::Done;
        }
        if let (RequestCommand::OpenImport(holder), Outcome::ImportOpened) = (command, code) {
            return DagOutcome::ImportOpened { import: holder.import(first.position.index, 0, request_id) };
        }
        let (RequestCommand::AddPin(request), Outcome::Pinned | Outcome::AlreadyPinned) = (command, code) else {
            let known = CODES.iter().find(|(known, _)| *known == code);
            return known.map_or(DagOutcome::Refused { outcome: code }, |(_, outcome)| *outcome);
        };
        let joined = self.rules().joined(request);
        let has_notes =
            |id: &PinId| self.dag.gradual.all().get(id).is_some_and(|pin| pin.request.notes.includes(&request.notes));
        match joined.filter(|id| request.waits || has_notes(id)) {
            Some(pin) if code == Outcome::Pinned => DagOutcome::PinExists { pin },
            Some(pin) => DagOutcome::AlreadyPinned { pin },
            None => {
                self.coverage.push(CoveragePoint::RepeatedAfterRelease);
                DagOutcome::PinAbsent
            }
        }
    }
}

fn code_of(outcome: DagOutcome) -> Outcome {
    match outcome {
        DagOutcome::ImportOpened { .. } => Outcome::ImportOpened,
        DagOutcome::PinOpened { .. } | DagOutcome::PinExists { .. } => Outcome::Pinned,
        DagOutcome::AlreadyPinned { .. } => Outcome::AlreadyPinned,
        _ => CODES.iter().find(|(_, known)| *known == outcome).map_or(Outcome::Nothing, |(code, _)| *code),
    }
}

/// The codes in the table of sessions, which belong to the format.
const CODES: [(Outcome, DagOutcome); 19] = [
    (Outcome::ImportOpened, DagOutcome::PinKept),
    (Outcome::Deleted, DagOutcome::OwnerAbsent),
    (Outcome::AlreadyPresent, DagOutcome::OverQuota),
    (Outcome::SessionOpened, DagOutcome::NotAllowed),
    (Outcome::ImportKept, DagOutcome::PinComplete),
    (Outcome::ImportsFull, DagOutcome::ImportsFull),
    (Outcome::Nothing, DagOutcome::Enabled),
    (Outcome::ImportExpired, DagOutcome::ImportExpired),
    (Outcome::ImportEnded, DagOutcome::Published),
    (Outcome::Linked, DagOutcome::ReferenceMoved),
    (Outcome::TooLarge, DagOutcome::ReferenceDiffers),
    (Outcome::TooManyCodecs, DagOutcome::OtherNotes),
    (Outcome::HeldByPin, DagOutcome::PinnedRecursively),
    (Outcome::Incomplete, DagOutcome::PinIncomplete),
    (Outcome::HeldByImport, DagOutcome::PinReleasing),
    (Outcome::Absent, DagOutcome::PinAbsent),
    (Outcome::NotPinned, DagOutcome::PinsRemoved { widest: None }),
    (Outcome::Collected, DagOutcome::PinsRemoved { widest: Some(PinMode::Direct) }),
    (Outcome::Unpinned, DagOutcome::PinsRemoved { widest: Some(PinMode::Recursive) }),
];
