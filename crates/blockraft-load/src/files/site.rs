//! A cluster with HTTP servers, whose answers are recorded.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use blockraft_client::{Client, ClientConfig};

use crate::files::history::History;
use crate::files::native;
use crate::files::operation::{Action, Outcome, Phase};
use crate::files::rpc::Rpc;
use crate::files::tree::Tree;

/// The nodes and the history of a run.
#[derive(Clone, Debug, clap::Args)]
pub struct SiteOptions {
    /// The `http_api` of every node, from node 1 on
    #[arg(long = "api", value_name = "ADDRESS", required = true)]
    apis: Vec<SocketAddr>,
    /// Seed of the trees and of all choices
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// The file of the history
    #[arg(long)]
    history: PathBuf,
}

pub(crate) struct Site {
    config: ClientConfig,
    pub(crate) seed: u64,
    pub(crate) rpcs: Vec<Rpc>,
    pub(crate) history: History,
}

impl Site {
    pub(crate) fn open(config: ClientConfig, options: SiteOptions, phase: Phase) -> Result<Self> {
        let SiteOptions { apis, seed, history } = options;
        ensure!(apis.len() == config.members.len(), "give --api once for each of the {} nodes", config.members.len());
        let rpcs = apis.into_iter().zip(1..).map(|(address, node)| Rpc::new(node, address)).collect();
        Ok(Self { config, seed, rpcs, history: History::open(history, phase)? })
    }

    /// A native client that prefers the member at `place`, modulo the number of members.
    pub(crate) async fn connect(&self, place: usize) -> Result<Client> {
        let mut config = self.config.clone();
        config.prefer = config.members.iter().cycle().nth(place).map(|member| member.node);
        (config.options.connect_time_max, config.options.request_time_max) = (PATIENCE, PATIENCE);
        Client::connect(config).await.context("can't connect")
    }

    pub(crate) async fn over_http(&self, rpc: &Rpc, action: &Action) -> Outcome {
        self.history.record(Some(rpc.node), action, rpc.perform(action, &self.tree(action))).await
    }

    pub(crate) async fn natively(&self, client: &Client, action: &Action) -> Outcome {
        self.history.record(None, action, native::perform(client, action, &self.tree(action))).await
    }

    /// Records a count.
    pub(crate) async fn count(&self, action: &Action, count: impl Future<Output = Result<usize>>) -> Outcome {
        let outcome = async { count.await.map_or_else(native::failure, |count| Outcome::Count(count as u64)) };
        self.history.record(None, action, outcome).await
    }

    fn tree(&self, action: &Action) -> Tree {
        Tree::new(self.seed, action.tree().unwrap_or_default())
    }
}

/// Outlasts a series of faults: the import of a client that gives up stays open for ten minutes.
const PATIENCE: Duration = Duration::from_secs(60);
