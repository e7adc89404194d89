//! Suggests this program's equivalents when a user types commands or options of `ipfs`.

mod table;

use std::ffi::OsString;

use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{Command, Error};

use self::table::{COMMANDS, OPTIONS, SURPLUS};

/// The error to show instead of `refusal`, if the rejected `line` uses a command or option of `ipfs`.
///
/// The new error omits clap's own tips, which suggest similar words: `repo` resembles `recover`.
pub(crate) fn explain(program: &Command, line: &[OsString], refusal: &Error) -> Option<Error> {
    if !refusal.use_stderr() {
        return None;
    }
    let words = line.iter().skip(1).map(|word| word.to_str().unwrap_or_default());
    let words: Vec<&str> = words.filter(|word| !word.starts_with('-')).skip_while(|word| *word == "help").collect();
    let (kind, context, (typed, advice)) = match command_advice(&words) {
        Some(found) => (ErrorKind::InvalidSubcommand, ContextKind::InvalidSubcommand, found),
        None => (ErrorKind::UnknownArgument, ContextKind::InvalidArg, argument_advice(&words, refusal)?),
    };
    let mut error = Error::new(kind).with_cmd(program);
    error.insert(context, ContextValue::String(typed.to_owned()));
    error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![advice.into()]));
    Some(error)
}

/// Finds the longest `ipfs` command in the hint table that is a prefix of `words`, and returns it with its advice.
fn command_advice(words: &[&str]) -> Option<(&'static str, &'static str)> {
    let rows = COMMANDS.iter().flat_map(|(commands, advice)| commands.split(", ").map(|command| (command, *advice)));
    rows.filter(|(command, _)| begins_with(words, command)).max_by_key(|(command, _)| command.len())
}

/// Returns the argument that clap rejected as unexpected, with the advice for it from the hint table.
fn argument_advice<'a>(words: &[&str], refusal: &'a Error) -> Option<(&'a str, &'static str)> {
    let (ErrorKind::UnknownArgument, ContextValue::String(typed)) =
        (refusal.kind(), refusal.get(ContextKind::InvalidArg)?)
    else {
        return None;
    };
    let name = if typed.starts_with('-') { typed.split('=').next()? } else { SURPLUS };
    let mut rows = OPTIONS.iter().filter(|(command, ..)| begins_with(words, command));
    let (.., advice) = rows.find(|(_, options, _)| options.split(' ').any(|option| option == name))?;
    Some((typed, advice))
}

fn begins_with(words: &[&str], command: &str) -> bool {
    words.starts_with(&command.split_whitespace().collect::<Vec<_>>())
}

#[cfg(test)]
mod tests;
