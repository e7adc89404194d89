//! Reports the status of every node, for callers that start and stop nodes.

use anyhow::Result;
use blockraft_client::{Client, ClientConfig};
use std::time::Duration;

use crate::report::Event;

/// Asks every node once, and reports the response, or that the node didn't respond.
///
/// Included are the configured nodes and all members that they name.
///
/// # Errors
/// The client's configuration can't be used. Nodes that don't respond are no error.
pub async fn run(mut config: ClientConfig) -> Result<()> {
    config.options.connect_time_max = TIMEOUT;
    let configured = config.members.clone();
    let asked = match Client::connect(config).await {
        Ok(client) => {
            let responses = client.status_all().await;
            // A node that stops next would wait for this client.
            client.close().await;
            responses.into_iter().map(|(member, said)| (member.node, said.ok())).collect()
        }
        Err(_) => configured.into_iter().map(|member| (member.node, None)).collect::<Vec<_>>(),
    };
    for (node, status) in asked {
        let group = status.and_then(|status| status.groups.into_iter().next());
        let event = match group {
            Some(group) => Event::Node {
                node: node.0,
                role: Some(group.role.to_string()),
                term: group.term.0,
                leader: group.leader.map(|leader| leader.0),
                applied: group.last_applied.index.0,
                blocks: group.blocks,
            },
            None => Event::Node { node: node.0, role: None, term: 0, leader: None, applied: 0, blocks: 0 },
        };
        event.tell();
    }
    Ok(())
}

/// The time limit for connecting to a node.
const TIMEOUT: Duration = Duration::from_millis(1_500);
