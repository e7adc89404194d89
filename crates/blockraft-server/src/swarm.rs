//! The node's peer on the IPFS network, on threads of its own.

use std::path::Path;
use std::sync::Arc;

use anyhow::Context;
use blockraft_http::ActiveDenylist;
use blockraft_node::Node;
use blockraft_node::swarm::{Swarm, SwarmErrorKind, SwarmOpener};
use tokio::runtime::Handle;

use crate::data_dir::SWARM_DIR;
use crate::error::{ErrorKind, ResultErrorKindExt, ServerError};
use crate::settings::swarm::SwarmSettings;
use crate::side_threads::BackgroundRuntime;

/// Swarm settings that the `SwarmOpener` has validated.
pub(crate) struct ValidatedSwarmSettings {
    settings: SwarmSettings,
    opener: Arc<dyn SwarmOpener>,
}

/// A running swarm and its threads. This value keeps the swarm alive, since the node has only a weak reference to it.
pub(crate) struct RunningSwarm {
    swarm: Arc<dyn Swarm>,
    threads: BackgroundRuntime,
}

impl ValidatedSwarmSettings {
    /// Validates the settings, without opening a file or a socket.
    pub(crate) fn new(settings: SwarmSettings, opener: Option<Arc<dyn SwarmOpener>>) -> Result<Self, anyhow::Error> {
        let opener = opener.context(NO_OPENER)?;
        opener.check(&settings.config(SWARM_DIR.into()))?;
        Ok(Self { settings, opener })
    }

    /// Opens the swarm of the node in `data_dir`. After an error, no thread or task of the swarm is left.
    pub(crate) async fn open(
        self,
        node: Node,
        data_dir: &Path,
        denylist: ActiveDenylist,
    ) -> Result<RunningSwarm, ServerError> {
        let Self { settings, opener } = self;
        let mut config = settings.config(data_dir.join(SWARM_DIR));
        config.is_denied = Arc::new(move |name| denylist.denies(name));
        let threads = BackgroundRuntime::start("swarm", Handle::current().metrics().num_workers());
        let threads = threads.context("starting the threads for the swarm").or_kind(ErrorKind::Failed)?;
        let (kind, cause) = match threads.handle().spawn(async move { opener.open(node, config).await }).await {
            Ok(Ok(swarm)) => return Ok(RunningSwarm { swarm, threads }),
            Ok(Err(error)) if error.kind == SwarmErrorKind::Invalid => (ErrorKind::Configuration, error.into()),
            Ok(Err(error)) => (ErrorKind::Network, error.into()),
            Err(panic) => (ErrorKind::Failed, anyhow::Error::new(panic)),
        };
        threads.stop().await;
        Err(kind.because(cause.context("joining the IPFS network")))
    }
}

impl RunningSwarm {
    /// Cancels the swarm's tasks, and waits briefly until they have dropped their handles to the node.
    pub(crate) async fn stop(self) {
        let Self { swarm, threads } = self;
        threads.stop().await;
        drop(swarm);
    }
}

const NO_OPENER: &str = "\
the swarm_… settings need the crate blockraft-swarm: call `swarm_opener(Arc::new(blockraft_swarm::Libp2p))` on the server's \
builder, or remove the settings";
