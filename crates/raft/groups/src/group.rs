//! The directory and transport for one group's member on a host.

use std::io;
use std::panic::resume_unwind;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use blockraft_raft::{App, Builder, RaftNode};
use blockraft_transport::{Binding, Transport, TransportOpener};
use blockraft_types::NodeId;
use tracing::{Instrument, error_span};

use crate::claim::ExclusiveGroupLock;
use crate::member::MemberTransport;

/// A member's slot on a [`Host`](crate::Host): its directory and its transport. It can be used for one start.
///
/// Call [`start`](Self::start). To wrap the member's transport, use the group as a [`TransportOpener`] instead.
#[derive(Debug)]
#[must_use]
pub struct Group {
    pub(crate) claim: ExclusiveGroupLock,
    pub(crate) member: NodeId,
    pub(crate) directory: PathBuf,
    pub(crate) has_metrics: bool,
}

impl Group {
    /// The directory for the member's log and all its other data. [`Host::delete`](crate::Host::delete) deletes it.
    #[must_use]
    pub fn directory(&self) -> &Path {
        &self.directory
    }

    /// Makes [`start`](Self::start) report the member's metrics through the `metrics` facade, with the label `group`.
    ///
    /// Install the recorder first. A member can have only one [observer](RaftNode::observe), and this uses it.
    pub const fn with_metrics(mut self) -> Self {
        self.has_metrics = true;
        self
    }

    /// Starts the member with this group's transport. It logs within the span `group`, whose field `name` is the group's.
    ///
    /// A failure, now or later, affects no other group. To start the member again, get a new `Group` from the host.
    ///
    /// # Errors
    /// As [`Builder::start`]. The builder must have the member id that was passed to
    /// [`Host::group`](crate::Host::group).
    pub async fn start<A: App>(self, builder: Builder<A>) -> Result<RaftNode<A>, blockraft_raft::Error> {
        let name = self.claim.group.clone();
        let has_metrics = self.has_metrics;
        // Use the error level, so that any log filter that keeps one of the group's events also keeps this span.
        let span = error_span!(parent: None, "group", name);
        let spawn = |task| drop(tokio::spawn(Instrument::in_current_span(task)));
        // Start on a separate task, which owns the group's lock. The lock is then held until the start has finished,
        // even if the caller drops this future while another thread is still opening the directory.
        let start = tokio::spawn(builder.transport(self).start_with(rand::make_rng(), spawn).instrument(span));
        let node = start.await.unwrap_or_else(|error| resume_unwind(error.into_panic()))?;
        if has_metrics {
            blockraft_raft_metrics::connect_with_labels(&node, &[("group", &name)])?;
        }
        Ok(node)
    }
}

impl TransportOpener for Group {
    async fn open(self, binding: Binding) -> io::Result<Arc<dyn Transport>> {
        let found = binding.peer().node;
        if found != self.member {
            let text = format!("member {found} was given the transport of member {}: use one id for both", self.member);
            return Err(io::Error::new(io::ErrorKind::InvalidInput, text));
        }
        Ok(Arc::new(MemberTransport::open(self.claim, &binding)?))
    }
}
