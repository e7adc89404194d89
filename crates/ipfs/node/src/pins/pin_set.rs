//! The pins of a cluster: one way to set and remove them, for every front end.

use core::time::Duration;
use std::collections::BTreeSet;

use async_trait::async_trait;
use blockraft_blocks::Cid;
use blockraft_catalog::{MissingDagNodePart, Outcome, Owner, PinRoot, ReferenceChange, RequestCommand};
use blockraft_files::{PinningBackend, inlines_links};
use blockraft_protocol::client::dag::PinExtent;
use blockraft_protocol::client::owner::OWNERS_MAX;
use blockraft_protocol::client::{OwnerRemovalOutcome, PinOptions, PinOutcome, UnpinOptions};
use blockraft_types::{ImportId, Position, RequestId};
use tokio::time::Instant;

use crate::gc::scoped_import::ScopedImport;
use crate::node::Node;
use crate::pins::dag::PinError;
use crate::pins::options::{extent_of, new_pin, selection};
use crate::pins::pin_info::PinInfo;
use crate::pins::references::{PublishError, published};
use crate::read_response::{ReadResponse, Written};

/// The pins of the cluster, through one node. Pinned blocks can be neither deleted nor collected.
///
/// Each change takes effect once across a change of leader. The set is a [`PinningBackend`] for [`blockraft_files::keep`].
///
/// # Examples
/// ```
/// use blockraft_blocks::Cid;
/// use blockraft_node::{Node, PinError, PinOptions, UnpinOptions};
///
/// /// Moves the pin "latest" to a new root.
/// async fn update(node: &Node, old: &Cid, new: &Cid) -> Result<(), PinError> {
///     let pins = node.pin_set();
///     pins.add(new, &PinOptions::default().named("latest")).await?;
///     pins.remove(old, &UnpinOptions::default().named("latest").if_pinned(new.clone())).await?;
///     Ok(())
/// }
/// ```
#[derive(Clone, Debug)]
pub struct PinSet {
    pub(crate) node: Node,
    pub(crate) owner: Option<Owner>,
    /// When new pins expire, in milliseconds since 1970.
    pub(crate) expires: Option<u64>,
    /// The creation time of new pins; `None` for the current time.
    pub(crate) time: Option<u64>,
}

/// The progress of a request for a pin.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Pinning {
    /// The pin is set.
    Done(Written),
    /// The call reached its time limit before the pin was set. The links read so far are recorded, and the next call
    /// continues from there.
    GoesOn {
        /// The log position of the last pinning step.
        position: Position,
    },
}

impl PinSet {
    /// Pins `root`, and waits until the pin is complete. All blocks have to be present.
    ///
    /// A pin that somebody removes during the call is set again. If the future is dropped, the leader completes the pin,
    /// or removes it if blocks are missing.
    ///
    /// # Errors
    /// See [`PinError`].
    pub async fn add(&self, root: &Cid, options: &PinOptions) -> Result<ReadResponse<PinOutcome>, PinError> {
        let prepared = self.prepare_root(root).await?;
        let mut pinning = self.add_in(None, prepared, options).await?;
        loop {
            if let Pinning::Done(written) = pinning {
                let value =
                    if written.outcome == Outcome::Pinned { PinOutcome::Pinned } else { PinOutcome::AlreadyPinned };
                return Ok(ReadResponse { value, position: written.position });
            }
            self.prepare_root(root).await.map_err(|error| PinError::from(error).after_first_step())?;
            pinning = self.add_in(None, prepared, options).await.map_err(PinError::after_first_step)?;
        }
    }

    /// Works on a pin for up to about five seconds. Meant for a server whose client repeats the request until the pin
    /// is complete. If a request id is given, each call needs a new one. `root` comes from
    /// [`prepare_root`](Self::prepare_root).
    ///
    /// # Errors
    /// See [`PinError`].
    pub async fn add_in(
        &self,
        request_id: Option<RequestId>,
        root: PinRoot,
        options: &PinOptions,
    ) -> Result<Pinning, PinError> {
        let attempted = self.attempt_pin(request_id, new_pin(root, options)?, Instant::now() + WORK_SLICE).await;
        let Err(PinError::Incomplete { mut missing, position }) = attempted else { return attempted };
        // Report only blocks that the caller has to supply. If GC has removed an identity placeholder, the next attempt
        // stores it again.
        missing.retain(|missing| {
            missing.lack == MissingDagNodePart::Block && !PinRoot::any(missing.dag_node).is_placeholder()
        });
        // If no block is left for the caller to supply, the missing ones have arrived in the meantime, so pinning can
        // continue.
        if missing.is_empty() {
            Ok(Pinning::GoesOn { position })
        } else {
            Err(PinError::Incomplete { missing, position })
        }
    }

    /// Removes pins of `root`, including incomplete ones. Returns the widest extent among the pins; `None` if there was
    /// none.
    ///
    /// The blocks of a large DAG become collectable some time after the call returns. Only the set's own pins are
    /// removed: a set without an owner leaves the pins of all owners alone.
    ///
    /// # Errors
    /// See [`PinError`].
    pub async fn remove(
        &self,
        root: &Cid,
        options: &UnpinOptions,
    ) -> Result<ReadResponse<Option<PinExtent>>, PinError> {
        self.remove_in(None, PinRoot::for_cid(root), options).await
    }

    /// Removes pins like [`remove`](Self::remove), under the request id of a client's session if one is given.
    ///
    /// # Errors
    /// As [`add_in`](Self::add_in).
    pub async fn remove_in(
        &self,
        request_id: Option<RequestId>,
        root: PinRoot,
        options: &UnpinOptions,
    ) -> Result<ReadResponse<Option<PinExtent>>, PinError> {
        let ReadResponse { value, position } = self.remove_own_in(request_id, root, options).await?;
        Ok(ReadResponse { value: value.widest, position })
    }

    /// Removes pins like [`remove_in`](Self::remove_in), and also returns the other owners whose pins of `root` remain.
    ///
    /// # Errors
    /// See [`PinError`].
    pub async fn remove_own_in(
        &self,
        request_id: Option<RequestId>,
        root: PinRoot,
        options: &UnpinOptions,
    ) -> Result<ReadResponse<OwnerRemovalOutcome>, PinError> {
        let selection = selection(root, options)?;
        let pins = self.pins_named(selection.root, selection.names.clone()).await?.value;
        let (own, others): (Vec<_>, Vec<_>) = pins.into_iter().partition(|pin| self.owns(pin));
        let known = own.iter().filter_map(|pin| pin.id).collect();
        let removed = self.remove_pins(request_id, RequestCommand::RemoveOwnPins(selection), known).await?;
        let spared: BTreeSet<Owner> = others.into_iter().filter_map(|pin| pin.owner).collect();
        let mut value = OwnerRemovalOutcome::default();
        value.widest = removed.value.map(extent_of);
        value.spared = spared.iter().take(OWNERS_MAX).map(Owner::to_string).collect();
        Ok(ReadResponse { value, position: removed.position })
    }

    /// Atomically ends an import and changes a reference, if the new target has a complete recursive pin.
    ///
    /// The pin of an identity CID that leads to stored blocks is looked up before the change. If a request id is given,
    /// the client has to do that lookup.
    ///
    /// # Errors
    /// See [`PublishError`].
    pub async fn publish_in(
        &self,
        request_id: Option<RequestId>,
        import: ImportId,
        change: ReferenceChange,
    ) -> Result<Position, PublishError> {
        let is_kept = |pin: &PinInfo| self.owns(pin) && pin.keeps_dag();
        // The catalog doesn't follow links inside an identity CID, so check here that such a target is pinned. Skip the
        // check if there is a request id: the call may be a retry, and the check could reject a change that was already
        // made.
        if request_id.is_none()
            && let Some(target) = change.target.as_ref().filter(|target| inlines_links(&target.0))
            && !self.of(&target.0).await.map_err(|error| self.node.unread(&error))?.iter().any(is_kept)
        {
            return Err(PublishError::PinAbsent);
        }
        published(self.request(request_id, RequestCommand::Publish { import, change }).await?)
    }
}

#[async_trait]
impl PinningBackend for PinSet {
    type Import = ScopedImport;
    type Options = PinOptions;
    type Error = PinError;

    async fn open_import(&self) -> Result<ScopedImport, PinError> {
        Ok(ScopedImport::open(self.node.clone()).await?)
    }

    async fn pin_root(&self, root: &Cid, options: &PinOptions) -> Result<(), PinError> {
        self.add(root, options).await.map(drop)
    }

    async fn end_import(&self, import: ScopedImport) {
        import.end().await;
    }
}

/// How long one attempt works on a pin: well within the time that a client waits for a response.
const WORK_SLICE: Duration = Duration::from_secs(5);
