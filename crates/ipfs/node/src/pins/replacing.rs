//! Replaces a pin, keeping the blocks that the old and the new pin share protected from GC throughout.

use core::time::Duration;

use blockraft_catalog::{DagOutcome, PinId, PinMode, PinRoot, PinUpdate, RequestCommand};
use blockraft_node_core::keeper::finish_replacement;
use blockraft_node_core::member::consistency::Consistency;
use blockraft_node_core::member::write_error::WriteError;
use futures::future::BoxFuture;
use tokio::sync::oneshot;
use tokio::time::timeout;
use tracing::warn;

use crate::gc::scoped_import::ScopedImport;
use crate::pins::attempt::refusal;
use crate::pins::dag::PinError;
use crate::pins::keeper::NodePinKeeperHost;
use crate::pins::pin_info::PinInfo;
use crate::pins::pin_request::{PinRequest, PinRequestError};
use crate::pins::pin_set::PinSet;
use crate::read::read_error::ReadError;
use crate::runtime;

impl PinSet {
    /// [Submits](Self::submit_pin_request) a pin request. The pin `old` is removed once the new pin is complete, unless
    /// a client requests `old` again before then.
    ///
    /// The work continues after the call, and the leader finishes it. If the new pin existed before and lacks blocks,
    /// repeat the call once they are there. The new pin has the owner of the old pin.
    ///
    /// A pin request with the root and name of `old` changes its metadata and expiry in place, and returns `old`.
    ///
    /// # Errors
    /// See [`PinRequestError`]. [`PinError::Incomplete`] means that the new DAG has lost blocks, and nothing was changed.
    pub async fn replace_pin_request(&self, old: PinId, pin_request: PinRequest) -> Result<PinId, PinRequestError> {
        let pin = self.get(old, Consistency::Linearizable).await?.filter(|pin| pin.pin_request_id().is_some());
        let pin = pin.ok_or(PinError::Gone { pin: old })?;
        if !is_same_pin(&pin_request, &pin) {
            // Refuse a new DAG with lost blocks: the catalog would still consider the new pin complete, and remove the
            // old one.
            self.node.check_none_lost(PinRoot::for_cid(&pin_request.cid), PinMode::Recursive).await?;
        }
        let pins = Self { owner: pin.owner.clone(), ..self.clone() };
        let (tell, told) = oneshot::channel();
        let is_update =
            is_same_pin(&pin_request, &pin) && !(pin_request.has_meta_of(&pin) && pin.expires == self.expires);
        runtime::spawn(async move {
            if is_update {
                return drop(tell.send(Box::pin(pins.update(old, pin, &pin_request)).await));
            }
            let begun = match pins.begin_replacement(old, pin, &pin_request).await {
                Ok(begun) => begun,
                Err(error) => return drop(tell.send(Err(error))),
            };
            let _caller_has_left = tell.send(Ok(begun.new));
            if let Err(reason) = pins.end_replacement(old, &begun).await {
                warn!(pin = %old, %reason, "pin_not_replaced");
            }
            begun.import.end().await;
        });
        told.await.map_err(|_| WriteError::Stopping)?
    }

    /// Removes the pins that a complete pin replaces, without waiting for the leader to do so.
    pub async fn settle(&self, pin: &PinInfo) {
        if let Some((old, new)) = pin.notes.replaced_pin().zip(pin.id).filter(|_| pin.is_complete) {
            let host = NodePinKeeperHost::of(&self.node.shared);
            let _left_to_the_leader = timeout(SETTLE_TIMEOUT, finish_replacement(&host, old, new)).await;
        }
    }

    async fn update(&self, id: PinId, pin: PinInfo, pin_request: &PinRequest) -> Result<PinId, PinRequestError> {
        let mut update = PinUpdate::new(pin.owner, pin.root, PinMode::Recursive, pin.name);
        (update.id, update.expires, update.meta) = (Some(id), Some(self.expires), Some(pin_request.notes(None)?));
        match self.request(None, RequestCommand::UpdatePin(Box::new(update))).await?.0 {
            DagOutcome::Done => self.fetch_missing(pin_request, id).await.map(|_| id),
            DagOutcome::PinAbsent => Err(PinError::Gone { pin: id }.into()),
            outcome => Err(refusal(outcome).into()),
        }
    }

    fn begin_replacement<'a>(
        &'a self,
        id: PinId,
        old: PinInfo,
        pin_request: &'a PinRequest,
    ) -> BoxFuture<'a, Result<PendingPinReplacement, PinRequestError>> {
        Box::pin(async move {
            let import = ScopedImport::open(self.node.clone()).await.map_err(PinError::from)?;
            let new = self.open_pin_request(pin_request, Some(id)).await?;
            let is_fetched = self.fetch_missing(pin_request, new).await?;
            if is_fetched && !old.is_complete {
                let later = self.replaced(id, new).await?;
                let oldest = self.get(later.last().copied().unwrap_or(id), Consistency::Local).await?;
                // Release the superseded pins right away if the client is returning to an earlier pin, or if the old
                // pin protects no blocks. Continuing their fetches would be wasted work.
                if oldest.is_some_and(|pin| pin.notes.replaced_pin() == Some(new))
                    || (old.notes.replaced_pin().is_none() && !self.has_root(&old.cid).await?)
                {
                    for pin in later.into_iter().rev() {
                        self.node.release_pin(pin, Duration::ZERO).await?;
                    }
                }
            }
            Ok(PendingPinReplacement { new, is_fetched, import })
        })
    }

    async fn end_replacement(
        &self,
        old: PinId,
        begun: &PendingPinReplacement,
    ) -> Result<(), Box<dyn core::error::Error + Send + Sync>> {
        if !begun.is_fetched {
            match self.hold_present(begun.new).await {
                // Not a failure: the leader finishes the replacement once enough quota is free.
                Err(PinError::OverQuota) => return Ok(()),
                held => held?,
            }
            finish_replacement(&NodePinKeeperHost::of(&self.node.shared), old, begun.new).await?;
        }
        Ok(())
    }

    /// Advances a pin over all blocks that are present. Missing or malformed blocks are not an error.
    async fn hold_present(&self, pin: PinId) -> Result<(), PinError> {
        match self.fill(pin).await {
            Err(error) if error.is_unfit() || matches!(error, PinError::Incomplete { .. }) => Ok(()),
            filled => filled,
        }
    }

    async fn replaced(&self, old: PinId, new: PinId) -> Result<Vec<PinId>, ReadError> {
        self.node.shared.reader.read_aside(move |rows| rows.replaced_pins(old, new)).await
    }
}

fn is_same_pin(pin_request: &PinRequest, old: &PinInfo) -> bool {
    old.root.matches(&PinRoot::for_cid(&pin_request.cid)) && old.ordered_name() == pin_request.name.as_str()
}

/// A pin replacement whose new pin has been created, but whose old pin hasn't been removed yet.
struct PendingPinReplacement {
    new: PinId,
    is_fetched: bool,
    import: ScopedImport,
}

/// How long a caller waits for the release of replaced pins.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(2);
