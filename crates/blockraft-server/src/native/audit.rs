//! What the audit log and the request log say about native requests.

use blockraft_blocks::{Cid, Codec, Multihash};
use blockraft_node::internal::{Log, RequestRecord};
use blockraft_protocol::client::swarm::{SwarmAnswer, SwarmFault};
use blockraft_protocol::client::{
    Answer, AnyRequest, AuditScope, BucketAnswer, ChangeMembersOutcome, DeleteOutcome, GraphAnswer, GraphResponse,
    InspectionAnswer, LeaderTransfer, Refusal, Response, TransferRefusal,
};
use blockraft_transport_quic::ClientName;
use blockraft_types::MembershipChange;
use bytes::Bytes;

use crate::native::actions::{Action, Audited, Object};
use crate::native::references::OWN_NAMES;

/// The records of a request under way.
pub(crate) struct Records {
    pub(crate) audit: RequestRecord,
    request: RequestRecord,
    audited: Audited,
}

impl Records {
    /// `None` if no log takes the request.
    pub(crate) fn begin(client: &ClientName, request: Option<&AnyRequest>) -> Option<Self> {
        let Action(name, audited, object) = request.map_or(Action::MALFORMED, Action::of);
        let begin = |log| {
            let record = RequestRecord::begin(log, None, || name.to_owned());
            record.by(|| format!("client:{client}"));
            record.about(|| texts(&object));
            record
        };
        let audit = if audited == Audited::No { RequestRecord::default() } else { begin(Log::Audit) };
        let request = begin(Log::Requests);
        (audit.is_on() || request.is_on()).then_some(Self { audit, request, audited })
    }

    /// Takes the outcome from the frame that the client gets.
    pub(crate) fn end(self, head: &Bytes, tail: &Bytes) {
        let outcome = if let Ok(response) = Response::decode_parts(head.clone(), tail.clone()) {
            match response {
                Response::Answered { answer, .. } => self.of_basic(answer),
                Response::Refused(Refusal::OutcomeUnknown) => return,
                Response::Refused(Refusal::GiveUp { reason }) => format!("refused: {reason}"),
                Response::Refused(Refusal::RetryLater { reason }) => format!("error: {reason}"),
                Response::Refused(Refusal::RetryElsewhere { reason, .. }) => format!("error: {reason}"),
            }
        } else if let Ok(GraphResponse::Answered { answer, .. }) =
            GraphResponse::decode_parts(head.clone(), tail.clone())
        {
            self.of_graph(answer)
        } else if let Ok((_, SwarmAnswer::Failed(fault, _))) = SwarmAnswer::decode_parts(head.clone(), tail.clone()) {
            match fault {
                SwarmFault::Absent => "absent",
                SwarmFault::Invalid => "refused: the request is invalid",
                SwarmFault::Off => "refused: the feature is off",
                SwarmFault::Unreachable => "error: unreachable",
                _ => "error",
            }
            .to_owned()
        } else if let Ok(answer) = InspectionAnswer::decode_parts(head.clone(), tail.clone()) {
            match answer {
                InspectionAnswer::Failed(cause) => format!("error: {cause}"),
                InspectionAnswer::Leadership(Ok(LeaderTransfer::AlreadySo(_))) => "already so".to_owned(),
                InspectionAnswer::Leadership(Err(error @ TransferRefusal::NotElected(_))) => format!("error: {error}"),
                InspectionAnswer::Leadership(Err(refusal)) => format!("refused: {refusal}"),
                _ => DONE.to_owned(),
            }
        } else {
            // A mistyped address may hold keys, and a failure may quote the address.
            match BucketAnswer::decode_parts(head.clone(), tail.clone()) {
                Ok(BucketAnswer::Status(status)) => {
                    self.audit.about(|| [&status.folder]);
                    DONE.to_owned()
                }
                Ok(BucketAnswer::Failed(_)) => "error".to_owned(),
                Err(_) if !head.is_empty() => DONE.to_owned(),
                Ok(_) | Err(_) => return,
            }
        };
        self.audit.end(|| outcome.clone());
        self.request.end(|| outcome);
    }

    fn of_basic(&self, answer: Answer) -> String {
        match answer {
            Answer::Delete { outcomes } => {
                for outcome in outcomes {
                    self.audit.end_object(match outcome {
                        DeleteOutcome::Deleted => DONE,
                        DeleteOutcome::Absent => "absent",
                        DeleteOutcome::HeldByPin => "refused: pinned",
                    });
                }
            }
            Answer::ChangeMembers { outcome } => match outcome {
                ChangeMembersOutcome::Changed => {}
                ChangeMembersOutcome::AlreadySo => return "already so".to_owned(),
                ChangeMembersOutcome::NotYet { .. } => return "not yet".to_owned(),
                ChangeMembersOutcome::Refused { refusal } => return format!("refused: {refusal}"),
            },
            Answer::Put { .. } | Answer::Get { .. } | Answer::Stat { .. } | Answer::List { .. } => {}
            Answer::Status(_) | Answer::SessionOpened { .. } => {}
        }
        DONE.to_owned()
    }

    #[warn(clippy::wildcard_enum_match_arm)]
    fn of_graph(&self, answer: GraphAnswer) -> String {
        let collected = |blocks: u64| {
            if blocks == 0 && self.audited == Audited::UnlessIdle {
                self.audit.discard();
            }
            self.audit.about(|| [format!("{blocks} blocks")]);
            DONE
        };
        let outcome = match answer {
            GraphAnswer::Collected { blocks, .. } => collected(blocks),
            GraphAnswer::Swept(sweep) => collected(sweep.blocks),
            GraphAnswer::PinsRemoved { widest: None } => "absent",
            GraphAnswer::OwnPinsRemoved(removal) => removal.widest.map_or("absent", |_| DONE),
            GraphAnswer::OwnerAbsent => "absent",
            GraphAnswer::OwnerChanged
            | GraphAnswer::Owners(_)
            | GraphAnswer::OwnerGarbage(_)
            | GraphAnswer::PinRows(_) => DONE,
            GraphAnswer::ExpirySet { existed: false } => "absent",
            GraphAnswer::ExpirySet { .. } | GraphAnswer::KeptVersions(_) => DONE,
            GraphAnswer::PinGoesOn => "not yet",
            GraphAnswer::PinIncomplete { .. } => "error: blocks are missing",
            GraphAnswer::PinRefused { reason } => return format!("refused: {reason}"),
            GraphAnswer::HeldByImport => "refused: collection is paused",
            GraphAnswer::ImportsFull => "refused: too many imports are open",
            GraphAnswer::ImportExpired => "refused: the import has expired",
            GraphAnswer::ReferenceDiffers => "refused: the reference isn't as expected",
            GraphAnswer::MemberTooOld { .. } => "refused: a member runs an older release",
            GraphAnswer::ReferenceChanged if self.audited == Audited::UnlessIdle => {
                self.audit.discard();
                DONE
            }
            GraphAnswer::PinsRemoved { .. } | GraphAnswer::ReferenceChanged => DONE,
            GraphAnswer::ImportOpened { .. } | GraphAnswer::ImportFound | GraphAnswer::Imports(_) => DONE,
            GraphAnswer::Pinned { .. } | GraphAnswer::Pins { .. } | GraphAnswer::NamedPins { .. } => DONE,
            GraphAnswer::Reference { .. } | GraphAnswer::References { .. } => DONE,
            GraphAnswer::Surveyed(_) | GraphAnswer::Cover { .. } => DONE,
            _ => "unknown",
        };
        outcome.to_owned()
    }
}

fn texts(object: &Object<'_>) -> Vec<String> {
    let raw = |multihash: &Multihash| Cid::v1(Codec::RAW, *multihash).to_string();
    let pin = |root: &Cid, name: Option<&str>| [root.to_string()].into_iter().chain(name.map(str::to_owned)).collect();
    match *object {
        Object::None => Vec::new(),
        Object::Blocks(multihashes) => multihashes.iter().map(raw).collect(),
        Object::Uploads(blocks) => blocks.iter().map(|block| raw(&block.multihash)).collect(),
        Object::Pin(root, name) => pin(root, name),
        Object::OwnedPin(root, name, owner) => [pin(root, name), vec![format!("owner:{owner}")]].concat(),
        Object::Versions(name, versions) => vec![name.to_owned(), format!("keep:{versions}")],
        Object::Expiry(root, name, terms) => {
            let mut texts = pin(root, Some(name));
            texts.extend(terms.owner.as_ref().map(|owner| format!("owner:{owner}")));
            texts.push(expiry(terms.expires));
            texts
        }
        Object::Edit(root, name, owner, edit) => {
            let mut texts = pin(root, Some(name));
            texts.extend(owner.map(|owner| format!("owner:{owner}")));
            texts
                .extend(edit.owner.as_ref().map(|owner| format!("new-owner:{}", owner.as_deref().unwrap_or_default())));
            texts.extend(edit.expires.map(expiry));
            texts.extend(edit.meta.as_ref().map(|_| "meta".to_owned()));
            texts
        }
        Object::Rights(owner, update) => {
            let mut texts = vec![owner.to_owned()];
            texts.extend(
                update.quota.map(|quota| quota.map_or("no-quota".to_owned(), |bytes| format!("quota:{bytes}"))),
            );
            texts.extend(update.may_share.map(|may| if may { "share" } else { "no-share" }.to_owned()));
            texts.extend(update.grant.iter().map(|name| format!("ref:{name}")));
            texts.extend(update.revoke.iter().map(|name| format!("no-ref:{name}")));
            texts
        }
        Object::Name(name) => vec![name.to_owned()],
        Object::Names(names) => names.map(str::to_owned).into(),
        // The targets of these references are records, such as the hash of a token.
        Object::Reference(change) if change.name.starts_with(OWN_NAMES) => vec![change.name.clone()],
        Object::Reference(change) => {
            let text = |cid: Option<&Cid>| cid.map(Cid::to_string).unwrap_or_default();
            vec![change.name.clone(), text(change.expected.as_ref()), text(change.target.as_ref())]
        }
        Object::Members(MembershipChange::AddLearner { node, address, .. }) => {
            [format!("add:{}", node.0)].into_iter().chain(address.clone()).collect()
        }
        Object::Members(MembershipChange::Reconfigure { promote, remove }) => {
            let promoted = promote.iter().map(|node| format!("promote:{}", node.0));
            promoted.chain(remove.iter().map(|node| format!("remove:{}", node.0))).collect()
        }
        Object::Members(MembershipChange::Revert) => vec!["revert".to_owned()],
        Object::MembersAcceptingDataLoss(change) => {
            [texts(&Object::Members(change)), vec!["accept-data-loss".to_owned()]].concat()
        }
        Object::Leader(to) => to.iter().map(|node| format!("to:{}", node.0)).collect(),
        Object::Scope(AuditScope::Digests) => vec!["digests".to_owned()],
        Object::Scope(AuditScope::Holds) => vec!["holds".to_owned()],
        Object::Scope(AuditScope::AcceptCounts) => vec!["accept-counts".to_owned()],
        Object::Scope(_) => vec!["unknown".to_owned()],
    }
}

fn expiry(time: Option<u64>) -> String {
    time.map_or("expires:never".to_owned(), |time| format!("expires:{}", time / 1_000))
}

const DONE: &str = "done";
