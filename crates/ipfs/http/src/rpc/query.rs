//! The arguments and options of a command.

use std::time::Duration;

use blockraft_input::duration;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, percent_encode};

use crate::rpc::error::RpcError;

/// The query of a request.
#[derive(Clone, Debug, Default)]
pub(crate) struct RpcQuery {
    /// Names and values. For a value that isn't valid UTF-8, the raw bytes are kept too.
    pairs: Vec<(String, String, Option<Vec<u8>>)>,
}

impl RpcQuery {
    pub(crate) fn parse(text: &str) -> Self {
        let decode = |text: &str| percent_decode_str(&text.replace('+', " ")).collect::<Vec<u8>>();
        let pairs = text.split('&').filter(|pair| !pair.is_empty()).map(|pair| {
            let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
            (String::from_utf8_lossy(&decode(name)).into_owned(), decode(value))
        });
        pairs.collect()
    }

    /// All names with their values, in order.
    pub(crate) fn pairs(&self) -> impl Iterator<Item = (&str, &[u8])> {
        self.pairs.iter().map(|(name, text, bytes)| (name.as_str(), bytes.as_deref().unwrap_or(text.as_bytes())))
    }

    /// The values of a name as they were sent, in order.
    pub(crate) fn bytes<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a [u8]> {
        self.pairs().filter(move |(known, _)| *known == name).map(|(_, value)| value)
    }

    /// All arguments, in order. A path that isn't valid UTF-8 has the form `ipfs://CID/…`, with percent-encoded names.
    pub(crate) fn arguments(&self) -> impl Iterator<Item = &str> {
        self.pairs.iter().filter(|(name, ..)| name == "arg").map(|(_, value, _)| value.as_str())
    }

    /// Adds the lines of `text` as arguments, without empty ones.
    pub(crate) fn add_arguments(&mut self, text: &str) -> Result<(), RpcError> {
        let lines = text.lines().filter(|line| !line.is_empty());
        self.pairs.extend(lines.take(LINES_MAX + 1).map(|line| ("arg".to_owned(), line.to_owned(), None)));
        if self.pairs.len() > LINES_MAX {
            return Err(RpcError::bad_request(format!("more than {LINES_MAX} arguments; send them in several calls")));
        }
        Ok(())
    }

    /// Returns all arguments, and fails if there are none.
    pub(crate) fn some_arguments(&self) -> Result<Vec<String>, RpcError> {
        let arguments: Vec<_> = self.arguments().map(str::to_owned).collect();
        if arguments.is_empty() { Err(RpcError::bad_request("argument \"arg\" is required")) } else { Ok(arguments) }
    }

    /// Returns the first argument, for commands that take only one. Fails if there is none.
    pub(crate) fn argument(&self) -> Result<&str, RpcError> {
        self.arguments().next().ok_or_else(|| RpcError::bad_request("argument \"arg\" is required"))
    }

    pub(crate) fn text(&self, name: &str) -> Option<&str> {
        self.pairs.iter().find(|(known, ..)| known == name).map(|(_, value, _)| value.as_str())
    }

    /// A boolean option. A name without a value means true.
    pub(crate) fn flag(&self, name: &str, default: bool) -> Result<bool, RpcError> {
        let Some(text) = self.text(name) else { return Ok(default) };
        truth(text).ok_or_else(|| RpcError::bad_request(format!("option {name} must be true or false, not {text:?}")))
    }

    pub(crate) fn number(&self, name: &str) -> Result<Option<u64>, RpcError> {
        let Some(text) = self.text(name) else { return Ok(None) };
        let number =
            text.parse().map_err(|_| RpcError::bad_request(format!("option {name} is not a number: {text:?}")))?;
        Ok(Some(number))
    }

    /// An option such as `1m30s` or `2000ms`.
    pub(crate) fn duration(&self, name: &str) -> Result<Option<Duration>, RpcError> {
        let read = |text| {
            duration::parse(text).map_err(|_| RpcError::bad_request(format!("{text:?} is not a valid duration")))
        };
        self.text(name).filter(|text| !text.is_empty()).map(read).transpose()
    }

    /// Parses the option `timeout`: how long the client is willing to wait.
    pub(crate) fn timeout(&self) -> Result<Option<Duration>, RpcError> {
        Ok(self.duration("timeout")?.filter(|time| !time.is_zero()))
    }
}

impl<N: Into<String>, V: Into<Vec<u8>>> FromIterator<(N, V)> for RpcQuery {
    fn from_iter<I: IntoIterator<Item = (N, V)>>(pairs: I) -> Self {
        let pair = |(name, value): (N, V)| match (name.into(), String::from_utf8(value.into())) {
            (name, Ok(text)) => (name, text, None),
            (name, Err(error)) => {
                let bytes = error.into_bytes();
                let path = percent_encode(bytes.strip_prefix(b"/ipfs/").unwrap_or(&bytes), OUTSIDE_PATHS);
                let text =
                    if name == "arg" { format!("ipfs://{path}") } else { String::from_utf8_lossy(&bytes).into() };
                (name, text, Some(bytes))
            }
        };
        Self { pairs: pairs.into_iter().map(pair).collect() }
    }
}

/// Parses a boolean.
pub(crate) fn truth(text: &str) -> Option<bool> {
    match text {
        "" | "1" | "t" | "T" | "true" | "True" | "TRUE" => Some(true),
        "0" | "f" | "F" | "false" | "False" | "FALSE" => Some(false),
        _ => None,
    }
}

const OUTSIDE_PATHS: &AsciiSet = &NON_ALPHANUMERIC.remove(b'/');

/// The maximum number of arguments in a request body. A CID has at least 46 characters, so the limit on the arguments'
/// total size is usually reached first.
const LINES_MAX: usize = 1 << 15;
