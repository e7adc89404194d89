//! Uploads, downloads and deletes entries at one member.

mod results;

use std::sync::Arc;
use std::time::Duration;

use blockraft_raft::{ErrorKind, RaftNode};
use blockraft_raft_blocks::{BlockError, BlocksWithState, Bytes, CidStore, State, StateNode, cid_of};
use futures::stream::{self, Stream, StreamExt};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot};
use tokio::time::{Instant, sleep, timeout};

use crate::body::Chunks;
use crate::command::{Command, Reply};
use crate::error::Error;
use crate::logic::Logic;
use crate::records::{self, LeaseId, Object, ObjectId, cost, object_key, usage};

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
    ///
    /// Space is reserved for each chunk after it has arrived, so announcing a size evicts nothing.
    pub async fn put<E>(
        self: &Arc<Self>,
        name: &str,
        size: u64,
        body: impl Stream<Item = Result<Bytes, E>> + Unpin,
    ) -> Result<(), Error> {
        // The logic sees only the bytes that have arrived. It would notice this after evicting every entry.
        if size > CHUNK_BYTES as u64 && (1..cost(size)).contains(&self.read(usage).await?.limit) {
            return Err(Error::TooLarge(size));
        }
        let transfer = self.start_transfer().await;
        let mut chunks = Chunks::new(name, size, body);
        let mut next = chunks.next().await?;
        let Some((object, reserved)) = self.start_upload(transfer.lease, name, size).await? else {
            // The cache has this blob. Closing the lease counts as a use.
            while chunks.next().await?.is_some() {}
            return Ok(());
        };
        let mut received = 0;
        for index in 0.. {
            let Some(chunk) = next else { break };
            received += chunk.len() as u64;
            if received > reserved {
                expect_done(self.execute(Command::Reserve { object, size: received }, None).await?, size)?;
            }
            expect_done(self.execute(Command::Append { object, index }, Some(chunk)).await?, size)?;
            next = chunks.next().await?;
        }
        expect_done(self.execute(Command::Commit { object }, None).await?, size)
    }

    /// Returns the new object and the bytes that are reserved for it, or `None` if the cache has this blob already.
    async fn start_upload(&self, lease: LeaseId, name: &str, size: u64) -> Result<Option<(ObjectId, u64)>, Error> {
        let begin = |size| self.execute(Command::Begin { lease, name: name.into(), size }, None);
        let mut reserved = size.min(CHUNK_BYTES as u64);
        let reply = match self.execute(Command::Start { lease, name: name.into(), size: reserved }, None).await {
            // The other upload of this blob is slow, and may never finish.
            Ok(Reply::Duplicate) => begin(reserved).await?,
            // During a rolling upgrade, `Reserve` would be refused too.
            Err(error) if error.is_unsupported() => {
                reserved = size;
                begin(reserved).await?
            }
            result => result?,
        };
        if let Reply::Leased(object) = reply {
            return Ok(Some((object, reserved)));
        }
        expect_done(reply, size).map(|()| None)
    }

    /// Returns an entry's size and its chunks. They stay readable even if the entry is deleted or replaced meanwhile.
    ///
    /// A hit on an action result is a use of all that it refers to. If any of that is absent, the result is a miss.
    pub async fn get(
        self: &Arc<Self>,
        name: &str,
    ) -> Result<(u64, impl Stream<Item = Result<Bytes, Error>> + use<S>), Error> {
        // A miss writes nothing to the log.
        let (id, object) = self.find(name).await?;
        if let Some(result) = self.use_result(name, id, &object).await? {
            return Ok((object.size, stream::iter([Ok(result)]).left_stream()));
        }
        let (size, chunks) = self.download(name).await?;
        Ok((size, chunks.right_stream()))
    }

    /// Returns an entry's size. That counts as a use only for an action result, which is checked as in [`get`](Self::get).
    pub async fn size(&self, name: &str) -> Result<u64, Error> {
        let (id, object) = self.find(name).await?;
        self.use_result(name, id, &object).await?;
        Ok(object.size)
    }

    async fn download(
        self: &Arc<Self>,
        name: &str,
    ) -> Result<(u64, impl Stream<Item = Result<Bytes, Error>> + use<S>), Error> {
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
                slot.send(cache.read_chunk(id, index).await.and_then(|chunk| chunk.ok_or(Error::Expired)));
            }
        });
        let chunks = stream::poll_fn(move |context| receiver.poll_recv(context));
        Ok((object.size, chunks.chain(stream::repeat_with(|| Err(Error::Stalled))).take(object.chunks as usize)))
    }

    async fn read_chunk(&self, id: ObjectId, index: u64) -> Result<Option<Bytes>, Error> {
        let block =
            self.node.read_blocking(move |app| Some(app.blocks().get(&records::chunk(&app.state(), id, index)?)));
        let Some(block) = block.await? else { return Ok(None) };
        Ok(block.await.map_err(BlockError::from)?)
    }

    /// Deletes an entry.
    pub async fn delete(&self, name: &str) -> Result<(), Error> {
        let (object, _) = self.find(name).await?;
        self.execute(Command::Delete { object }, None).await.map(drop)
    }

    /// Looks an entry up. That doesn't count as a use.
    pub async fn find(&self, name: &str) -> Result<(ObjectId, Object), Error> {
        let name = name.to_owned();
        self.read(move |state| records::find(state, &name)).await?.ok_or(Error::NotFound)
    }

    /// Reads the state, with all changes that any member has acknowledged.
    pub async fn read<T: Send + 'static>(
        &self,
        read: impl FnOnce(&State<'_>) -> T + Send + 'static,
    ) -> Result<T, Error> {
        Ok(self.node.read_blocking(|app| read(&app.state())).await?)
    }

    /// Executes a command. It repeats the command through a failover, while other transfers are in its way, and until its work is done.
    pub async fn execute(&self, command: Command, chunk: Option<Bytes>) -> Result<Reply, Error> {
        let block = chunk.map(|bytes| (cid_of(RAW_CODEC, &bytes), bytes));
        let deadline = Instant::now() + RETRY_TIMEOUT;
        loop {
            let result = self.node.execute_with(command.clone(), block.clone()).await;
            let is_temporary = match &result {
                Ok(Reply::Again) => continue,
                Ok(reply) => matches!(reply, Reply::Full | Reply::Duplicate),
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
        let slot = self.transfer_slot().await;
        let lease = LeaseId(rand::random());
        let (running, ended) = oneshot::channel();
        tokio::spawn(Arc::clone(self).keep_lease(lease, ended, slot));
        Transfer { lease, _running: running }
    }

    async fn transfer_slot(&self) -> OwnedSemaphorePermit {
        Arc::clone(&self.transfers).acquire_owned().await.expect("the semaphore is never closed")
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

/// Turns a refusal into the error of an upload of `size` bytes.
const fn expect_done(reply: Reply, size: u64) -> Result<(), Error> {
    match reply {
        Reply::Done | Reply::Present | Reply::Leased(_) => Ok(()),
        Reply::Full | Reply::Crowded | Reply::Duplicate | Reply::Again => Err(Error::Full),
        Reply::TooLarge => Err(Error::TooLarge(size)),
        Reply::Invalid => Err(Error::BadBody),
        Reply::NotFound => Err(Error::Expired),
    }
}

/// The size of every chunk but an object's last.
pub const CHUNK_BYTES: usize = 1 << 20;

/// Each transfer buffers a few chunks, so this limits a member's memory. Further requests wait.
const TRANSFERS_MAX: usize = 32;

pub(crate) const CLIENT_TIMEOUT: Duration = Duration::from_secs(60);
const RENEWAL_INTERVAL: Duration = Duration::from_secs(10);
const RETRY_TIMEOUT: Duration = Duration::from_secs(20);
const RETRY_PAUSE: Duration = Duration::from_millis(100);
const RAW_CODEC: u64 = 0x55;
