//! What a fetch asks for blocks.

use core::fmt::Debug;
use core::future::pending;
use std::sync::Arc;

use async_trait::async_trait;
use blockraft_blocks::Cid;
use reqwest::Url;

use crate::bitswap::asking::Miss;
use crate::bitswap::wants::{Received, Wanted};
use crate::gateways::Gateway;

/// A peer or a gateway.
#[async_trait]
pub(crate) trait Supplier: Debug + Send + Sync {
    /// The name in reports.
    fn name(&self) -> String;

    /// What tells the supplier from all others.
    fn id(&self) -> String {
        self.name()
    }

    /// The blocks that one fetch may ask for at once.
    fn wants_max(&self) -> usize;

    /// Connects. The time doesn't count toward the supplier's speed.
    async fn reach(&self) -> Result<(), Miss> {
        Ok(())
    }

    /// Asks for a block: with [`Wanted::Presence`] if the supplier may well lack it. Fails if the supplier is silent.
    async fn ask(&self, cid: &Cid, first: Wanted) -> Result<Received, Miss>;

    /// Resolves at a sign that a failed supplier is back.
    async fn returned(&self) {
        pending::<()>().await;
    }
}

/// A gateway or an HTTP provider.
#[derive(Debug)]
pub(crate) struct Site {
    pub(crate) url: Url,
    pub(crate) gateway: Arc<Gateway>,
}

#[async_trait]
impl Supplier for Site {
    fn name(&self) -> String {
        self.gateway.name()
    }

    fn id(&self) -> String {
        self.url.to_string()
    }

    fn wants_max(&self) -> usize {
        SITE_WANTS_MAX
    }

    async fn ask(&self, cid: &Cid, first: Wanted) -> Result<Received, Miss> {
        self.gateway.ask(cid, first).await
    }
}

/// A gateway reads CAR files ahead, and limits its requests itself.
const SITE_WANTS_MAX: usize = 256;
