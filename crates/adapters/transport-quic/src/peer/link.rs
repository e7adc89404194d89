//! A link to a peer: a control and a bulk connection, which carry frames and transfers until either one closes.

use blockraft_transport::bulk_inbox::BulkBudget;
use blockraft_transport::connections::Connection;
use blockraft_transport::limits::FRAME_BYTES_MAX;
use quinn::{RecvStream, SendStream};
use tokio::task::JoinSet;

use crate::endpoint::{ConnectionPurpose, widen};
use crate::frame::read_bytes;
use crate::limits::QuicLimits;
use crate::peer::bulk_lane::BulkLane;
use crate::peer::pairing::ConnectionPair;
use crate::peer::{bulk_lane, handshake};
use crate::refusal::ConnectionCloseReason;
use crate::revoked_keys::RevokedKeys;

/// A handle to the control and bulk connections to one peer, for sending transfers and reporting status.
#[derive(Clone, Debug)]
pub(crate) struct PeerLinkHandle {
    pub(crate) control: quinn::Connection,
    pub(crate) bulk: BulkLane,
    /// The newest version of the application protocol that the peer supports.
    pub(crate) wire_version_max: u16,
}

impl ConnectionPair {
    pub(crate) fn route(&self) -> PeerLinkHandle {
        PeerLinkHandle {
            control: self.control.connection.clone(),
            bulk: BulkLane::new(self.bulk.connection.clone()),
            wire_version_max: self.control.hello.wire_version_max,
        }
    }

    pub(crate) fn close(&self, refusal: ConnectionCloseReason) {
        refusal.close(&self.control.connection);
        refusal.close(&self.bulk.connection);
    }
}

/// Carries frames and transfers until the link ends, closes both connections, and returns the reason.
pub(crate) async fn carry(
    link: Connection<PeerLinkHandle>,
    mut pair: ConnectionPair,
    budget: BulkBudget,
    limits: &QuicLimits,
    revoked_keys: &RevokedKeys,
) -> String {
    widen(&pair.control.connection, ConnectionPurpose::Control);
    widen(&pair.bulk.connection, ConnectionPurpose::Bulk);
    let control = pair.control.connection.clone();
    let bulk = pair.bulk.connection.clone();
    let lost = async {
        // Watch the keys of both connections for revocation. They differ if the peer renewed its certificate between
        // the two handshakes.
        let (Ok(one), Ok(other)) = (handshake::key(&control), handshake::key(&bulk)) else {
            return ConnectionCloseReason::Handshake;
        };
        tokio::select! {
            refusal = revoked_keys.until_listed(&one) => refusal,
            refusal = revoked_keys.until_listed(&other) => refusal,
        }
    };
    let why = tokio::select! {
        refusal = lost => {
            pair.close(refusal);
            return refusal.to_string();
        }
        why = write_frames(&link, &mut pair.control.send) => why,
        why = read_frames(&link, &mut pair.control.receive) => why,
        why = take_transfers(&bulk, &budget, limits) => why,
        why = control.closed() => why.to_string(),
        () = link.ended() => "this node replaced or closed the connection, or dropped the peer".to_owned(),
    };
    pair.close(ConnectionCloseReason::Replaced);
    why
}

async fn write_frames(link: &Connection<PeerLinkHandle>, send: &mut SendStream) -> String {
    while let Some(frame) = link.next_frame().await {
        let length = u32::try_from(frame.len()).expect("frames are checked against their limit").to_be_bytes();
        let written = match send.write_all(&length).await {
            Ok(()) => send.write_chunk(frame).await,
            Err(error) => Err(error),
        };
        if let Err(error) = written {
            return error.to_string();
        }
    }
    "this node replaced or closed the connection, or dropped the peer".to_owned()
}

async fn read_frames(link: &Connection<PeerLinkHandle>, receive: &mut RecvStream) -> String {
    loop {
        let mut length = [0; 4];
        if let Err(error) = receive.read_exact(&mut length).await {
            return error.to_string();
        }
        let bytes = u32::from_be_bytes(length) as usize;
        if bytes > FRAME_BYTES_MAX {
            return format!("a frame of {bytes} bytes is over the limit");
        }
        match read_bytes(receive, bytes).await {
            Ok(frame) => {
                if let Err(error) = link.deliver(frame).await {
                    return error.to_string();
                }
            }
            Err(error) => return error.to_string(),
        }
    }
}

async fn take_transfers(bulk: &quinn::Connection, budget: &BulkBudget, limits: &QuicLimits) -> String {
    let mut taking = JoinSet::new();
    loop {
        let stream = match bulk.accept_uni().await {
            Ok(stream) => stream,
            Err(error) => return error.to_string(),
        };
        let budget = budget.clone();
        let timeout = limits.bulk_timeout;
        let time_max = limits.bulk_transfer_time_max;
        taking.spawn(async move { bulk_lane::take(stream, &budget, timeout, time_max).await });
        while taking.try_join_next().is_some() {}
    }
}
