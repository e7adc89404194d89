//! Where IPNS records are kept: in the DHT, and at delegated routers.
//!
//! Records go to the DHT and all routers in parallel. Status 404, 405 or 501 means that a router doesn't accept
//! records, and causes no warning. After other failures, that router's retry delay doubles from 5 s to about 5 minutes,
//! but a new value is sent immediately.
//!
//! The records that a gateway serves come from its own keys, the cache or the DHT, never from routers. Two nodes can
//! therefore use each other as routers.

use core::time::Duration;
use std::sync::Arc;

use blockraft_node::swarm::SwarmError;
use blockraft_node::swarm::SwarmErrorKind::{Off, Unreachable};
use futures::stream::{FuturesUnordered, StreamExt};
use libp2p::PeerId;
use tokio::time::sleep;

use crate::host::SwarmHost;
use crate::names::record::{SignedRecord, dht_key};
use crate::routers::DelegatedRouter;

#[derive(Clone, Debug)]
pub(crate) enum IpnsRecordRouting {
    Dht(Box<SwarmHost>),
    Router(Arc<DelegatedRouter>),
}

impl IpnsRecordRouting {
    pub(crate) fn all(dht: Option<&SwarmHost>, routers: &[Arc<DelegatedRouter>]) -> Arc<[Self]> {
        let dht = dht.map(|host| Self::Dht(Box::new(host.clone())));
        dht.into_iter().chain(routers.iter().cloned().map(Self::Router)).collect()
    }

    pub(crate) const fn is_dht(&self) -> bool {
        matches!(self, Self::Dht(_))
    }

    /// Returns the delay before retrying a failed publication, after `earlier` previous failures. It grows only for
    /// routers, which may rate-limit or refuse requests.
    pub(crate) fn failure_pause(&self, earlier: u32) -> Duration {
        if self.is_dht() { FAILURE_PAUSE } else { FAILURE_PAUSE * (1 << earlier.min(DOUBLINGS_MAX)) }
    }

    /// The valid records of a name.
    pub(crate) async fn get(&self, id: PeerId) -> Result<Vec<SignedRecord>, SwarmError> {
        match self {
            Self::Dht(host) => {
                let found = host.get(dht_key(id), |bytes| SignedRecord::validate(id, bytes)).await;
                found.map_err(|_| Unreachable.because("no DHT peer responds: check swarm_bootstrap"))
            }
            Self::Router(router) => {
                let found = router.get_record(id).await.map_err(|reason| unreachable(router, &reason))?;
                Ok(found.and_then(|bytes| SignedRecord::validate(id, &bytes)).into_iter().collect())
            }
        }
    }

    /// Publishes a record. An error means that it wasn't acknowledged. The DHT never acknowledges, so there only a
    /// lookup shows whether the record was stored. The error's kind is `Off` for a router that accepts no records.
    pub(crate) async fn put(&self, id: PeerId, record: Vec<u8>) -> Result<(), SwarmError> {
        match self {
            Self::Dht(host) => {
                host.put(dht_key(id), record).await;
                Err(Unreachable.because(NOT_STORED))
            }
            Self::Router(router) => match router.put_record(id, record).await {
                Ok(true) => Ok(()),
                Ok(false) => {
                    Err(Off.because(format!("{} doesn't accept IPNS records: check swarm_routers", router.name())))
                }
                Err(reason) => Err(unreachable(router, &reason)),
            },
        }
    }
}

/// Returns the best IPNS record that the concurrent `lookups` find. If none finds a record and some have failed,
/// returns the last failure.
pub(crate) async fn best_of(
    mut lookups: FuturesUnordered<impl Future<Output = Result<Vec<SignedRecord>, SwarmError>>>,
) -> Result<Option<SignedRecord>, SwarmError> {
    let mut failure = None;
    while let Some(found) = lookups.next().await {
        match found {
            Ok(found) if found.is_empty() => {}
            Ok(found) => {
                let later: Vec<_> = lookups.take_until(sleep(GRACE)).collect().await;
                return Ok(SignedRecord::best(later.into_iter().flatten().flatten().chain(found)));
            }
            Err(error) => failure = Some(error),
        }
    }
    failure.map_or(Ok(None), Err)
}

fn unreachable(router: &DelegatedRouter, reason: &str) -> SwarmError {
    Unreachable.because(format!("{}: {reason}; check swarm_routers", router.name()))
}

const NOT_STORED: &str =
    "no DHT peer has accepted the record yet, and the cluster keeps trying: check swarm_bootstrap and swarm_dht";

const FAILURE_PAUSE: Duration = Duration::from_secs(5);

const DOUBLINGS_MAX: u32 = 6;

/// How long a lookup waits for a better record from the other sources after the first one has arrived.
const GRACE: Duration = Duration::from_secs(1);
