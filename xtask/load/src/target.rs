//! The target of a load: a cluster, an etcd or a block store, behind the same methods.

use std::net::SocketAddr;

use anyhow::{Context, Result, bail};
use blockraft_blocks::{Block, Multihash};
use blockraft_client::{Client, ClientConfig, Consistency, DeleteOutcome};
use futures::future::try_join_all;

use crate::etcd::Etcd;
use crate::framed::Framed;

/// A system that accepts puts.
#[derive(Clone, Debug)]
pub enum Target {
    /// A server of blockraft's client protocol.
    Cluster(Box<ClientConfig>),
    /// An etcd, with the client addresses of its members.
    Etcd(Vec<SocketAddr>),
    /// A replicated block store, with the addresses where its members serve [`Framed`] clients.
    Members(Vec<SocketAddr>),
    /// Stores without replication that serve [`Framed`] clients. Each put goes to all of them.
    Stores(Vec<SocketAddr>),
}

/// A connection to a member.
#[derive(Clone, Debug)]
pub enum Connection {
    /// To a node.
    Cluster(Client),
    /// To a member of an etcd.
    Etcd(Etcd),
    /// To servers that all receive each put. The first one serves the gets.
    Framed(Vec<Framed>),
}

impl Target {
    /// Opens connection number `number`; connections go to the members in turn.
    ///
    /// # Errors
    /// For a cluster, no member can be reached; otherwise, a chosen server can't be reached.
    pub async fn connect(&self, number: usize) -> Result<Connection> {
        match self {
            Self::Cluster(config) => {
                let prefer = config.members.get(number % config.members.len().max(1)).map(|member| member.node);
                let config = ClientConfig { prefer, ..ClientConfig::clone(config) };
                let client = Client::connect(config).await?;
                // The preference only spreads the connections evenly. Otherwise the client is as users get it.
                client.route_small_writes_to_leader(true);
                Ok(Connection::Cluster(client))
            }
            Self::Etcd(members) => {
                let member = members.get(number % members.len().max(1)).context("an etcd has at least one member")?;
                Ok(Connection::Etcd(Etcd::connect(*member).await?))
            }
            Self::Members(members) => {
                let member = members.get(number % members.len().max(1)).context("no member is named")?;
                Ok(Connection::Framed(vec![Framed::connect(*member).await?]))
            }
            Self::Stores(stores) => {
                let stores = stores.iter().cycle().skip(number).take(stores.len());
                Ok(Connection::Framed(try_join_all(stores.copied().map(Framed::connect)).await?))
            }
        }
    }
}

impl Connection {
    /// Puts a block, and returns once a majority has the block durably.
    ///
    /// # Errors
    /// The put was refused, or the response was lost.
    pub async fn put(&self, block: Block) -> Result<()> {
        match self {
            Self::Cluster(client) => client.put(block).await.map(drop).map_err(Into::into),
            Self::Etcd(etcd) => etcd.put(&block).await,
            Self::Framed(servers) => try_join_all(servers.iter().map(|server| server.put(&block))).await.map(drop),
        }
    }

    /// Gets a block and verifies its bytes; `None` if absent.
    ///
    /// # Errors
    /// The request failed, or the bytes don't match the multihash.
    pub async fn get(&self, multihash: Multihash) -> Result<Option<Block>> {
        match self {
            Self::Cluster(client) => Ok(client.get(multihash, Consistency::default()).await?),
            Self::Etcd(etcd) => {
                let bytes = etcd.get(&multihash).await?;
                bytes.map(|bytes| Block::verify(multihash, bytes).map_err(Into::into)).transpose()
            }
            Self::Framed(servers) => {
                let bytes = servers.first().context("no store is named")?.get(&multihash).await?;
                Ok(bytes.map(|bytes| Block::verify(multihash, bytes)).transpose()?)
            }
        }
    }

    /// Deletes a block, and returns whether the block was present.
    ///
    /// # Errors
    /// The delete was refused, or the response was lost.
    pub async fn delete(&self, multihash: Multihash) -> Result<bool> {
        match self {
            Self::Cluster(client) => Ok(client.delete(multihash).await? == DeleteOutcome::Deleted),
            Self::Etcd(etcd) => etcd.delete(&multihash).await,
            Self::Framed(_) => bail!("the framed protocol has no deletes"),
        }
    }

    /// Closes the connection.
    pub async fn close(self) {
        match self {
            Self::Cluster(client) => client.close().await,
            Self::Etcd(etcd) => drop(etcd),
            Self::Framed(servers) => drop(servers),
        }
    }
}
