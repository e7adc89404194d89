//! Changes of a pin's expiry, and references that keep their versions pinned.

use std::collections::BTreeSet;

use blockraft_blocks::Cid;
use blockraft_catalog::{
    GraphOutcome, Label, LifetimeCommand, ReferenceChange, RequestCommand, Retention, Target, VERSIONS_MAX,
};
use blockraft_node_core::member::consistency::Consistency;
use blockraft_protocol::client::{PinOptions, UnpinOptions};
use blockraft_types::{Position, Turn};

use crate::answer::Answer;
use crate::node::Node;
use crate::pins::attempt::refusal;
use crate::pins::graph::PinError;
use crate::pins::pin_set::PinSet;
use crate::pins::reference_holds::NO_MEMBER;
use crate::read::read_error::ReadError;

impl PinSet {
    /// Gives an existing pin the [expiry of this set](Self::expiring), also an earlier one or none. Extent, name and
    /// spelling of `options` select the pin. Tells whether there is such a pin.
    ///
    /// # Errors
    /// See [`PinError`].
    pub async fn set_expiry_in(
        &self,
        turn: Option<Turn>,
        root: &Cid,
        options: &PinOptions,
    ) -> Result<Answer<bool>, PinError> {
        let command = RequestCommand::SetExpiry(self.existing(root, options, None).await?);
        match self.request(turn, command).await? {
            (GraphOutcome::Done, position) => Ok(Answer { value: true, position }),
            (GraphOutcome::PinAbsent, position) => Ok(Answer { value: false, position }),
            (GraphOutcome::PinIncomplete, _) => Err(PinError::Options {
                reason: "this pin of an early release can't expire: pin the CID again with an expiry first".to_owned(),
            }),
            (outcome, _) => Err(refusal(outcome)),
        }
    }

    /// Pins `root`, and moves the reference there if `expects` accepts its CID. Returns the CID before, which `expects`
    /// has refused if the reference wasn't moved.
    ///
    /// The root becomes the current version of the reference, which counts towards the quota of this set's owner. Unless
    /// the reference is a site or has a [number of versions](Node::keep_versions_in), the root also gets a pin without a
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
        // The catalog adds a version by itself, but charges no owner for it.
        let Some(version) = name.version_pin().filter(|_| !adds_unnamed || self.owner().is_some()) else {
            return self.pin_and_move(name, root, &pins, &expects).await;
        };
        let staging = self.clone().expiring(Some(self.node.cluster_time().expiry_after(Retention::STAGING_TIME)));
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
            let (expected, target) = (before.clone().map(Target), Some(Target(root.clone())));
            let change = ReferenceChange { name: name.clone(), expected, target };
            let mover = pins.last().map_or(self, |(set, _)| set);
            match mover.request(None, RequestCommand::ChangeReference(change)).await?.0 {
                GraphOutcome::ReferenceMoved => return Ok(before),
                GraphOutcome::ReferenceDiffers | GraphOutcome::PinIncomplete => {}
                outcome => return Err(refusal(outcome)),
            }
        }
        Err(PinError::Options { reason: "others keep changing the reference or its pin; try again".to_owned() })
    }
}

impl Node {
    /// What a reference keeps pinned; `None` if it keeps nothing.
    ///
    /// # Errors
    /// See [`ReadError`].
    pub async fn retention(&self, name: Label) -> Result<Answer<Option<Retention>>, ReadError> {
        self.shared.reader.look_up(Consistency::Linearizable, move |rows| rows.retention(&name)).await
    }

    /// Lets a reference keep its last `versions` targets pinned, from the current one on. 0 restores the default,
    /// which keeps only the current target. The reference needn't exist yet.
    ///
    /// # Errors
    /// See [`PinError`].
    pub async fn keep_versions_in(&self, turn: Option<Turn>, name: Label, versions: u8) -> Result<Position, PinError> {
        if name.version_pin().is_none() || VERSIONS_MAX < versions {
            let reason = format!(
                "a reference keeps at most {VERSIONS_MAX} versions, and none if its name has more than 241 bytes or \
                 begins with blockraft/"
            );
            return Err(PinError::Options { reason });
        }
        let keeping = Box::pin(self.change_retention(turn, LifetimeCommand::Keep { name: name.clone(), versions }));
        if versions > 0 {
            return keeping.await;
        }
        // Without the mark, the catalog would release the current version too.
        self.with_site_mark(&name, keeping).await?
    }

    /// Records that this member serves exactly these references as sites, so that each keeps its target pinned. The leader
    /// also drops the marks of former members. Names that can't keep versions are passed over.
    ///
    /// # Errors
    /// See [`PinError`]. The call may be repeated after any error.
    pub async fn serve_sites(&self, sites: &BTreeSet<Label>) -> Result<(), PinError> {
        let (own, mut unmarked, mut after) = (self.shared.identity.node, sites.clone(), None);
        loop {
            let page = self.shared.reader.read_aside(move |rows| rows.retentions(after.as_ref())).await?;
            after = page.last().map(|(name, _)| name.clone());
            let members = self.memberships().borrow().membership.clone();
            for (name, retention) in page {
                for node in retention.servers {
                    let is_former = self.is_leader() && members.incarnation(node).is_none();
                    if is_former || (node == own && !unmarked.remove(&name)) {
                        self.change_retention(None, LifetimeCommand::StopServing { name: name.clone(), node }).await?;
                    }
                }
            }
            if after.is_none() {
                break;
            }
        }
        for name in unmarked.into_iter().filter(|name| name.version_pin().is_some()) {
            self.change_retention(None, LifetimeCommand::Serve { name, node: own }).await?;
        }
        Ok(())
    }

    async fn change_retention(&self, turn: Option<Turn>, command: LifetimeCommand) -> Result<Position, PinError> {
        match self.pin_set().request(turn, RequestCommand::Lifetime(command)).await? {
            (GraphOutcome::Done, position) => Ok(position),
            (outcome, _) => Err(refusal(outcome)),
        }
    }
}

/// How often a deployment is tried while others change the same reference.
const ATTEMPTS_MAX: usize = 20;
