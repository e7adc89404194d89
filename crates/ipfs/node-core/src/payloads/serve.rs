//! Reads of payloads for peers, each under a lease that prevents reclamation.

use std::collections::BTreeMap;

use blockraft_blocks::Multihash;
use blockraft_types::NodeId;

use crate::payloads::config::Config;
use crate::payloads::effect::Effect;
use crate::payloads::input::ServeOutcome;
use crate::payloads::ledger::record::Holder;
use crate::payloads::ledger::{Ledger, Presence};
use crate::payloads::message::{Fetch, Message, Missing, MissingReason};
use crate::payloads::payload::Payload;
use crate::payloads::ticket::ServeTicket;
use crate::payloads::tickets::Tickets;

#[derive(Debug, Default)]
pub(crate) struct Serves {
    open: BTreeMap<ServeTicket, (NodeId, Fetch)>,
    /// The keys of `open`, by peer and block.
    tickets: BTreeMap<(NodeId, Multihash), ServeTicket>,
    /// The total length of the requested payloads.
    bytes: u64,
}

impl Serves {
    /// Handles a peer's fetch. A repeated fetch gets no second copy while the first answer is on its way.
    pub(crate) fn asked<P: Payload>(
        &mut self,
        from: NodeId,
        fetch: Fetch,
        config: &Config,
        (ledger, tickets, out): (&mut Ledger<P>, &mut Tickets, &mut Vec<Effect<P>>),
    ) {
        if let Some((_, open)) = self.tickets.get(&(from, fetch.name)).and_then(|serve| self.open.get_mut(serve)) {
            // A refusal that is still to come answers the newest question.
            open.ticket = fetch.ticket;
            return;
        }
        let refusal = match ledger.presence(fetch.name) {
            _ if !self.has_room(fetch.length, config) => Some(MissingReason::Busy),
            Presence::Busy => Some(MissingReason::Busy),
            Presence::Absent => Some(MissingReason::Absent),
            Presence::Durable | Presence::Unknown => None,
        };
        if let Some(reason) = refusal {
            out.push(missing(from, fetch, reason));
            return;
        }
        let serve = ServeTicket(tickets.draw());
        ledger.lease(fetch.name, Holder::Reader);
        self.bytes += u64::from(fetch.length);
        self.tickets.insert((from, fetch.name), serve);
        self.open.insert(serve, (from, fetch));
        out.push(Effect::Serve { to: from, serve, ticket: fetch.ticket, name: fetch.name });
    }

    /// Handles the end of a read.
    pub(crate) fn served<P: Payload>(
        &mut self,
        serve: ServeTicket,
        outcome: ServeOutcome,
        ledger: &mut Ledger<P>,
        out: &mut Vec<Effect<P>>,
    ) {
        let Some((to, fetch)) = self.open.remove(&serve) else { return };
        self.tickets.remove(&(to, fetch.name));
        self.bytes -= u64::from(fetch.length);
        ledger.release(fetch.name, Holder::Reader);
        match outcome {
            ServeOutcome::Sent => {}
            ServeOutcome::Absent => out.push(missing(to, fetch, MissingReason::Absent)),
            ServeOutcome::Damaged => out.push(missing(to, fetch, MissingReason::Damaged)),
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.open.len()
    }

    fn has_room(&self, length: u32, config: &Config) -> bool {
        let fits = self.bytes + u64::from(length) <= config.serve_bytes_max;
        self.open.is_empty() || (self.open.len() < config.serves_max && fits)
    }
}

fn missing<P>(to: NodeId, fetch: Fetch, reason: MissingReason) -> Effect<P> {
    let message = Message::Missing(Missing { ticket: fetch.ticket, name: fetch.name, reason });
    Effect::Send { to, message }
}
