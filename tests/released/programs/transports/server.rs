use std::net::SocketAddr;
use std::sync::Arc;

use blockraft_server::transport::{Peer, Transport};
use blockraft_server::{Server, ServerError};

async fn start<T: Transport>(bind: fn(Peer, SocketAddr) -> std::io::Result<Arc<T>>) -> Result<Server, ServerError> {
    Server::builder("node-1").transport(async move |context| Ok(bind(context.peer(), context.address())?)).start().await
}
