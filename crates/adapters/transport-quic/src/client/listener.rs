//! The node's side of the client lane, which receives requests and sends responses.

use core::fmt;
use core::time::Duration;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use blockraft_transport::limits::{BULK_BODY_BYTES_MAX, BULK_HEADER_BYTES_MAX};
use blockraft_types::ClusterId;
use bytes::Bytes;
use parking_lot::Mutex;
use quinn::{RecvStream, SendStream, WriteError};
use thiserror::Error;
use tokio::sync::{Mutex as AsyncMutex, mpsc};
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout, timeout_at};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tokio_util::task::task_tracker::TaskTrackerToken;

use crate::client::connection::StreamResetCode;
use crate::client::request_budget::{ReadError, RequestBudget, RequestPermit};
use crate::endpoint::{ConnectionPurpose, widen};
use crate::frame::{FramePreamble, read_end};
use crate::limits::QuicLimits;
use crate::peer::handshake;
use crate::refusal::ConnectionCloseReason;
use crate::revoked_keys::RevokedKeys;
use crate::subject::{ClientName, Subject};

/// Receives the requests of all of the node's clients.
///
/// An empty request is only a liveness check, to which the transport responds itself.
#[derive(Debug)]
pub struct ClientListener {
    requests: AsyncMutex<mpsc::Receiver<ClientRequest>>,
    /// Cancelled when the transport closes.
    closed: CancellationToken,
}

/// A client's request.
///
/// Its bytes count against the node's request budget until the responder has responded or is dropped.
#[derive(Debug)]
pub struct ClientRequest {
    /// The client's name in the certificate.
    pub client: ClientName,
    /// The request's header; at most 64 KiB.
    pub header: Bytes,
    /// The request's body; at most 64 MiB.
    pub body: Bytes,
    /// The handle for sending the response.
    pub responder: ClientResponder,
}

/// Sends a single response to a client.
pub struct ClientResponder {
    stream: SendStream,
    responded: bool,
    response_time_max: Duration,
    under_way: TaskTracker,
    _permit: Option<RequestPermit>,
}

/// Why a response couldn't be sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum RespondError {
    /// The client has given up, or its connection ended.
    #[error("the client cancelled the request or disconnected")]
    Gone,
    /// The client didn't read the response in time.
    #[error("the client reads too slowly")]
    Slow,
    /// Header or body are over the limits of the lane.
    #[error("a response with {header_bytes} header bytes and {body_bytes} body bytes is over the limits")]
    TooLarge {
        /// Size of the header.
        header_bytes: usize,
        /// Size of the body.
        body_bytes: usize,
    },
}

impl ClientListener {
    /// The next request; `None` once the transport is closed, which drops waiting requests.
    ///
    /// Cancel-safe.
    pub async fn accept(&self) -> Option<ClientRequest> {
        let mut requests = self.requests.lock().await;
        tokio::select! {
            biased;
            () = self.closed.cancelled() => {
                requests.close();
                while requests.try_recv().is_ok() {}
                None
            }
            request = requests.recv() => request,
        }
    }
}

impl ClientResponder {
    /// Sends the response, and resolves when QUIC has buffered all of it.
    ///
    /// The client's flow control window limits the buffers, so the response is sent as fast as the client reads, within
    /// [`client_response_time_max`](QuicLimits::client_response_time_max). Before ending the transport, wait for
    /// [`responses_arrived`](crate::QuicTransport::responses_arrived).
    ///
    /// Cancellation: a dropped call tells the client that the outcome of its request is unknown.
    ///
    /// # Errors
    ///
    /// [`RespondError`].
    pub async fn respond(mut self, header: Bytes, body: Bytes) -> Result<(), RespondError> {
        if header.len() > BULK_HEADER_BYTES_MAX || body.len() > BULK_BODY_BYTES_MAX {
            return Err(RespondError::TooLarge { header_bytes: header.len(), body_bytes: body.len() });
        }
        let counted = self.under_way.token();
        let deadline = Instant::now() + self.response_time_max + Duration::from_secs(body.len() as u64 / PACE_BYTES);
        for mut part in [Bytes::from(FramePreamble::of(&header, &body).encode()), header, body] {
            while !part.is_empty() {
                let piece = part.split_to(part.len().min(PIECE_BYTES_MAX));
                let until = deadline.min(Instant::now() + self.response_time_max);
                let written = timeout_at(until, self.stream.write_chunk(piece)).await;
                written.map_err(|_elapsed| RespondError::Slow)?.map_err(|_: WriteError| RespondError::Gone)?;
            }
        }
        self.responded = true;
        self.stream.finish().map_err(|_| RespondError::Gone)?;
        count_until_arrived(counted, &self.stream);
        Ok(())
    }

    /// Refuses the request as busy, which tells the client that it wasn't executed.
    ///
    /// The client may retry on this or another node.
    pub fn refuse(mut self) {
        self.responded = true;
        let _gone = self.stream.reset(StreamResetCode::Busy.code());
    }

    /// Resolves when the client has given up on the request.
    pub async fn cancelled(&self) {
        let _stopped = self.stream.stopped().await;
    }
}

/// Keeps the task tracker's token `counted` alive, so that a completely written response counts as in flight until the
/// client has acknowledged it, has given up, or has disconnected.
fn count_until_arrived(counted: TaskTrackerToken, stream: &SendStream) {
    let ended = stream.stopped();
    tokio::spawn(async move {
        let _how = ended.await;
        drop(counted);
    });
}

impl Drop for ClientResponder {
    fn drop(&mut self) {
        if !self.responded {
            let _gone = self.stream.reset(StreamResetCode::NoResponse.code());
        }
    }
}

impl fmt::Debug for ClientResponder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ClientResponder").finish_non_exhaustive()
    }
}

/// Admission of client connections, and the memory budget for their requests.
#[derive(Debug)]
pub(crate) struct ClientAdmissionControl {
    cluster: ClusterId,
    limits: QuicLimits,
    revoked_keys: RevokedKeys,
    connections: Arc<Mutex<BTreeMap<IpAddr, usize>>>,
    budget: Arc<RequestBudget>,
    requests: mpsc::Sender<ClientRequest>,
    closed: CancellationToken,
    /// Tracks the responses that were passed to `respond` and haven't reached their clients yet.
    pub(crate) under_way: TaskTracker,
}

impl ClientAdmissionControl {
    pub(crate) fn new(cluster: ClusterId, limits: &QuicLimits, revoked_keys: RevokedKeys) -> (Self, ClientListener) {
        let (requests, receiver) = mpsc::channel(REQUESTS_QUEUED_MAX);
        let closed = CancellationToken::new();
        let admissions = Self {
            cluster,
            limits: *limits,
            revoked_keys,
            connections: Arc::default(),
            budget: Arc::new(RequestBudget::new(limits.client_request_bytes_max)),
            requests,
            closed: closed.clone(),
            under_way: TaskTracker::new(),
        };
        (admissions, ClientListener { requests: AsyncMutex::new(receiver), closed })
    }

    /// Serves a client's connection until it ends.
    pub(crate) async fn serve(&self, connection: &quinn::Connection) -> Result<(), ConnectionCloseReason> {
        let client = match handshake::subject(connection)? {
            Subject::Client { cluster, name } if cluster == self.cluster => name,
            Subject::Client { .. } | Subject::Node { .. } => return Err(ConnectionCloseReason::WrongRole),
        };
        let key = handshake::key(connection)?;
        self.revoked_keys.check(&key)?;
        let _permit = self.try_admit(connection.remote_address().ip()).ok_or(ConnectionCloseReason::TooMany)?;
        widen(connection, ConnectionPurpose::Client);
        tracing::debug!(%client, remote = %connection.remote_address(), "client_connected");
        let mut serving = JoinSet::new();
        let accepting = async {
            while let Ok((send, receive)) = connection.accept_bi().await {
                let requests = self.requests.clone();
                let budget = Arc::clone(&self.budget);
                let client = client.clone();
                let under_way = self.under_way.clone();
                let limits = self.limits;
                serving.spawn(async move {
                    let streams = (send, receive);
                    serve_request(streams, client, &requests, &budget, under_way, &limits).await;
                });
                while serving.try_join_next().is_some() {}
            }
        };
        tokio::select! {
            () = accepting => Ok(()),
            () = self.closed.cancelled() => Ok(()),
            refusal = self.revoked_keys.until_listed(&key) => Err(refusal),
        }
    }

    pub(crate) fn close(&self) {
        self.closed.cancel();
    }

    fn try_admit(&self, address: IpAddr) -> Option<ConnectionPermit> {
        let mut connections = self.connections.lock();
        let total: usize = connections.values().sum();
        let of_address = connections.get(&address).copied().unwrap_or(0);
        let free =
            total < self.limits.client_connections_max && of_address < self.limits.client_connections_per_address_max;
        if !free {
            return None;
        }
        connections.insert(address, of_address + 1);
        Some(ConnectionPermit { connections: Arc::clone(&self.connections), address })
    }
}

/// Counts a client connection against the connection limits, until dropped.
struct ConnectionPermit {
    connections: Arc<Mutex<BTreeMap<IpAddr, usize>>>,
    address: IpAddr,
}

impl Drop for ConnectionPermit {
    fn drop(&mut self) {
        let mut connections = self.connections.lock();
        if let Some(of_address) = connections.get_mut(&self.address) {
            *of_address -= 1;
            if *of_address == 0 {
                connections.remove(&self.address);
            }
        }
    }
}

async fn serve_request(
    (mut send, mut receive): (SendStream, RecvStream),
    client: ClientName,
    requests: &mpsc::Sender<ClientRequest>,
    budget: &RequestBudget,
    under_way: TaskTracker,
    limits: &QuicLimits,
) {
    let (header, body, budget) = match read_request(&mut receive, &client, budget, limits.client_request_time_max).await
    {
        Ok(read) => read,
        Err(error) => {
            // The request couldn't be read, so it wasn't executed. If it arrived too slowly, report `Busy`, so that the
            // client may retry.
            let code = match error {
                ReadError::Slow => StreamResetCode::Busy,
                ReadError::Broken => StreamResetCode::Malformed,
            };
            let _gone = receive.stop(code.code());
            let _gone = send.reset(code.code());
            return;
        }
    };
    read_end(&mut receive);
    let response_time_max = limits.client_response_time_max;
    let responder = ClientResponder { stream: send, responded: false, response_time_max, under_way, _permit: budget };
    if header.is_empty() && body.is_empty() {
        // An empty request is a liveness check. Respond here, so that the response doesn't depend on the node's load.
        let _gone = responder.respond(Bytes::new(), Bytes::new()).await;
        return;
    }
    let request = ClientRequest { client, header, body, responder };
    if let Err(unsent) = requests.send(request).await {
        unsent.0.responder.refuse();
    }
}

/// Reserves memory for a request from the budget, and reads the request. An empty request needs no reservation.
async fn read_request(
    receive: &mut RecvStream,
    client: &ClientName,
    budget: &RequestBudget,
    time_limit: Duration,
) -> Result<(Bytes, Bytes, Option<RequestPermit>), ReadError> {
    let slow = |_elapsed| ReadError::Slow;
    let preamble = timeout(time_limit, FramePreamble::read(receive, BULK_HEADER_BYTES_MAX, BULK_BODY_BYTES_MAX));
    let preamble = preamble.await.map_err(slow)??;
    if preamble.bytes() == 0 {
        return Ok((Bytes::new(), Bytes::new(), None));
    }
    let taken = timeout(time_limit, budget.take(client, preamble.bytes() as u64)).await.map_err(slow)?;
    let header = budget.read(receive, preamble.header_bytes as usize, &taken, time_limit).await?;
    let body = budget.read(receive, preamble.body_bytes as usize, &taken, time_limit).await?;
    Ok((header, body, Some(taken)))
}

/// The most bytes of a response that are passed to QUIC at once.
const PIECE_BYTES_MAX: usize = 256 << 10;

/// The timeout for reading a response grows by one second per this many bytes of its body.
const PACE_BYTES: u64 = 32 << 10;

/// Maximum number of requests that have been read and are waiting for `accept`.
const REQUESTS_QUEUED_MAX: usize = 64;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refused_client_leaves_no_record_of_its_address() {
        let limits = QuicLimits { client_connections_max: 1, ..QuicLimits::default() };
        let cluster = ClusterId::from_bytes([1; 16]);
        let (admission, _listener) = ClientAdmissionControl::new(cluster, &limits, RevokedKeys::new());
        let permit = admission.try_admit([127, 0, 0, 1].into());
        assert!(permit.is_some());
        assert!(admission.try_admit([127, 0, 0, 2].into()).is_none());
        drop(permit);
        assert_eq!(*admission.connections.lock(), BTreeMap::new());
    }
}
