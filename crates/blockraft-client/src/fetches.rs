//! Pins that fetch their blocks from the IPFS network.

use std::time::Duration;

use blockraft_blocks::Cid;
use blockraft_protocol::client::dag::PinId;
use blockraft_protocol::client::swarm::{FetchPhase, FetchStatus, SwarmOperation, SwarmResult};
use blockraft_protocol::client::{PinOptions, PinOutcome, PinOwnerAndLifetime};
use tokio::time::sleep;

use crate::pin_set::PinSet;
use crate::pins::DagError;
use crate::pool::MemberResponse;
use crate::swarm::{SwarmError, unexpected};

/// The result of a pin request that may fetch blocks: the pin is either complete, or its blocks are being fetched.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FetchRequestOutcome {
    /// All blocks were already in the cluster, so the pin is complete without a fetch.
    Needless(PinOutcome),
    /// A member is fetching the blocks of this pin.
    Placed(PinId),
}

impl PinSet {
    /// Pins `root` like [`add`](Self::add), and has a member with `swarm_fetch` fetch the missing blocks.
    ///
    /// `origins` are up to 20 multiaddresses with peer ids. The fetch continues without the client, until the pin is
    /// complete, [removed](Self::remove), or has failed. A repeated call joins the fetch, or begins a failed one again.
    ///
    /// # Errors
    ///
    /// [`SwarmError`]; [`NoMember`](SwarmError::NoMember) if no member fetches.
    ///
    /// # Examples
    /// ```
    /// use blockraft_client::{Cid, Client, FetchRequestOutcome, PinOptions, SwarmError};
    ///
    /// async fn mirror(client: &Client, root: &Cid, origin: String) -> Result<(), SwarmError> {
    ///     let pins = client.pin_set();
    ///     if let FetchRequestOutcome::Placed(pin) = pins.add_or_fetch(root, &PinOptions::default(), &[origin]).await? {
    ///         pins.until_fetched(pin, |status| println!("{:?}", status.progress)).await?;
    ///     }
    ///     Ok(())
    /// }
    /// ```
    pub async fn add_or_fetch(
        &self,
        root: &Cid,
        options: &PinOptions,
        origins: &[String],
    ) -> Result<FetchRequestOutcome, SwarmError> {
        match Box::pin(self.add(root, options)).await {
            Err(DagError::Incomplete { .. }) => {
                self.request_fetch(root, options, origins).await.map(FetchRequestOutcome::Placed)
            }
            added => Ok(FetchRequestOutcome::Needless(added?)),
        }
    }

    /// Waits until a pin is complete, and passes each status to `watch`. Any member can report the status, so the wait
    /// survives a failure of the fetching member or the leader.
    ///
    /// # Errors
    ///
    /// [`SwarmError::Unfetched`] if the fetch has failed, or the pin was removed. After other errors the fetch
    /// continues.
    pub async fn until_fetched(&self, pin: PinId, mut watch: impl FnMut(&FetchStatus)) -> Result<(), SwarmError> {
        let mut pause = PAUSE_MIN;
        loop {
            let status = self.fetch_status(pin).await?;
            watch(&status);
            let reason = match &status.phase {
                FetchPhase::Complete => return Ok(()),
                FetchPhase::Running(_) => {
                    sleep(pause).await;
                    pause = PAUSE_MAX.min(pause * 2);
                    continue;
                }
                FetchPhase::Failed(reason) if status.asked.is_empty() => reason.clone(),
                FetchPhase::Failed(reason) => format!("{reason}; asked {}", status.asked.join("; ")),
                FetchPhase::Gone => "the pin was removed".to_owned(),
                _ => "no node is fetching the pin".to_owned(),
            };
            return Err(SwarmError::Unfetched { reason, status: Box::new(status) });
        }
    }

    /// The status of a pin's fetch.
    ///
    /// # Errors
    ///
    /// [`SwarmError`].
    pub async fn fetch_status(&self, pin: PinId) -> Result<FetchStatus, SwarmError> {
        self.status(&SwarmOperation::Fetch(pin)).await
    }

    /// The status of the fetch for the pin with this root, and with the extent and the name of `options`.
    ///
    /// If there is no such pin, any incomplete pin of the root matches if its name contains the given name.
    ///
    /// # Errors
    ///
    /// [`SwarmError`].
    pub async fn fetch_status_of(&self, root: &Cid, options: &PinOptions) -> Result<FetchStatus, SwarmError> {
        self.status(&SwarmOperation::FetchOf(root.clone(), options.clone())).await
    }

    pub(crate) async fn request_fetch(
        &self,
        root: &Cid,
        options: &PinOptions,
        origins: &[String],
    ) -> Result<PinId, SwarmError> {
        let root = root.clone();
        let options = options.clone();
        let origins = origins.into();
        let fetch_request = if self.terms == PinOwnerAndLifetime::default() {
            SwarmOperation::OrderFetch { root, options, origins }
        } else {
            SwarmOperation::OrderFetchWith { root, options, origins, terms: self.terms.clone() }
        };
        match self.client.ask_any(&fetch_request).await? {
            MemberResponse { result: SwarmResult::Ordered(pin), .. } => Ok(pin),
            MemberResponse { node, .. } => Err(unexpected(node)),
        }
    }

    async fn status(&self, question: &SwarmOperation) -> Result<FetchStatus, SwarmError> {
        match self.client.ask_any(question).await? {
            MemberResponse { result: SwarmResult::Fetch(status), .. } => Ok(*status),
            MemberResponse { node, .. } => Err(unexpected(node)),
        }
    }
}

/// The initial pause between two polls of a fetch's status. The pause grows up to `PAUSE_MAX`.
const PAUSE_MIN: Duration = Duration::from_millis(25);

const PAUSE_MAX: Duration = Duration::from_millis(500);
