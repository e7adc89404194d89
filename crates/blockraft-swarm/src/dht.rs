//! Providers, peers and records in the DHT.

use std::sync::Arc;

use blockraft_blocks::Multihash;
use futures::stream::{self, BoxStream, StreamExt};
use libp2p::kad::{GetClosestPeersOk, GetRecordOk, QueryResult, Quorum, Record, RecordKey};
use libp2p::{Multiaddr, PeerId};

use crate::bitswap::peer::Peer;
use crate::host::{Host, Step};

/// No peer of the DHT has answered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Unanswered;

impl Host {
    /// The steps of a look-up of providers.
    pub(crate) async fn providers(&self, name: Multihash) -> BoxStream<'static, Step> {
        let mut steps =
            self.query(move |kademlia| Some(kademlia.get_providers(RecordKey::new(&name.as_bytes())))).await;
        stream::poll_fn(move |context| steps.poll_recv(context)).boxed()
    }

    /// Dials a peer. The DHT is asked for the addresses if none is given.
    pub(crate) async fn reach(&self, peer: PeerId, mut addresses: Vec<Multiaddr>) -> Result<Arc<Peer>, String> {
        if addresses.is_empty() && self.exchange.peer(peer).is_none() {
            let _place = self.peer_lookups.acquire().await;
            let mut steps = self.query(move |kademlia| Some(kademlia.get_closest_peers(peer))).await;
            if let Some(QueryResult::GetClosestPeers(Ok(GetClosestPeersOk { peers, .. }))) =
                steps.recv().await.map(|step| step.result)
            {
                addresses.extend(peers.into_iter().filter(|found| found.peer_id == peer).flat_map(|found| found.addrs));
            }
        }
        self.dial(peer, addresses).await
    }

    /// Names this node as a provider to the peers closest to the key. The protocol has no acknowledgement.
    pub(crate) async fn provide(&self, name: Multihash) -> Result<(), Unanswered> {
        let mut steps = self
            .query(move |kademlia| {
                let key = RecordKey::new(&name.as_bytes());
                let query = kademlia.start_providing(key.clone());
                kademlia.stop_providing(&key);
                query.ok()
            })
            .await;
        // A look-up that runs out of time sends no record.
        let is_sent = |step: &Step| 0 < step.answers && matches!(step.result, QueryResult::StartProviding(Ok(_)));
        steps.recv().await.filter(is_sent).map(drop).ok_or(Unanswered)
    }

    /// Offers a record to the closest peers. Their answers prove nothing: some silently keep a better record.
    pub(crate) async fn put(&self, key: Vec<u8>, value: Vec<u8>) {
        let mut steps = self
            .query(move |kademlia| {
                let key = RecordKey::from(key);
                let query = kademlia.put_record(Record::new(key.clone(), value), Quorum::All);
                kademlia.remove_record(&key);
                query.ok()
            })
            .await;
        steps.recv().await;
    }

    /// The records under a key that pass `check`, from [`RECORDS_MAX`] peers at most.
    pub(crate) async fn get<T>(&self, key: Vec<u8>, check: impl Fn(&[u8]) -> Option<T>) -> Result<Vec<T>, Unanswered> {
        let mut steps = self.query(move |kademlia| Some(kademlia.get_record(key.into()))).await;
        let (mut records, mut answers) = (Vec::new(), 0);
        while records.len() < RECORDS_MAX
            && let Some(step) = steps.recv().await
        {
            answers = step.answers;
            if let QueryResult::GetRecord(Ok(GetRecordOk::FoundRecord(found))) = step.result {
                records.extend(check(&found.record.value));
            }
        }
        if answers == 0 && records.is_empty() { Err(Unanswered) } else { Ok(records) }
    }
}

/// The quorum of the IPNS specification.
const RECORDS_MAX: usize = 16;
