//! Describes each native client request for the audit and request logs: its action name, its target, and whether it is
//! audited.

// The protocol's enums are non-exhaustive, so each match needs a `_` arm. This lint reports any known variant that
// falls into one.
#![warn(clippy::wildcard_enum_match_arm)]

use blockraft_blocks::{Cid, Multihash};
use blockraft_catalog::settings_records::DENYLIST_PIN;
use blockraft_catalog::{ReferenceTarget, ReservedReferenceKind};
use blockraft_node::internal::{SETTINGS, SettingHeadRecord};
use blockraft_protocol::client::dag::GcRunMode;
use blockraft_protocol::client::swarm::SwarmOperation;
use blockraft_protocol::client::{
    AnyRequest, BucketOperation, CatalogAuditScope, DagChange, DagOperation, DumpOperation, InspectionRequest,
    Operation, OwnerUpdate, PinEdit, PinOwnerAndLifetime, ReferenceChange, UnpinNames, UnverifiedBlock,
};
use blockraft_types::{MembershipChange, NodeId};

/// How a request appears in the logs: its action name, whether it is audited, and its target.
pub(crate) struct LoggedAction<'a>(pub(crate) &'static str, pub(crate) AuditPolicy, pub(crate) ActionTarget<'a>);

/// Whether a request gets a line in the audit log.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum AuditPolicy {
    Yes,
    No,
    /// The request is audited, unless it is a GC page that removes nothing, or a step that doesn't change the value of
    /// a cluster setting.
    UnlessIdle,
}

/// What a request acts on, as shown in the logs. The pin variants have the root CID and the pin's name, if any.
pub(crate) enum ActionTarget<'a> {
    None,
    Blocks(&'a [Multihash]),
    Uploads(&'a [UnverifiedBlock]),
    Pin(&'a Cid, Option<&'a str>),
    /// A pin of one owner: the root CID, the pin's name, and the owner's name.
    OwnedPin(&'a Cid, Option<&'a str>, &'a str),
    Rights(&'a str, &'a OwnerUpdate),
    Name(&'a str),
    Expiry(&'a Cid, &'a str, &'a PinOwnerAndLifetime),
    Edit(&'a Cid, &'a str, Option<&'a str>, &'a PinEdit),
    Versions(&'a str, u8),
    Names([&'a str; 2]),
    Reference(&'a ReferenceChange),
    Members(&'a MembershipChange),
    MembersAcceptingDataLoss(&'a MembershipChange),
    /// The node to which leadership should be transferred, if one is given.
    Leader(Option<NodeId>),
    Scope(&'a CatalogAuditScope),
}

impl<'a> LoggedAction<'a> {
    pub(crate) const MALFORMED: Self = plain("malformed");

    pub(crate) fn of(request: &'a AnyRequest) -> Self {
        match request {
            AnyRequest::Basic(request) => basic(&request.operation),
            AnyRequest::PutTimes => plain("put/times"),
            AnyRequest::PutProgress(_) => plain("put/progress"),
            AnyRequest::Dag(request) => dag(&request.operation),
            AnyRequest::Dump(operation) => dump(operation),
            AnyRequest::Inspection(request) => inspection(request),
            AnyRequest::Bucket(operation) => bucket(operation),
            AnyRequest::Swarm(operation) => swarm(operation),
        }
    }

    /// Whether the request adds, changes or removes the hidden pin of a denylist file.
    pub(crate) fn names_denylist_pin(&self) -> bool {
        matches!(
            self.2,
            ActionTarget::Pin(_, Some(DENYLIST_PIN))
                | ActionTarget::OwnedPin(_, Some(DENYLIST_PIN), _)
                | ActionTarget::Expiry(_, DENYLIST_PIN, _)
                | ActionTarget::Edit(_, DENYLIST_PIN, ..)
        )
    }
}

fn basic(operation: &Operation) -> LoggedAction<'_> {
    match operation {
        Operation::Delete { multihashes } | Operation::DeleteInSession { multihashes, .. } => {
            audited("block/rm", ActionTarget::Blocks(multihashes))
        }
        Operation::ChangeMembers(change) => audited("members/change", ActionTarget::Members(change)),
        Operation::ChangeMembersAcceptingDataLoss(change) => {
            audited("members/change", ActionTarget::MembersAcceptingDataLoss(change))
        }
        Operation::Put { blocks } | Operation::PutInSession { blocks, .. } => {
            about("block/put", ActionTarget::Uploads(blocks))
        }
        Operation::Get { multihashes, .. } => about("block/get", ActionTarget::Blocks(multihashes)),
        Operation::Stat { multihashes, .. } => about("block/stat", ActionTarget::Blocks(multihashes)),
        Operation::List { .. } => plain("block/ls"),
        Operation::Status => plain("status"),
        Operation::OpenSession => plain("session/open"),
    }
}

pub(crate) fn dag(operation: &DagOperation) -> LoggedAction<'_> {
    match operation {
        DagOperation::InSession { change, .. } => in_session(change),
        DagOperation::Collect { purpose: GcRunMode::Preview, .. } | DagOperation::Survey { .. } => plain("repo/survey"),
        DagOperation::Collect { after, .. } | DagOperation::Sweep { after } => LoggedAction(
            "repo/gc",
            if after.is_none() { AuditPolicy::Yes } else { AuditPolicy::UnlessIdle },
            ActionTarget::None,
        ),
        DagOperation::Pins { .. } | DagOperation::NamedPins { .. } | DagOperation::Cover { .. } => plain("pin/ls"),
        DagOperation::Reference { name, .. } => about("ref/get", ActionTarget::Name(name)),
        DagOperation::References { prefix, .. } => about("ref/ls", ActionTarget::Name(prefix)),
        DagOperation::Owners { .. } | DagOperation::OwnerGarbage(_) => plain("owner/ls"),
        DagOperation::SearchPins(..) => plain("pin/ls"),
        DagOperation::KeptVersions(name) => about("ref/get", ActionTarget::Name(name)),
        DagOperation::RequireDenylistsVersion => plain("status"),
        DagOperation::Imports => plain("import/ls"),
        DagOperation::KeepImport { .. } => plain("import/keep"),
        // Audit retired operations, so that the operator can see which client needs an upgrade.
        DagOperation::RetiredOpenImport
        | DagOperation::RetiredEndImport(_)
        | DagOperation::RetiredPin(..)
        | DagOperation::RetiredUnpin(..)
        | DagOperation::RetiredChangeReference(_)
        | DagOperation::RetiredPublish(..)
        | DagOperation::RetiredPinNamed(..)
        | DagOperation::RetiredUnpinNamed(..)
        | DagOperation::RetiredPinNoted(..) => UNKNOWN,
        _ => UNKNOWN,
    }
}

fn in_session(change: &DagChange) -> LoggedAction<'_> {
    match change {
        DagChange::SetOwner(owner, update) => audited("owner/set", ActionTarget::Rights(owner, update)),
        DagChange::RemoveOwner(owner) => audited("owner/rm", ActionTarget::Name(owner)),
        DagChange::RemovePinsOf(root, options, Some(owner)) => {
            let name = if let UnpinNames::Only(name) = &options.names { Some(name.as_str()) } else { None };
            audited("pin/rm", ActionTarget::OwnedPin(root, name, owner))
        }
        DagChange::RemovePins(root, options) | DagChange::RemovePinsOf(root, options, _) => {
            let name = if let UnpinNames::Only(name) = &options.names { Some(name.as_str()) } else { None };
            audited("pin/rm", ActionTarget::Pin(root, name))
        }
        DagChange::ChangeReference(change) | DagChange::Publish(_, change) => reference(change),
        DagChange::AddPin(root, options) | DagChange::AddPinWith(root, options, _) => {
            about("pin/add", ActionTarget::Pin(root, Some(&options.name)))
        }
        DagChange::SetExpiry(root, pin, terms) => {
            audited("pin/set-expiry", ActionTarget::Expiry(root, &pin.name, terms))
        }
        DagChange::EditPin(root, pin, owner, edit) => {
            audited("pin/edit", ActionTarget::Edit(root, &pin.name, owner.as_deref(), edit))
        }
        DagChange::KeepVersions(name, versions) => audited("ref/keep", ActionTarget::Versions(name, *versions)),
        DagChange::OpenImport => plain("import/open"),
        DagChange::EndImport(_) => plain("import/end"),
        _ => UNKNOWN,
    }
}

fn reference(change: &ReferenceChange) -> LoggedAction<'_> {
    if let Some(key) = change.name.strip_prefix(SETTINGS) {
        let [before, after] = [&change.expected, &change.target].map(|head| match head {
            Some(head) => ReferenceTarget(head.clone()).record::<SettingHeadRecord>().ok().map(|head| head.value),
            None => Some(None),
        });
        return match after {
            Some(_) if before == after => {
                LoggedAction("config/begin", AuditPolicy::UnlessIdle, ActionTarget::Name(key))
            }
            Some(None) => audited("config/unset", ActionTarget::Name(key)),
            _ => audited("config/set", ActionTarget::Name(key)),
        };
    }
    let audited = if change.name.starts_with(ReservedReferenceKind::SettingPart.prefix()) {
        AuditPolicy::No
    } else {
        AuditPolicy::Yes
    };
    LoggedAction(if change.target.is_some() { "ref/set" } else { "ref/rm" }, audited, ActionTarget::Reference(change))
}

const fn dump(operation: &DumpOperation) -> LoggedAction<'_> {
    match operation {
        DumpOperation::Page { number: 0, .. } => audited("backup/begin", ActionTarget::None),
        DumpOperation::Page { .. } | DumpOperation::Blocks { .. } => plain("backup/read"),
        DumpOperation::Close { .. } => plain("backup/end"),
        _ => UNKNOWN,
    }
}

const fn inspection(request: &InspectionRequest) -> LoggedAction<'_> {
    match request {
        InspectionRequest::Audit(Some(scope)) => audited("catalogs/compare", ActionTarget::Scope(scope)),
        InspectionRequest::Audit(_) => plain("catalogs/status"),
        InspectionRequest::TransferLeadership(to) => audited("members/transfer", ActionTarget::Leader(*to)),
        InspectionRequest::Scrub(_) => plain("repo/verify"),
        InspectionRequest::Health
        | InspectionRequest::Report
        | InspectionRequest::TrustsLoopback
        | InspectionRequest::Setting(_) => plain("health"),
        InspectionRequest::Time => plain("time"),
        InspectionRequest::Bucket | InspectionRequest::BucketFailure(_) => plain("bucket/status"),
        _ => UNKNOWN,
    }
}

const fn bucket(operation: &BucketOperation) -> LoggedAction<'_> {
    match operation {
        BucketOperation::Attach(_) => audited("bucket/attach", ActionTarget::None),
        BucketOperation::Detach => audited("bucket/detach", ActionTarget::None),
        BucketOperation::Checkpoint => audited("bucket/checkpoint", ActionTarget::None),
        BucketOperation::Purge => audited("bucket/purge", ActionTarget::None),
        BucketOperation::Adopt | BucketOperation::AdoptIfNewest => audited("bucket/adopt", ActionTarget::None),
        BucketOperation::Move(_) | BucketOperation::MoveIfFound(_) | BucketOperation::MoveAcceptingLoss(_) => {
            audited("bucket/move", ActionTarget::None)
        }
        BucketOperation::Status => plain("bucket/status"),
        _ => UNKNOWN,
    }
}

pub(crate) fn swarm(operation: &SwarmOperation) -> LoggedAction<'_> {
    match operation {
        SwarmOperation::AddKey(name, key) => {
            audited(if key.is_some() { "key/import" } else { "key/gen" }, ActionTarget::Name(name))
        }
        SwarmOperation::ExportKey(name) => audited("key/export", ActionTarget::Name(name)),
        SwarmOperation::RemoveKey(name) => audited("key/rm", ActionTarget::Name(name)),
        SwarmOperation::RenameKey { old, new } => audited("key/rename", ActionTarget::Names([old, new])),
        SwarmOperation::Publish { key, reference, .. } | SwarmOperation::PublishWith { key, reference, .. } => {
            audited("name/publish", ActionTarget::Names([key, reference]))
        }
        SwarmOperation::SetPeerKey(_) => audited("key/import", ActionTarget::Name("self")),
        SwarmOperation::Unpublish(key) => audited("name/unpublish", ActionTarget::Name(key)),
        SwarmOperation::OrderFetch { root, options, .. } | SwarmOperation::OrderFetchWith { root, options, .. } => {
            about("pin/add", ActionTarget::Pin(root, Some(&options.name)))
        }
        SwarmOperation::Fetch(_) | SwarmOperation::FetchOf(..) => plain("pin/status"),
        SwarmOperation::Keys(_) => plain("key/ls"),
        SwarmOperation::Resolve { name, .. } => about("name/resolve", ActionTarget::Name(name)),
        _ => UNKNOWN,
    }
}

const fn audited<'a>(name: &'static str, object: ActionTarget<'a>) -> LoggedAction<'a> {
    LoggedAction(name, AuditPolicy::Yes, object)
}

const fn about<'a>(name: &'static str, object: ActionTarget<'a>) -> LoggedAction<'a> {
    LoggedAction(name, AuditPolicy::No, object)
}

const fn plain(name: &'static str) -> LoggedAction<'static> {
    about(name, ActionTarget::None)
}

const UNKNOWN: LoggedAction<'static> = audited("unknown", ActionTarget::None);
