//! Signs IPNS records for the cluster's own names, for clients that request them over HTTP.

use core::time::Duration;
use std::collections::HashMap;
use std::sync::Arc;

use blockraft_node::ClusterTime;
use blockraft_node::swarm::SwarmError;
use blockraft_node::swarm::SwarmErrorKind::Failed;
use libp2p::PeerId;
use libp2p::identity::Keypair;
use tokio::sync::Mutex;
use tokio::task::spawn_blocking;
use tokio::time::Instant;

use crate::names::binding::{CurrentNameValue, NameBinding};
use crate::names::keys::KeyStore;
use crate::names::record::SignedRecord;

/// Signs records on demand. Unauthenticated clients may request them, so each key is read, and each value signed, at
/// most once per [`REUSE_TIME`].
#[derive(Debug)]
pub(crate) struct RecordSigner {
    keys: Arc<KeyStore>,
    recent: Arc<Mutex<SignerCache>>,
}

#[derive(Debug, Default)]
struct SignerCache {
    read: Option<Instant>,
    keys: HashMap<PeerId, (Keypair, Option<SignedRecord>)>,
}

impl RecordSigner {
    pub(crate) fn new(keys: Arc<KeyStore>) -> Self {
        Self { keys, recent: Arc::default() }
    }

    /// Returns a signed record for the name `id`, reusing a recent one if possible; `None` if this node doesn't have
    /// the key.
    pub(crate) async fn sign(
        &self,
        id: PeerId,
        binding: NameBinding,
        now: CurrentNameValue,
        time: ClusterTime,
    ) -> Result<Option<SignedRecord>, SwarmError> {
        let keys = Arc::clone(&self.keys);
        let mut recent = Arc::clone(&self.recent).lock_owned().await;
        let signing = spawn_blocking(move || {
            if keys.take_change() || recent.read.is_none_or(|read| read.elapsed() >= REUSE_TIME) {
                recent.keys = keys.all()?.into_values().map(|key| (key.public().to_peer_id(), (key, None))).collect();
                recent.read = Some(Instant::now());
            }
            let Some((key, last)) = recent.keys.get_mut(&id) else { return Ok(None) };
            if last.as_ref().is_none_or(|last| last.record.sequence != now.sequence) {
                *last = Some(binding.sign(now, time, key)?);
            }
            Ok(last.clone())
        });
        signing.await.map_err(|error| Failed.from_error(&error))?
    }
}

/// How long loaded keys and signed records are reused. This is well below the minimum lifetime of a record.
const REUSE_TIME: Duration = Duration::from_secs(10);
