//! The commands of the cache, and their replies.

use serde::{Deserialize, Serialize};

use crate::records::{LeaseId, ObjectId};

/// A change of the cache. Each one is safe to repeat after an unknown outcome, even if the first attempt arrives later.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[expect(missing_docs, reason = "the variants describe their fields")]
pub enum Command {
    /// Starts an upload: reserves space for `size` bytes, and creates a leased object. It evicts entries if necessary.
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
}

/// The result of a [`Command`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reply {
    /// The command has taken effect, now or earlier.
    Done,
    /// The lease protects this object.
    Leased(ObjectId),
    /// The command has done as much work as one command may. Send it again.
    Again,
    /// Running transfers hold the space, or no limit is set yet. Try again later.
    Full,
    /// The object can never fit into the cache.
    TooLarge,
    /// The name, object or lease doesn't exist.
    NotFound,
    /// The chunks are out of order, or don't add up to the upload's size.
    Invalid,
}
