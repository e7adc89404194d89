//! Tracks the command types of the other members. They are stored in the file `member-types`, so that they are known
//! even while a member is down.
//!
//! A member that hasn't reported its type is presumed to run the build that previously ran on this storage, or any of
//! those that the group had when this member joined it. There is no file while all members have the same command type
//! as this one.

use core::sync::atomic::{AtomicBool, Ordering};
use std::collections::BTreeMap;

use blockraft_transport::Peer;
use blockraft_types::{Membership, NodeId};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::sync::Notify;

use crate::schema::shape::Shape;

#[derive(Default)]
pub(crate) struct MemberTypes {
    table: Mutex<MemberTypesTable>,
    /// Whether every member can decode every command of this member's command type. False until this member has a
    /// group.
    accepts_all: AtomicBool,
    /// Notified when another member has reported its command type.
    pub(crate) told: Notify,
}

#[derive(Default)]
struct MemberTypesTable {
    own: Shape,
    record: MemberTypesRecord,
    /// For each member, the process that has reported its command type since this member started.
    sources: BTreeMap<NodeId, Peer>,
}

/// The stored format of the file `member-types`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct MemberTypesRecord {
    /// The command types, other than this member's own, that a member without an entry in `known` may have.
    presumed: Vec<Shape>,
    known: BTreeMap<NodeId, Shape>,
}

impl MemberTypes {
    /// Whether every member can decode every command of this member's command type.
    pub(crate) fn accepts_all(&self) -> bool {
        self.accepts_all.load(Ordering::Relaxed)
    }

    /// Loads the `stored` record after a restart. Members without an entry are presumed to have `previous`, the command
    /// type of the build that last ran on this storage.
    pub(super) fn resume(&self, stored: Option<MemberTypesRecord>, previous: Option<Shape>) {
        self.table.lock().record = stored.unwrap_or_default();
        self.presume(previous);
    }

    pub(crate) fn presume(&self, shapes: impl IntoIterator<Item = Shape>) {
        let presumed = &mut self.table.lock().record.presumed;
        for shape in shapes {
            if !presumed.contains(&shape) {
                presumed.push(shape);
            }
        }
    }

    /// Presumes that the other members have the same command type as `member`, through which this member joins its
    /// group.
    pub(crate) fn presume_as(&self, member: NodeId) {
        let shape = self.table.lock().record.known.get(&member).cloned();
        self.presume(shape);
    }

    /// Records the command type of a member of the group that this member is joining.
    pub(super) fn note(&self, member: NodeId, shape: Shape) {
        self.table.lock().record.known.insert(member, shape);
    }

    /// Sets this member's own command type, against which the other members' types are compared from now on.
    pub(super) fn start(&self, own: Shape) {
        self.change(|table| table.own = own);
    }

    pub(super) fn hear(&self, process: Peer, shape: Shape) {
        self.change(|table| {
            table.sources.insert(process.node, process);
            table.record.known.insert(process.node, shape);
        });
        self.told.notify_one();
    }

    pub(crate) fn has_heard(&self, process: Peer) -> bool {
        self.table.lock().sources.get(&process.node) == Some(&process)
    }

    pub(crate) fn forget_removed(&self, membership: &Membership) {
        let is_removed = |member: &NodeId| membership.is_removed(*member);
        if self.table.lock().record.known.keys().any(is_removed) {
            self.change(|table| table.record.known.retain(|member, _| !is_removed(member)));
        }
        self.table.lock().sources.retain(|member, _| !is_removed(member));
    }

    /// Whether the presumed command types are no longer needed: there are some, but the actual type of each of
    /// `members` is known.
    pub(crate) fn presumes_in_vain(&self, members: &[NodeId]) -> bool {
        let record = &self.table.lock().record;
        !record.presumed.is_empty() && members.iter().all(|member| record.known.contains_key(member))
    }

    pub(crate) fn stop_presuming(&self) {
        self.change(|table| table.record.presumed.clear());
    }

    /// Describes the variant or field of `command` that `member` can't decode, if there is one. If `member` is `None`,
    /// checks against all known and presumed types, which also covers members that this one doesn't know yet.
    pub(crate) fn lacking(&self, member: Option<NodeId>, command: &[u8]) -> Option<String> {
        let MemberTypesTable { own, record, .. } = &*self.table.lock();
        let lacks = |shape: &Shape| shape.lacks(own, command);
        match member.map(|member| record.known.get(&member)) {
            Some(Some(known)) => lacks(known),
            Some(None) => record.presumed.iter().find_map(lacks),
            None => record.shapes().find_map(lacks),
        }
    }

    /// Returns the other members' command types that can't decode every command of type `own`, followed by `own`
    /// itself.
    pub(super) fn with_narrower(&self, own: Shape) -> Vec<Shape> {
        let mut shapes = Vec::new();
        for shape in self.table.lock().record.shapes() {
            if !shape.covers(&own) && !shapes.contains(shape) {
                shapes.push(shape.clone());
            }
        }
        shapes.push(own);
        shapes
    }

    /// Returns the record that the file `member-types` must contain; `None` if the record is empty, so that no file is
    /// needed.
    pub(crate) fn record(&self) -> Option<MemberTypesRecord> {
        Some(self.table.lock().record.clone()).filter(|record| *record != MemberTypesRecord::default())
    }

    fn change(&self, change: impl FnOnce(&mut MemberTypesTable)) {
        let mut table = self.table.lock();
        change(&mut table);
        let MemberTypesTable { own, record, .. } = &mut *table;
        record.presumed.retain(|shape| shape != own);
        if record.presumed.is_empty() {
            record.known.retain(|_, shape| shape != own);
        }
        self.accepts_all.store(record.shapes().all(|shape| shape.covers(own)), Ordering::Relaxed);
    }
}

impl MemberTypesRecord {
    fn shapes(&self) -> impl Iterator<Item = &Shape> {
        self.presumed.iter().chain(self.known.values())
    }
}

pub(crate) const MEMBER_TYPES: &str = "member-types";
