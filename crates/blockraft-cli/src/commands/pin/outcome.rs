//! The result of `pin add` or `pin rm` for one root.

use blockraft_blocks::Cid;
use blockraft_client::{PinExtent, PinOutcome};
use blockraft_input::escape::escaped;
use serde_json::json;

use crate::exit::{CliExitCode, CommandError};
use crate::output::{Output, OutputFormat};

/// Prints the outcome for one root: the status word in `result`, or its error message. Returns the exit code for that
/// root.
pub(super) fn print_outcome(
    cid: &Cid,
    extent: PinExtent,
    result: Result<&str, CommandError>,
    output: &mut Output,
) -> Result<CliExitCode, CommandError> {
    let (word, exit, error) = match result {
        Ok(word) => (word, CliExitCode::Done, None),
        Err(failure) => {
            let exit = failure.exit;
            let error = failure.message.clone();
            output.complain_of(&CommandError { message: format!("{cid}: {}", escaped(&error)), ..failure });
            if output.format() == OutputFormat::Text {
                return Ok(exit);
            }
            (if exit == CliExitCode::Unknown { "unknown" } else { "failed" }, exit, Some(error))
        }
    };
    output.line(
        format_args!("{cid}  {word}"),
        || json!({ "cid": cid.to_string(), "type": extent_name(extent), "outcome": word, "error": error }),
    )?;
    Ok(exit)
}

pub(super) const fn word_of(outcome: PinOutcome) -> &'static str {
    match outcome {
        PinOutcome::Pinned => "pinned",
        PinOutcome::AlreadyPinned => "already pinned",
    }
}

pub(crate) const fn extent_name(extent: PinExtent) -> &'static str {
    match extent {
        PinExtent::Direct => "direct",
        PinExtent::Recursive => "recursive",
    }
}
