//! MFS paths.

use std::fmt;
use std::str::FromStr;

use bytes::Bytes;
use thiserror::Error;

/// An absolute, normalized MFS path: no segment is empty, `.` or `..`. Segments are bytes, and needn't be UTF-8.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MfsPath {
    pub(super) names: Vec<Bytes>,
    /// Whether the path was written with a trailing slash. As the destination of a copy or move, such a path means the
    /// directory to put the entry into.
    pub(super) has_slash: bool,
}

/// Why a text isn't a valid MFS path.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum ParseMfsPathError {
    /// The text is empty.
    #[error("paths must not be empty")]
    Empty,
    /// The path is relative.
    #[error("paths must start with a leading slash")]
    Relative,
    /// A name contains a NUL byte, which no file system allows.
    #[error("a file name must not contain a zero byte")]
    Nul,
    /// The path has too many bytes or segments.
    #[error("a path may have at most {BYTES_MAX} bytes and {NAMES_MAX} segments")]
    TooLong,
}

impl MfsPath {
    /// The path `/`.
    pub const ROOT: Self = Self { names: Vec::new(), has_slash: true };

    /// Parses a path. `..` removes the preceding name.
    ///
    /// # Errors
    ///
    /// [`ParseMfsPathError`].
    pub fn parse(text: &[u8]) -> Result<Self, ParseMfsPathError> {
        match text {
            [] => return Err(ParseMfsPathError::Empty),
            [first, ..] if *first != b'/' => return Err(ParseMfsPathError::Relative),
            _ if text.contains(&0) => return Err(ParseMfsPathError::Nul),
            _ if text.len() > BYTES_MAX => return Err(ParseMfsPathError::TooLong),
            _ => {}
        }
        let mut names = Vec::new();
        for name in text.split(|byte| *byte == b'/') {
            match name {
                b"" | b"." => {}
                b".." => drop(names.pop()),
                name => names.push(Bytes::copy_from_slice(name)),
            }
        }
        if names.len() > NAMES_MAX {
            return Err(ParseMfsPathError::TooLong);
        }
        Ok(Self { has_slash: names.is_empty() || text.ends_with(b"/"), names })
    }

    /// The path's segments, starting at the root.
    #[must_use]
    pub fn names(&self) -> &[Bytes] {
        &self.names
    }

    /// Whether the path ends with a slash.
    #[must_use]
    pub const fn has_slash(&self) -> bool {
        self.has_slash
    }

    /// Returns this path with the segment `name` appended. `name` isn't validated here, but a change that would create
    /// an entry with an invalid file name fails.
    #[must_use]
    pub fn join(&self, name: Bytes) -> Self {
        Self { names: self.names.iter().cloned().chain([name]).collect(), has_slash: false }
    }

    /// The parent directory, and the last name; `None` for the root.
    pub(super) fn split(&self) -> Option<(Self, &Bytes)> {
        let (name, above) = self.names.split_last()?;
        Some((Self { names: above.to_vec(), has_slash: false }, name))
    }
}

impl FromStr for MfsPath {
    type Err = ParseMfsPathError;

    fn from_str(text: &str) -> Result<Self, ParseMfsPathError> {
        Self::parse(text.as_bytes())
    }
}

impl fmt::Display for MfsPath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "/{}", String::from_utf8_lossy(&self.names.join(&b'/')))
    }
}

const BYTES_MAX: usize = 4096;
const NAMES_MAX: usize = 128;
