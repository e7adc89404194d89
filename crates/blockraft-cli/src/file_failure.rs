//! Errors of commands on files and DAGs, with the exit code of the cause.

use std::error::Error;

use blockraft_blocks::store::Cause;
use blockraft_client::{GetError, PutError, StatError};
use blockraft_files::dag::file::ReadFileError;
use blockraft_files::dag::path::ResolveError;
use blockraft_files::{AbsentBlock, CatError, ResolvePathError};

use crate::exit::{CliExitCode, CommandError, of_unavailable};

/// Creates the command error for a failed file or DAG operation. The first recognised cause in the error chain
/// determines the exit code and the hint.
pub(crate) fn file_failure(attempt: impl std::fmt::Display, error: &(dyn Error + 'static)) -> CommandError {
    let mut failure = CommandError::failed(attempt, error);
    let mut next = Some(error);
    while let Some(cause) = next {
        // A shared `Cause` only wraps the real error, so unwrap it.
        let cause: &(dyn Error + 'static) = match cause.downcast_ref::<Cause>() {
            Some(shared) => &**shared,
            None => cause,
        };
        if let Some((exit, hint)) = known(cause) {
            failure.exit = exit;
            failure.hint = hint.map(str::to_owned);
            break;
        }
        next = cause.source();
    }
    failure
}

fn known(cause: &(dyn Error + 'static)) -> Option<(CliExitCode, Option<&'static str>)> {
    if cause.is::<AbsentBlock>() {
        return Some((CliExitCode::Absent, None));
    }
    if let Some(ResolvePathError::Path(ResolveError::Absent { .. })) = cause.downcast_ref() {
        return Some((CliExitCode::Absent, None));
    }
    if let Some(CatError::File(ReadFileError::Kind { .. })) = cause.downcast_ref() {
        let hint = "`blockraft files` lists a directory, and `blockraft get CID` writes one to the disk";
        return Some((CliExitCode::Failed, Some(hint)));
    }
    match cause.downcast_ref() {
        Some(PutError::Unavailable(unavailable)) => return Some((of_unavailable(unavailable), None)),
        Some(PutError::Unknown { .. }) => {
            return Some((CliExitCode::Unknown, Some("repeat the command: blocks that are there aren't sent again")));
        }
        Some(PutError::BlockTooLong { .. }) => {
            return Some((CliExitCode::Failed, Some("serve with a larger --block-max (at most 64MiB)")));
        }
        _ => {}
    }
    if let Some(GetError::Unavailable(unavailable)) = cause.downcast_ref() {
        return Some((of_unavailable(unavailable), None));
    }
    if let Some(StatError::Unavailable(unavailable)) = cause.downcast_ref() {
        return Some((of_unavailable(unavailable), None));
    }
    None
}
