//! The name and the object of each native request, and whether the request is audited.

// The wire's enums can grow, so each match needs a `_`. The lint reports every variant that reaches one.
#![warn(clippy::wildcard_enum_match_arm)]

use blockraft_blocks::{Cid, Multihash};
use blockraft_catalog::settings_records::DENYLIST_PIN;
use blockraft_catalog::{Reserved, Target};
use blockraft_node::internal::{Head, SETTINGS};
use blockraft_protocol::client::graph::CollectPurpose;
use blockraft_protocol::client::swarm::SwarmOperation;
use blockraft_protocol::client::{
    AnyRequest, AuditScope, BucketOperation, DumpOperation, GraphChange, GraphOperation, Inspection, Operation,
    OwnerUpdate, PinEdit, PinTerms, ReferenceChange, UnpinNames, UnverifiedBlock,
};
use blockraft_types::{MembershipChange, NodeId};

/// A request as the logs describe it.
pub(crate) struct Action<'a>(pub(crate) &'static str, pub(crate) Audited, pub(crate) Object<'a>);

/// Whether a request gets a line in the audit log.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Audited {
    Yes,
    No,
    /// Unless this page of a collection removes nothing, or this step leaves the value of a setting alone.
    UnlessIdle,
}

/// What a request is about. Pins may have a name.
pub(crate) enum Object<'a> {
    None,
    Blocks(&'a [Multihash]),
    Uploads(&'a [UnverifiedBlock]),
    Pin(&'a Cid, Option<&'a str>),
    /// Pins of the owner that comes last.
    OwnedPin(&'a Cid, Option<&'a str>, &'a str),
    Rights(&'a str, &'a OwnerUpdate),
    Name(&'a str),
    Expiry(&'a Cid, &'a str, &'a PinTerms),
    Edit(&'a Cid, &'a str, Option<&'a str>, &'a PinEdit),
    Versions(&'a str, u8),
    Names([&'a str; 2]),
    Reference(&'a ReferenceChange),
    Members(&'a MembershipChange),
    MembersAcceptingDataLoss(&'a MembershipChange),
    /// The requested leader, if any.
    Leader(Option<NodeId>),
    Scope(&'a AuditScope),
}

impl<'a> Action<'a> {
    pub(crate) const MALFORMED: Self = plain("malformed");

    pub(crate) fn of(request: &'a AnyRequest) -> Self {
        match request {
            AnyRequest::Basic(request) => basic(&request.operation),
            AnyRequest::PutTimes => plain("put/times"),
            AnyRequest::PutProgress(_) => plain("put/progress"),
            AnyRequest::Graph(request) => graph(&request.operation),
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
            Object::Pin(_, Some(DENYLIST_PIN))
                | Object::OwnedPin(_, Some(DENYLIST_PIN), _)
                | Object::Expiry(_, DENYLIST_PIN, _)
                | Object::Edit(_, DENYLIST_PIN, ..)
        )
    }
}

fn basic(operation: &Operation) -> Action<'_> {
    match operation {
        Operation::Delete { multihashes } | Operation::DeleteInSession { multihashes, .. } => {
            audited("block/rm", Object::Blocks(multihashes))
        }
        Operation::ChangeMembers(change) => audited("members/change", Object::Members(change)),
        Operation::ChangeMembersAcceptingDataLoss(change) => {
            audited("members/change", Object::MembersAcceptingDataLoss(change))
        }
        Operation::Put { blocks } | Operation::PutInSession { blocks, .. } => {
            about("block/put", Object::Uploads(blocks))
        }
        Operation::Get { multihashes, .. } => about("block/get", Object::Blocks(multihashes)),
        Operation::Stat { multihashes, .. } => about("block/stat", Object::Blocks(multihashes)),
        Operation::List { .. } => plain("block/ls"),
        Operation::Status => plain("status"),
        Operation::OpenSession => plain("session/open"),
    }
}

pub(crate) fn graph(operation: &GraphOperation) -> Action<'_> {
    match operation {
        GraphOperation::InSession { change, .. } => in_session(change),
        GraphOperation::Collect { purpose: CollectPurpose::Preview, .. } | GraphOperation::Survey { .. } => {
            plain("repo/survey")
        }
        GraphOperation::Collect { after, .. } | GraphOperation::Sweep { after } => {
            Action("repo/gc", if after.is_none() { Audited::Yes } else { Audited::UnlessIdle }, Object::None)
        }
        GraphOperation::Pins { .. } | GraphOperation::NamedPins { .. } | GraphOperation::Cover { .. } => {
            plain("pin/ls")
        }
        GraphOperation::Reference { name, .. } => about("ref/get", Object::Name(name)),
        GraphOperation::References { prefix, .. } => about("ref/ls", Object::Name(prefix)),
        GraphOperation::Owners { .. } | GraphOperation::OwnerGarbage(_) => plain("owner/ls"),
        GraphOperation::SearchPins(..) => plain("pin/ls"),
        GraphOperation::KeptVersions(name) => about("ref/get", Object::Name(name)),
        GraphOperation::RequireDenylistsVersion => plain("status"),
        GraphOperation::Imports => plain("import/ls"),
        GraphOperation::KeepImport { .. } => plain("import/keep"),
        // The audit log tells the operator which client needs an upgrade.
        GraphOperation::RetiredOpenImport
        | GraphOperation::RetiredEndImport(_)
        | GraphOperation::RetiredPin(..)
        | GraphOperation::RetiredUnpin(..)
        | GraphOperation::RetiredChangeReference(_)
        | GraphOperation::RetiredPublish(..)
        | GraphOperation::RetiredPinNamed(..)
        | GraphOperation::RetiredUnpinNamed(..)
        | GraphOperation::RetiredPinNoted(..) => UNKNOWN,
        _ => UNKNOWN,
    }
}

fn in_session(change: &GraphChange) -> Action<'_> {
    match change {
        GraphChange::SetOwner(owner, update) => audited("owner/set", Object::Rights(owner, update)),
        GraphChange::RemoveOwner(owner) => audited("owner/rm", Object::Name(owner)),
        GraphChange::RemovePinsOf(root, options, Some(owner)) => {
            let name = if let UnpinNames::Only(name) = &options.names { Some(name.as_str()) } else { None };
            audited("pin/rm", Object::OwnedPin(root, name, owner))
        }
        GraphChange::RemovePins(root, options) | GraphChange::RemovePinsOf(root, options, _) => {
            let name = if let UnpinNames::Only(name) = &options.names { Some(name.as_str()) } else { None };
            audited("pin/rm", Object::Pin(root, name))
        }
        GraphChange::ChangeReference(change) | GraphChange::Publish(_, change) => reference(change),
        GraphChange::AddPin(root, options) | GraphChange::AddPinWith(root, options, _) => {
            about("pin/add", Object::Pin(root, Some(&options.name)))
        }
        GraphChange::SetExpiry(root, pin, terms) => audited("pin/set-expiry", Object::Expiry(root, &pin.name, terms)),
        GraphChange::EditPin(root, pin, owner, edit) => {
            audited("pin/edit", Object::Edit(root, &pin.name, owner.as_deref(), edit))
        }
        GraphChange::KeepVersions(name, versions) => audited("ref/keep", Object::Versions(name, *versions)),
        GraphChange::OpenImport => plain("import/open"),
        GraphChange::EndImport(_) => plain("import/end"),
        _ => UNKNOWN,
    }
}

fn reference(change: &ReferenceChange) -> Action<'_> {
    if let Some(key) = change.name.strip_prefix(SETTINGS) {
        let [before, after] = [&change.expected, &change.target].map(|head| match head {
            Some(head) => Target(head.clone()).record::<Head>().ok().map(|head| head.value),
            None => Some(None),
        });
        return match after {
            Some(_) if before == after => Action("config/begin", Audited::UnlessIdle, Object::Name(key)),
            Some(None) => audited("config/unset", Object::Name(key)),
            _ => audited("config/set", Object::Name(key)),
        };
    }
    let audited = if change.name.starts_with(Reserved::SettingPart.prefix()) { Audited::No } else { Audited::Yes };
    Action(if change.target.is_some() { "ref/set" } else { "ref/rm" }, audited, Object::Reference(change))
}

const fn dump(operation: &DumpOperation) -> Action<'_> {
    match operation {
        DumpOperation::Page { number: 0, .. } => audited("backup/begin", Object::None),
        DumpOperation::Page { .. } | DumpOperation::Blocks { .. } => plain("backup/read"),
        DumpOperation::Close { .. } => plain("backup/end"),
        _ => UNKNOWN,
    }
}

const fn inspection(request: &Inspection) -> Action<'_> {
    match request {
        Inspection::Audit(Some(scope)) => audited("catalogs/compare", Object::Scope(scope)),
        Inspection::Audit(_) => plain("catalogs/status"),
        Inspection::TransferLeadership(to) => audited("members/transfer", Object::Leader(*to)),
        Inspection::Scrub(_) => plain("repo/verify"),
        Inspection::Health | Inspection::Report | Inspection::TrustsLoopback | Inspection::Setting(_) => {
            plain("health")
        }
        Inspection::Time => plain("time"),
        Inspection::Bucket | Inspection::BucketFailure(_) => plain("bucket/status"),
        _ => UNKNOWN,
    }
}

const fn bucket(operation: &BucketOperation) -> Action<'_> {
    match operation {
        BucketOperation::Attach(_) => audited("bucket/attach", Object::None),
        BucketOperation::Detach => audited("bucket/detach", Object::None),
        BucketOperation::Checkpoint => audited("bucket/checkpoint", Object::None),
        BucketOperation::Purge => audited("bucket/purge", Object::None),
        BucketOperation::Adopt | BucketOperation::AdoptIfNewest => audited("bucket/adopt", Object::None),
        BucketOperation::Move(_) | BucketOperation::MoveIfFound(_) | BucketOperation::MoveAcceptingLoss(_) => {
            audited("bucket/move", Object::None)
        }
        BucketOperation::Status => plain("bucket/status"),
        _ => UNKNOWN,
    }
}

pub(crate) fn swarm(operation: &SwarmOperation) -> Action<'_> {
    match operation {
        SwarmOperation::AddKey(name, key) => {
            audited(if key.is_some() { "key/import" } else { "key/gen" }, Object::Name(name))
        }
        SwarmOperation::ExportKey(name) => audited("key/export", Object::Name(name)),
        SwarmOperation::RemoveKey(name) => audited("key/rm", Object::Name(name)),
        SwarmOperation::RenameKey { old, new } => audited("key/rename", Object::Names([old, new])),
        SwarmOperation::Publish { key, reference, .. } | SwarmOperation::PublishWith { key, reference, .. } => {
            audited("name/publish", Object::Names([key, reference]))
        }
        SwarmOperation::SetPeerKey(_) => audited("key/import", Object::Name("self")),
        SwarmOperation::Unpublish(key) => audited("name/unpublish", Object::Name(key)),
        SwarmOperation::OrderFetch { root, options, .. } | SwarmOperation::OrderFetchWith { root, options, .. } => {
            about("pin/add", Object::Pin(root, Some(&options.name)))
        }
        SwarmOperation::Fetch(_) | SwarmOperation::FetchOf(..) => plain("pin/status"),
        SwarmOperation::Keys(_) => plain("key/ls"),
        SwarmOperation::Resolve { name, .. } => about("name/resolve", Object::Name(name)),
        _ => UNKNOWN,
    }
}

const fn audited<'a>(name: &'static str, object: Object<'a>) -> Action<'a> {
    Action(name, Audited::Yes, object)
}

const fn about<'a>(name: &'static str, object: Object<'a>) -> Action<'a> {
    Action(name, Audited::No, object)
}

const fn plain(name: &'static str) -> Action<'static> {
    about(name, Object::None)
}

const UNKNOWN: Action<'static> = audited("unknown", Object::None);
