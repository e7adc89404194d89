//! Commands that carry a client's whole request, so that the catalog applies its rules and records its outcome.

use blockraft_types::{ImportId, LogIndex};
use serde::{Deserialize, Serialize};

use crate::callers::import_holder::ImportHolder;
use crate::commands::author::CommandAuthor;
use crate::commands::cluster_version::ClusterVersion;
use crate::commands::names::Names;
use crate::commands::pin_update::PinUpdate;
use crate::lifetimes::command::LifetimeCommand;
use crate::owners::change::OwnerChange;
use crate::owners::owner::Owner;
use crate::pins::gradual_pin::PinSize;
use crate::pins::label::Label;
use crate::pins::notes::Notes;
use crate::pins::pin::PinMode;
use crate::pins::pin_id::{PinCursor, PinId};
use crate::pins::pin_root::PinRoot;
use crate::references::mfs::MfsCommit;
use crate::references::reference::ReferenceChange;

/// A command that carries a client's whole request. Those after `RaiseVersion` need at least [`ClusterVersion::Upkeep`].
///
/// Each rule that depends on the state of a pin is decided when the command is applied. With a request id, a repetition
/// has no effect and gets the outcome of the first execution; a repeated `AddPin` reports the pin's current state.
///
/// The cost grows with the number of pins of one root.
///
/// The order of the variants is part of the batch format: add new variants at the end.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub enum RequestCommand {
    /// Raise the cluster version to [`ClusterVersion::Requests`], as every request command does.
    Enable,
    /// Open an import. Unlike with [`Command::OpenImport`](crate::Command::OpenImport), a repetition returns the import
    /// id.
    OpenImport(ImportHolder),
    /// Like [`AddPin`](Self::AddPin), but a new pin shares no subgraph. Only stored logs have this command.
    AddPrivatePin(NewPin),
    /// Release a pin whose request has failed, unless the pin is complete, waits for blocks, or has other notes.
    AbandonPin {
        /// The pin.
        pin: PinId,
        /// The notes of the failed request.
        notes: Notes,
    },
    /// Remove immediate pins, and begin the release of gradual pins. A command without an owner and a successor that
    /// selects [all names](UnpinNameFilter::All) removes the pins of all owners too.
    RemovePins(PinSelection),
    /// Release a pin if another pin is complete.
    ReplacePin {
        /// The pin to release.
        old: PinId,
        /// The pin that must be complete.
        new: PinId,
    },
    /// Set, move or delete a reference.
    ChangeReference(ReferenceChange),
    /// End an import and change a reference, if the new target has a complete recursive pin: both or neither.
    Publish {
        /// The import.
        import: ImportId,
        /// The change.
        change: ReferenceChange,
    },
    /// Open a gradual pin, or join the pin with the same root, CID version, mode and name. The steps of a new recursive
    /// pin skip the subgraphs of complete pins.
    AddPin(NewPin),
    /// Do the next step for a pin that [needs converting](crate::GradualPin::needs_converting). The outcome is
    /// `PinGoesOn` while steps are left. Needs no request id.
    ConvertPin(PinId),
    /// Correct the counts of a pin that [needs measuring](crate::GradualPin::needs_measuring). Needs no request id.
    SetPinSize {
        /// The pin.
        pin: PinId,
        /// The result of [`measure_pin`](crate::CatalogReader::measure_pin).
        size: PinSize,
    },
    /// Record that the root has no links, add the pin, and take its only step. The outcome is `PinComplete`, or a refusal
    /// of [`AddPin`](Self::AddPin). For a root that is absent or has too many codecs, nothing changes, and the outcome is
    /// `PinAbsent`. If links were recorded before, the pin may need further steps, and the outcome is `PinIncomplete`.
    PinLeaf(NewPin),
    /// Record that all members know this version, unless the cluster has a higher one. Includes
    /// [`Enable`](Self::Enable), and has its outcome. Needs no request id.
    RaiseVersion(ClusterVersion),
    /// Record links, pin the new MFS root, move the MFS reference, and release the former root, in a few steps. The
    /// outcome is `ReferenceMoved`, or `PinReleasing` if the release needs further steps. After `ReferenceDiffers` or
    /// `PinIncomplete`, the root stays, and a pin that the command has opened is released.
    CommitFolders(Box<MfsCommit>),
    /// Release the [replaced pins](crate::CatalogReader::replaced_pins) if their successor is complete. The outcome is
    /// `PinReleasing`, `PinAbsent` without such pins, or `PinIncomplete`. Needs no request id.
    FinishReplacement {
        /// The last replaced pin.
        old: PinId,
        /// The successor.
        new: PinId,
    },
    /// A command with its author: see [`by`](Self::by).
    Authored(Box<AuthoredCommand>),
    /// Like [`DagCommand::ReleasePin`](crate::DagCommand::ReleasePin), but can have an author.
    ReleasePin(PinId),
    /// Like [`RemovePins`](Self::RemovePins), but without an owner the command removes only pins without an owner.
    RemoveOwnPins(PinSelection),
    /// Create, change, charge or remove an owner.
    Owner(Owner, OwnerChange),
    /// Drop the [charges](OwnerChange::Charge) for absent blocks. The outcome is `Done`. Needs no request id.
    Refund {
        /// The blocks.
        names: Names,
        /// A block that was charged after this entry keeps its charges.
        through: LogIndex,
    },
    /// Add older pins to the index: see [`next_index_step`](crate::CatalogReader::next_index_step). The outcome is
    /// `Done`. Needs no request id.
    IndexPins {
        /// The last position in the pin listing to index; `None` to index all remaining pins.
        through: Option<PinCursor>,
    },
    /// Expire pins, or change how many versions a reference retains.
    Lifetime(LifetimeCommand),
    /// Give the author's pins with this root, mode and name the author's expiry. The outcome is `Done`, `PinAbsent`,
    /// `PinKept`, or `PinIncomplete` for an immediate pin without an equivalent complete gradual pin.
    SetExpiry(NewPin),
    /// Change the expiry, metadata or owner of pins in place, from [`ClusterVersion::Hosting`] on. The pins keep their ids
    /// and blocks, and wait for missing blocks. Like a new request, the command cancels their pending replacements.
    ///
    /// The outcome is `Done`, or nothing changes: `PinAbsent`, `PinKept`, `NotAllowed`, or `PinIncomplete` if there is
    /// only an immediate pin. A new owner can cause `OwnerAbsent`, `OverQuota`, or `OtherNotes` if it has such a pin.
    UpdatePin(Box<PinUpdate>),
}

/// A command about pins or references, with its author.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct AuthoredCommand {
    author: CommandAuthor,
    command: AuthoredCommandBody,
}

/// Lists the commands that can have an author. They have a type of their own, so that decoding can't recurse.
macro_rules! carried {
    ($($name:ident $shape:tt $fields:tt,)*) => {
        #[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
        enum AuthoredCommandBody {
            $($name $shape,)*
        }

        impl RequestCommand {
            /// Attaches `author` to the command. An owner's command sees only that owner's pins, and is checked against
            /// the owner's rights.
            ///
            /// Commands that neither add nor remove a user's pin, nor change a reference, are returned unchanged.
            #[must_use]
            pub fn by(self, author: CommandAuthor) -> Self {
                let command = match self {
                    $(Self::$name $fields => AuthoredCommandBody::$name $fields,)*
                    other => return other,
                };
                Self::Authored(Box::new(AuthoredCommand { author, command }))
            }

            /// The reverse of [`by`](Self::by).
            #[must_use]
            pub fn split_author(self) -> (Option<CommandAuthor>, Self) {
                let Self::Authored(authored) = self else { return (None, self) };
                match authored.command {
                    $(AuthoredCommandBody::$name $fields => (Some(authored.author), Self::$name $fields),)*
                }
            }
        }
    };
}

// The order is part of the batch format: add new commands at the end.
carried! {
    AddPin(NewPin) (request),
    PinLeaf(NewPin) (request),
    AbandonPin { pin: PinId, notes: Notes } { pin, notes },
    RemovePins(PinSelection) (selection),
    RemoveOwnPins(PinSelection) (selection),
    ReleasePin(PinId) (pin),
    ReplacePin { old: PinId, new: PinId } { old, new },
    FinishReplacement { old: PinId, new: PinId } { old, new },
    ChangeReference(ReferenceChange) (change),
    Publish { import: ImportId, change: ReferenceChange } { import, change },
    Lifetime(LifetimeCommand) (command),
    SetExpiry(NewPin) (request),
    UpdatePin(Box<PinUpdate>) (update),
}

impl RequestCommand {
    /// Whether the command is a [`PinLeaf`](Self::PinLeaf), with or without an author.
    #[must_use]
    pub fn pins_leaf(&self) -> bool {
        match self {
            Self::Authored(authored) => matches!(authored.command, AuthoredCommandBody::PinLeaf(_)),
            other => matches!(other, Self::PinLeaf(_)),
        }
    }
}

impl AuthoredCommand {
    pub(crate) const fn is_idempotent(&self) -> bool {
        matches!(
            self.command,
            AuthoredCommandBody::AbandonPin { .. }
                | AuthoredCommandBody::ReleasePin(_)
                | AuthoredCommandBody::FinishReplacement { .. }
        )
    }

    pub(crate) const fn is_removal(&self) -> bool {
        matches!(self.command, AuthoredCommandBody::RemovePins(_) | AuthoredCommandBody::RemoveOwnPins(_))
    }
}

/// A requested pin.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub struct NewPin {
    /// The root.
    pub root: PinRoot,
    /// Whether the pin is direct or recursive.
    pub mode: PinMode,
    /// The name; may be empty.
    pub name: Label,
    /// The metadata. An existing pin must have these notes, unless the request `waits`.
    pub notes: Notes,
    /// Whether the rules ignore pins whose root has the other CID version.
    pub is_exact: bool,
    /// Whether a direct pin is rejected if the root has a complete recursive pin, and a recursive pin replaces the
    /// unnamed direct pin.
    pub is_exclusive: bool,
    /// Whether the pin stays while blocks are missing. Such a request also joins a pin without a recorded CID version,
    /// since its client knows the pin by the id.
    pub waits: bool,
}

/// Selects which pins of a root to remove.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub struct PinSelection {
    /// The root. Pins whose root [matches](PinRoot::matches) are selected.
    pub root: PinRoot,
    /// The modes.
    pub modes: UnpinModeFilter,
    /// The names.
    pub names: UnpinNameFilter,
    /// A root that must have a complete recursive pin outside the selection, or no pin is removed.
    pub successor: Option<PinRoot>,
}

/// The modes of the pins to remove.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub enum UnpinModeFilter {
    /// Pins of this mode.
    Only(PinMode),
    /// The recursive pins, or the direct pins if there is no recursive pin.
    Widest,
    /// Pins of both modes.
    Both,
    /// The direct pins. The removal is refused if there is a recursive pin.
    DirectUnlessRecursive,
}

/// The names of the pins to remove.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub enum UnpinNameFilter {
    /// Pins with and without a name.
    All,
    /// Pins with any name that isn't empty.
    Named,
    /// Pins with this name, which may be empty.
    Only(Label),
}

impl NewPin {
    /// A request without further rules.
    #[must_use]
    pub const fn new(root: PinRoot, mode: PinMode, name: Label, notes: Notes) -> Self {
        Self { root, mode, name, notes, is_exact: false, is_exclusive: false, waits: false }
    }

    /// The root that the rules match pins against: with its exact CID version, or with any.
    pub(crate) const fn scope(&self) -> PinRoot {
        if self.is_exact { self.root } else { PinRoot::any(self.root.vertex) }
    }
}

impl PinSelection {
    /// A selection without a successor.
    #[must_use]
    pub const fn new(root: PinRoot, modes: UnpinModeFilter, names: UnpinNameFilter) -> Self {
        Self { root, modes, names, successor: None }
    }

    /// Whether the selection may include a recursive pin with this root and name.
    #[must_use]
    pub fn may_take_recursive(&self, root: PinRoot, name: &Label) -> bool {
        self.modes != UnpinModeFilter::Only(PinMode::Direct) && self.root.matches(&root) && self.names.contains(name)
    }
}

impl UnpinModeFilter {
    /// The modes to remove; `None` if the removal is refused. `widest` is the widest mode among the selected names.
    #[must_use]
    pub const fn resolve(self, widest: Option<PinMode>) -> Option<&'static [PinMode]> {
        match (self, widest) {
            (Self::DirectUnlessRecursive, Some(PinMode::Recursive)) => None,
            (Self::Both, _) => Some(&[PinMode::Direct, PinMode::Recursive]),
            (Self::Only(PinMode::Recursive), _) | (Self::Widest, Some(PinMode::Recursive)) => {
                Some(&[PinMode::Recursive])
            }
            (Self::Only(PinMode::Direct) | Self::Widest | Self::DirectUnlessRecursive, _) => Some(&[PinMode::Direct]),
        }
    }
}

impl UnpinNameFilter {
    /// Whether a pin with this name is selected.
    #[must_use]
    pub fn contains(&self, name: &Label) -> bool {
        match self {
            Self::All => true,
            Self::Named => !name.as_str().is_empty(),
            Self::Only(only) => only == name,
        }
    }
}
