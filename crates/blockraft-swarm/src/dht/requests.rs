//! Sends DHT requests: to one peer, to several at once, or iteratively in a lookup.

use core::time::Duration;
use std::sync::Arc;

use futures::stream::FuturesUnordered;
use futures::{AsyncWriteExt, FutureExt, StreamExt};
use libp2p::Stream;
use tokio::time::{Instant, timeout, timeout_at};

use crate::address::without_id;
use crate::dht::lookup::{ClosestPeers, DhtLookup, LookupAction, RESPONSE_TIMEOUT_MIN};
use crate::dht::message::{DhtMessage, DhtResponse};
use crate::dht::space::{DhtContact, point_of};
use crate::dht::streams::OpenedStream;
use crate::host::{DialPurpose, SwarmHost};

impl SwarmHost {
    /// Sends a request to ever closer peers, and passes each response to `see`. Returns `None` if no peer responded.
    pub(crate) async fn look_up(
        &self,
        request: DhtMessage,
        hints: Vec<DhtContact>,
        mut see: impl FnMut(DhtResponse),
    ) -> Option<ClosestPeers> {
        let mut lookup = DhtLookup::new(point_of(&request.key), &self.table.lock(), hints);
        let mut open = FuturesUnordered::new();
        loop {
            let next = lookup.next(&self.table.lock());
            let result = match next {
                LookupAction::Ask(contact) => {
                    let from = contact.point;
                    open.push(self.clone().request(contact, request.clone()).map(move |response| (from, response)));
                    continue;
                }
                LookupAction::Wait(until) => timeout_at(until, open.next()).await.ok().flatten(),
                // Check for a ready response before ending: if this task was delayed, responses that seem overdue may
                // already have arrived.
                LookupAction::End => match open.next().now_or_never().flatten() {
                    None => break,
                    result => result,
                },
            };
            if let Some((from, response)) = result {
                lookup.take(from, response.as_ref().map(|response| response.closer.as_slice()));
                response.into_iter().for_each(&mut see);
            }
        }
        self.leave_running(open);
        lookup.finish(&mut self.table.lock())
    }

    pub(crate) async fn request(self, mut contact: DhtContact, request: DhtMessage) -> Option<DhtResponse> {
        let begun = Instant::now();
        let asking = async { exchange(&mut self.open(&contact).await?.0, &request.framed(), request.kind).await };
        let response = timeout(REQUEST_TIME_MAX, asking).await.ok().flatten();
        // Put the dialled address first, since only a successful outgoing dial proves that an address works.
        if let Some(dialled) = self.exchange.peer(contact.id).filter(|peer| !peer.is_inbound) {
            let proven = without_id(&dialled.address);
            contact.addresses.retain(|address| *address != proven);
            contact.addresses.insert(0, proven);
        }
        contact.addresses.truncate(KEPT_ADDRESSES_MAX);
        let mut table = self.table.lock();
        if response.is_none() {
            table.note_failure(&contact);
            return None;
        }
        if begun.elapsed() < RESPONSE_TIMEOUT_MIN {
            table.late.remove(contact.id);
        }
        table.note_response(contact);
        response
    }

    pub(crate) async fn open(&self, contact: &DhtContact) -> Option<OpenedStream> {
        let streams = self.streams.as_ref()?;
        self.dial_for(DialPurpose::Dht, contact.id, contact.addresses.clone()).await.ok()?;
        streams.open(contact.id).await
    }

    /// Collects the successful results of requests to several peers. Once half have succeeded, waits for the rest as
    /// long as that took, but at least `RESPONSE_TIMEOUT_MIN`.
    pub(crate) async fn gather<T: Send + 'static>(
        &self,
        mut open: FuturesUnordered<impl Future<Output = Option<T>> + Send + 'static>,
    ) -> Vec<T> {
        let begun = Instant::now();
        let mut successes = Vec::new();
        while successes.len() < open.len() {
            successes.extend(open.next().await.flatten());
        }
        let end = Instant::now() + begun.elapsed().max(RESPONSE_TIMEOUT_MIN);
        while let Ok(Some(result)) = timeout_at(end, open.next()).await {
            successes.extend(result);
        }
        self.leave_running(open);
        successes
    }

    /// Lets the requests in `open` finish in the background, or drops them if too many background requests are already
    /// running.
    pub(crate) fn leave_running(&self, open: FuturesUnordered<impl Future<Output: Send> + Send + 'static>) {
        if let Ok(permits) = Arc::clone(&self.unawaited).try_acquire_many_owned(open.len() as u32) {
            self.tasks.spawn(open.fold(permits, |mut permits, _| {
                drop(permits.split(1));
                core::future::ready(permits)
            }));
        }
    }
}

/// Writes framed messages, and reads until a response of this `kind` arrives.
pub(crate) async fn exchange(stream: &mut Stream, messages: &[u8], kind: i32) -> Option<DhtResponse> {
    stream.write_all(messages).await.ok()?;
    stream.flush().await.ok()?;
    loop {
        let response = DhtResponse::read(stream).await?;
        if response.kind == kind {
            return Some(response);
        }
        tokio::task::yield_now().await;
    }
}

const REQUEST_TIME_MAX: Duration = Duration::from_secs(15);

const KEPT_ADDRESSES_MAX: usize = 16;
