//! Uploads, downloads and deletes entries at one member.

use std::sync::Arc;
use std::time::Duration;

use blockraft_raft::{ErrorKind, RaftNode};
use blockraft_raft_blocks::{BlockError, BlocksWithState, Bytes, CidStore, State, StateNode, cid_of};
use data_encoding::HEXLOWER;
use futures::stream::{self, Stream, StreamExt};
use ring::digest::{Context, SHA256};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot};
use tokio::time::{Instant, sleep, timeout};

use crate::command::{Command, Reply};
use crate::error::Error;
use crate::logic::Logic;
use crate::records::{self, LeaseId, Object, ObjectId, name_key, object_key};

/// The cache, as one member serves it.
#[derive(Debug)]
pub struct Cache<S: CidStore> {
    /// The member.
    pub node: RaftNode<BlocksWithState<Logic, S>>,
    transfers: Arc<Semaphore>,
}

impl<S: CidStore> Cache<S> {
    /// Serves the cache at `node`.
    pub fn new(node: RaftNode<BlocksWithState<Logic, S>>) -> Arc<Self> {
        Arc::new(Self { node, transfers: Arc::new(Semaphore::new(TRANSFERS_MAX)) })
    }

    /// Stores `body`, which must have `size` bytes. A name `cas/HASH` must have the body's SHA-256 hash.
    pub async fn put<E>(
        self: &Arc<Self>,
        name: &str,
        size: u64,
        body: impl Stream<Item = Result<Bytes, E>> + Unpin,
    ) -> Result<(), Error> {
        let transfer = self.start_transfer().await;
        let object = match self.execute(Command::Begin { lease: transfer.lease, name: name.into(), size }, None).await?
        {
            Reply::Leased(object) => object,
            Reply::TooLarge => return Err(Error::TooLarge(size)),
            Reply::Full | Reply::Again | Reply::Done | Reply::NotFound | Reply::Invalid => return Err(Error::Full),
        };
        let mut hash = Context::new(&SHA256);
        let mut body = body.fuse();
        let mut rest = Bytes::new();
        for index in 0.. {
            let Some(chunk) = next_chunk(&mut body, &mut rest).await? else { break };
            hash.update(&chunk);
            self.continue_upload(Command::Append { object, index }, Some(chunk)).await?;
        }
        let hash = HEXLOWER.encode(hash.finish().as_ref());
        if name.strip_prefix("cas/").is_some_and(|expected| expected != hash) {
            return Err(Error::WrongHash(hash));
        }
        self.continue_upload(Command::Commit { object }, None).await
    }

    async fn continue_upload(&self, command: Command, chunk: Option<Bytes>) -> Result<(), Error> {
        match self.execute(command, chunk).await? {
            Reply::Done => Ok(()),
            Reply::Invalid => Err(Error::BadBody),
            Reply::NotFound | Reply::Leased(_) | Reply::Again | Reply::Full | Reply::TooLarge => Err(Error::Expired),
        }
    }

    /// Returns an entry's size and its chunks. They stay readable even if the entry is deleted or replaced meanwhile.
    pub async fn get(
        self: &Arc<Self>,
        name: &str,
    ) -> Result<(u64, impl Stream<Item = Result<Bytes, Error>> + use<S>), Error> {
        // A miss writes nothing to the log.
        self.find(name).await?;
        let transfer = self.start_transfer().await;
        let open = Command::Open { lease: transfer.lease, name: name.into() };
        let Reply::Leased(id) = self.execute(open, None).await? else { return Err(Error::NotFound) };
        let object: Object =
            self.read(move |state| records::get(state, object_key(id))).await?.ok_or(Error::Expired)?;

        // The server doesn't poll the stream of a stalled client, so only a task can give up on that client.
        let (sender, mut receiver) = mpsc::channel(1);
        let cache = Arc::clone(self);
        tokio::spawn(async move {
            let _transfer = transfer;
            for index in 0..object.chunks {
                let Ok(Ok(slot)) = timeout(CLIENT_TIMEOUT, sender.reserve()).await else { break };
                slot.send(cache.read_chunk(id, index).await);
            }
        });
        let chunks = stream::poll_fn(move |context| receiver.poll_recv(context));
        Ok((object.size, chunks.chain(stream::repeat_with(|| Err(Error::Stalled))).take(object.chunks as usize)))
    }

    async fn read_chunk(&self, id: ObjectId, index: u64) -> Result<Bytes, Error> {
        let block =
            self.node.read_blocking(move |app| Some(app.blocks().get(&records::chunk(&app.state(), id, index)?)));
        block.await?.ok_or(Error::Expired)?.await.map_err(BlockError::from)?.ok_or(Error::Expired)
    }

    /// Deletes an entry.
    pub async fn delete(&self, name: &str) -> Result<(), Error> {
        let (object, _) = self.find(name).await?;
        self.execute(Command::Delete { object }, None).await.map(drop)
    }

    /// Looks an entry up. That doesn't count as a use.
    pub async fn find(&self, name: &str) -> Result<(ObjectId, Object), Error> {
        let key = name_key(name);
        let found = self.read(move |state| {
            let id = records::get(state, key)?;
            Some((id, records::get(state, object_key(id))?))
        });
        found.await?.ok_or(Error::NotFound)
    }

    /// Reads the state, with all changes that any member has acknowledged.
    pub async fn read<T: Send + 'static>(
        &self,
        read: impl FnOnce(&State<'_>) -> T + Send + 'static,
    ) -> Result<T, Error> {
        Ok(self.node.read_blocking(|app| read(&app.state())).await?)
    }

    /// Executes a command. It repeats the command through a failover, while the cache is full, and until its work is done.
    pub async fn execute(&self, command: Command, chunk: Option<Bytes>) -> Result<Reply, Error> {
        let block = chunk.map(|bytes| (cid_of(RAW_CODEC, &bytes), bytes));
        let deadline = Instant::now() + RETRY_TIMEOUT;
        loop {
            let result = self.node.execute_with(command.clone(), block.clone()).await;
            let is_temporary = match &result {
                Ok(Reply::Again) => continue,
                Ok(reply) => *reply == Reply::Full,
                Err(BlockError::Raft(error)) => matches!(error.kind(), ErrorKind::Unavailable | ErrorKind::Unknown),
                Err(_) => false,
            };
            if !is_temporary || Instant::now() >= deadline {
                return Ok(result?);
            }
            sleep(RETRY_PAUSE).await;
        }
    }

    /// Waits for a free slot, and starts the task that renews and closes the transfer's lease.
    async fn start_transfer(self: &Arc<Self>) -> Transfer {
        let slot = Arc::clone(&self.transfers).acquire_owned().await.expect("the semaphore is never closed");
        let lease = LeaseId(rand::random());
        let (running, ended) = oneshot::channel();
        tokio::spawn(Arc::clone(self).keep_lease(lease, ended, slot));
        Transfer { lease, _running: running }
    }

    async fn keep_lease(
        self: Arc<Self>,
        lease: LeaseId,
        mut ended: oneshot::Receiver<()>,
        _slot: OwnedSemaphorePermit,
    ) {
        while timeout(RENEWAL_INTERVAL, &mut ended).await.is_err() {
            let _transfer_notices_expiry = self.execute(Command::Renew { lease }, None).await;
        }
        let _lease_expires_otherwise = self.execute(Command::Close { lease }, None).await;
    }
}

/// Dropping this closes the lease, so a request may be cancelled at any point.
struct Transfer {
    lease: LeaseId,
    _running: oneshot::Sender<()>,
}

/// Cuts the next chunk from `rest` and `body`. The cuts are at fixed offsets, so that equal objects share their blocks.
async fn next_chunk<E>(
    body: &mut (impl Stream<Item = Result<Bytes, E>> + Unpin),
    rest: &mut Bytes,
) -> Result<Option<Bytes>, Error> {
    let mut chunk = Vec::new();
    loop {
        chunk.extend_from_slice(&rest.split_to(rest.len().min(CHUNK_BYTES - chunk.len())));
        if chunk.len() == CHUNK_BYTES {
            return Ok(Some(chunk.into()));
        }
        match timeout(CLIENT_TIMEOUT, body.next()).await.map_err(|_| Error::Stalled)? {
            Some(bytes) => *rest = bytes.map_err(|_| Error::BadBody)?,
            None => return Ok((!chunk.is_empty()).then(|| chunk.into())),
        }
    }
}

/// The size of every chunk but an object's last.
pub const CHUNK_BYTES: usize = 1 << 20;

/// Each transfer buffers a few chunks, so this limits a member's memory. Further requests wait.
const TRANSFERS_MAX: usize = 32;

const CLIENT_TIMEOUT: Duration = Duration::from_secs(60);
const RENEWAL_INTERVAL: Duration = Duration::from_secs(10);
const RETRY_TIMEOUT: Duration = Duration::from_secs(20);
const RETRY_PAUSE: Duration = Duration::from_millis(100);
const RAW_CODEC: u64 = 0x55;
