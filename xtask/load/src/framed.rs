//! A minimal protocol for puts and gets over TCP, for servers that have no client protocol of their own.
//!
//! A frame is a tag, the lengths of a key and of a body, the key and the body. A socket carries one request at a time.

use std::net::SocketAddr;
use std::sync::Arc;

use anyhow::{Context, Result, bail, ensure};
use blockraft_blocks::{Block, Multihash};
use bytes::{Buf, Bytes};
use parking_lot::Mutex;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};

/// The blocks that a server offers.
pub trait Service: Send + Sync + 'static {
    /// Verifies a block, and returns once it is durable.
    fn put(&self, multihash: Multihash, bytes: Bytes) -> impl Future<Output = Result<()>> + Send;

    /// Reads a block; `None` if absent.
    fn get(&self, multihash: Multihash) -> impl Future<Output = Result<Option<Bytes>>> + Send;
}

/// Serves each connection in a task of its own.
///
/// # Errors
/// The listener failed.
pub async fn serve(listener: TcpListener, service: Arc<impl Service>) -> Result<()> {
    loop {
        let socket = Socket::new(listener.accept().await?.0)?;
        // If the connection breaks, the client reports the failed request.
        tokio::spawn(respond(socket, Arc::clone(&service)));
    }
}

async fn respond(mut socket: Socket, service: Arc<impl Service>) -> Result<()> {
    while let Some((tag, key, body)) = socket.receive().await? {
        let multihash = Multihash::from_bytes(&key)?;
        let result = match tag {
            PUT => service.put(multihash, body).await.map(|()| Some(Bytes::new())),
            GET => service.get(multihash).await,
            _ => bail!("unknown request {tag}"),
        };
        let (tag, body) = match result {
            Ok(Some(body)) => (DONE, body),
            Ok(None) => (ABSENT, Bytes::new()),
            Err(error) => (FAILED, format!("{error:#}").into()),
        };
        socket.send(tag, &[], body).await?;
    }
    Ok(())
}

/// A client of one server. All clones share its sockets, of which it opens one for each concurrent request.
#[derive(Clone, Debug)]
pub struct Framed {
    address: SocketAddr,
    idle: Arc<Mutex<Vec<Socket>>>,
}

impl Framed {
    /// Connects to the server at `address`.
    ///
    /// # Errors
    /// No server listens there.
    pub async fn connect(address: SocketAddr) -> Result<Self> {
        let socket = Socket::connect(address).await?;
        Ok(Self { address, idle: Arc::new(Mutex::new(vec![socket])) })
    }

    /// Stores a block, and returns once it is durable.
    ///
    /// # Errors
    /// The server refused, or the response was lost.
    pub async fn put(&self, block: &Block) -> Result<()> {
        self.call(PUT, block.multihash(), block.bytes().clone()).await.map(drop)
    }

    /// The unverified bytes of a block; `None` if absent.
    ///
    /// # Errors
    /// The server refused, or the response was lost.
    pub async fn get(&self, multihash: &Multihash) -> Result<Option<Bytes>> {
        self.call(GET, multihash, Bytes::new()).await
    }

    async fn call(&self, tag: u8, multihash: &Multihash, body: Bytes) -> Result<Option<Bytes>> {
        let idle = self.idle.lock().pop();
        let mut socket = match idle {
            Some(socket) => socket,
            None => Socket::connect(self.address).await?,
        };
        socket.send(tag, multihash.as_bytes(), body).await?;
        let (tag, _, body) = socket.receive().await?.context("the server closed the connection")?;
        self.idle.lock().push(socket);
        match tag {
            DONE => Ok(Some(body)),
            ABSENT => Ok(None),
            _ => bail!("{} refused: {}", self.address, String::from_utf8_lossy(&body)),
        }
    }
}

#[derive(Debug)]
struct Socket(BufReader<TcpStream>);

impl Socket {
    async fn connect(address: SocketAddr) -> Result<Self> {
        Self::new(TcpStream::connect(address).await.with_context(|| format!("can't connect to {address}"))?)
    }

    fn new(stream: TcpStream) -> Result<Self> {
        stream.set_nodelay(true)?;
        Ok(Self(BufReader::new(stream)))
    }

    async fn send(&mut self, tag: u8, key: &[u8], body: Bytes) -> Result<()> {
        let body_bytes = u32::try_from(body.len())?.to_be_bytes();
        let head = [[tag, u8::try_from(key.len())?].as_slice(), &body_bytes, key].concat();
        Ok(self.0.get_mut().write_all_buf(&mut Buf::chain(head.as_slice(), body)).await?)
    }

    /// The tag, the key and the body of the next frame; `None` at the end of the stream.
    async fn receive(&mut self) -> Result<Option<(u8, Bytes, Bytes)>> {
        if self.0.fill_buf().await?.is_empty() {
            return Ok(None);
        }
        let tag = self.0.read_u8().await?;
        let key_bytes = self.0.read_u8().await?;
        let body_bytes = self.0.read_u32().await?;
        ensure!(body_bytes <= BODY_BYTES_MAX, "a frame of {body_bytes} bytes is too long");
        Ok(Some((tag, self.read(key_bytes.into()).await?, self.read(body_bytes as usize).await?)))
    }

    /// Reads into uninitialised memory, so that the protocol adds no zeroing to the measured CPU time.
    async fn read(&mut self, length: usize) -> Result<Bytes> {
        let mut bytes = Vec::with_capacity(length);
        let mut rest = AsyncReadExt::take(&mut self.0, length as u64);
        while bytes.len() < length {
            ensure!(rest.read_buf(&mut bytes).await? > 0, "a frame is incomplete");
        }
        Ok(bytes.into())
    }
}

const PUT: u8 = 1;
const GET: u8 = 2;
const DONE: u8 = 3;
const ABSENT: u8 = 4;
const FAILED: u8 = 5;

const BODY_BYTES_MAX: u32 = 8 << 20;

#[cfg(test)]
pub(crate) mod tests {
    use std::collections::BTreeMap;

    use blockraft_blocks::HashCode;
    use futures::future::try_join_all;

    use super::{Arc, Block, Bytes, Framed, Multihash, Mutex, Result, Service, TcpListener, ensure, serve};

    #[derive(Default)]
    struct Map(Mutex<BTreeMap<Multihash, Bytes>>);

    impl Service for Map {
        async fn put(&self, multihash: Multihash, bytes: Bytes) -> Result<()> {
            ensure!(bytes != "refused", "the disk is full");
            self.0.lock().insert(multihash, bytes);
            Ok(())
        }

        async fn get(&self, multihash: Multihash) -> Result<Option<Bytes>> {
            Ok(self.0.lock().get(&multihash).cloned())
        }
    }

    /// Starts a server that keeps blocks in memory, and connects to it.
    pub(crate) async fn client_of_new_server() -> Framed {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let client = Framed::connect(listener.local_addr().unwrap()).await.unwrap();
        tokio::spawn(serve(listener, Arc::new(Map::default())));
        client
    }

    #[tokio::test]
    async fn concurrent_puts_are_stored_and_a_refusal_is_an_error() {
        let client = client_of_new_server().await;
        let refused = Block::hash(HashCode::Sha2_256, "refused");
        assert!(client.put(&refused).await.unwrap_err().to_string().ends_with("the disk is full"));
        assert_eq!(client.get(refused.multihash()).await.unwrap(), None);

        let blocks = [0, 1, 4 << 10, 256 << 10].map(|length| Block::hash(HashCode::Sha2_256, vec![7; length]));
        try_join_all(blocks.iter().map(|block| client.put(block))).await.unwrap();
        for block in &blocks {
            assert_eq!(client.get(block.multihash()).await.unwrap().as_ref(), Some(block.bytes()));
        }
    }
}
