//! A single node in memory with the RPC, for trying clients: `cargo run -p blockraft-http --example single_node`.
//!
//! The first argument is the release that the node reports, and the second the address.

use std::error::Error;
use std::io::Write;
use std::sync::Arc;

use blockraft_blocks::MemoryStore;
use blockraft_catalog::MemoryTable;
use blockraft_http::{HttpConfig, Server};
use blockraft_log::MemoryDisk;
use blockraft_node::{Identity, NodeConfig, Parts};
use blockraft_transport::{Network, Peer};
use blockraft_types::{BootNonce, ClusterId, Incarnation, Membership, NodeId};

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let mut arguments = std::env::args().skip(1);
    let mut config = HttpConfig::new(arguments.next().unwrap_or_else(|| "0.7.0".to_owned()));
    config.api = Some(arguments.next().unwrap_or_else(|| "127.0.0.1:0".to_owned()).parse()?);

    let node = NodeId(1);
    let incarnation = Incarnation::from_bytes([1; 16]);
    let boot = BootNonce(1);
    let identity = Identity { cluster: ClusterId::from_bytes([1; 16]), node, incarnation, boot };
    let parts = Parts {
        log: Box::new(MemoryDisk::new().open()),
        transport: Arc::new(Network::new().endpoint(Peer { node, incarnation, boot })),
        blocks: Arc::new(MemoryStore::new()),
        table: Arc::new(MemoryTable::new()),
    };
    let genesis = Membership::of_voters([(node, incarnation)]);
    let node = blockraft_node::start(NodeConfig::new(identity, genesis), parts).await?;
    let server = Server::bind(node, config).await?;
    let address = server.api_address().ok_or("the address is gone")?;
    writeln!(std::io::stdout(), "http://{address}")?;
    server.run().await;
    Ok(())
}
