//! Parsers for the names, paths and times that several commands take.

use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::str::FromStr;
use std::time::Duration;

use blockraft_input::{duration, value};
use blockraft_objects_s3::Target;
use blockraft_server::internal::typed as rules;
use clap::builder::{PathBufValueParser, TypedValueParser};
use clap::error::{ContextKind, ContextValue};

use crate::exit::CommandError;
use crate::output::Output;

/// A path without stray spaces, quotes and line ends, unless it exists only with them.
pub(crate) fn path() -> impl TypedValueParser<Value = PathBuf> {
    PathBufValueParser::new().try_map(rules::path)
}

/// A directory as in [`path`], or a prefix in a bucket.
pub(crate) fn target(text: &str) -> Result<Target, String> {
    let line = text.trim_end_matches(['\r', '\n']);
    let cleaned = if line.is_empty() { PathBuf::new() } else { rules::path(line)? };
    let target = cleaned.to_string_lossy().parse::<Target>().map_err(|error| error.to_string())?;
    // Only the server knows whether a prefix exists as it was typed.
    if target.is_bucket() && line.parse::<Target>().is_ok_and(|typed| typed != target) {
        return Err("the prefix ends with a space: remove it, or add a slash after it if it is intended".to_owned());
    }
    Ok(target)
}

/// A name that can't have spaces or quotes, so that any around it are stray.
pub(crate) fn name<T: FromStr>(text: &str) -> Result<T, T::Err> {
    value::clean(text).parse()
}

/// One of a fixed set of words, in any case.
pub(crate) fn word<T: FromStr>(text: &str) -> Result<T, T::Err> {
    name(&text.to_ascii_lowercase())
}

/// Checks the name under which a pin or reference is to be stored. The name isn't trimmed instead, because it could
/// then match another name, and replace that entry.
pub(crate) fn check_label(text: &str) -> Result<(), &'static str> {
    if value::clean(text) == text { Ok(()) } else { Err("remove the spaces, quotes or line ends around the name") }
}

/// Warns of a look-up by a name that [`check_label`] refuses. Other clients and older releases store such names.
pub(crate) fn warn_of_label(text: &str, output: &Output) {
    if check_label(text).is_err() {
        output.warn(format_args!("{text:?} is used as typed, including the spaces, quotes or line ends around it"));
    }
}

/// A number of seconds, or a time with units.
pub(crate) fn seconds(range: RangeInclusive<u64>) -> impl TypedValueParser<Value = u64> {
    move |text: &str| count(text, Duration::from_secs(1), "seconds", &range)
}

/// A number of hours, or a time with units.
pub(crate) fn hours(range: RangeInclusive<u64>) -> impl TypedValueParser<Value = u64> {
    move |text: &str| count(text, Duration::from_hours(1), "hours", &range)
}

/// A number of days above zero, or a time with units.
pub(crate) fn days(text: &str) -> Result<u32, String> {
    count(text, Duration::from_hours(24), "days", &(1..=u32::MAX.into())).map(|days| days as u32)
}

fn count(text: &str, unit: Duration, units: &str, range: &RangeInclusive<u64>) -> Result<u64, String> {
    let count = duration::parse_in(text, unit)?;
    if range.contains(&count) {
        Ok(count)
    } else {
        Err(format!("expected {} to {} {units}", range.start(), range.end()))
    }
}

/// Takes a refused argument out of the error if it may hold a secret.
pub(crate) fn without_secrets(mut error: clap::Error) -> clap::Error {
    for kind in [ContextKind::InvalidValue, ContextKind::InvalidArg, ContextKind::InvalidSubcommand] {
        let Some(ContextValue::String(text)) = error.get(kind) else { continue };
        if !rules::is_quotable(text) {
            error.insert(kind, ContextValue::String("…".to_owned()));
            error.remove(ContextKind::Suggested);
        }
    }
    error
}

/// Refuses a second mention of standard input, which would be read as an empty file.
pub(crate) fn check_stdin_once(paths: &[PathBuf]) -> Result<(), CommandError> {
    if paths.iter().filter(|path| matches!(path.to_str(), Some("-" | "/dev/stdin"))).count() > 1 {
        return Err(CommandError::usage("standard input can be read only once: name it once"));
    }
    Ok(())
}

#[cfg(test)]
mod tests;
