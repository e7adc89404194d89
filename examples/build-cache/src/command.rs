//! The commands of the cache, and their replies.

use serde::{Deserialize, Serialize};

use crate::records::{LeaseId, ObjectId};

/// A change of the cache. Each one is safe to repeat after an unknown outcome, even if the first attempt arrives later.
///
/// Logs are replayed, so a variant keeps its position and its effect. Append new ones.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[expect(missing_docs, reason = "the variants describe their fields")]
pub enum Command {
    /// As [`Start`](Self::Start), but ignores other objects of that name.
    Begin { lease: LeaseId, name: String, size: u64 },
    /// Adds the attached block to an upload, as its chunk number `index`.
    Append { object: ObjectId, index: u64 },
    /// Gives a complete upload its name, which an older object loses.
    Commit { object: ObjectId },
    /// Starts a download: leases the object that has this name.
    Open { lease: LeaseId, name: String },
    /// Shows that a transfer is still running.
    Renew { lease: LeaseId },
    /// Ends a transfer.
    Close { lease: LeaseId },
    /// Ends an abandoned transfer, unless its lease has had more than this many renewals.
    Expire { lease: LeaseId, renewals: u64 },
    /// Takes an object's name away. It has an id and not the name, so that a repetition can't delete a newer entry.
    Delete { object: ObjectId },
    /// Deletes objects that have neither a name nor a lease, and evicts entries while the cache exceeds its limit.
    Sweep,
    /// Sets the size limit.
    SetLimit { bytes: u64 },
    /// Starts an upload: reserves space for its first `size` bytes, and creates a leased object. It evicts entries if necessary,
    /// and first the one that the upload replaces. For a blob that the cache has already, it leases that object instead.
    Start { lease: LeaseId, name: String, size: u64 },
    /// Raises an upload's reservation to `size` bytes. It evicts like [`Start`](Self::Start).
    Reserve { object: ObjectId, size: u64 },
    /// Counts a use of these entries, in this order. If one is absent, it changes nothing.
    Touch { names: Vec<String> },
}

/// The result of a [`Command`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reply {
    /// The command has taken effect, now or earlier.
    Done,
    /// The lease protects this object.
    Leased(ObjectId),
    /// The cache has this blob already, and the lease protects it.
    Present,
    /// Another upload of this blob is running. Try again later.
    Duplicate,
    /// The command has done as much work as one command may. Send it again.
    Again,
    /// Running transfers hold the space, or no limit is set yet. Try again later.
    Full,
    /// Running transfers hold the space, and an older upload may be waiting for this one's share. Give up.
    Crowded,
    /// The object can never fit into the cache.
    TooLarge,
    /// The name, object or lease doesn't exist.
    NotFound,
    /// The chunks are out of order, or don't add up to the upload's size; or the command has too many names.
    Invalid,
}
