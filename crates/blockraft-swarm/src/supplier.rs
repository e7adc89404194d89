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

/// A peer or a gateway.
#[async_trait]
pub(crate) trait BlockSupplier: Debug + Send + Sync {
    /// The name in reports.
    fn name(&self) -> String;

    /// A unique id of the supplier.
    fn id(&self) -> String {
        self.name()
    }

    /// The blocks that one fetch may ask for at once.
    fn wants_max(&self) -> usize;

    /// Connects. The time doesn't count toward the supplier's speed.
    async fn reach(&self) -> Result<(), FetchFailure> {
        Ok(())
    }

    /// Asks for a block: with [`WantType::Presence`] if the supplier may well lack it. Fails if the supplier is silent.
    async fn ask(&self, cid: &Cid, first: WantType) -> Result<ReceivedBlock, FetchFailure>;

    /// Resolves at a sign that a failed supplier is back.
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

/// This can be high, because a gateway supplier reads CAR files ahead, and limits its HTTP requests itself.
const SITE_WANTS_MAX: usize = 256;
