//! Asks a peer for blocks.

use core::fmt;
use core::time::Duration;

use blockraft_blocks::Cid;

use crate::bitswap::message::{Message, Wantlist};
use crate::bitswap::outlet::Outlet;
use crate::bitswap::peer::Peer;
use crate::bitswap::wants::{Received, Reply, Wanted};

/// Why a source sent no block.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Miss {
    Absent,
    /// The source is of no use for now.
    Failed(String),
}

/// Asks for a block. With [`Wanted::Presence`], the block is asked for only after a HAVE.
pub(crate) async fn ask(peer: &Peer, cid: &Cid, first: Wanted) -> Result<Received, Miss> {
    for wanted in [first, Wanted::Block] {
        match want(peer, cid, wanted).await? {
            Reply::Block(received) => return Ok(received),
            Reply::DontHave => break,
            Reply::Have => {}
        }
    }
    Err(Miss::Absent)
}

async fn want(peer: &Peer, cid: &Cid, wanted: Wanted) -> Result<Reply, Miss> {
    let failed = |reason: &str| Miss::Failed(reason.to_owned());
    let asking = async {
        let (places, patience) = match wanted {
            Wanted::Presence => (&peer.presences, PRESENCE_PATIENCE),
            Wanted::Block => (&peer.blocks, BLOCK_PATIENCE),
        };
        let _place = places.acquire().await;
        peer.note_use();
        let (ticket, reply) = peer.wants.add(cid, wanted);
        tokio::select! {
            biased;
            reply = reply => reply.map_err(|_| failed("takes no Bitswap messages")),
            () = peer.pulse.silence(patience) => Err(failed("sent no answer, or wrong bytes")),
            never = ticket.remind() => match never {},
        }
    };
    peer.gone.run_until_cancelled(asking).await.unwrap_or_else(|| Err(failed(CLOSED)))
}

/// Sends wants and cancels, on a separate stream, which unread blocks can't hold up.
pub(crate) async fn send_wants(peer: &Peer) {
    let mut outlet = Outlet::to(peer);
    loop {
        outlet.idle(peer.wants.changed.notified()).await;
        for entries in peer.wants.changes().chunks(ENTRIES_MAX) {
            let wantlist = Some(Wantlist { entries: entries.to_vec(), is_full: false });
            if outlet.send(&Message { wantlist, ..Message::default() }.frame()).await.is_err() {
                peer.wants.fail();
                break;
            }
        }
    }
}

impl fmt::Display for Miss {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Absent => f.write_str("doesn't have the block"),
            Self::Failed(reason) => f.write_str(reason),
        }
    }
}

pub(crate) const CLOSED: &str = "closed the connection";

const PRESENCE_PATIENCE: Duration = Duration::from_secs(10);

/// On a thin link the first frame takes long. Other suppliers are asked much earlier.
const BLOCK_PATIENCE: Duration = Duration::from_secs(30);

const ENTRIES_MAX: usize = 256;
