//! The node as the host of `blockraft-keeper`.

use core::time::Duration;
use std::sync::{Arc, Weak};

use async_trait::async_trait;
use blockraft_catalog::{GraphCommand, GraphOutcome, Links, PinId, Vertex};
use blockraft_keeper::{Filled, Host, KeeperError, Replica, Rows, lead};
use blockraft_member::consistency::Consistency;
use blockraft_member::write_error::WriteError;
use blockraft_types::Role;
use tokio::sync::Mutex;
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use crate::node::{Node, Shared};
use crate::pins::gradual_pins::PinProgress;
use crate::pins::graph::PinError;
use crate::pins::linking::links_of;
use crate::read::reader::Reader;
use crate::swarm::janitor::Janitor;

/// Runs the chores whenever the node leads, until the node has stopped.
pub(crate) async fn keep_pins(shared: Weak<Shared>) {
    let Some((mut roles, writer)) = shared.upgrade().map(|shared| (shared.driver.roles(), shared.writer.clone()))
    else {
        return;
    };
    let terms = async {
        while roles.wait_for(|status| status.role == Role::Leader).await.is_ok() {
            let Some(host) = shared.upgrade().map(|shared| KeeperHost::of(&shared)) else { return };
            tokio::select! {
                () = lead(Arc::new(host)) => {}
                _ = roles.wait_for(|status| status.role != Role::Leader) => {}
            }
        }
    };
    tokio::select! {
        () = terms => {}
        () = writer.closed() => {}
    }
}

pub(crate) struct KeeperHost {
    /// Weak, since a node stops with its last handle.
    shared: Weak<Shared>,
    reader: Reader,
    janitor: Mutex<Janitor>,
}

impl KeeperHost {
    pub(crate) fn of(shared: &Arc<Shared>) -> Self {
        Self { shared: Arc::downgrade(shared), reader: shared.reader.clone(), janitor: Mutex::new(Janitor::new()) }
    }

    fn node(&self) -> Result<Node, KeeperError> {
        self.shared.upgrade().map(|shared| Node { shared }).ok_or_else(|| KeeperError::new(WriteError::Stopping))
    }
}

#[async_trait]
impl Host for KeeperHost {
    async fn sleep(&self, time: Duration) {
        sleep(time).await;
    }

    async fn commit(&self, command: GraphCommand) -> Result<GraphOutcome, KeeperError> {
        Ok(self.node()?.graph_command(command).await.map_err(KeeperError::new)?.0)
    }

    async fn fill(&self, pin: PinId) -> Result<Filled, KeeperError> {
        match self.node()?.advance_pin(pin, STRETCH).await {
            Ok(PinProgress::Complete { .. }) => Ok(Filled::Complete),
            Ok(PinProgress::GoesOn { .. }) => Ok(Filled::InPart),
            Err(PinError::Incomplete { .. }) => Ok(Filled::Lacks),
            Err(PinError::Gone { .. }) => Ok(Filled::Gone),
            Err(error) if error.is_unfit() => Ok(Filled::Unfit),
            Err(error) => Err(KeeperError::new(error)),
        }
    }

    async fn tidy_fetches(&self) -> bool {
        let Ok(node) = self.node() else { return false };
        self.janitor.lock().await.tidy(&node).await
    }
}

#[async_trait]
impl Replica for KeeperHost {
    fn rows(&self) -> &Rows {
        &self.reader.rows
    }

    fn now(&self) -> Duration {
        Replica::now(&self.reader)
    }

    async fn run_aside(&self, work: Box<dyn FnOnce() + Send>) {
        self.reader.run_aside(work).await;
    }

    async fn read_links(&self, vertex: Vertex) -> Result<Links, KeeperError> {
        self.reader.read_links(vertex).await
    }
}

#[async_trait]
impl Replica for Reader {
    fn rows(&self) -> &Rows {
        &self.rows
    }

    fn now(&self) -> Duration {
        self.collection.begun.elapsed()
    }

    async fn run_aside(&self, work: Box<dyn FnOnce() + Send>) {
        let done = self.read_aside(move |_| {
            work();
            Ok(())
        });
        let _caller_notices = done.await;
    }

    async fn read_links(&self, vertex: Vertex) -> Result<Links, KeeperError> {
        match self.links_in_block(vertex).await {
            Err(error) if error.is_unfit() => Ok(Links::default()),
            links => links.map_err(KeeperError::new),
        }
    }
}

impl Reader {
    /// The links in a block of this replica; none if the block is absent.
    pub(crate) async fn links_in_block(&self, vertex: Vertex) -> Result<Links, PinError> {
        let Some(block) = self.get(vertex.multihash, Consistency::Local).await?.value else {
            return Ok(Links::default());
        };
        spawn_blocking(move || links_of(vertex, block.bytes())).await.map_err(|_| WriteError::Stopping)?
    }
}

/// How long a turn works on a pin, about.
const STRETCH: Duration = Duration::from_secs(1);
