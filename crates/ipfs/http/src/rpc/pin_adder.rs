//! Sets the pins of `pin/add` and `pin/update`, and fetches their missing blocks on a node that fetches.

use std::convert::Infallible;
use std::time::Duration;

use blockraft_blocks::Cid;
use blockraft_catalog::PinId;
use blockraft_node::internal::UploadKind;
use blockraft_node::swarm::{FetchError, FetchRequest};
use blockraft_node::{Consistency, PinError, PinOptions, PinSet, PinState};
use tokio::time::sleep;

use crate::empty_directory;
use crate::fetching::{awaited, request_of};
use crate::rpc::call::RpcCall;
use crate::rpc::deadline::RequestDeadline;
use crate::rpc::error::RpcError;
use crate::rpc::pins::{explained, failure};
use crate::rpc::upload_factory::UploadFactory;

/// Sets pins for one call.
#[derive(Clone)]
pub(crate) struct PinAdder {
    set: PinSet,
    upload_factory: UploadFactory,
    /// The request for fetching missing blocks; `None` if this call doesn't fetch.
    request: Option<FetchRequest>,
    deadline: RequestDeadline,
}

impl PinAdder {
    pub(crate) fn of(call: &RpcCall) -> Result<Self, RpcError> {
        let fetches =
            call.node().fetches() && !call.query.flag("offline", false)? && !call.query.flag("local", false)?;
        let request = fetches.then(|| request_of(&call.caller));
        Ok(Self {
            set: call.pins()?,
            upload_factory: call.upload_factory(true)?,
            request,
            deadline: call.deadline.clone(),
        })
    }

    pub(crate) fn expiring(self, time: Option<u64>) -> Self {
        Self { set: self.set.expiring(time), ..self }
    }

    /// Waits until the pin is complete. A fetch continues if the future is dropped.
    pub(crate) async fn add(&self, root: &Cid, options: &PinOptions) -> Result<(), RpcError> {
        empty_directory::store(self.upload_factory.upload(UploadKind::Unpinned), root).await?;
        if let Some(account) = &self.upload_factory.account {
            account.pay_for_roots(std::slice::from_ref(root)).await?;
        }
        let pin = Some((root, options.extent));
        let mut added = self.set.add(root, options).await;
        if let (Err(PinError::Incomplete { .. }), Some(request)) = (&added, &self.request) {
            let fetched = async {
                match Box::pin(self.fetch(root, options, request.clone())).await {
                    Ok(()) => Ok(()),
                    Err(FetchError::Pin(error)) => {
                        explained(&self.set, pin, Err(error), |error| failure(root, error)).await
                    }
                    Err(error) => Err(RpcError::from(error).about(&format!("fetching {root}"))),
                }
            };
            self.deadline.slightly_earlier().bound(fetched).await?;
            // The first `add` failed for missing blocks, which have now been fetched. Repeat it, so that Kubo's rules
            // for the root's other pins are applied.
            added = self.set.add(root, options).await;
        }
        explained(&self.set, pin, added.map(drop), |error| failure(root, error)).await
    }

    async fn fetch(&self, root: &Cid, options: &PinOptions, request: FetchRequest) -> Result<(), FetchError> {
        let pin = self.set.request_fetch(root, options, request).await?;
        let fetched = tokio::select! {
            fetched = self.set.until_fetched(pin) => fetched,
            never = self.explain_timeout(root, pin) => match never {},
        };
        self.deadline.remark(None);
        match fetched {
            Err(FetchError::Pin(PinError::Gone { .. })) => {
                Err(FetchError::Failed { reason: "the pin was removed".to_owned() })
            }
            fetched => fetched,
        }
    }

    /// Keeps updating the explanation that the client gets if the request times out.
    async fn explain_timeout(&self, root: &Cid, pin: PinId) -> Infallible {
        let background_notice = format!(
            "the fetch of {root} continues in the background; `ipfs pin rm` cancels it, but also removes your other pins \
             of this CID"
        );
        self.deadline.remark(Some(background_notice.clone()));
        loop {
            sleep(POLL_INTERVAL).await;
            let Ok(Some(fetch)) = self.set.fetch_state(pin, Consistency::Local).await else { continue };
            let missing =
                if let Ok(PinState::Lacks(missing)) = self.set.state(pin).await { missing } else { Vec::new() };
            let awaited = awaited(&fetch, &missing).map(|awaited| format!("; {awaited}")).unwrap_or_default();
            self.deadline.remark(Some(format!("{background_notice}{awaited}")));
        }
    }
}

const POLL_INTERVAL: Duration = Duration::from_millis(500);
