//! Changes of a pin's expiry, and references that keep their versions pinned.

use blockraft_blocks::Cid;
use blockraft_catalog::{DagOutcome, Label, ReferenceChange, ReferenceRetention, ReferenceTarget, RequestCommand};
use blockraft_node_core::member::consistency::Consistency;
use blockraft_protocol::client::{PinOptions, UnpinOptions};
use blockraft_types::RequestId;

use crate::node::references::NO_MEMBER;
use crate::pins::attempt::refusal;
use crate::pins::dag::PinError;
use crate::pins::pin_set::PinSet;
use crate::read_response::ReadResponse;

impl PinSet {
    /// Sets an existing pin's expiry to the [one configured for this set](Self::expiring), even if that shortens or
    /// removes the expiry. The extent, name and CID version in `options` select the pin. Returns whether there is such
    /// a pin.
    ///
    /// # Errors
    /// See [`PinError`].
    pub async fn set_expiry_in(
        &self,
        request_id: Option<RequestId>,
        root: &Cid,
        options: &PinOptions,
    ) -> Result<ReadResponse<bool>, PinError> {
        let command = RequestCommand::SetExpiry(self.existing(root, options, None).await?);
        match self.request(request_id, command).await? {
            (DagOutcome::Done, position) => Ok(ReadResponse { value: true, position }),
            (DagOutcome::PinAbsent, position) => Ok(ReadResponse { value: false, position }),
            (DagOutcome::PinIncomplete, _) => Err(PinError::Options {
                reason: "a pin from an early release can't expire: pin the CID again with an expiry first".to_owned(),
            }),
            (outcome, _) => Err(refusal(outcome)),
        }
    }

    /// Pins `root`, and points the reference `name` at it if `expects` accepts the reference's current CID. Returns
    /// that CID, whether or not `expects` accepted it.
    ///
    /// The root becomes the current version of the reference, which counts towards the quota of this set's owner. Unless
    /// the reference is a site or has a [number of versions](crate::Node::keep_versions_in), the root also gets a pin without a
    /// name, which outlasts the next move. A rollback to a tenant's version adds no such pin, and leaves the version with
    /// the tenant.
    ///
    /// # Errors
    /// See [`PinError`]. All blocks have to be present.
    pub async fn deploy(
        &self,
        name: &Label,
        root: &Cid,
        expects: impl Fn(Option<&Cid>) -> bool + Send + Sync,
    ) -> Result<Option<Cid>, PinError> {
        let retention = self.node.retention(name.clone()).await?.value;
        let manages_pins = retention
            .as_ref()
            .is_some_and(|kept| kept.versions > 0 || kept.servers.iter().any(|node| *node != NO_MEMBER));
        let is_rollback = !manages_pins
            && self.owner().is_none()
            && name.version_pin().is_some()
            && self.node.tenant_version(name, root).await?.is_some();
        let adds_unnamed = !manages_pins && !is_rollback;
        let mut pins = Vec::from_iter(adds_unnamed.then(|| (self.clone(), PinOptions::default())));
        // Create the pin for the reference's new version here, unless the root already gets an unnamed pin and this set
        // has no owner. The catalog would add the version by itself, but wouldn't charge an owner's quota for it.
        let Some(version) = name.version_pin().filter(|_| !adds_unnamed || self.owner().is_some()) else {
            return self.pin_and_move(name, root, &pins, &expects).await;
        };
        let staging =
            self.clone().expiring(Some(self.node.cluster_time().expiry_after(ReferenceRetention::STAGING_TIME)));
        pins.push((staging, PinOptions::default().named(version.as_str())));
        let moving = Box::pin(self.pin_and_move(name, root, &pins, &expects));
        let moved = if retention.is_some() { moving.await } else { self.node.with_site_mark(name, moving).await? };
        if !moved.as_ref().is_ok_and(|before| expects(before.as_ref()) && before.as_ref() != Some(root)) {
            let _expires_otherwise = self.remove(root, &UnpinOptions::default().named(version)).await;
        }
        moved
    }

    async fn pin_and_move(
        &self,
        name: &Label,
        root: &Cid,
        pins: &[(Self, PinOptions)],
        expects: &(impl Fn(Option<&Cid>) -> bool + Sync),
    ) -> Result<Option<Cid>, PinError> {
        for _ in 0..ATTEMPTS_MAX {
            let before = self.node.reference(name.clone(), Consistency::Linearizable).await?.value;
            let before = before.map(|reference| reference.target.0);
            if !expects(before.as_ref()) {
                return Ok(before);
            }
            for (set, options) in pins {
                set.add(root, options).await?;
            }
            if before.as_ref() == Some(root) {
                return Ok(before);
            }
            let expected = before.clone().map(ReferenceTarget);
            let target = Some(ReferenceTarget(root.clone()));
            let change = ReferenceChange { name: name.clone(), expected, target };
            let mover = pins.last().map_or(self, |(set, _)| set);
            match mover.request(None, RequestCommand::ChangeReference(change)).await?.0 {
                DagOutcome::ReferenceMoved => return Ok(before),
                DagOutcome::ReferenceDiffers | DagOutcome::PinIncomplete => {}
                outcome => return Err(refusal(outcome)),
            }
        }
        Err(PinError::Options { reason: "other clients keep changing the reference or its pin; try again".to_owned() })
    }
}

/// The maximum number of attempts to deploy while other clients change the same reference.
const ATTEMPTS_MAX: usize = 20;
