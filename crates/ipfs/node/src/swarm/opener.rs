//! The trait through which a server starts a swarm without depending on its implementation.

use core::fmt::Debug;
use std::sync::Arc;

use async_trait::async_trait;

use crate::node::Node;
use crate::swarm::config::SwarmConfig;
use crate::swarm::traits::{Swarm, SwarmError};

/// Starts a [`Swarm`] from its settings.
#[async_trait]
pub trait SwarmOpener: Debug + Send + Sync + 'static {
    /// Validates the settings, without touching any file or socket.
    ///
    /// # Errors
    /// A setting is invalid, or requires another one that isn't set.
    fn check(&self, config: &SwarmConfig) -> Result<(), SwarmError>;

    /// Starts the swarm on the current runtime, and [attaches](Node::attach_swarm) it to the node.
    ///
    /// The swarm ends with the node, or when the returned value is dropped.
    async fn open(&self, node: Node, config: SwarmConfig) -> Result<Arc<dyn Swarm>, SwarmError>;
}
