//! The final check of all blocks on every node.
//!
//! Reads every block in a history from every node, and compares the result with the expected final state.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result};
use blockraft_client::ClientConfig;
use blockraft_types::NodeId;
use futures::{StreamExt, stream};
use tokio::time::sleep;

use crate::checker::{FinalState, linearizable};
use crate::clock::Clock;
use crate::history::{self, Consistency, Continuation, HistoryWriter, Key, Observation, Operation};
use crate::material;
use crate::recorded_client::{Reach, RecordedClient};
use crate::report::Event;

/// The options for verifying a cluster.
#[derive(Clone, Debug)]
pub struct VerifyOptions {
    /// The history; the reads of this check are appended, so that the checkers see them too.
    pub history: PathBuf,
    /// The nodes to ask; empty for all.
    pub nodes: Vec<u64>,
}

/// Reads all blocks from each node, one node after the other, and reports the results.
///
/// # Errors
/// The history can't be read or written, or a node can't be reached.
pub async fn run(config: ClientConfig, options: VerifyOptions) -> Result<()> {
    let history = history::read(&options.history)?;
    let Continuation { begins_ns, first_client } = Continuation::of(&history);
    let clock = Clock::continued(begins_ns);
    let ends = ends(&history);
    let writer = HistoryWriter::append(&options.history)?;
    let members = config.members.iter().map(|member| member.node).zip(0..);
    for (node, index) in members.filter(|(node, _)| options.nodes.is_empty() || options.nodes.contains(&node.0)) {
        let first_client = first_client + index * CLIENTS;
        let clients = connect(&config, node, first_client, clock).await?;
        look(node, clients, &ends, &writer).await?;
    }
    tokio::task::spawn_blocking(move || writer.finish()).await?
}

/// The expected final state of each block. A block whose operations no order explains may have any state: the checkers
/// report it.
fn ends(history: &[Operation]) -> BTreeMap<Key, FinalState> {
    let searched = linearizable::search_all(history);
    let named = history.iter().filter_map(|operation| operation.action.key());
    let mut ends: BTreeMap<Key, FinalState> = named.map(|key| (key.clone(), FinalState::Either)).collect();
    ends.extend(searched.ends.into_iter().map(|(key, end)| (key.to_owned(), end)));
    ends
}

async fn connect(config: &ClientConfig, node: NodeId, first_client: u32, clock: Clock) -> Result<Vec<RecordedClient>> {
    let mut clients = Vec::new();
    for number in first_client..first_client + CLIENTS {
        let client = RecordedClient::connect(config.clone(), number, Reach::Only(node), clock).await;
        clients.push(client.with_context(|| format!("node {node} can't be verified"))?);
    }
    Ok(clients)
}

async fn look(
    node: NodeId,
    clients: Vec<RecordedClient>,
    ends: &BTreeMap<Key, FinalState>,
    writer: &HistoryWriter,
) -> Result<()> {
    let mut found = Found::default();
    // A client performs one operation at a time, so each of the n clients reads every n-th block.
    let shares = clients.iter().enumerate().map(|(share, client)| {
        let keys = ends.iter().skip(share).step_by(clients.len());
        stream::iter(keys).then(move |(key, end)| async move { (read(client, key).await, *end) }).boxed_local()
    });
    let mut reads = stream::select_all(shares);
    while let Some((operation, end)) = reads.next().await {
        let Some(operation) = operation else { continue };
        if found.unreadable > UNREADABLE_MAX {
            let seen = found.seen();
            found.unreadable += (ends.len() as u64).saturating_sub(seen);
            break;
        }
        found.count(&operation, end);
        writer.sender().send(operation).await.ok().context("the history can't be written")?;
    }
    drop(reads);
    for client in clients {
        client.client().close().await;
    }
    found.tell(node);
    Ok(())
}

/// Reads a block until a node responds, with a limited number of attempts.
async fn read(client: &RecordedClient, key: &Key) -> Option<Operation> {
    let multihash = material::multihash(key)?;
    let mut operation = client.get(multihash, Consistency::Linearizable).await;
    for _ in 1..READS_MAX {
        if operation.done().is_some() {
            break;
        }
        sleep(READ_PAUSE).await;
        operation = client.get(multihash, Consistency::Linearizable).await;
    }
    Some(operation)
}

/// The counted results of one node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Found {
    present: u64,
    absent: u64,
    either: u64,
    lost: u64,
    resurrected: u64,
    wrong: u64,
    unreadable: u64,
}

impl Found {
    fn count(&mut self, operation: &Operation, end: FinalState) {
        let found = operation.done().map(|(_, effect)| effect);
        let cell = match (found, end) {
            (Some(Observation::Present), FinalState::Present) => &mut self.present,
            (Some(Observation::Absent), FinalState::Absent) => &mut self.absent,
            (Some(Observation::Present | Observation::Absent), FinalState::Either) => &mut self.either,
            (Some(Observation::Absent), FinalState::Present) => &mut self.lost,
            (Some(Observation::Present), FinalState::Absent) => &mut self.resurrected,
            (Some(_), _) => &mut self.wrong,
            (None, _) => &mut self.unreadable,
        };
        *cell += 1;
    }

    /// All counted blocks, readable or not.
    const fn seen(&self) -> u64 {
        let Self { present, absent, either, lost, resurrected, wrong, unreadable } = *self;
        present + absent + either + lost + resurrected + wrong + unreadable
    }

    fn tell(self, node: NodeId) {
        let Self { present, absent, either, lost, resurrected, wrong, unreadable } = self;
        Event::Verified { node: node.0, present, absent, either, lost, resurrected, wrong, unreadable }.tell();
    }
}

/// The number of concurrent clients per node.
const CLIENTS: u32 = 8;

/// After more unreadable blocks than this, the remaining blocks of the node are not read, and count as unreadable.
const UNREADABLE_MAX: u64 = 64;

/// The maximum number of attempts per block.
const READS_MAX: u32 = 4;

const READ_PAUSE: Duration = Duration::from_millis(250);

#[cfg(test)]
mod tests {
    use super::{Found, ends};
    use crate::checker::FinalState;
    use crate::history::story::HistoryBuilder;
    use crate::history::{Consistency, Observation};

    #[test]
    fn loss_resurrection_and_wrong_bytes_are_told_apart() {
        let read = |effect| {
            let mut story = HistoryBuilder::default().get("a", Consistency::Linearizable, effect);
            story.operations.remove(0)
        };
        let mut found = Found::default();
        for end in [FinalState::Present, FinalState::Absent, FinalState::Either] {
            for effect in [Observation::Present, Observation::Absent, Observation::Wrong] {
                found.count(&read(effect), end);
            }
        }
        let expected = Found { present: 1, absent: 1, either: 2, lost: 1, resurrected: 1, wrong: 3, unreadable: 0 };
        assert_eq!(found, expected);
    }

    #[test]
    fn a_block_that_no_order_explains_is_read_all_the_same() {
        let story = HistoryBuilder::default()
            .put("a", Observation::Created)
            .put("a", Observation::Created)
            .put("b", Observation::Created);
        let ends: Vec<(String, FinalState)> = ends(&story.operations).into_iter().collect();
        assert_eq!(ends, [("a".to_owned(), FinalState::Either), ("b".to_owned(), FinalState::Present)]);
    }
}
