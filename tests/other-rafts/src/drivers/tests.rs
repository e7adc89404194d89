use std::time::Duration;

use anyhow::Result;
use bytes::Bytes;

use super::node::Nodes;
use super::openraft::Theirs;
use super::ours::Ours;
use super::{Group, Tally, measure};

/// Acknowledges command 4 without a proposal.
#[derive(Clone)]
struct Forgetful<G>(G);

impl<G: Group> Group for Forgetful<G> {
    async fn start(tallies: [Tally; 3]) -> Result<Self> {
        Ok(Self(G::start(tallies).await?))
    }

    async fn propose(&self, command: Bytes) -> Result<()> {
        if command.first() == Some(&4) { Ok(()) } else { self.0.propose(command).await }
    }

    async fn stop(self) -> Result<()> {
        self.0.stop().await
    }
}

fn run<G: Group>(clients: u64) -> Result<f64> {
    run_batches::<G>(clients, 1)
}

fn run_batches<G: Group>(clients: u64, batch: u64) -> Result<f64> {
    crate::runtime()?.block_on(measure::<G>(clients, batch, Duration::from_millis(100)))
}

#[test]
fn every_command_of_a_batch_is_applied() {
    run_batches::<Nodes>(4, 64).unwrap();
    run_batches::<Theirs>(4, 64).unwrap();
    assert!(run_batches::<Forgetful<Nodes>>(4, 64).is_err());
}

#[test]
fn our_nodes_apply_everything_that_was_acknowledged() {
    run::<Ours>(1).unwrap();
    run::<Ours>(64).unwrap();
    assert!(run::<Forgetful<Ours>>(64).is_err());
}

#[test]
fn raft_nodes_apply_everything_that_was_acknowledged() {
    run::<Nodes>(64).unwrap();
    assert!(run::<Forgetful<Nodes>>(64).is_err());
}

#[test]
fn the_nodes_of_openraft_apply_everything_that_was_acknowledged() {
    run::<Theirs>(1).unwrap();
    run::<Theirs>(64).unwrap();
    assert!(run::<Forgetful<Theirs>>(64).is_err());
}
