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

/// Parses a path, and strips surrounding spaces, quotes and line ends unless the path exists only in its unstripped
/// form.
pub(crate) fn path() -> impl TypedValueParser<Value = PathBuf> {
    PathBufValueParser::new().try_map(rules::path)
}

/// Parses a directory, as [`path`] does, or an S3 bucket prefix.
pub(crate) fn target(text: &str) -> Result<Target, String> {
    let line = text.trim_end_matches(['\r', '\n']);
    let cleaned = if line.is_empty() { PathBuf::new() } else { rules::path(line)? };
    let target = cleaned.to_string_lossy().parse::<Target>().map_err(|error| error.to_string())?;
    // Reject a bucket prefix that trimming would change. For a local path, we can check whether it exists as typed, and
    // so whether the space is intended; for a bucket, we can't.
    if target.is_bucket() && line.parse::<Target>().is_ok_and(|typed| typed != target) {
        return Err("the prefix ends with a space: remove it, or add a slash after it if it is intended".to_owned());
    }
    Ok(target)
}

/// Parses a name that can't contain spaces or quotes, after stripping any that surround it.
pub(crate) fn name<T: FromStr>(text: &str) -> Result<T, T::Err> {
    value::clean(text).parse()
}

/// Parses one of a fixed set of words, ignoring case.
pub(crate) fn word<T: FromStr>(text: &str) -> Result<T, T::Err> {
    name(&text.to_ascii_lowercase())
}

/// Validates the name for a new pin or reference. A bad name is rejected rather than trimmed, because the trimmed name
/// could match an existing entry and replace it.
pub(crate) fn check_label(text: &str) -> Result<(), &'static str> {
    if value::clean(text) == text { Ok(()) } else { Err("remove the spaces, quotes or line ends around the name") }
}

/// Warns if the user looks up a name that [`check_label`] rejects. It is only a warning because other clients and older
/// releases can store such names.
pub(crate) fn warn_of_label(text: &str, output: &Output) {
    if check_label(text).is_err() {
        output.warn(format_args!("{text:?} is used as typed, including the spaces, quotes or line ends around it"));
    }
}

/// Parses a duration into seconds: a plain number of seconds, or a time with units.
pub(crate) fn seconds(range: RangeInclusive<u64>) -> impl TypedValueParser<Value = u64> {
    move |text: &str| count(text, Duration::from_secs(1), "seconds", &range)
}

/// Parses a duration into hours: a plain number of hours, or a time with units.
pub(crate) fn hours(range: RangeInclusive<u64>) -> impl TypedValueParser<Value = u64> {
    move |text: &str| count(text, Duration::from_hours(1), "hours", &range)
}

/// Parses a duration into days: a plain number of days above zero, or a time with units.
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

/// Removes the rejected argument from a clap error if the argument may contain a secret.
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

/// Fails if standard input (`-`) occurs more than once in `paths`, since the second read would look like an empty file.
pub(crate) fn check_stdin_once(paths: &[PathBuf]) -> Result<(), CommandError> {
    if paths.iter().filter(|path| matches!(path.to_str(), Some("-" | "/dev/stdin"))).count() > 1 {
        return Err(CommandError::usage("standard input can be read only once: name it once"));
    }
    Ok(())
}

#[cfg(test)]
mod tests;
