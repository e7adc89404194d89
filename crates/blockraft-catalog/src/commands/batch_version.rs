//! The oldest version of batches that has each command.
//!
//! The module is public only for the node, and may change in any release.
//!
//! No match here has a default, not even for an enum inside a command. A new variant therefore compiles only with a
//! version, and a new version only with its rule in the node's `peers/releases.rs`.

#![deny(clippy::wildcard_enum_match_arm, clippy::match_wildcard_for_single_variants)]

use blockraft_blocks::cid::CidVersion;

use crate::callers::import_holder::ImportHolder;
use crate::cold::command::ColdChange;
use crate::cold::history::HistoryChange;
use crate::cold::tier::Backfill;
use crate::commands::cluster_version::ClusterVersion;
use crate::commands::command::Command;
use crate::commands::graph_command::{AnyCommand, AnyRequest, GraphCommand};
use crate::commands::request_command::{NewPin, PinModes, PinNames, PinSelection, RequestCommand};
use crate::lifetimes::command::LifetimeCommand::{Expire, ForgetClocks, Keep, ReportClock, Serve, StopServing};
use crate::owners::change::OwnerChange;
use crate::pins::pin::PinMode::{Direct, Recursive};
use crate::pins::pin_root::PinRoot;

/// The first byte of a batch. A released version takes no further command: its readers would stop at that entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum BatchVersion {
    /// Puts and deletes without sessions.
    Blocks = 1,
    /// Commands may have turns.
    Sessions = 2,
    /// Imports, links, immediate pins, and the collection of single blocks.
    Graphs = 3,
    /// Gradual pins, references, and collections by age.
    GradualPins = 4,
    /// Request commands and wide links.
    Requests = 5,
    /// Commands for a bucket.
    Bucket = 6,
    /// The cluster version, and the commands of [`ClusterVersion::Upkeep`].
    Upkeep = 7,
    /// The commands of [`ClusterVersion::Hosting`].
    Hosting = 8,
    /// The command that raises the version to [`ClusterVersion::Denylists`].
    Denylists = 9,
}

impl BatchVersion {
    /// The newest version that this release reads.
    pub(crate) const NEWEST: Self = Self::Denylists;

    /// The oldest version that has the request.
    #[must_use]
    pub fn of(AnyRequest { turn, command }: &AnyRequest) -> Self {
        let version = match command {
            AnyCommand::Basic(command) => Self::of_basic(command),
            AnyCommand::Graph(command) => Self::of_graph(command),
        };
        if turn.is_some() { version.max(Self::Sessions) } else { version }
    }

    /// The cluster version from which on such a batch may be proposed.
    #[must_use]
    pub const fn cluster_version(self) -> ClusterVersion {
        match self {
            Self::Blocks | Self::Sessions | Self::Graphs | Self::GradualPins => ClusterVersion::Initial,
            Self::Requests | Self::Bucket => ClusterVersion::Requests,
            Self::Upkeep => ClusterVersion::Upkeep,
            Self::Hosting => ClusterVersion::Hosting,
            Self::Denylists => ClusterVersion::Denylists,
        }
    }

    fn of_basic(command: &Command) -> Self {
        match command {
            Command::Put { .. } | Command::Delete { .. } | Command::Noop => Self::Blocks,
            Command::OpenSession => Self::Sessions,
            Command::Link { links, .. } if links.is_wide() => Self::Requests,
            Command::OpenImport
            | Command::KeepImport { .. }
            | Command::EndImport { .. }
            | Command::ExpireImport { .. }
            | Command::Link { .. }
            | Command::Pin { mode: Direct | Recursive, .. }
            | Command::Unpin { mode: Direct | Recursive, .. }
            | Command::Collect { .. } => Self::Graphs,
        }
    }

    /// The oldest version that has the command.
    #[must_use]
    pub fn of_graph(command: &GraphCommand) -> Self {
        match command {
            GraphCommand::OpenPin { notes, .. } if notes.needs_hosting() => Self::Hosting,
            GraphCommand::OpenPin { mode: Direct | Recursive, .. }
            | GraphCommand::AdvancePin { .. }
            | GraphCommand::ReleasePin { .. }
            | GraphCommand::MoveReference(_)
            | GraphCommand::Publish { .. }
            | GraphCommand::CollectOlder { .. }
            | GraphCommand::Renew { .. } => Self::GradualPins,
            GraphCommand::Request(command) => Self::of_request(command),
            GraphCommand::Cold(command) => Self::of_cold(&command.change),
        }
    }

    /// The oldest version that has the command.
    #[must_use]
    pub fn of_request(command: &RequestCommand) -> Self {
        match command {
            RequestCommand::Authored(command) if command.needs_hosting() => Self::Hosting,
            RequestCommand::AddPrivatePin(NewPin { notes, .. })
            | RequestCommand::AddPin(NewPin { notes, .. })
            | RequestCommand::PinLeaf(NewPin { notes, .. })
            | RequestCommand::SetExpiry(NewPin { notes, .. })
            | RequestCommand::AbandonPin { notes, .. }
                if notes.needs_hosting() =>
            {
                Self::Hosting
            }
            RequestCommand::Enable
            | RequestCommand::OpenImport(ImportHolder::Client | ImportHolder::Node)
            | RequestCommand::AbandonPin { .. }
            | RequestCommand::ReplacePin { .. }
            | RequestCommand::ChangeReference(_)
            | RequestCommand::Publish { .. }
            | RequestCommand::ConvertPin(_)
            | RequestCommand::SetPinSize { .. } => Self::Requests,
            RequestCommand::CommitFolders(_)
            | RequestCommand::FinishReplacement { .. }
            | RequestCommand::IndexPins { .. }
            | RequestCommand::Authored(_)
            | RequestCommand::SetExpiry(_)
            | RequestCommand::Lifetime(
                ReportClock { .. } | ForgetClocks | Expire { .. } | Keep { .. } | Serve { .. } | StopServing { .. },
            )
            | RequestCommand::ReleasePin(_)
            | RequestCommand::RemoveOwnPins(_)
            | RequestCommand::Owner(_, OwnerChange::Set(_) | OwnerChange::Remove | OwnerChange::Charge(_))
            | RequestCommand::Refund { .. }
            | RequestCommand::RaiseVersion(
                ClusterVersion::Initial | ClusterVersion::Requests | ClusterVersion::Upkeep,
            ) => Self::Upkeep,
            RequestCommand::Owner(_, OwnerChange::Upload { .. } | OwnerChange::Discard { .. })
            | RequestCommand::RaiseVersion(ClusterVersion::Hosting)
            | RequestCommand::UpdatePin(_) => Self::Hosting,
            RequestCommand::RaiseVersion(ClusterVersion::Denylists) => Self::Denylists,
            RequestCommand::AddPrivatePin(pin) | RequestCommand::AddPin(pin) | RequestCommand::PinLeaf(pin) => {
                let NewPin { root, mode: Direct | Recursive, .. } = pin;
                Self::of_root(root)
            }
            RequestCommand::RemovePins(PinSelection { root, modes, names, successor }) => {
                let (PinNames::All | PinNames::Named | PinNames::Only(_)) = names;
                let (PinModes::Only(Direct | Recursive)
                | PinModes::Widest
                | PinModes::Both
                | PinModes::DirectUnlessRecursive) = modes;
                successor.iter().map(Self::of_root).fold(Self::of_root(root), Self::max)
            }
        }
    }

    const fn of_root(root: &PinRoot) -> Self {
        match root.version {
            None | Some(CidVersion::V0 | CidVersion::V1) => Self::Requests,
        }
    }

    const fn of_cold(change: &ColdChange) -> Self {
        match change {
            ColdChange::Propose(_)
            | ColdChange::Report(..)
            | ColdChange::Attach(_)
            | ColdChange::BeginDetach
            | ColdChange::Detach(_)
            | ColdChange::Enqueue(_, Backfill::Start | Backfill::Through(_) | Backfill::Done)
            | ColdChange::Reserve { .. }
            | ColdChange::Locate(..)
            | ColdChange::Seal(_)
            | ColdChange::MarkDamaged(_)
            | ColdChange::MarkChecked(..)
            | ColdChange::Condemn(..)
            | ColdChange::Forget(_)
            | ColdChange::WantCheckpoint
            | ColdChange::BeginCheckpoint(_)
            | ColdChange::CompleteCheckpoint(..)
            | ColdChange::PublishCheckpoint(_)
            | ColdChange::DropCheckpoint(_)
            | ColdChange::ForgetCheckpoint(_)
            | ColdChange::WantPurge
            | ColdChange::EndPurge(_)
            | ColdChange::Surveyed(_)
            | ColdChange::Adopt => Self::Bucket,
            ColdChange::TakeOver { .. }
            | ColdChange::Inherit { .. }
            | ColdChange::BeginMove { .. }
            | ColdChange::EndMove(_) => Self::Upkeep,
            ColdChange::History(
                HistoryChange::Keep
                | HistoryChange::Want
                | HistoryChange::Begin(..)
                | HistoryChange::Share(..)
                | HistoryChange::Publish(_)
                | HistoryChange::Expire(_)
                | HistoryChange::SetStopping(..),
            ) => Self::Upkeep,
        }
    }
}
