//! The catalog's record that the cluster was replaced: another cluster has taken over its bucket prefix, or the prefix
//! holds a newer history. It outlasts restarts, and reaches members without bucket access.
//!
//! The record contains the bucket attachment's id and the epoch. So it applies to no cluster that a restore, a takeover
//! or a forced recovery creates from this catalog, whichever release does that.
//!
//! It is the reference `blockraft/replaced`. Only a successful check of the prefix's ownership that began after the
//! record was read deletes it.

use blockraft_catalog::tiering::BucketTier;
use blockraft_catalog::{
    Label, ReadRowError, ReferenceChange, ReferenceTarget, ReservedReferenceKind, ValueAtLogPosition,
};

use crate::tiering::host::TieringCatalog;

/// The value of the `blockraft/replaced` reference as read from the catalog; `None` if it isn't set.
pub(crate) struct ReplacementMarker(Option<ReferenceTarget>);

impl ReplacementMarker {
    pub(crate) fn read(rows: &TieringCatalog) -> Result<ValueAtLogPosition<Self>, ReadRowError> {
        let ValueAtLogPosition { position, value } = rows.reference(&name())?;
        Ok(ValueAtLogPosition { position, value: Self(value.map(|reference| reference.target)) })
    }

    pub(crate) const fn exists(&self) -> bool {
        self.0.is_some()
    }

    pub(crate) fn applies_to(&self, tier: &BucketTier) -> bool {
        self.0.as_ref().is_some_and(|target| *target == record(tier))
    }

    /// The change that marks the cluster as replaced in `tier`.
    pub(crate) fn set(self, tier: &BucketTier) -> ReferenceChange {
        ReferenceChange { name: name(), expected: self.0, target: Some(record(tier)) }
    }

    pub(crate) fn clear(self) -> ReferenceChange {
        ReferenceChange { name: name(), expected: self.0, target: None }
    }
}

fn name() -> Label {
    Label::new(ReservedReferenceKind::Replaced.prefix()).expect("the name fits into a label")
}

fn record(tier: &BucketTier) -> ReferenceTarget {
    ReferenceTarget::of_record(&(tier.id, tier.epoch.0)).expect("two numbers fit into a record")
}

#[cfg(test)]
mod tests {
    use blockraft_catalog::tiering::{BucketTier, ClusterHistoryEpoch};

    use super::{ReplacementMarker, record};

    #[test]
    fn a_record_has_its_golden_bytes_and_applies_to_one_attachment_and_epoch() {
        let tier = |id, epoch| {
            let mut tier = BucketTier::default();
            (tier.id, tier.epoch) = (id, ClusterHistoryEpoch(epoch));
            tier
        };
        let target = record(&tier(300, 7));
        assert_eq!(target.0.to_bytes(), b"\x01\x55\x00\x04\x01\xac\x02\x07");
        let replacement = ReplacementMarker(Some(target));
        assert_eq!(
            [tier(300, 7), tier(301, 7), tier(300, 8)].map(|it| replacement.applies_to(&it)),
            [true, false, false]
        );
    }
}
