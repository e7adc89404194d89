//! Requests for IPNS keys between members, on the control lane. `blockraft-swarm` decides what to ask and respond.

use core::time::Duration;
use std::collections::BTreeMap;

use blockraft_protocol::client::IpnsKeyReport;
use blockraft_protocol::client::swarm::PrivateKey;
use blockraft_transport::Transport;
use blockraft_types::NodeId;
use blockraft_types::frames::FrameKind;
use blockraft_types::frames::frame::{self, DecodeError, EncodeError};
use bytes::Bytes;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::sync::{mpsc, oneshot};

use crate::data_plane::exchange_frame::{KEY_MARK, without_bodies};

/// Passes requests to the swarm, and responses to the callers that wait for them.
#[derive(Debug, Default)]
pub(crate) struct KeyRequestRouter {
    /// The queue through which the node's swarm receives key requests.
    server: Mutex<Option<mpsc::Sender<(KeyRequestSender, KeyRequest)>>>,
    /// This node's key requests that await a response, by peer and request number.
    waiting: Mutex<BTreeMap<(NodeId, u64), oneshot::Sender<KeyResponse>>>,
    /// The swarm's latest report on this node's IPNS keys.
    report: Mutex<Option<(IpnsKeyReport, IpnsKeyProblems)>>,
}

/// Problems with a member's IPNS keys, other than missing keys.
#[doc(hidden)]
#[derive(Clone, Debug, Default)]
pub struct IpnsKeyProblems {
    /// A key name that is used by more than one key.
    pub conflict: Option<String>,
    /// The IPNS name of a key whose file is damaged or unreadable.
    pub damaged: Option<String>,
}

/// A request to another member. Keys are given by their peer ids, in binary form.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum KeyRequest {
    /// Asks for these private keys. The response may contain only some of them.
    Fetch(Vec<Vec<u8>>),
    /// Asks the member to bring its key files up to date now, and to say whether it then has this key.
    Sync(Vec<u8>),
}

/// The response to a [`KeyRequest`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum KeyResponse {
    /// The member has no swarm.
    Unsupported,
    /// Some of the requested keys; none if the member has none of them.
    Keys(Vec<PrivateKey>),
    /// Whether the key is on the member's disk.
    Has(bool),
}

/// The member that sent a request, and the request's number.
#[derive(Clone, Copy, Debug)]
pub struct KeyRequestSender(pub(crate) NodeId, pub(crate) u64);

/// An IPNS key request or response on the wire. Its lists have no length limit other than the frame's size limit.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum KeyMessage {
    Request(KeyRequest),
    Response(KeyResponse),
}

impl KeyRequestRouter {
    /// Creates a new queue for incoming key requests, replacing any earlier one, and returns its receiver.
    pub(crate) fn serve(&self) -> mpsc::Receiver<(KeyRequestSender, KeyRequest)> {
        let (sender, requests) = mpsc::channel(REQUESTS_MAX);
        *self.server.lock() = Some(sender);
        requests
    }

    /// Registers an outgoing request, and returns the receiver of its response. Also removes requests whose callers
    /// have stopped waiting.
    pub(crate) fn expect(&self, peer: NodeId, number: u64) -> oneshot::Receiver<KeyResponse> {
        let (sender, response) = oneshot::channel();
        let mut waiting = self.waiting.lock();
        waiting.retain(|_, sender| !sender.is_closed());
        waiting.insert((peer, number), sender);
        response
    }

    /// Handles an incoming key request or response without blocking. If the queue is full, a request is dropped, and
    /// its sender times out.
    pub(crate) fn receive(&self, transport: &dyn Transport, from: NodeId, bytes: Bytes) -> Result<(), DecodeError> {
        match decode(bytes)? {
            (number, KeyMessage::Request(request)) => match self.running_server() {
                Some(server) => drop(server.try_send((KeyRequestSender(from, number), request))),
                None => drop(send(transport, from, number, &KeyMessage::Response(KeyResponse::Unsupported))),
            },
            (number, KeyMessage::Response(response)) => {
                if let Some(caller) = self.waiting.lock().remove(&(from, number)) {
                    let _caller_gave_up = caller.send(response);
                }
            }
        }
        Ok(())
    }

    /// The swarm's latest report on its keys; `None` until a new swarm has read its key files.
    pub(crate) fn report(&self) -> Option<(IpnsKeyReport, IpnsKeyProblems)> {
        self.report.lock().clone()
    }

    pub(crate) fn set_report(&self, report: IpnsKeyReport, problems: IpnsKeyProblems) {
        *self.report.lock() = Some((report, problems));
    }

    pub(crate) fn running_server(&self) -> Option<mpsc::Sender<(KeyRequestSender, KeyRequest)>> {
        self.server.lock().clone().filter(|server| !server.is_closed())
    }
}

/// Sends a key message to a member. Returns `None` if the frame couldn't be queued.
pub(crate) fn send(transport: &dyn Transport, to: NodeId, number: u64, message: &KeyMessage) -> Option<()> {
    transport.send(to, encode(number, message).ok()?).ok()
}

fn encode(number: u64, message: &KeyMessage) -> Result<Bytes, EncodeError> {
    frame::encode(FrameKind::Exchange, &(KEY_MARK, number, message), Vec::new()).map(frame::Frame::into_contiguous)
}

fn decode(bytes: Bytes) -> Result<(u64, KeyMessage), DecodeError> {
    let (_mark, number, message): (u8, _, _) = without_bodies(frame::decode(FrameKind::Exchange, bytes)?)?;
    Ok((number, message))
}

/// The timeout for a key request. It has to cover a [`KeyRequest::Sync`], which takes a linearizable read, a key
/// transfer and a disk write.
pub(crate) const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);

const REQUESTS_MAX: usize = 64;

#[cfg(test)]
mod tests {
    use blockraft_test_inputs::check_parser;
    use bytes::Bytes;

    use super::{KeyMessage, KeyRequest, KeyResponse, PrivateKey, decode, encode};

    fn samples() -> [(KeyMessage, &'static [u8]); 5] {
        let key = PrivateKey::new(vec![9]).unwrap();
        [
            (KeyMessage::Request(KeyRequest::Fetch(vec![vec![8]])), &[0xfb, 7, 0, 0, 1, 1, 8]),
            (KeyMessage::Request(KeyRequest::Sync(vec![8])), &[0xfb, 7, 0, 1, 1, 8]),
            (KeyMessage::Response(KeyResponse::Unsupported), &[0xfb, 7, 1, 0]),
            (KeyMessage::Response(KeyResponse::Keys(vec![key])), &[0xfb, 7, 1, 1, 1, 1, 9]),
            (KeyMessage::Response(KeyResponse::Has(true)), &[0xfb, 7, 1, 2, 1]),
        ]
    }

    #[test]
    fn key_messages_have_golden_bytes() {
        for (message, golden) in samples() {
            let frame = encode(7, &message).unwrap();
            assert!(frame.ends_with(golden), "{frame:?}");
            assert_eq!(decode(frame).unwrap(), (7, message));
        }
    }

    #[test]
    fn mutated_key_messages_are_read_or_rejected() {
        let frames = samples().map(|(message, _)| encode(7, &message).unwrap().to_vec());
        check_parser(&frames, |bytes| decode(Bytes::copy_from_slice(bytes)).is_ok());
    }
}
