//! Reads the list of roots for `pin add` and `pin rm` from standard input.

use std::io::IsTerminal;

use blockraft_files::dag::path::ContentPath;
use blockraft_input::text;
use tokio::io::AsyncReadExt;

use crate::connection::parse_path;
use crate::exit::CommandError;

/// Reads and parses the entire list, so that an invalid line is detected before any pin is changed.
pub(super) async fn read() -> Result<Vec<ContentPath>, CommandError> {
    let mut bytes = Vec::new();
    if !std::io::stdin().is_terminal() {
        let read = tokio::io::stdin().take(LIST_BYTES_MAX + 1).read_to_end(&mut bytes).await;
        read.map_err(|error| CommandError::failed("reading standard input", &error))?;
    }
    if bytes.len() as u64 > LIST_BYTES_MAX {
        return Err(
            CommandError::usage(format!("the CID list has more than {LIST_BYTES_MAX} bytes")).hint("split the list")
        );
    }
    let text = text::read(&bytes[..], LIST_BYTES_MAX)
        .map_err(|error| CommandError::usage(format!("standard input: {error}")))?;
    let mut roots = Vec::new();
    for (index, line) in text.lines().enumerate() {
        if !line.trim().is_empty() {
            let wrong =
                |reason| CommandError::usage(format!("line {} of standard input: {reason}", index + 1)).hint(FORM);
            roots.push(parse_path(line).map_err(wrong)?);
        }
    }
    if roots.is_empty() { Err(CommandError::usage("no CID was given").hint(FORM)) } else { Ok(roots) }
}

const FORM: &str = "name CIDs as arguments, or give one a line on standard input, as `pin ls --quiet` prints them";

/// The maximum size of the list on standard input, in bytes: about a million CIDs.
const LIST_BYTES_MAX: u64 = 64 << 20;
