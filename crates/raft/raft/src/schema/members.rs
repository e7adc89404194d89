//! The command types of the other members, which the file `member-types` keeps for members that are down.
//!
//! A member that hasn't reported its type is presumed to run the program that ran on this storage before, or any of
//! those that the group had when this member joined it. There is no file while all members have this program's type.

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
    /// Whether every member can decode all commands of this program. False until the member has a group.
    accepts_all: AtomicBool,
    /// Notified when a member has reported its type.
    pub(crate) told: Notify,
}

#[derive(Default)]
struct MemberTypesTable {
    own: Shape,
    record: MemberTypesRecord,
    /// The process from which each member's type came, since this process has started.
    sources: BTreeMap<NodeId, Peer>,
}

/// The stored format of the file `member-types`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct MemberTypesRecord {
    /// The types that a member without an entry in `known` may have, instead of this program's.
    presumed: Vec<Shape>,
    known: BTreeMap<NodeId, Shape>,
}

impl MemberTypes {
    /// Whether every member decodes all commands of this program.
    pub(crate) fn accepts_all(&self) -> bool {
        self.accepts_all.load(Ordering::Relaxed)
    }

    /// Continues from the stored record, in which a missing entry stands for the `previous` program.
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

    /// Presumes that the other members have the same type as `member`, through which this member joins its group.
    pub(crate) fn presume_as(&self, member: NodeId) {
        let shape = self.table.lock().record.known.get(&member).cloned();
        self.presume(shape);
    }

    /// Notes the type of a member of the group to join.
    pub(super) fn note(&self, member: NodeId, shape: Shape) {
        self.table.lock().record.known.insert(member, shape);
    }

    /// Begins to compare with this program's type.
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

    /// Whether there are presumed types, and none of `members` depends on them.
    pub(crate) fn presumes_in_vain(&self, members: &[NodeId]) -> bool {
        let record = &self.table.lock().record;
        !record.presumed.is_empty() && members.iter().all(|member| record.known.contains_key(member))
    }

    pub(crate) fn stop_presuming(&self) {
        self.change(|table| table.record.presumed.clear());
    }

    /// The part of `command` that `member` can't decode. For `None`, the part that any member might not decode,
    /// including a member that this one doesn't know yet.
    pub(crate) fn lacking(&self, member: Option<NodeId>, command: &[u8]) -> Option<String> {
        let MemberTypesTable { own, record, .. } = &*self.table.lock();
        let lacks = |shape: &Shape| shape.lacks(own, command);
        match member.map(|member| record.known.get(&member)) {
            Some(Some(known)) => lacks(known),
            Some(None) => record.presumed.iter().find_map(lacks),
            None => record.shapes().find_map(lacks),
        }
    }

    /// This program's type, and those that lack some of its commands.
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

    /// The record that the file must contain; `None` if no file is needed.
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
