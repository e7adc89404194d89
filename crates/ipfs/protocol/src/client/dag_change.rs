//! Changes to pins, imports and references. They are sent within a client session, so that retries take effect only
//! once.

use blockraft_blocks::Cid;
use blockraft_types::ImportId;
use serde::{Deserialize, Serialize};

use crate::client::cid_bytes;
use crate::client::owner::{OwnerUpdate, PinOwnerAndLifetime};
use crate::client::pin_edit::PinEdit;
use crate::client::pin_options::{PinOptions, UnpinOptions};
use crate::client::reference::ReferenceChange;

/// A change that may be repeated with the same request id, at any node.
///
/// The order of the variants is part of the wire format: add new variants at the end.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum DagChange {
    /// Open an import.
    OpenImport,
    /// End an import.
    EndImport(ImportId),
    /// Set a pin. After the response `PinGoesOn`, ask again with a new request id.
    AddPin(#[serde(with = "cid_bytes")] Cid, PinOptions),
    /// Remove pins.
    RemovePins(#[serde(with = "cid_bytes")] Cid, UnpinOptions),
    /// Set, move or delete a reference.
    ChangeReference(ReferenceChange),
    /// End an import and change a reference, provided that the reference's new target has a recursive pin.
    Publish(ImportId, ReferenceChange),
    /// Set a pin with an owner or an expiry; otherwise as [`AddPin`](Self::AddPin).
    AddPinWith(#[serde(with = "cid_bytes")] Cid, PinOptions, PinOwnerAndLifetime),
    /// Remove pins that belong to the given owner or, if it is `None`, pins that have no owner.
    RemovePinsOf(#[serde(with = "cid_bytes")] Cid, UnpinOptions, Option<String>),
    /// Create an owner, or update its quota and permissions.
    SetOwner(String, OwnerUpdate),
    /// Remove an owner that has neither pins nor uploads.
    RemoveOwner(String),
    /// Set the expiry of an existing pin to the one in the `PinOwnerAndLifetime`.
    SetExpiry(#[serde(with = "cid_bytes")] Cid, PinOptions, PinOwnerAndLifetime),
    /// Set how many versions of the named reference stay pinned.
    KeepVersions(String, u8),
    /// Change a pin in place. The pin belongs to the given owner, or has no owner if that is `None`. The response is
    /// the same as for [`SetExpiry`](Self::SetExpiry).
    EditPin(#[serde(with = "cid_bytes")] Cid, PinOptions, Option<String>, Box<PinEdit>),
}
