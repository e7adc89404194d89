//! The baseline for a replicated put: a cluster without consensus.
//!
//! A pipe has the client, the network and the disks of a cluster. The receiver of a client's block queues the block
//! for the other receivers, hashes it like a node, and appends it to a segment store. The others verify the checksum of
//! the copy and append it too. The put is answered once a majority has synced the block. Without an order, a log and a
//! catalog, the state after a restart has none of a cluster's guarantees. The difference to a cluster's speed is the
//! cost of those guarantees. Gets and puts by name are answered from the store of the asked receiver.

use std::future::pending;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};
use std::thread;

use anyhow::{Context, Result, anyhow};
use blockraft_blocks::VouchedBlock;
use blockraft_client::{ClientConfig, Member};
use blockraft_node::Verifier;
use blockraft_transport::PeerAddress;
use blockraft_transport_quic::{Authority, ClientConnection, ClientRequest, Credentials, QuicTransport, Subject};
use blockraft_types::{ClusterId, LogIndex, NodeId, Position, SessionId};
use blockraft_wire::client::{
    Answer, Found, GiveUpReason, Operation, PutOutcome, Refusal, Request, Response, UnverifiedBlock,
};
use bytes::{Buf, BufMut, Bytes, BytesMut};
use tokio::runtime;
use tokio::sync::{Semaphore, oneshot};
use tokio::task::JoinSet;

use crate::disks::{Disks, Storage};
use crate::floors;

/// All receivers, each with its own thread and runtime in this process, as separate nodes would have; dropping the pipe
/// ends them.
#[derive(Debug)]
pub struct Pipe {
    receivers: Vec<Running>,
}

/// A running receiver.
#[derive(Debug)]
struct Running {
    #[cfg_attr(not(test), expect(dead_code, reason = "tests look at what was stored"))]
    disks: Disks,
    /// The receiver's thread ends when the sender is dropped.
    _stop: oneshot::Sender<()>,
    _thread: Joined,
}

/// Waits for a thread when dropped: RocksDB aborts a process that ends while a thread closes a database.
#[derive(Debug)]
struct Joined(Option<thread::JoinHandle<()>>);

impl Drop for Joined {
    fn drop(&mut self) {
        drop(self.0.take().map(thread::JoinHandle::join));
    }
}

#[derive(Debug)]
struct Receiver {
    /// Held because dropping the transport closes the listener.
    _transport: QuicTransport,
    disks: Disks,
    verifier: Verifier,
    /// Connections to the other receivers, set before any client knows this one.
    others: OnceLock<Vec<Arc<ClientConnection>>>,
    /// Permits for answered puts with a pending copy. Without a free permit, further answers wait.
    late: Semaphore,
}

/// The identity of a receiver, and its storage.
#[derive(Clone)]
struct Ground {
    cluster: ClusterId,
    authority: Arc<Authority>,
    copier: Credentials,
    node: NodeId,
    folder: PathBuf,
    storage: Storage,
}

impl Pipe {
    /// Opens `count` receivers on loopback with stores in `folder`, and writes a client folder for them, like
    /// `blockraft init`.
    ///
    /// The receivers serve from then on.
    ///
    /// # Errors
    /// The folder can't be written to, or loopback can't be used.
    pub async fn open(folder: &Path, count: u64) -> Result<Self> {
        Self::open_with(folder, count, Storage::default()).await
    }

    /// Like [`open`](Self::open), with the given way of storing blocks.
    ///
    /// # Errors
    /// As for [`open`](Self::open).
    pub async fn open_with(folder: &Path, count: u64, storage: Storage) -> Result<Self> {
        let cluster = ClusterId::from_bytes([8; 16]);
        let authority = Arc::new(Authority::generate(cluster)?);
        let credentials =
            |name: &str| Ok::<_, anyhow::Error>(authority.issue(&Subject::Client { cluster, name: name.parse()? })?);
        let copier = credentials(COPIER)?;
        let (mut members, mut begun) = (Vec::new(), Vec::new());
        for node in (1..=count).map(NodeId) {
            let folder = folder.join(format!("node-{node}"));
            let (authority, copier) = (Arc::clone(&authority), copier.clone());
            let ground = Ground { cluster, authority, copier, node, folder, storage };
            let (bound, address) = oneshot::channel();
            let (others, told) = oneshot::channel();
            let (ready, disks) = oneshot::channel();
            let (stop, stopped) = oneshot::channel::<()>();
            let runtime = runtime::Builder::new_current_thread().enable_all().build()?;
            let thread = thread::Builder::new().name(format!("receiver-{node}")).spawn(move || {
                runtime.block_on(async {
                    // Fails only if the caller of `open_with` is gone.
                    let _ = ready.send(receive(ground, bound, told).await);
                    let _ = stopped.await;
                });
            })?;
            // A receiver that sends no address has failed, and sends the error in place of its disks.
            let Ok(address) = address.await else { return Err(disks.await?.err().context("a receiver ended")?) };
            members.push(Member { node, address });
            begun.push((others, disks, stop, thread));
        }
        let mut receivers = Vec::new();
        let mut opening = Vec::new();
        for (others, disks, stop, thread) in begun {
            // If the receiver is gone, its error is reported below.
            let _ = others.send(members.clone());
            opening.push((disks, stop, thread));
        }
        for (disks, stop, thread) in opening {
            receivers.push(Running { disks: disks.await??, _stop: stop, _thread: Joined(Some(thread)) });
        }
        ClientConfig::new(cluster, members, credentials("load")?).save(&folder.join("client"))?;
        Ok(Self { receivers })
    }

    /// Keeps the receivers running; never returns.
    pub async fn serve(self) {
        let _receivers = self.receivers;
        pending::<()>().await;
    }
}

/// Starts a receiver, sends its address, and connects to the others once their addresses arrive.
async fn receive(
    ground: Ground,
    bound: oneshot::Sender<PeerAddress>,
    members: oneshot::Receiver<Vec<Member>>,
) -> Result<Disks> {
    let Ground { cluster, authority, copier, node, folder, storage } = ground;
    let (transport, listener) = floors::bind(&authority, cluster, node)?;
    let disks = Disks::open(&folder, storage)?;
    // Fails only if the caller of `open_with` is gone.
    let _ = bound.send(transport.local_address().into());
    let (verifier, late) = (Verifier::new(), Semaphore::new(LATE_MAX));
    let receiver =
        Arc::new(Receiver { _transport: transport, disks: disks.clone(), verifier, others: OnceLock::new(), late });
    let serving = Arc::clone(&receiver);
    tokio::spawn(async move {
        while let Some(request) = listener.accept().await {
            let receiver = Arc::clone(&serving);
            tokio::spawn(async move { receiver.answer(request).await });
        }
    });
    let mut others = Vec::new();
    for other in members.await?.iter().filter(|other| other.node != node) {
        others.push(Arc::new(ClientConnection::connect(&other.address, &copier, cluster).await?));
    }
    receiver.others.set(others).map_err(|_| anyhow!("the others are told once"))?;
    Ok(disks)
}

impl Receiver {
    /// Failed requests get no answer, and the client counts them as failed.
    async fn answer(&self, ClientRequest { client, header, body, responder }: ClientRequest) {
        if client.as_str() == COPIER {
            if let Some(blocks) = read_copy(header, body)
                && self.disks.put(blocks).await.is_ok()
            {
                // If the sender of the copy is gone, no answer is needed.
                let _gone = responder.respond(Bytes::new(), Bytes::new()).await;
            }
            return;
        }
        let Ok(request) = Request::decode_parts(header.clone(), body.clone()) else { return };
        let mut copies = JoinSet::new();
        let response = match request.operation {
            Operation::OpenSession => {
                answered(Answer::SessionOpened { session: SessionId { opened: LogIndex(1), number: 0 } })
            }
            Operation::Put { blocks } if blocks.first().is_some_and(UnverifiedBlock::is_name) => {
                self.put_names(&blocks).await
            }
            Operation::Put { blocks } | Operation::PutInSession { blocks, .. } => {
                let outcomes = self.outcomes(&blocks).await;
                let header = copy_header(&header, &blocks);
                for other in self.others.get().into_iter().flatten() {
                    let (other, header, body) = (Arc::clone(other), header.clone(), body.clone());
                    copies.spawn(async move { other.request(header, body).await.map(drop).map_err(Into::into) });
                }
                let Some(blocks) = verify(&self.verifier, blocks).await else { return };
                let disks = self.disks.clone();
                copies.spawn(async move { disks.put(blocks).await });
                if !is_on_majority(&mut copies).await {
                    return;
                }
                answered(Answer::Put { outcomes })
            }
            Operation::Get { multihashes, .. } => {
                let mut blocks = Vec::new();
                for multihash in multihashes {
                    let Ok(found) = self.disks.get(multihash).await else { return };
                    blocks.push(found.map_or(Found::Absent, Found::Present));
                }
                answered(Answer::Get { blocks })
            }
            Operation::Stat { .. }
            | Operation::Delete { .. }
            | Operation::DeleteInSession { .. }
            | Operation::List { .. }
            | Operation::Status
            | Operation::ChangeMembers(_) => Response::Refused(Refusal::GiveUp { reason: GiveUpReason::Malformed }),
        };
        let Ok((header, body)) = response.encode().map(|frame| frame.into_parts()) else { return };
        let _late = if copies.is_empty() { None } else { self.late.acquire().await.ok() };
        // If the client is gone, no answer is needed.
        let _gone = responder.respond(header, body).await;
        while copies.join_next().await.is_some() {}
    }

    /// Reads and checks the copies like a node, but takes no read index.
    async fn put_names(&self, blocks: &[UnverifiedBlock]) -> Response {
        for (number, block) in (0..).zip(blocks) {
            if !self.disks.is_intact(block.multihash).await {
                return Response::Refused(Refusal::GiveUp { reason: GiveUpReason::HashMismatch { number } });
            }
        }
        answered(Answer::Put { outcomes: vec![PutOutcome::AlreadyPresent; blocks.len()] })
    }

    /// Reports a large duplicate, so that the client goes on by name. Small blocks always count as new: their look-ups
    /// would slow the baseline down.
    async fn outcomes(&self, blocks: &[UnverifiedBlock]) -> Vec<PutOutcome> {
        match blocks {
            [block] if LARGE_BYTES_MIN <= block.bytes.len() && self.disks.is_intact(block.multihash).await => {
                vec![PutOutcome::AlreadyPresent]
            }
            blocks => vec![PutOutcome::Created; blocks.len()],
        }
    }
}

/// Waits until more than half of the copies are durable; returns false if too many copies fail.
async fn is_on_majority(copies: &mut JoinSet<Result<()>>) -> bool {
    let wanted = copies.len() / 2 + 1;
    let mut durable = 0;
    while durable < wanted {
        match copies.join_next().await {
            Some(Ok(Ok(()))) => durable += 1,
            Some(_failed) => {}
            None => return false,
        }
    }
    true
}

/// Hashes the blocks of a client; returns `None` if a block doesn't match its multihash.
async fn verify(verifier: &Verifier, blocks: Vec<UnverifiedBlock>) -> Option<Vec<VouchedBlock>> {
    let said = blocks.into_iter().map(|UnverifiedBlock { multihash, bytes }| (multihash, bytes)).collect();
    let verified = verifier.verify(said).await?;
    verified.into_iter().map(|block| block.ok().map(Into::into)).collect()
}

/// The header of a copy for the other receivers: the number of blocks, a checksum per block, and the client's header.
fn copy_header(header: &Bytes, blocks: &[UnverifiedBlock]) -> Bytes {
    let mut copy = BytesMut::with_capacity(4 * (blocks.len() + 1) + header.len());
    copy.put_u32_le(u32::try_from(blocks.len()).unwrap_or(u32::MAX));
    for block in blocks {
        copy.put_u32_le(crc_fast::crc32_iscsi(&block.bytes));
    }
    copy.extend_from_slice(header);
    copy.freeze()
}

/// The blocks of a copy with their checksums, or `None` if any byte was changed on the way.
fn read_copy(mut header: Bytes, body: Bytes) -> Option<Vec<VouchedBlock>> {
    let count = header.try_get_u32_le().ok()?;
    let checksums: Vec<u32> = (0..count).map_while(|_| header.try_get_u32_le().ok()).collect();
    let (Operation::Put { blocks } | Operation::PutInSession { blocks, .. }) =
        Request::decode_parts(header, body).ok()?.operation
    else {
        return None;
    };
    let copied = blocks.into_iter().zip(checksums);
    copied.map(|(block, checksum)| VouchedBlock::receive(block.multihash, block.bytes, checksum).ok()).collect()
}

fn answered(answer: Answer) -> Response {
    Response::Answered { position: Position::default(), answer }
}

/// The client name of receivers; blocks from this client are not forwarded.
const COPIER: &str = "copier";

/// The shortest block that is looked up before its put. For so many bytes, the look-up costs little.
const LARGE_BYTES_MIN: usize = 256 << 10;

/// How many answered puts of a receiver may have pending copies.
const LATE_MAX: usize = 64;

#[cfg(test)]
mod tests;
