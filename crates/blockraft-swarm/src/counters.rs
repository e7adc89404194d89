//! What the parts of a swarm report.

use std::collections::BTreeMap;

use blockraft_node::swarm::SwarmStatus;
use parking_lot::Mutex;
use tracing::warn;

#[derive(Debug, Default)]
pub(crate) struct SwarmCounters {
    status: Mutex<SwarmStatus>,
    /// By their subject: a part of the swarm, a configured peer or a published key.
    troubles: Mutex<BTreeMap<String, String>>,
}

impl SwarmCounters {
    pub(crate) fn change(&self, change: impl FnOnce(&mut SwarmStatus)) {
        change(&mut self.status.lock());
    }

    /// Sets or clears the trouble of a subject.
    pub(crate) fn note(&self, subject: &str, trouble: Option<String>) {
        let mut troubles = self.troubles.lock();
        match trouble {
            Some(trouble) if troubles.insert(subject.to_owned(), trouble.clone()).is_none() => {
                warn!(trouble, "swarm_trouble");
            }
            Some(_) => {}
            None => drop(troubles.remove(subject)),
        }
    }

    pub(crate) fn status(&self) -> SwarmStatus {
        let mut status = self.status.lock().clone();
        status.troubles = self.troubles.lock().values().take(TROUBLES_MAX).cloned().collect();
        status
    }
}

const TROUBLES_MAX: usize = 20;
