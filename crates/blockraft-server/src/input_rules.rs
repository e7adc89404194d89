//! Validation of paths and secrets, shared by command-line options, environment variables and settings.

use std::env;
use std::error::Error;
use std::path::{Path, PathBuf};

use blockraft_http::Denylist;
use blockraft_input::value;

/// Strips stray spaces, quotes and line endings from a path that a user typed, unless the path exists with them.
///
/// Without that exception, a node whose data is under such a name would start on a new, empty directory.
///
/// # Errors
/// Those of [`value::path`]; the path exists both with and without those characters; a secret was given instead of the
/// path.
pub fn path(typed: impl AsRef<Path>) -> Result<PathBuf, String> {
    let typed = typed.as_ref();
    let exists = |path: &Path| path.symlink_metadata().is_ok();
    let path = match typed.to_str() {
        _ if exists(typed) => typed,
        Some(text) => {
            refuse_secret(text)?;
            value::path(text)?
        }
        None => refuse_secret(&typed.to_string_lossy()).map(|()| typed)?,
    };
    let clean = typed.to_str().map_or(typed, |text| Path::new(value::clean(text)));
    let meant =
        clean.strip_prefix("~").ok().zip(env::home_dir()).map_or(clean.to_owned(), |(rest, home)| home.join(rest));
    if meant != path && exists(&meant) && meant.canonicalize().ok() != path.canonicalize().ok() {
        return Err(format!(
            "both {path:?} and {meant:?} exist: specify the second exactly, or rename the first and use its new name"
        ));
    }
    Ok(path.to_owned())
}

/// Rejects a value that looks like a secret, so that no later error message quotes it.
///
/// # Errors
/// `text` has a backup key, or a cluster's secret or PEM, plain or in base64.
pub fn refuse_secret(text: &str) -> Result<(), &'static str> {
    if SECRET_MARKS.iter().any(|mark| text.contains(mark)) {
        return Err("this is the text of a secret, key or certificate; save that in a file, and name the file");
    }
    Ok(())
}

/// Whether an error message may quote a rejected value. It may not quote a secret, a token, several lines, or a URL
/// with a user name or query.
///
/// Don't use this to reject values: a valid path such as `/srv/blockraft_data` looks like a token.
#[must_use]
pub fn is_quotable(text: &str) -> bool {
    let has_credentials = text.split_once(':').is_some_and(|(_, rest)| rest.contains(['@', '?']));
    let is_suspect = has_credentials || text.trim().contains(['\r', '\n']) || text.contains("blockraft_");
    !is_suspect && refuse_secret(text).is_ok()
}

/// Parses a denylist. The error omits a line that isn't [quotable](is_quotable), since the file may be a key file.
pub(crate) fn denylist(text: &str) -> Result<Denylist, impl Error + Send + Sync + use<>> {
    text.parse::<Denylist>().map_err(|mut error| {
        if !is_quotable(&error.text) {
            "…".clone_into(&mut error.text);
        }
        error
    })
}

/// Strings that identify a secret. The last two are `# The secret` and `-----BEGIN` in base64.
const SECRET_MARKS: [&str; 5] =
    ["-----BEGIN", "AGE-SECRET-KEY-", "PRIVATE KEY-----", "IyBUaGUgc2VjcmV0", "LS0tLS1CRUdJT"];
