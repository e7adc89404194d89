//! Judges each answer about a tree by the pins and removals before the answer.
//!
//! A request for a pin has several steps, so pins aren't linearizable. A removal that overlaps a request for a pin
//! excuses both states. A request without a sure outcome may take effect at any later time.

use std::collections::BTreeMap;

use crate::files::judge::violation::{Kind, Violation};
use crate::files::operation::{Action, Operation, Outcome, Phase, Pin, Selection};

/// The operations on each tree.
pub(crate) struct Trees<'a>(BTreeMap<u64, Vec<&'a Operation>>);

impl<'a> Trees<'a> {
    pub(crate) fn of(history: &'a [Operation]) -> Self {
        let mut trees = BTreeMap::<u64, Vec<_>>::new();
        for operation in history {
            if let Some(tree) = operation.action.tree() {
                trees.entry(tree).or_default().push(operation);
            }
        }
        Self(trees)
    }

    pub(crate) fn judge(&self, seen: &'a Operation) -> Option<Violation<'a>> {
        let lost = |kind: Kind| self.sure_pin(seen).map(|pinned| kind.shown_by([pinned, seen]));
        match (&seen.action, &seen.outcome) {
            (Action::Look(_), Outcome::No) => lost(Kind::PinLost),
            (Action::Unpin(_), Outcome::No) if !is_old(seen) => lost(Kind::PinLost),
            (Action::Look(selection), Outcome::Yes) if !self.may_be_pinned(selection, seen) => {
                Some(Kind::PinUnexplained.shown_by([seen]))
            }
            (Action::Read { .. } | Action::Pin(_), Outcome::Incomplete) => lost(Kind::GraphLost),
            (Action::Read { .. }, Outcome::Failed(_) | Outcome::Unknown(_)) if seen.phase == Phase::Ending => {
                lost(Kind::GraphLost)
            }
            _ => None,
        }
    }

    /// An acknowledged pin that `seen` asks about, and that no other operation can have removed until `seen` returned.
    pub(crate) fn sure_pin(&self, seen: &Operation) -> Option<&'a Operation> {
        let all = Selection::all(seen.action.tree()?);
        let selection = if let Action::Look(asked) | Action::Unpin(asked) = &seen.action { asked } else { &all };
        let stays = |pinned: &Operation, pin: &Pin| {
            let mut others = self.on(pin.tree).filter(|other| !std::ptr::eq(*other, seen));
            !others.any(|other| other.invoked <= seen.returned && may_remove(other, pinned, pin))
        };
        let mut before = self.on(all.tree).filter(|done| done.outcome == Outcome::Yes && done.returned < seen.invoked);
        before.find(|pinned| pinned.action.pin().is_some_and(|pin| selection.contains(pin) && stays(pinned, pin)))
    }

    fn may_be_pinned(&self, selection: &Selection, seen: &Operation) -> bool {
        self.on(selection.tree).filter(|request| request.invoked <= seen.returned).any(|request| {
            let Some(pin) = request.action.pin() else { return false };
            let removes = |removal: &Operation| {
                matches!(&removal.action, Action::Unpin(removed) if removed.contains(pin))
                    && matches!(removal.outcome, Outcome::Yes | Outcome::No)
                    && request.returned < removal.invoked
                    && removal.returned < seen.invoked
            };
            if is_old(request) {
                return selection.contains_name(pin);
            }
            selection.contains(pin) && !(request.outcome.is_answer() && self.on(pin.tree).any(removes))
        })
    }

    fn on(&self, tree: u64) -> impl Iterator<Item = &'a Operation> {
        self.0.get(&tree).into_iter().flatten().copied()
    }
}

fn may_remove(removal: &Operation, pinned: &Operation, pin: &Pin) -> bool {
    let Action::Unpin(selection) = &removal.action else { return false };
    let hits = if is_old(removal) || is_old(pinned) { selection.contains_name(pin) } else { selection.contains(pin) };
    let may_follow = removal.outcome.is_unknown() || pinned.invoked <= removal.returned;
    hits && may_follow && (removal.outcome != Outcome::No || is_old(removal))
}

fn is_old(operation: &Operation) -> bool {
    operation.phase == Phase::BesideOld
}
