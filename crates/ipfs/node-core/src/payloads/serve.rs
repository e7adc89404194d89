//! Reads of payloads for peers, each under a lease that prevents reclamation.

use std::collections::BTreeMap;

use blockraft_blocks::Multihash;
use blockraft_types::NodeId;

use crate::payloads::config::ExchangeConfig;
use crate::payloads::effect::ExchangeEffect;
use crate::payloads::input::ServeOutcome;
use crate::payloads::ledger::record::LeaseHolder;
use crate::payloads::ledger::{BlockLedger, LocalPresence};
use crate::payloads::message::{ExchangeMessage, MissingReason, PayloadMissing, PayloadRequest};
use crate::payloads::payload::Payload;
use crate::payloads::ticket::ServeTicket;
use crate::payloads::tickets::TicketIssuer;

#[derive(Debug, Default)]
pub(crate) struct ServedFetches {
    open: BTreeMap<ServeTicket, (NodeId, PayloadRequest)>,
    /// The keys of `open`, by peer and block.
    tickets: BTreeMap<(NodeId, Multihash), ServeTicket>,
    /// The total length of the requested payloads.
    bytes: u64,
}

impl ServedFetches {
    /// Handles a peer's fetch. A repeated fetch gets no second copy while the first response is on its way.
    pub(crate) fn asked<P: Payload>(
        &mut self,
        from: NodeId,
        fetch: PayloadRequest,
        config: &ExchangeConfig,
        (ledger, tickets, out): (&mut BlockLedger<P>, &mut TicketIssuer, &mut Vec<ExchangeEffect<P>>),
    ) {
        if let Some((_, open)) = self.tickets.get(&(from, fetch.name)).and_then(|serve| self.open.get_mut(serve)) {
            // If the read ends in a refusal, that refusal carries the ticket of the newest request.
            open.ticket = fetch.ticket;
            return;
        }
        let refusal = match ledger.presence(fetch.name) {
            _ if !self.has_capacity(fetch.length, config) => Some(MissingReason::Busy),
            LocalPresence::Busy => Some(MissingReason::Busy),
            LocalPresence::Absent => Some(MissingReason::Absent),
            LocalPresence::Durable | LocalPresence::Unknown => None,
        };
        if let Some(reason) = refusal {
            out.push(missing(from, fetch, reason));
            return;
        }
        let serve = ServeTicket(tickets.draw());
        ledger.lease(fetch.name, LeaseHolder::Reader);
        self.bytes += u64::from(fetch.length);
        self.tickets.insert((from, fetch.name), serve);
        self.open.insert(serve, (from, fetch));
        out.push(ExchangeEffect::Serve { to: from, serve, ticket: fetch.ticket, name: fetch.name });
    }

    /// Handles the end of a read.
    pub(crate) fn served<P: Payload>(
        &mut self,
        serve: ServeTicket,
        outcome: ServeOutcome,
        ledger: &mut BlockLedger<P>,
        out: &mut Vec<ExchangeEffect<P>>,
    ) {
        let Some((to, fetch)) = self.open.remove(&serve) else { return };
        self.tickets.remove(&(to, fetch.name));
        self.bytes -= u64::from(fetch.length);
        ledger.release(fetch.name, LeaseHolder::Reader);
        match outcome {
            ServeOutcome::Sent => {}
            ServeOutcome::Absent => out.push(missing(to, fetch, MissingReason::Absent)),
            ServeOutcome::Damaged => out.push(missing(to, fetch, MissingReason::Damaged)),
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.open.len()
    }

    fn has_capacity(&self, length: u32, config: &ExchangeConfig) -> bool {
        let fits = self.bytes + u64::from(length) <= config.serve_bytes_max;
        self.open.is_empty() || (self.open.len() < config.serves_max && fits)
    }
}

fn missing<P>(to: NodeId, fetch: PayloadRequest, reason: MissingReason) -> ExchangeEffect<P> {
    let message = ExchangeMessage::Missing(PayloadMissing { ticket: fetch.ticket, name: fetch.name, reason });
    ExchangeEffect::Send { to, message }
}
