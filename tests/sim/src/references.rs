//! References as every replica must have them.

use std::collections::BTreeMap;

use blockraft_blocks::{Cid, Codec, Multihash};
use blockraft_catalog::reference::HISTORY_MAX;
use blockraft_catalog::{CatalogReader, DagOutcome, Label, Reference, ReferenceChange, ReferenceTarget, Table};
use blockraft_types::Position;

use crate::rng::SeededRng;

/// The references after the last entry.
#[derive(Clone, Debug)]
pub(crate) struct References {
    named: BTreeMap<Label, Named>,
}

/// A reference: its targets with the entries that set them, the newest first.
pub(crate) type Named = Vec<(ReferenceTarget, Position)>;

impl References {
    pub(crate) const fn new() -> Self {
        Self { named: BTreeMap::new() }
    }

    /// The references of a replica.
    pub(crate) fn of<T: Table>(rows: &CatalogReader<T>) -> BTreeMap<Label, Named> {
        let page = rows.references("", None, usize::MAX).map(|page| page.value.references).unwrap_or_default();
        let all = |Reference { target, set, history, .. }: Reference| [vec![(target, set)], history].concat();
        page.into_iter().map(|(name, reference)| (name, all(reference))).collect()
    }

    pub(crate) const fn named(&self) -> &BTreeMap<Label, Named> {
        &self.named
    }

    /// Draws a change. Most clients have read the reference shortly before, and some have read an earlier state.
    pub(crate) fn draw(&self, rng: &mut SeededRng, known: Multihash) -> ReferenceChange {
        let name = Label::new(format!("name-{}", rng.below(NAMES))).unwrap_or_default();
        let age = if rng.permille(800) { 0 } else { 1 };
        let expected = self.named.get(&name).and_then(|targets| targets.get(age)).map(|(target, _)| target.clone());
        let target = rng.permille(850).then(|| ReferenceTarget(Cid::v1(Codec::RAW, known)));
        ReferenceChange { name, expected, target }
    }

    /// Carries out a change if the reference is as expected.
    pub(crate) fn change(&mut self, position: Position, change: &ReferenceChange) -> DagOutcome {
        let ReferenceChange { name, expected, target } = change;
        let current = self.named.get(name).and_then(|targets| targets.first()).map(|(target, _)| target);
        if current != expected.as_ref() {
            return DagOutcome::ReferenceDiffers;
        }
        match target {
            Some(target) => {
                let targets = self.named.entry(name.clone()).or_default();
                targets.insert(0, (target.clone(), position));
                targets.truncate(1 + HISTORY_MAX);
            }
            None => drop(self.named.remove(name)),
        }
        DagOutcome::ReferenceMoved
    }
}

/// How many names clients use.
const NAMES: u64 = 3;
