//! Asks a peer for blocks.

use core::fmt;
use core::time::Duration;

use blockraft_blocks::Cid;

use crate::bitswap::message::{BitswapMessage, Wantlist};
use crate::bitswap::outbound_stream::OutboundStream;
use crate::bitswap::peer::BitswapPeer;
use crate::bitswap::wants::{ReceivedBlock, WantReply, WantType};

/// Why a source sent no block.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum FetchFailure {
    Absent,
    /// The source of blocks failed with this message, and can't be used for now.
    Failed(String),
}

/// Requests a block from `peer`. If `first` is [`WantType::Presence`], sends a want-have first, and a want-block only
/// after the peer responds with HAVE.
pub(crate) async fn ask(peer: &BitswapPeer, cid: &Cid, first: WantType) -> Result<ReceivedBlock, FetchFailure> {
    for wanted in [first, WantType::Block] {
        match want(peer, cid, wanted).await? {
            WantReply::Block(received) => return Ok(received),
            WantReply::DontHave => break,
            WantReply::Have => {}
        }
    }
    Err(FetchFailure::Absent)
}

async fn want(peer: &BitswapPeer, cid: &Cid, wanted: WantType) -> Result<WantReply, FetchFailure> {
    let failed = |reason: &str| FetchFailure::Failed(reason.to_owned());
    let asking = async {
        let (slots, silence_timeout) = match wanted {
            WantType::Presence => (&peer.presences, PRESENCE_TIMEOUT),
            WantType::Block => (&peer.blocks, BLOCK_TIMEOUT),
        };
        let _place = slots.acquire().await;
        peer.note_use();
        let (ticket, reply) = peer.wants.add(cid, wanted);
        tokio::select! {
            biased;
            reply = reply => reply.map_err(|_| failed("doesn't accept Bitswap messages")),
            () = peer.liveness.silence(silence_timeout) => Err(failed("sent no response, or wrong bytes")),
            never = ticket.remind() => match never {},
        }
    };
    peer.gone.run_until_cancelled(asking).await.unwrap_or_else(|| Err(failed(CLOSED)))
}

/// Sends this node's wants and cancels to `peer`. They use their own stream, so that blocks which the peer hasn't read
/// yet can't delay them.
pub(crate) async fn send_wants(peer: &BitswapPeer) {
    let mut outbound = OutboundStream::to(peer);
    loop {
        outbound.idle(peer.wants.changed.notified()).await;
        for entries in peer.wants.changes().chunks(ENTRIES_MAX) {
            let wantlist = Some(Wantlist { entries: entries.to_vec(), is_full: false });
            if outbound.send(&BitswapMessage { wantlist, ..BitswapMessage::default() }.frame()).await.is_err() {
                peer.wants.fail();
                break;
            }
        }
    }
}

impl fmt::Display for FetchFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Absent => f.write_str("doesn't have the block"),
            Self::Failed(reason) => f.write_str(reason),
        }
    }
}

pub(crate) const CLOSED: &str = "closed the connection";

const PRESENCE_TIMEOUT: Duration = Duration::from_secs(10);

/// How long a peer may stay silent after a want-block. This is long because the first frame is slow to arrive on a slow
/// link. The fetch asks other suppliers much earlier.
const BLOCK_TIMEOUT: Duration = Duration::from_secs(30);

const ENTRIES_MAX: usize = 256;
