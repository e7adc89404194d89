//! Describes the types whose values are stored, and detects incompatible changes to them.

use core::any::type_name;
use std::collections::BTreeSet;

use parking_lot::Mutex;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tracing::warn;
use xxhash_rust::xxh3::xxh3_64;

use crate::schema::shape::{Shape, ShapeKind};
use crate::schema::trace::shape_of;

/// The description of a type whose values are stored.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct StoredType {
    pub(super) name: String,
    pub(super) shape: Shape,
}

impl StoredType {
    /// Traces the type, and logs the parts that can't be traced, once per process.
    pub(crate) fn of<T: DeserializeOwned>() -> Self {
        static LOGGED: Mutex<BTreeSet<&str>> = Mutex::new(BTreeSet::new());
        let name = type_name::<T>();
        let shape = shape_of::<T>();
        let unknown = shape.unknown_parts("");
        if !unknown.is_empty() && LOGGED.lock().insert(name) {
            let parts = unknown.get(..LOGGED_PARTS_MAX).unwrap_or(&unknown).join(", ");
            warn!(name, parts, count = unknown.len(), "type_partly_unchecked");
        }
        Self { name: name.to_owned(), shape }
    }

    /// Returns the paths of the parts of `T` that the type check can't reach, which a member would log as
    /// `type_partly_unchecked`.
    #[must_use]
    pub fn unchecked_parts<T: DeserializeOwned>() -> Vec<String> {
        shape_of::<T>().unknown_parts("")
    }

    /// Creates a description without tracing `T`. It is compatible with every type.
    pub(super) fn untraced<T>() -> Self {
        Self { name: type_name::<T>().to_owned(), shape: Shape::default() }
    }

    pub(super) fn is_untraced(&self) -> bool {
        self.shape.kind == ShapeKind::Unknown
    }

    /// Checks that this type can read values of the type `old`, and copies in the parts that only `old` describes.
    /// `role` says what the type is used for, such as "command".
    pub(crate) fn succeed(&mut self, old: &Self, role: &str) -> Result<(), TypeChange> {
        let compare = |old: &Shape, new: &Shape| {
            let mut merged = new.clone();
            merged.succeed(old, "").map(|()| merged).map_err(|change| {
                let digest = xxh3_64(&postcard::to_vec(&(role, old, new)).unwrap_or_default());
                TypeChange {
                    text: format!("the {role} type `{}` has changed: {change}", self.name),
                    id: format!("{digest:016x}"),
                }
            })
        };
        // First compare the shapes in the simpler form that release 0.6.0 used. A change that 0.6.0 also detects then
        // keeps the `accept_type_change` id that 0.6.0 reported for it.
        compare(&old.shape.plain(), &self.shape.plain())?;
        compare(&old.shape.unfolded(), &self.shape.unfolded())?;
        self.shape = compare(&old.shape, &self.shape)?;
        Ok(())
    }
}

/// An edit to a type that changes the meaning of its encoded values.
#[derive(Clone, Debug, thiserror::Error)]
#[error(
    "{text}. Existing data would be misread: undo the edit, and add new variants only at the end. If no existing data is \
     affected, start with `Builder::accept_type_change(\"{id}\")`"
)]
pub(crate) struct TypeChange {
    pub(super) text: String,
    /// The id to pass to `Builder::accept_type_change`. It is a hash of the entire type before and after the edit, so
    /// it accepts no other edit.
    id: String,
}

/// The application's command type and stored reply type. Unlike the types of snapshot items, these are known at
/// startup.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ProgramTypes {
    pub(super) command: StoredType,
    pub(super) reply: Option<StoredType>,
}

pub(super) fn unless_accepted(accepted: &[String], outcome: Result<(), TypeChange>) -> Result<(), TypeChange> {
    match outcome {
        Err(TypeChange { text, id }) if accepted.contains(&id) => {
            warn!(change = text, id, "type_change_accepted");
            Ok(())
        }
        outcome => outcome,
    }
}

const LOGGED_PARTS_MAX: usize = 16;
