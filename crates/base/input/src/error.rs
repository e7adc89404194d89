//! The error of all parsers.

use thiserror::Error;

/// A parse error that says which format was expected. It never quotes the input.
#[derive(Clone, Debug, Error, PartialEq, Eq)]
#[error("{0}")]
pub struct ParseError(pub(crate) &'static str);

impl From<ParseError> for String {
    fn from(error: ParseError) -> Self {
        error.0.to_owned()
    }
}
