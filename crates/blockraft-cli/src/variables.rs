//! Reads command-line options from their `BLOCKRAFT_…` environment variables.

use std::env;
use std::ffi::OsStr;

use blockraft_input::value;
use blockraft_server::internal::typed::{path, refuse_secret};
use clap::builder::{Resettable, TypedValueParser, ValueParser};
use clap::error::ErrorKind;
use clap::parser::ValueSource;
use clap::{Arg, Command, Error};

/// Configures how the options of all commands treat their environment variables.
///
/// An empty variable counts as unset, as systemd units and Compose files expect. An empty BLOCKRAFT_DATA is refused
/// instead, because `serve` without a data directory would bootstrap a cluster.
pub(crate) fn with_rules(command: Command) -> Command {
    let command = command.mut_args(|mut argument| {
        let Some(name) = argument.get_env() else { return argument };
        if name != "BLOCKRAFT_DATA" && env::var(name).is_ok_and(|text| value::clean(&text).is_empty()) {
            argument = argument.env(Resettable::Reset);
        }
        if argument.get_value_parser().type_id() == ValueParser::path_buf().type_id() {
            argument = argument.value_parser(RedactingParser(|typed: &OsStr| path(typed)));
        }
        argument.hide_env_values(true)
    });
    command.mut_subcommands(with_rules)
}

/// Returns the parser for a non-path option that can also be set by an environment variable.
pub(crate) fn text<T: Clone + Send + Sync + 'static>(parse: fn(&str) -> Result<T, String>) -> ValueParser {
    ValueParser::new(RedactingParser(move |typed: &OsStr| parse(value::clean(typed.to_str().ok_or("expected UTF-8")?))))
}

/// A parser whose errors name the variable or flag, and don't quote the value.
#[derive(Clone)]
struct RedactingParser<F>(F);

impl<T, F> TypedValueParser for RedactingParser<F>
where
    T: Clone + Send + Sync + 'static,
    F: Fn(&OsStr) -> Result<T, String> + Clone + Send + Sync + 'static,
{
    type Value = T;

    fn parse_ref(&self, command: &Command, argument: Option<&Arg>, typed: &OsStr) -> Result<T, Error> {
        self.parse_ref_(command, argument, typed, ValueSource::CommandLine)
    }

    fn parse_ref_(
        &self,
        command: &Command,
        argument: Option<&Arg>,
        typed: &OsStr,
        source: ValueSource,
    ) -> Result<T, Error> {
        let parsed = refuse_secret(&typed.to_string_lossy()).map_err(str::to_owned).and_then(|()| self.0(typed));
        parsed.map_err(|problem| {
            let name = match argument.and_then(Arg::get_env).filter(|_| source == ValueSource::EnvVariable) {
                Some(variable) => variable.display().to_string(),
                None => format!("--{}", argument.and_then(Arg::get_long).unwrap_or_default()),
            };
            Error::raw(ErrorKind::ValueValidation, format!("invalid value for {name}: {problem}\n")).with_cmd(command)
        })
    }
}
