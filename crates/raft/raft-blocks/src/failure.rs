//! Maps a failure of the block list to the error kind that says whether to restart or to replace the member.

use core::error::Error as StdError;
use std::io;

use blockraft_raft::{Error, ErrorKind};

use crate::backend::with_causes;

/// Converts an error of the table that stores the replicated block list into a member error. Damage, which a table
/// reports as [`io::ErrorKind::InvalidData`], becomes `DataLost`.
pub(crate) fn list_failed(error: &(dyn StdError + 'static)) -> Error {
    let mut causes = core::iter::successors(Some(error), |cause| (*cause).source());
    let is_damage = causes.any(|cause| cause.downcast_ref().map(io::Error::kind) == Some(io::ErrorKind::InvalidData));
    let kind = if is_damage { ErrorKind::DataLost } else { ErrorKind::of_causes(error) };
    kind.saying(with_causes("can't read or write the block list", error))
}
