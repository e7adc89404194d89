//! Replaces a pin, without a moment in which the blocks of both pins could be collected.

use core::time::Duration;

use blockraft_catalog::{ClusterVersion, GraphOutcome, PinId, PinMode, PinRoot, PinUpdate, RequestCommand};
use blockraft_keeper::finish_replacement;
use blockraft_member::consistency::Consistency;
use blockraft_member::write_error::WriteError;
use futures::future::BoxFuture;
use tokio::sync::oneshot;
use tokio::time::timeout;
use tracing::warn;

use crate::gc::scoped_import::ScopedImport;
use crate::pins::attempt::refusal;
use crate::pins::graph::PinError;
use crate::pins::keeper::KeeperHost;
use crate::pins::order::{Order, OrderError, label};
use crate::pins::pin_info::PinInfo;
use crate::pins::pin_set::PinSet;
use crate::read::read_error::ReadError;
use crate::runtime;

impl PinSet {
    /// [Places](Self::place) an order. The pin `old` goes once the new pin is complete, unless `old` is requested again.
    ///
    /// The work goes on after the call, and the leader finishes it. If the new pin existed before and lacks blocks, repeat
    /// the call once they are there. The new pin has the owner of the old pin.
    ///
    /// An order with the root and name of `old` changes its metadata and expiry in place, and returns `old`, once all
    /// members run release 0.4.0.
    ///
    /// # Errors
    /// See [`OrderError`].
    pub async fn place_instead(&self, old: PinId, order: Order) -> Result<PinId, OrderError> {
        let pin = self.get(old, Consistency::Linearizable).await?.filter(|pin| pin.order_id().is_some());
        let pin = pin.ok_or(PinError::Gone { pin: old })?;
        let (pins, (tell, told)) = (Self { owner: pin.owner.clone(), ..self.clone() }, oneshot::channel());
        let is_update = is_same_pin(&order, &pin)
            && !(order.has_meta_of(&pin) && pin.expires == self.expires)
            && match self.node.require_version(ClusterVersion::Hosting).await {
                Err(WriteError::MemberTooOld { .. }) if !order.longest_notes()?.needs_hosting() => false,
                raised => raised.map(|()| true)?,
            };
        runtime::spawn(async move {
            if is_update {
                return drop(tell.send(Box::pin(pins.update(old, pin, &order)).await));
            }
            let begun = match pins.begin_replacement(old, pin, &order).await {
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
            let host = KeeperHost::of(&self.node.shared);
            let _left_to_the_leader = timeout(SETTLE_PATIENCE, finish_replacement(&host, old, new)).await;
        }
    }

    async fn update(&self, id: PinId, pin: PinInfo, order: &Order) -> Result<PinId, OrderError> {
        let mut update = PinUpdate::new(pin.owner, pin.root, PinMode::Recursive, pin.name);
        (update.id, update.expires, update.meta) = (Some(id), Some(self.expires), Some(order.notes(None)?));
        match self.request(None, RequestCommand::UpdatePin(Box::new(update))).await?.0 {
            GraphOutcome::Done => self.fetch_missing(order, id).await.map(|_| id),
            GraphOutcome::PinAbsent => Err(PinError::Gone { pin: id }.into()),
            outcome => Err(refusal(outcome).into()),
        }
    }

    fn begin_replacement<'a>(
        &'a self,
        id: PinId,
        old: PinInfo,
        order: &'a Order,
    ) -> BoxFuture<'a, Result<Begun, OrderError>> {
        Box::pin(async move {
            let import = ScopedImport::open(self.node.clone()).await.map_err(PinError::from)?;
            let heir = order.inheriting(id);
            let (mut order, mut replaces, mut interim) = (order, Some(id), None);
            // A member of 0.3.0 can't change a pin in place, so another pin holds the blocks while the old one goes.
            if is_same_pin(order, &old) && !order.has_meta_of(&old) {
                self.settle(&old).await;
                // The new pins inherit the claim of the old pin, unless that claim was cancelled.
                let claimed = match old.notes.replaced_pin() {
                    Some(earlier) => self.replaced(earlier, id).await?.first().copied(),
                    None => None,
                };
                let pin = self.set_aside(id, &old, &heir, claimed).await?;
                (order, replaces) = if old.is_complete { (order, Some(pin)) } else { (&heir, claimed) };
                interim = Some(pin);
            }
            let new = self.open_order(order, replaces).await?;
            let is_fetched = self.fetch_missing(order, new).await?;
            if is_fetched && !old.is_complete {
                let later = self.replaced(id, new).await?;
                let oldest = self.get(later.last().copied().unwrap_or(id), Consistency::Local).await?;
                // The client goes back to an earlier pin, or the old pin protects nothing. Their fetches would be in vain.
                if oldest.is_some_and(|pin| pin.notes.replaced_pin() == Some(new))
                    || (old.notes.replaced_pin().is_none() && !self.has_root(&old.cid).await?)
                {
                    for pin in later.into_iter().rev() {
                        self.node.release_pin(pin, Duration::ZERO).await?;
                    }
                }
            }
            Ok(Begun { new, interim, is_fetched, import })
        })
    }

    async fn end_replacement(
        &self,
        old: PinId,
        begun: &Begun,
    ) -> Result<(), Box<dyn core::error::Error + Send + Sync>> {
        if let Some(interim) = begun.interim {
            self.hold_present(begun.new).await?;
            self.node.release_pin(interim, Duration::ZERO).await?;
        } else if !begun.is_fetched {
            match self.hold_present(begun.new).await {
                // The leader goes on when there is room.
                Err(PinError::OverQuota) => return Ok(()),
                held => held?,
            }
            finish_replacement(&KeeperHost::of(&self.node.shared), old, begun.new).await?;
        }
        Ok(())
    }

    /// Moves the blocks of a pin to a pin with another name.
    async fn set_aside(
        &self,
        id: PinId,
        old: &PinInfo,
        order: &Order,
        claimed: Option<PinId>,
    ) -> Result<PinId, OrderError> {
        let interim = self.open_exact(old.root, label(&format!("replacing {id}"))?, order.notes(claimed)?).await?.pin;
        if let Err(error) = self.hold_present(interim).await {
            self.node.release_pin(interim, Duration::ZERO).await?;
            return Err(error.into());
        }
        self.node.release_pin(id, Duration::ZERO).await?;
        // A pin of an earlier release that was set again has a second record, which the order would join.
        for twin in self.of(&order.cid).await? {
            if let Some(id) =
                twin.order_id().filter(|_| self.owns(&twin) && twin.name == old.name && twin.root != old.root)
            {
                self.replace(id, interim).await?;
            }
        }
        Ok(interim)
    }

    /// Lets a pin hold as many blocks as possible.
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

fn is_same_pin(order: &Order, old: &PinInfo) -> bool {
    old.root.matches(&PinRoot::for_cid(&order.cid)) && old.ordered_name() == order.name.as_str()
}

/// A replacement whose new pin is open.
struct Begun {
    new: PinId,
    /// The pin that holds the blocks of an old pin with the same root and name.
    interim: Option<PinId>,
    is_fetched: bool,
    import: ScopedImport,
}

/// How long a caller waits for the release of replaced pins.
const SETTLE_PATIENCE: Duration = Duration::from_secs(2);
