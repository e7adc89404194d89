//! An operator's requests about the bucket.

use blockraft_catalog::DagCommand;
use blockraft_catalog::tiering::{TierPhase, TieringChange, TieringCommand};
use blockraft_node::BucketOperation;

use crate::bucket::client::set_policy;
use crate::real::host::Host;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Operation {
    /// Attaches a bucket, or cancels a detachment.
    Attach,
    /// Ends an attachment without the members' reports, which no invariant may depend on: amid faults, they seldom all
    /// arrive.
    AttachAtOnce,
    Detach,
    Checkpoint,
    Purge,
}

impl Operation {
    /// The operator learns the result from the state of the cluster.
    pub(crate) async fn perform(self, host: Host) {
        let probing = host.rows.tier().ok().and_then(|tier| tier.value).filter(|tier| tier.phase == TierPhase::Probing);
        let operation = match (self, probing) {
            (Self::AttachAtOnce, Some(tier)) => {
                let command = TieringCommand { tier: tier.id, change: TieringChange::Attach(tier.since) };
                return drop(host.node.submit(None, DagCommand::Cold(command).into()).await);
            }
            (Self::Attach | Self::AttachAtOnce, _) => BucketOperation::Attach("simulated".to_owned()),
            (Self::Detach, _) => {
                set_policy(&host, Some(TierPhase::Detaching));
                BucketOperation::Detach
            }
            (Self::Checkpoint, _) => BucketOperation::Checkpoint,
            (Self::Purge, _) => BucketOperation::Purge,
        };
        drop(host.node.bucket(operation).await);
    }
}
