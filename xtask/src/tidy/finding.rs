//! A broken rule: its location, a description and the remedy.

use std::fmt;

/// A broken rule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Finding {
    /// The path relative to the root, with a line if known.
    pub(crate) location: String,
    pub(crate) what: String,
    pub(crate) fix: &'static str,
}

impl Finding {
    pub(crate) fn at_line(path: &str, line: usize, what: impl Into<String>, fix: &'static str) -> Self {
        Self { location: format!("{path}:{line}"), what: what.into(), fix }
    }

    pub(crate) fn in_file(path: &str, what: impl Into<String>, fix: &'static str) -> Self {
        Self { location: path.to_owned(), what: what.into(), fix }
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}\n  Fix: {}", self.location, self.what, self.fix)
    }
}
