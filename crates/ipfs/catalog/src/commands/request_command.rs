//! Commands that each represent an entire client request, so that the catalog itself validates the request and records
//! its outcome.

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

/// A command that represents an entire client request. The variants after `RaiseVersion` need at least
/// [`ClusterVersion::Upkeep`].
///
/// Checks that depend on a pin's state are made when the command is applied, not when it is proposed. With a request
/// id, a repetition has no effect and gets the outcome of the first execution; a repeated `AddPin` reports the pin's
/// current state.
///
/// The cost of applying a command grows with the number of pins that have the same root.
///
/// The order of the variants is part of the batch format: add new variants at the end.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub enum RequestCommand {
    /// Raise the cluster version to [`ClusterVersion::Requests`], as every request command does.
    Enable,
    /// Open an import. Unlike with [`Command::OpenImport`](crate::Command::OpenImport), a retry of this command also
    /// returns the import id.
    OpenImport(ImportHolder),
    /// Like [`AddPin`](Self::AddPin), but a new pin doesn't share DAG nodes with other pins. This command is no longer
    /// proposed, and exists only to replay older logs.
    AddPrivatePin(NewPin),
    /// Release a pin whose request has failed. The pin stays if it is complete, is set to wait for missing blocks, or
    /// has different metadata than that request.
    AbandonPin {
        /// The pin.
        pin: PinId,
        /// The pin metadata of the failed request.
        notes: Notes,
    },
    /// Remove immediate pins, and begin the release of gradual pins. If the command has neither an owner nor a
    /// `successor`, and selects [all names](UnpinNameFilter::All), it also removes the matching pins of every owner.
    RemovePins(PinSelection),
    /// Release a pin if another pin is complete.
    ReplacePin {
        /// The pin to release.
        old: PinId,
        /// The replacement pin, which must be complete before `old` is released.
        new: PinId,
    },
    /// Set, move or delete a reference.
    ChangeReference(ReferenceChange),
    /// Atomically end an import and change a reference, provided that the new target has a complete recursive pin.
    Publish {
        /// The import to end.
        import: ImportId,
        /// The reference change to apply.
        change: ReferenceChange,
    },
    /// Create a gradual pin, or reuse the existing pin with the same root, CID version, mode and name. A new recursive
    /// pin doesn't traverse subgraphs that complete pins already protect.
    AddPin(NewPin),
    /// Run the next conversion step for a pin that [needs converting](crate::GradualPin::needs_converting) before other
    /// pins can share its DAG. The outcome is `PinGoesOn` while steps are left. Needs no request id.
    ConvertPin(PinId),
    /// Correct the recorded size of a pin that [needs measuring](crate::GradualPin::needs_measuring). Needs no request
    /// id.
    SetPinSize {
        /// The pin.
        pin: PinId,
        /// The result of [`measure_pin`](crate::CatalogReader::measure_pin).
        size: PinSize,
    },
    /// Pin a block that has no links in one command: record its empty link list, add the pin, and run the pin's only
    /// step. The outcome is `PinComplete`, or one of the rejections of [`AddPin`](Self::AddPin). For a root that is
    /// absent or has too many codecs, nothing changes, and the outcome is `PinAbsent`. If links were recorded before,
    /// the pin may need further steps, and the outcome is `PinIncomplete`.
    PinLeaf(NewPin),
    /// Raise the cluster version to this one, which all members must support; a higher version stays. Also has the
    /// effect and the outcome of [`Enable`](Self::Enable). Needs no request id.
    RaiseVersion(ClusterVersion),
    /// Commit an MFS change: record links, pin the new MFS root, move the MFS reference, and release the former root.
    /// The command itself runs the first few steps of the pin and of the release. The outcome is `ReferenceMoved`, or
    /// `PinReleasing` if the release needs further steps. After `ReferenceDiffers` or `PinIncomplete`, the MFS root is
    /// unchanged, and any pin that the command created is released.
    CommitFolders(Box<MfsCommit>),
    /// Release the [replaced pins](crate::CatalogReader::replaced_pins) if their successor is complete. The outcome is
    /// `PinReleasing`, `PinAbsent` if there are no replaced pins, or `PinIncomplete`. Needs no request id.
    FinishReplacement {
        /// The pin that `new` directly replaces.
        old: PinId,
        /// The replacement pin.
        new: PinId,
    },
    /// A command wrapped with information about who issued it: see [`by`](Self::by).
    Authored(Box<AuthoredCommand>),
    /// Like [`DagCommand::ReleasePin`](crate::DagCommand::ReleasePin), but can be issued on behalf of an owner.
    ReleasePin(PinId),
    /// Like [`RemovePins`](Self::RemovePins), but if the command has no owner, it removes only ownerless pins.
    RemoveOwnPins(PinSelection),
    /// Create, update or remove an owner, or charge uploads to its quota.
    Owner(Owner, OwnerChange),
    /// Drop the quota [charges](OwnerChange::Charge) for blocks that aren't in the catalog. The outcome is `Done`.
    /// Needs no request id.
    Refund {
        /// The multihashes of the blocks to refund.
        names: Names,
        /// A block that was charged after this log index isn't refunded.
        through: LogIndex,
    },
    /// Backfill the pin index with pins that predate it: see
    /// [`next_index_step`](crate::CatalogReader::next_index_step). The outcome is `Done`. Needs no request id.
    IndexPins {
        /// The pins up to and including this cursor in the pin listing are indexed; `None` to index all remaining pins.
        through: Option<PinCursor>,
    },
    /// Expire pins, or change how many versions a reference retains.
    Lifetime(LifetimeCommand),
    /// Set the expiry of the issuing owner's pins with this root, mode and name to the expiry in the command's
    /// `CommandAuthor`. The outcome is `Done`, `PinAbsent`, `PinKept`, or `PinIncomplete` for an immediate pin without
    /// an equivalent complete gradual pin.
    SetExpiry(NewPin),
    /// Change the expiry, metadata or owner of pins in place, from [`ClusterVersion::Hosting`] on. The pins keep their
    /// ids and blocks, and from then on wait for missing blocks instead of failing. Like a new request, the command
    /// cancels their pending replacements.
    ///
    /// The outcome is `Done`, or one of these if nothing changes: `PinAbsent`, `PinKept`, `NotAllowed`, or
    /// `PinIncomplete` if there is only an immediate pin. A new owner can cause `OwnerAbsent`, `OverQuota`, or
    /// `OtherNotes` if it already has a pin with the same root, mode and name.
    UpdatePin(Box<PinUpdate>),
}

/// A pin or reference command, together with information about who issued it.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct AuthoredCommand {
    author: CommandAuthor,
    command: AuthoredCommandBody,
}

/// Declares the commands that can be wrapped with a `CommandAuthor`. They get a separate enum, so that an authored
/// command can't contain another one and make decoding recurse.
macro_rules! carried {
    ($($name:ident $shape:tt $fields:tt,)*) => {
        #[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
        enum AuthoredCommandBody {
            $($name $shape,)*
        }

        impl RequestCommand {
            /// Attaches `author` to the command. A command issued by an owner applies only to that owner's pins, and is
            /// checked against the owner's rights.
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

            /// Splits the command into its author, if any, and the plain command. The inverse of [`by`](Self::by).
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

// The order of this list is part of the batch format: add new commands at the end.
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

/// The parameters of a request to add a pin.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub struct NewPin {
    /// The root.
    pub root: PinRoot,
    /// Whether the pin is direct or recursive.
    pub mode: PinMode,
    /// The name; may be empty.
    pub name: Label,
    /// The pin's metadata. Unless `waits` is set, the request is rejected if a matching pin exists without this
    /// metadata.
    pub notes: Notes,
    /// Whether existing pins match the request only if their root has the same CID version.
    pub is_exact: bool,
    /// Whether direct and recursive pins of the root exclude each other: a direct pin is then rejected if the root has
    /// a complete recursive pin, and a recursive pin replaces the root's unnamed direct pin.
    pub is_exclusive: bool,
    /// Whether the pin waits for missing blocks instead of being removed when the request fails. Such a request may
    /// also reuse a pin without a recorded CID version, since its client refers to the pin by id.
    pub waits: bool,
}

/// Selects which pins of a root to remove.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub struct PinSelection {
    /// The root. Pins whose root [matches](PinRoot::matches) are selected.
    pub root: PinRoot,
    /// Selects the pins to remove by mode.
    pub modes: UnpinModeFilter,
    /// Selects the pins to remove by name.
    pub names: UnpinNameFilter,
    /// If set, pins are removed only if this root has a complete recursive pin that isn't among those being removed.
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
    /// Creates a request with `is_exact`, `is_exclusive` and `waits` all false.
    #[must_use]
    pub const fn new(root: PinRoot, mode: PinMode, name: Label, notes: Notes) -> Self {
        Self { root, mode, name, notes, is_exact: false, is_exclusive: false, waits: false }
    }

    /// The root against which existing pins are matched: with the request's CID version if `is_exact` is set, otherwise
    /// with any version.
    pub(crate) const fn scope(&self) -> PinRoot {
        if self.is_exact { self.root } else { PinRoot::any(self.root.vertex) }
    }
}

impl PinSelection {
    /// Creates a selection with no `successor` condition.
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
    /// Returns the pin modes to remove, or `None` if the removal is refused. `widest` is `Recursive` if any pin with a
    /// selected name is recursive, `Direct` if all are direct, and `None` if there is none.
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
