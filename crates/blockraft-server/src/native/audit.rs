//! Writes the audit log and request log entries for native requests.

use blockraft_blocks::{Cid, Codec, Multihash};
use blockraft_node::internal::{RequestLog, RequestRecord};
use blockraft_protocol::client::swarm::{SwarmFailureKind, SwarmResult};
use blockraft_protocol::client::{
    AnyRequest, BucketResult, CatalogAuditScope, ChangeMembersOutcome, DagResponse, DagResult, DeleteOutcome,
    InspectionResult, LeaderTransfer, LeaderTransferRefusal, OperationResult, Refusal, Response,
};
use blockraft_transport_quic::ClientName;
use blockraft_types::MembershipChange;
use bytes::Bytes;

use crate::native::actions::{ActionTarget, AuditPolicy, LoggedAction};
use crate::native::references::OWN_NAMES;

/// The pending audit log and request log entries of a request in flight.
pub(crate) struct RequestLogRecords {
    pub(crate) audit: RequestRecord,
    request: RequestRecord,
    audited: AuditPolicy,
}

impl RequestLogRecords {
    /// Begins the log entries for a request. Returns `None` if neither log records it.
    pub(crate) fn begin(client: &ClientName, request: Option<&AnyRequest>) -> Option<Self> {
        let LoggedAction(name, audited, object) = request.map_or(LoggedAction::MALFORMED, LoggedAction::of);
        let begin = |log| {
            let record = RequestRecord::begin(log, None, || name.to_owned());
            record.by(|| format!("client:{client}"));
            record.about(|| texts(&object));
            record
        };
        let audit = if audited == AuditPolicy::No { RequestRecord::default() } else { begin(RequestLog::Audit) };
        let request = begin(RequestLog::Requests);
        (audit.is_on() || request.is_on()).then_some(Self { audit, request, audited })
    }

    /// Finishes the log entries, with the outcome decoded from the response frame.
    pub(crate) fn end(self, head: &Bytes, tail: &Bytes) {
        let outcome = if let Ok(response) = Response::decode_parts(head.clone(), tail.clone()) {
            match response {
                Response::Success { result, .. } => self.of_basic(result),
                Response::Refused(Refusal::OutcomeUnknown) => return,
                Response::Refused(Refusal::GiveUp { reason }) => format!("refused: {reason}"),
                Response::Refused(Refusal::RetryLater { reason }) => format!("error: {reason}"),
                Response::Refused(Refusal::RetryElsewhere { reason, .. }) => format!("error: {reason}"),
            }
        } else if let Ok(DagResponse::Success { result, .. }) = DagResponse::decode_parts(head.clone(), tail.clone()) {
            self.of_dag(result)
        } else if let Ok((_, SwarmResult::Failed(fault, _))) = SwarmResult::decode_parts(head.clone(), tail.clone()) {
            match fault {
                SwarmFailureKind::Absent => "absent",
                SwarmFailureKind::Invalid => "refused: the request is invalid",
                SwarmFailureKind::Off => "refused: the feature is off",
                SwarmFailureKind::Unreachable => "error: unreachable",
                _ => "error",
            }
            .to_owned()
        } else if let Ok(result) = InspectionResult::decode_parts(head.clone(), tail.clone()) {
            match result {
                InspectionResult::Failed(cause) => format!("error: {cause}"),
                InspectionResult::Leadership(Ok(LeaderTransfer::AlreadySo(_))) => "already so".to_owned(),
                InspectionResult::Leadership(Err(error @ LeaderTransferRefusal::NotElected(_))) => {
                    format!("error: {error}")
                }
                InspectionResult::Leadership(Err(refusal)) => format!("refused: {refusal}"),
                _ => DONE.to_owned(),
            }
        } else {
            // Log neither the requested bucket address nor the error text, which may quote it: a mistyped address may
            // contain access keys.
            match BucketResult::decode_parts(head.clone(), tail.clone()) {
                Ok(BucketResult::Status(status)) => {
                    self.audit.about(|| [&status.folder]);
                    DONE.to_owned()
                }
                Ok(BucketResult::Failed(_)) => "error".to_owned(),
                Err(_) if !head.is_empty() => DONE.to_owned(),
                Ok(_) | Err(_) => return,
            }
        };
        self.audit.end(|| outcome.clone());
        self.request.end(|| outcome);
    }

    fn of_basic(&self, result: OperationResult) -> String {
        match result {
            OperationResult::Delete { outcomes } => {
                for outcome in outcomes {
                    self.audit.end_object(match outcome {
                        DeleteOutcome::Deleted => DONE,
                        DeleteOutcome::Absent => "absent",
                        DeleteOutcome::HeldByPin => "refused: pinned",
                    });
                }
            }
            OperationResult::ChangeMembers { outcome } => match outcome {
                ChangeMembersOutcome::Changed => {}
                ChangeMembersOutcome::AlreadySo => return "already so".to_owned(),
                ChangeMembersOutcome::NotYet { .. } => return "not yet".to_owned(),
                ChangeMembersOutcome::Refused { refusal } => return format!("refused: {refusal}"),
            },
            OperationResult::Put { .. }
            | OperationResult::Get { .. }
            | OperationResult::Stat { .. }
            | OperationResult::List { .. } => {}
            OperationResult::Status(_) | OperationResult::SessionOpened { .. } => {}
        }
        DONE.to_owned()
    }

    #[warn(clippy::wildcard_enum_match_arm)]
    fn of_dag(&self, result: DagResult) -> String {
        let collected = |blocks: u64| {
            if blocks == 0 && self.audited == AuditPolicy::UnlessIdle {
                self.audit.discard();
            }
            self.audit.about(|| [format!("{blocks} blocks")]);
            DONE
        };
        let outcome = match result {
            DagResult::Collected { blocks, .. } => collected(blocks),
            DagResult::Swept(sweep) => collected(sweep.blocks),
            DagResult::PinsRemoved { widest: None } => "absent",
            DagResult::OwnPinsRemoved(removal) => removal.widest.map_or("absent", |_| DONE),
            DagResult::OwnerAbsent => "absent",
            DagResult::OwnerChanged | DagResult::Owners(_) | DagResult::OwnerGarbage(_) | DagResult::PinRows(_) => DONE,
            DagResult::ExpirySet { existed: false } => "absent",
            DagResult::ExpirySet { .. } | DagResult::KeptVersions(_) => DONE,
            DagResult::PinGoesOn => "not yet",
            DagResult::PinIncomplete { .. } => "error: blocks are missing",
            DagResult::PinRefused { reason } => return format!("refused: {reason}"),
            DagResult::HeldByImport => "refused: collection is paused",
            DagResult::ImportsFull => "refused: too many imports are open",
            DagResult::ImportExpired => "refused: the import has expired",
            DagResult::ReferenceDiffers => "refused: the reference isn't as expected",
            DagResult::MemberTooOld { .. } => "refused: a member runs an older release",
            DagResult::ReferenceChanged if self.audited == AuditPolicy::UnlessIdle => {
                self.audit.discard();
                DONE
            }
            DagResult::PinsRemoved { .. } | DagResult::ReferenceChanged => DONE,
            DagResult::ImportOpened { .. } | DagResult::ImportFound | DagResult::Imports(_) => DONE,
            DagResult::Pinned { .. } | DagResult::Pins { .. } | DagResult::NamedPins { .. } => DONE,
            DagResult::Reference { .. } | DagResult::References { .. } => DONE,
            DagResult::Surveyed(_) | DagResult::Cover { .. } => DONE,
            _ => "unknown",
        };
        outcome.to_owned()
    }
}

fn texts(object: &ActionTarget<'_>) -> Vec<String> {
    let raw = |multihash: &Multihash| Cid::v1(Codec::RAW, *multihash).to_string();
    let pin = |root: &Cid, name: Option<&str>| [root.to_string()].into_iter().chain(name.map(str::to_owned)).collect();
    match *object {
        ActionTarget::None => Vec::new(),
        ActionTarget::Blocks(multihashes) => multihashes.iter().map(raw).collect(),
        ActionTarget::Uploads(blocks) => blocks.iter().map(|block| raw(&block.multihash)).collect(),
        ActionTarget::Pin(root, name) => pin(root, name),
        ActionTarget::OwnedPin(root, name, owner) => [pin(root, name), vec![format!("owner:{owner}")]].concat(),
        ActionTarget::Versions(name, versions) => vec![name.to_owned(), format!("keep:{versions}")],
        ActionTarget::Expiry(root, name, terms) => {
            let mut texts = pin(root, Some(name));
            texts.extend(terms.owner.as_ref().map(|owner| format!("owner:{owner}")));
            texts.push(expiry(terms.expires));
            texts
        }
        ActionTarget::Edit(root, name, owner, edit) => {
            let mut texts = pin(root, Some(name));
            texts.extend(owner.map(|owner| format!("owner:{owner}")));
            texts
                .extend(edit.owner.as_ref().map(|owner| format!("new-owner:{}", owner.as_deref().unwrap_or_default())));
            texts.extend(edit.expires.map(expiry));
            texts.extend(edit.meta.as_ref().map(|_| "meta".to_owned()));
            texts
        }
        ActionTarget::Rights(owner, update) => {
            let mut texts = vec![owner.to_owned()];
            texts.extend(
                update.quota.map(|quota| quota.map_or("no-quota".to_owned(), |bytes| format!("quota:{bytes}"))),
            );
            texts.extend(update.may_share.map(|may| if may { "share" } else { "no-share" }.to_owned()));
            texts.extend(update.grant.iter().map(|name| format!("ref:{name}")));
            texts.extend(update.revoke.iter().map(|name| format!("no-ref:{name}")));
            texts
        }
        ActionTarget::Name(name) => vec![name.to_owned()],
        ActionTarget::Names(names) => names.map(str::to_owned).into(),
        // For blockraft's reserved references, log only the name: their targets are internal records, such as the hash
        // of a token.
        ActionTarget::Reference(change) if change.name.starts_with(OWN_NAMES) => vec![change.name.clone()],
        ActionTarget::Reference(change) => {
            let text = |cid: Option<&Cid>| cid.map(Cid::to_string).unwrap_or_default();
            vec![change.name.clone(), text(change.expected.as_ref()), text(change.target.as_ref())]
        }
        ActionTarget::Members(MembershipChange::AddLearner { node, address, .. }) => {
            [format!("add:{}", node.0)].into_iter().chain(address.clone()).collect()
        }
        ActionTarget::Members(MembershipChange::Reconfigure { promote, remove }) => {
            let promoted = promote.iter().map(|node| format!("promote:{}", node.0));
            promoted.chain(remove.iter().map(|node| format!("remove:{}", node.0))).collect()
        }
        ActionTarget::Members(MembershipChange::Revert) => vec!["revert".to_owned()],
        ActionTarget::MembersAcceptingDataLoss(change) => {
            [texts(&ActionTarget::Members(change)), vec!["accept-data-loss".to_owned()]].concat()
        }
        ActionTarget::Leader(to) => to.iter().map(|node| format!("to:{}", node.0)).collect(),
        ActionTarget::Scope(CatalogAuditScope::Digests) => vec!["digests".to_owned()],
        ActionTarget::Scope(CatalogAuditScope::Holds) => vec!["holds".to_owned()],
        ActionTarget::Scope(CatalogAuditScope::AcceptCounts) => vec!["accept-counts".to_owned()],
        ActionTarget::Scope(_) => vec!["unknown".to_owned()],
    }
}

fn expiry(time: Option<u64>) -> String {
    time.map_or("expires:never".to_owned(), |time| format!("expires:{}", time / 1_000))
}

const DONE: &str = "done";
