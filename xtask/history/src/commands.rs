//! The commands that `blockraft-history` and `blockraft-load` share.

use std::path::PathBuf;

use anyhow::Result;
use clap::{Args, Parser};

use crate::report::Event;
use crate::store::{CompareOptions, StoreOptions};
use crate::verify::VerifyOptions;
use crate::{checker, history, recorded_client, status, store, verify};

/// Drive a blockraft cluster, record its responses, and check them.
#[derive(Debug, Parser)]
#[expect(missing_docs, reason = "the fields are command-line options")]
pub enum HistoryCommand {
    /// Read every block of a history from every node
    Verify {
        #[command(flatten)]
        cluster: Cluster,
        #[arg(long)]
        history: PathBuf,
        /// Ask only these nodes
        #[arg(long = "node")]
        nodes: Vec<u64>,
    },
    /// Check a history
    Check {
        #[arg(long)]
        history: PathBuf,
    },
    /// Store a tree of files
    Store {
        #[command(flatten)]
        cluster: Cluster,
        #[command(flatten)]
        tree: TreeArguments,
        #[arg(long, default_value_t = 8)]
        clients: u32,
        #[arg(long)]
        history: PathBuf,
    },
    /// Read a stored tree of files from one node and compare
    Compare {
        #[command(flatten)]
        cluster: Cluster,
        #[command(flatten)]
        tree: TreeArguments,
        #[arg(long)]
        node: u64,
    },
    /// Show the status of every node
    Status {
        #[command(flatten)]
        cluster: Cluster,
    },
}

/// The cluster to connect to.
#[derive(Debug, Args)]
pub struct Cluster {
    /// The directory that `blockraft init` created
    #[arg(long = "cluster", value_name = "DIR")]
    pub dir: PathBuf,
}

/// The files to store or compare.
#[derive(Debug, Args)]
pub struct TreeArguments {
    /// The directory with the files
    #[arg(long, value_name = "DIR")]
    tree: PathBuf,
    /// Files that would raise the total size above this many bytes are left out
    #[arg(long, default_value_t = 128 << 20)]
    bytes_max: u64,
}

impl HistoryCommand {
    /// Runs the command, which prints JSON lines.
    ///
    /// # Errors
    /// The cluster, the files or the history can't be used.
    pub async fn run(self) -> Result<()> {
        match self {
            Self::Verify { cluster, history, nodes } => {
                let config = recorded_client::with_present_members(recorded_client::load(&cluster.dir)?).await?;
                verify::run(config, VerifyOptions { history, nodes }).await
            }
            Self::Check { history } => {
                Event::Checked(checker::check(&history::read(&history)?)).tell();
                Ok(())
            }
            Self::Store { cluster, tree: TreeArguments { tree, bytes_max }, clients, history } => {
                let options = StoreOptions { tree, bytes_max, clients, history };
                store::store(recorded_client::load(&cluster.dir)?, options).await
            }
            Self::Compare { cluster, tree: TreeArguments { tree, bytes_max }, node } => {
                store::compare(recorded_client::load(&cluster.dir)?, CompareOptions { tree, bytes_max, node }).await
            }
            Self::Status { cluster } => status::run(recorded_client::load(&cluster.dir)?).await,
        }
    }
}
