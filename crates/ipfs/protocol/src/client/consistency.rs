//! How certain an answer must be.

use serde::{Deserialize, Serialize};

/// How sure an answer about presence has to be; the bytes of blocks are always verified by their hash.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Consistency {
    /// The knowledge of the node asked, up to date or not.
    Local,
    /// "Absent" is confirmed by a quorum. "Present" may be out of date with regard to deletes alone, and never with
    /// regard to what the client has seen.
    #[default]
    Confirmed,
    /// Confirmed by a quorum, always.
    Linearizable,
}
