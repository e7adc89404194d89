//! The suppliers from which a fetch requests blocks.

use core::fmt::Debug;
use core::future::pending;
use std::sync::Arc;

use async_trait::async_trait;
use blockraft_blocks::Cid;
use reqwest::Url;

use crate::bitswap::requester::FetchFailure;
use crate::bitswap::wants::{ReceivedBlock, WantType};
use crate::gateways::GatewaySupplier;

/// A peer or an HTTP gateway from which a fetch can request blocks.
#[async_trait]
pub(crate) trait BlockSupplier: Debug + Send + Sync {
    /// The supplier's name, as shown in a fetch's report.
    fn name(&self) -> String;

    /// A unique id of the supplier.
    fn id(&self) -> String {
        self.name()
    }

    /// The maximum number of blocks that one fetch may request from this supplier at once.
    fn wants_max(&self) -> usize;

    /// Connects to the supplier if necessary. The time that this takes doesn't count toward the supplier's measured
    /// speed.
    async fn reach(&self) -> Result<(), FetchFailure> {
        Ok(())
    }

    /// Requests a block. Pass [`WantType::Presence`] as `first` if the supplier may not have it. Fails if the supplier
    /// doesn't respond.
    async fn ask(&self, cid: &Cid, first: WantType) -> Result<ReceivedBlock, FetchFailure>;

    /// Resolves when a failed supplier seems to be available again, for example because it reconnected.
    async fn returned(&self) {
        pending::<()>().await;
    }
}

/// A gateway or an HTTP provider.
#[derive(Debug)]
pub(crate) struct HttpSupplier {
    pub(crate) url: Url,
    pub(crate) gateway: Arc<GatewaySupplier>,
}

#[async_trait]
impl BlockSupplier for HttpSupplier {
    fn name(&self) -> String {
        self.gateway.name()
    }

    fn id(&self) -> String {
        self.url.to_string()
    }

    fn wants_max(&self) -> usize {
        SITE_WANTS_MAX
    }

    async fn ask(&self, cid: &Cid, first: WantType) -> Result<ReceivedBlock, FetchFailure> {
        self.gateway.ask(cid, first).await
    }
}

/// The maximum number of blocks that a fetch requests from one HTTP supplier at once. This can be high, because the
/// supplier reads CAR files ahead, and limits its HTTP requests itself.
const SITE_WANTS_MAX: usize = 256;
