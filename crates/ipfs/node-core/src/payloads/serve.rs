//! Reads of payloads for peers, each under a lease that prevents reclamation.

use std::collections::BTreeMap;

use blockraft_blocks::Multihash;
use blockraft_types::NodeId;

use crate::payloads::config::PayloadExchangeConfig;
use crate::payloads::effect::ExchangeEffect;
use crate::payloads::input::PeerReadOutcome;
use crate::payloads::ledger::record::LeaseHolder;
use crate::payloads::ledger::{BlockLedger, LocalBlockPresence};
use crate::payloads::message::{ExchangeMessage, PayloadMissingReason, PayloadMissingResponse, PayloadRequest};
use crate::payloads::payload::Payload;
use crate::payloads::ticket::PeerReadId;
use crate::payloads::tickets::RequestIdAllocator;

#[derive(Debug, Default)]
pub(crate) struct PeerFetchServer {
    open: BTreeMap<PeerReadId, (NodeId, PayloadRequest)>,
    /// Maps a peer and a requested block to the id of their read in `open`.
    tickets: BTreeMap<(NodeId, Multihash), PeerReadId>,
    /// The total length in bytes of the payloads that are being read for peers.
    bytes: u64,
}

impl PeerFetchServer {
    /// Handles a peer's fetch. A repeated fetch gets no second copy while the first response is on its way.
    pub(crate) fn asked<P: Payload>(
        &mut self,
        from: NodeId,
        fetch: PayloadRequest,
        config: &PayloadExchangeConfig,
        (ledger, tickets, out): (&mut BlockLedger<P>, &mut RequestIdAllocator, &mut Vec<ExchangeEffect<P>>),
    ) {
        if let Some((_, open)) = self.tickets.get(&(from, fetch.name)).and_then(|serve| self.open.get_mut(serve)) {
            // The block is already being read for this peer, so don't start a second read. Only update the request id,
            // so that if the read ends in a refusal, that responds to the peer's newest request.
            open.ticket = fetch.ticket;
            return;
        }
        let refusal = match ledger.presence(fetch.name) {
            _ if !self.has_capacity(fetch.length, config) => Some(PayloadMissingReason::Busy),
            LocalBlockPresence::Busy => Some(PayloadMissingReason::Busy),
            LocalBlockPresence::Absent => Some(PayloadMissingReason::Absent),
            LocalBlockPresence::Durable | LocalBlockPresence::Unknown => None,
        };
        if let Some(reason) = refusal {
            out.push(missing(from, fetch, reason));
            return;
        }
        let serve = PeerReadId(tickets.draw());
        ledger.lease(fetch.name, LeaseHolder::Reader);
        self.bytes += u64::from(fetch.length);
        self.tickets.insert((from, fetch.name), serve);
        self.open.insert(serve, (from, fetch));
        out.push(ExchangeEffect::Serve { to: from, serve, ticket: fetch.ticket, name: fetch.name });
    }

    /// Finishes a read for a peer: releases the lease, and tells the peer if the block was absent or damaged.
    pub(crate) fn served<P: Payload>(
        &mut self,
        serve: PeerReadId,
        outcome: PeerReadOutcome,
        ledger: &mut BlockLedger<P>,
        out: &mut Vec<ExchangeEffect<P>>,
    ) {
        let Some((to, fetch)) = self.open.remove(&serve) else { return };
        self.tickets.remove(&(to, fetch.name));
        self.bytes -= u64::from(fetch.length);
        ledger.release(fetch.name, LeaseHolder::Reader);
        match outcome {
            PeerReadOutcome::Sent => {}
            PeerReadOutcome::Absent => out.push(missing(to, fetch, PayloadMissingReason::Absent)),
            PeerReadOutcome::Damaged => out.push(missing(to, fetch, PayloadMissingReason::Damaged)),
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.open.len()
    }

    fn has_capacity(&self, length: u32, config: &PayloadExchangeConfig) -> bool {
        let fits = self.bytes + u64::from(length) <= config.serve_bytes_max;
        self.open.is_empty() || (self.open.len() < config.serves_max && fits)
    }
}

fn missing<P>(to: NodeId, fetch: PayloadRequest, reason: PayloadMissingReason) -> ExchangeEffect<P> {
    let message = ExchangeMessage::Missing(PayloadMissingResponse { ticket: fetch.ticket, name: fetch.name, reason });
    ExchangeEffect::Send { to, message }
}
