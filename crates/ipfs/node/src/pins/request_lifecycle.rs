//! Submits, fills and cancels pin requests.

use core::time::Duration;

use blockraft_blocks::Cid;
use blockraft_catalog::{Label, MissingDagNodePart, PinId, PinRoot, RequestCommand};
use blockraft_node_core::member::consistency::Consistency;
use blockraft_node_core::member::write_error::WriteError;
use futures::future::BoxFuture;
use tokio::time::{sleep, timeout};

use crate::pins::dag::PinError;
use crate::pins::gradual_pins::PinProgress;
use crate::pins::pin_info::PinInfo;
use crate::pins::pin_request::{NAMELESS, PinRequest, PinRequestError, label};
use crate::pins::pin_set::PinSet;
use crate::read::read_error::ReadError;
use crate::runtime;

impl PinSet {
    /// Opens the pin for a pin request, or finds the pin of an identical request. A replacement that was requested
    /// earlier no longer removes that pin.
    ///
    /// The leader completes the pin a few seconds after its blocks have arrived, and [`fill`](Self::fill) completes it
    /// at once.
    ///
    /// # Errors
    /// See [`PinRequestError`].
    pub async fn submit_pin_request(&self, pin_request: PinRequest) -> Result<PinId, PinRequestError> {
        let pins = self.clone();
        // Run in a task, so that the pin's fetch is recorded even if the caller drops the future.
        let opening = runtime::spawn(async move {
            let id = pins.open_pin_request(&pin_request, None).await?;
            pins.fetch_missing(&pin_request, id).await.map(|_| id)
        });
        opening.await.map_err(|_| WriteError::Stopping)?
    }

    /// Works on a pin until the pin is complete, also across a change of leader.
    ///
    /// # Errors
    /// See [`PinError`]. After an error, the blocks pinned so far stay pinned.
    pub async fn fill(&self, pin: PinId) -> Result<(), PinError> {
        loop {
            match self.node.advance_pin(pin, WORK_SLICE).await {
                Ok(PinProgress::GoesOn { .. }) => {}
                Err(PinError::Write(WriteError::NotProposed { .. } | WriteError::Unknown { .. })) => {
                    sleep(WORK_SLICE).await;
                }
                ended => return ended.map(drop),
            }
        }
    }

    /// Removes the pin with this id, if it exists. The blocks of a large DAG become collectable a while later. A pin
    /// that holds a retained version of a reference isn't removed.
    ///
    /// # Errors
    /// See [`WriteError`]. The call may be repeated after any error.
    pub async fn cancel(&self, pin: PinId) -> Result<(), WriteError> {
        if self.owner.is_none() {
            return self.node.release_pin(pin, 2 * WORK_SLICE).await.map(drop);
        }
        let (_, position) = self.request(None, RequestCommand::ReleasePin(pin)).await?;
        self.node.give_back(vec![pin], position).await;
        Ok(())
    }

    /// Checks the pin's next few blocks for a defect, such as a malformed block, that prevents the pin from ever
    /// completing.
    pub async fn defect(&self, pin: PinId) -> Option<PinError> {
        let look = async {
            let missing = self.node.missing_for_pin(pin, None, LOOKS_MAX, Consistency::Local).await.ok()?.value.items;
            for missing in missing.into_iter().filter(|missing| missing.lack == MissingDagNodePart::Links) {
                let _permit = self.node.shared.link_reads.acquire().await.ok()?;
                if let Err(error) = self.node.shared.reader.links_in_block(missing.dag_node).await {
                    return Some(error).filter(PinError::is_unfit);
                }
            }
            None
        };
        timeout(WORK_SLICE, look).await.ok()?
    }

    pub(crate) fn open_pin_request<'a>(
        &'a self,
        pin_request: &'a PinRequest,
        replaces: Option<PinId>,
    ) -> BoxFuture<'a, Result<PinId, PinRequestError>> {
        Box::pin(async move {
            let mut known = self.of(&pin_request.cid).await?;
            known.retain(|pin| self.owns(pin));
            let name = stored_name(pin_request, &known)?;
            // Check for conflicting metadata before submitting the request, because submitting has a side effect: the
            // catalog cancels pending replacements of the requested pin.
            let mut alike =
                known.iter().filter(|pin| pin.name == name && pin.root.matches(&PinRoot::for_cid(&pin_request.cid)));
            if !alike.clone().any(|pin| pin_request.repeats(pin))
                && let Some(pin) = alike.find_map(PinInfo::pin_request_id)
            {
                return Err(PinRequestError::OtherMeta(pin));
            }
            let root = self.prepare_root(&pin_request.cid).await?;
            let timed = Self { time: Some(pin_request.milliseconds), ..self.clone() };
            let opened =
                timed.open_exact(root, name, pin_request.notes(replaces)?).await.map_err(|error| match error {
                    PinError::Write(error) => PinRequestError::Write(error),
                    error => error.into(),
                })?;
            // Store an identity CID's placeholder again: GC may have removed it before the pin was created.
            self.prepare_root(&pin_request.cid).await?;
            if opened.existed
                && self.get(opened.pin, Consistency::Linearizable).await?.is_some_and(|pin| !pin_request.repeats(&pin))
            {
                return Err(PinRequestError::OtherMeta(opened.pin));
            }
            Ok(opened.pin)
        })
    }

    /// Records a fetch for a pin request, unless the pin completes right away. Returns whether there is a fetch.
    pub(crate) async fn fetch_missing(&self, pin_request: &PinRequest, pin: PinId) -> Result<bool, PinRequestError> {
        let Some(request) = &pin_request.fetch else { return Ok(false) };
        if self.get(pin, Consistency::Linearizable).await?.is_some_and(|pin| pin.is_complete) {
            return Ok(false);
        }
        // Try to complete the pin from the cluster's blocks only if its root is present. Otherwise the attempt would
        // make the pin look failed until the fetch is recorded.
        if self.has_root(&pin_request.cid).await?
            && let Ok(Ok(PinProgress::Complete { .. })) =
                timeout(2 * LOCAL_SEARCH_TIMEOUT, self.node.advance_pin(pin, LOCAL_SEARCH_TIMEOUT)).await
        {
            return Ok(false);
        }
        self.fetch(pin, request.clone()).await?;
        Ok(true)
    }

    /// Whether the root block is in the catalog. Always true for an identity CID, which contains its block.
    pub(crate) async fn has_root(&self, root: &Cid) -> Result<bool, ReadError> {
        let Some(name) = root.multihash() else { return Ok(true) };
        Ok(self.node.catalog_row(*name, Consistency::default()).await?.is_some())
    }
}

/// The name under which the catalog stores a pin request's pin. An unnamed request gets a reserved name, because the
/// catalog's unnamed pin belongs to the operator, unless a pin request created it.
fn stored_name(pin_request: &PinRequest, known: &[PinInfo]) -> Result<Label, PinRequestError> {
    let is_requested = known.iter().any(|pin| pin.name.as_str().is_empty() && pin.ordered_at().is_some());
    if is_requested || !pin_request.name.as_str().is_empty() { Ok(pin_request.name.clone()) } else { label(NAMELESS) }
}

/// How long a pin request tries to complete from the cluster's own blocks before it starts a fetch. Kept short, because
/// a Kubo client connects to this cluster's peers (the *delegates* in the response) only after it has the response.
const LOCAL_SEARCH_TIMEOUT: Duration = Duration::from_millis(250);

const WORK_SLICE: Duration = Duration::from_secs(1);

/// The maximum number of blocks that are read when looking for a malformed block.
const LOOKS_MAX: usize = 4;

#[cfg(test)]
pub(crate) mod tests;
