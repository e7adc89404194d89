//! Which commands all members can apply.
//!
//! Commands for gradual pins and references, and later request commands, came with new releases. A member stops at an
//! entry that it can't read. The first command of each kind therefore enters the log only when all members are connected
//! and know the command. From then on the catalog remembers the command, and earlier releases can't follow the log.

use std::sync::Arc;

use blockraft_catalog::batch_version::BatchVersion;
use blockraft_catalog::cold::{ColdChange, ColdCommand};
use blockraft_catalog::table::Table;
use blockraft_catalog::{AnyCommand, AnyRequest, CatalogReader, ClusterVersion, GraphCommand, RequestCommand};
use blockraft_transport::Transport;
use blockraft_types::NodeId;

use crate::driver::NodeDriver;
use crate::plane::exchange_frame::{
    BUCKET_SINCE, DENYLISTS_SINCE, GRADUAL_PINS_SINCE, HOSTING_SINCE, REQUESTS_SINCE, UPKEEP_SINCE,
};

/// Looks at the members in force, as seen by this node.
#[derive(Clone, Debug)]
pub(crate) struct Releases {
    pub(crate) node: NodeId,
    pub(crate) driver: NodeDriver,
    pub(crate) transport: Arc<dyn Transport>,
    pub(crate) rows: CatalogReader<Arc<dyn Table>>,
}

impl Releases {
    /// The first member that isn't known to run a release with gradual pins; `None` if commands for them may be
    /// proposed.
    pub(crate) fn without_gradual_pins(&self) -> Option<NodeId> {
        if self.rows.knows_gradual_pins().unwrap_or_default() {
            return None;
        }
        self.older_than(GRADUAL_PINS_SINCE)
    }

    /// The first member that isn't known to run a release with `version`.
    pub(crate) fn without(&self, version: ClusterVersion) -> Option<NodeId> {
        if version <= self.version() {
            return None;
        }
        const {
            assert!(
                matches!(ClusterVersion::NEWEST, ClusterVersion::Denylists),
                "a new version needs its wire version"
            );
        };
        self.older_than(match version {
            ClusterVersion::Requests => REQUESTS_SINCE,
            ClusterVersion::Upkeep => UPKEEP_SINCE,
            ClusterVersion::Hosting => HOSTING_SINCE,
            _ => DENYLISTS_SINCE,
        })
    }

    /// The first member that isn't known to run a release with buckets.
    pub(crate) fn without_buckets(&self) -> Option<NodeId> {
        self.older_than(BUCKET_SINCE)
    }

    /// Whether this node has applied a request command.
    pub(crate) fn knows_requests(&self) -> bool {
        ClusterVersion::Requests <= self.version()
    }

    /// Whether commands of [`ClusterVersion::Upkeep`] may be proposed.
    pub(crate) fn knows_upkeep(&self) -> bool {
        ClusterVersion::Upkeep <= self.version()
    }

    /// Whether commands of [`ClusterVersion::Hosting`] may be proposed.
    pub(crate) fn knows_hosting(&self) -> bool {
        ClusterVersion::Hosting <= self.version()
    }

    /// The cluster version that this node has applied.
    pub(crate) fn version(&self) -> ClusterVersion {
        self.rows.cluster_version().map(|version| version.value).unwrap_or_default()
    }

    /// Whether all members are known to have the feature.
    pub(crate) fn all_have(&self, feature: Feature) -> bool {
        match feature {
            Feature::GradualPins => self.without_gradual_pins().is_none(),
            Feature::Version(version) => self.without(version).is_none(),
            Feature::Buckets => self.without_buckets().is_none(),
        }
    }

    fn older_than(&self, wire_version: u16) -> Option<NodeId> {
        let memberships = self.driver.memberships();
        let in_force = memberships.borrow();
        let mut others = in_force.membership.members().map(|(node, _)| node).filter(|node| *node != self.node);
        others.find(|node| self.transport.wire_version(*node) < wire_version)
    }
}

/// A group of commands that an earlier release lacks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Feature {
    GradualPins,
    Version(ClusterVersion),
    Buckets,
}

impl Feature {
    /// The feature that all members must have before a leader proposes the batch.
    #[deny(clippy::wildcard_enum_match_arm, clippy::match_wildcard_for_single_variants)]
    pub(crate) fn to_confirm(requests: &[AnyRequest]) -> Option<Self> {
        let has = |is_wanted: fn(&AnyCommand) -> bool| requests.iter().any(|request| is_wanted(&request.command));
        match requests.iter().map(BatchVersion::of).max()? {
            BatchVersion::Blocks | BatchVersion::Sessions | BatchVersion::Graphs => None,
            BatchVersion::GradualPins => Some(Self::GradualPins),
            // The sender of any other command has applied its version, which a new leader may have yet to apply.
            BatchVersion::Requests | BatchVersion::Upkeep | BatchVersion::Hosting | BatchVersion::Denylists => {
                requests.iter().filter_map(raised_version).max().map(Self::Version)
            }
            BatchVersion::Bucket if has(proposes_bucket) => Some(Self::Buckets),
            // The sender has applied `Propose`.
            BatchVersion::Bucket => Some(Self::GradualPins),
        }
    }
}

fn raised_version(request: &AnyRequest) -> Option<ClusterVersion> {
    match request.command {
        AnyCommand::Graph(GraphCommand::Request(RequestCommand::Enable)) => Some(ClusterVersion::Requests),
        // The command itself came with `Upkeep`.
        AnyCommand::Graph(GraphCommand::Request(RequestCommand::RaiseVersion(version))) => {
            Some(version.max(ClusterVersion::Upkeep))
        }
        _ => None,
    }
}

const fn proposes_bucket(command: &AnyCommand) -> bool {
    matches!(command, AnyCommand::Graph(GraphCommand::Cold(ColdCommand { change: ColdChange::Propose(_), .. })))
}

#[cfg(test)]
mod tests;
