//! Parses the forms of a path: `/ipfs/CID/a`, `CID/a`, `ipfs://CID/a`, and gateway URLs.

use core::fmt;
use core::str::FromStr;

use blockraft_blocks::Cid;
use blockraft_blocks::cid::ParseCidError;
use bytes::Bytes;
use thiserror::Error;

/// A root CID and the path segments below it.
///
/// URLs (`ipfs://`, `https://`) have percent-encoded names, and end in front of `?` or `#`. In the other forms `%`, `?`
/// and `#` are characters of a name.
///
/// ```
/// use blockraft_files::dag::path::ContentPath;
///
/// # fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let cid = "bafybeiczsscdsbs7ffqz55asqdf3smv6klcw3gofszvwlyarci47bgf354";
/// let path: ContentPath = format!("https://{cid}.ipfs.example.org/my%20notes/may.txt?download").parse()?;
/// assert_eq!(path.to_string(), format!("/ipfs/{cid}/my notes/may.txt"));
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ContentPath {
    /// The root.
    pub root: Cid,
    /// The path segments. No segment is empty, `.` or `..`.
    pub names: Vec<Bytes>,
}

/// Why a text isn't a content path.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum ParsePathError {
    /// Neither a CID nor a known form of path or address.
    #[error("expected /ipfs/CID/…, CID/…, ipfs://CID/… or a gateway URL")]
    Form,
    /// A mutable name (IPNS, DNSLink). Resolving it needs the network.
    #[error("mutable names (/ipns/…) are not supported")]
    Mutable,
    /// The root isn't a CID.
    #[error("{text:?} is not a CID")]
    Cid {
        /// The text where the CID should be.
        text: String,
        /// The cause.
        source: ParseCidError,
    },
    /// A `%` without two hexadecimal digits after it.
    #[error("bad percent-encoding in {path:?}")]
    Percent {
        /// The part of the path after the root CID, which contains the bad `%`.
        path: String,
    },
    /// A `..` leads above the root.
    #[error("the path leads above its root")]
    AboveRoot,
    /// A name with a zero byte.
    #[error("a path segment contains a zero byte")]
    Nul,
}

/// Whether the names in a path are percent-encoded.
#[derive(Clone, Copy)]
enum NameEncoding {
    Plain,
    Percent,
}

impl FromStr for ContentPath {
    type Err = ParsePathError;

    fn from_str(text: &str) -> Result<Self, ParsePathError> {
        let Some((scheme, address)) = text.split_once("://") else {
            let below_root = if text.starts_with('/') { below_namespace(text)? } else { text };
            return from_root(below_root, NameEncoding::Plain);
        };
        let address = address.split(['?', '#']).next().unwrap_or_default();
        if scheme.eq_ignore_ascii_case("ipfs") {
            return from_root(address, NameEncoding::Percent);
        }
        if scheme.eq_ignore_ascii_case("ipns") {
            return Err(ParsePathError::Mutable);
        }
        if !scheme.eq_ignore_ascii_case("http") && !scheme.eq_ignore_ascii_case("https") {
            return Err(ParsePathError::Form);
        }
        let (host, path) = address.find('/').and_then(|slash| address.split_at_checked(slash)).unwrap_or((address, ""));
        let mut labels = host.split('.');
        match (labels.next(), labels.next()) {
            // A subdomain gateway URL. Host names are case-insensitive and base32 CIDs are lower case, so lowercase the
            // CID before parsing it.
            (Some(cid), Some(space)) if space.eq_ignore_ascii_case("ipfs") => {
                match root(&cid.to_ascii_lowercase()) {
                    Ok(root) => Ok(Self { root, names: names(path, NameEncoding::Percent)? }),
                    // The first label of the host isn't a CID, as in `gateway.ipfs.io`, so this is a path gateway: take
                    // the root from the URL's path.
                    Err(_) if path.starts_with("/ipfs/") || path.starts_with("/ipns/") => {
                        from_root(below_namespace(path)?, NameEncoding::Percent)
                    }
                    Err(error) => Err(error),
                }
            }
            (_, Some(space)) if space.eq_ignore_ascii_case("ipns") => Err(ParsePathError::Mutable),
            _ => from_root(below_namespace(path)?, NameEncoding::Percent),
        }
    }
}

impl fmt::Display for ContentPath {
    /// Writes `/ipfs/CID/…`, without percent-encoding.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "/ipfs/{}", self.root)?;
        self.names.iter().try_for_each(|name| write!(f, "/{}", String::from_utf8_lossy(name)))
    }
}

fn below_namespace(path: &str) -> Result<&str, ParsePathError> {
    match path.strip_prefix("/ipfs/") {
        Some(below) => Ok(below),
        None if path.starts_with("/ipns/") => Err(ParsePathError::Mutable),
        None => Err(ParsePathError::Form),
    }
}

fn from_root(path: &str, writing: NameEncoding) -> Result<ContentPath, ParsePathError> {
    let (first, rest) = path.split_once('/').unwrap_or((path, ""));
    Ok(ContentPath { root: root(first)?, names: names(rest, writing)? })
}

fn root(text: &str) -> Result<Cid, ParsePathError> {
    text.parse().map_err(|source| ParsePathError::Cid { text: text.to_owned(), source })
}

/// Splits a path. Empty names and `.` stand for the current directory, and `..` for its parent.
///
/// The whole path is decoded first, as in gateways: an encoded slash divides names.
fn names(path: &str, writing: NameEncoding) -> Result<Vec<Bytes>, ParsePathError> {
    let bytes = match writing {
        NameEncoding::Plain => path.as_bytes().to_vec(),
        NameEncoding::Percent => decoded(path).ok_or_else(|| ParsePathError::Percent { path: path.to_owned() })?,
    };
    let mut names = Vec::new();
    for name in bytes.split(|byte| *byte == b'/') {
        match name {
            b"" | b"." => {}
            b".." => drop(names.pop().ok_or(ParsePathError::AboveRoot)?),
            name if name.contains(&0) => return Err(ParsePathError::Nul),
            name => names.push(Bytes::copy_from_slice(name)),
        }
    }
    Ok(names)
}

/// Percent-decodes `path`, so that `%41` becomes `A`. Returns `None` for a malformed escape.
fn decoded(path: &str) -> Option<Vec<u8>> {
    let digit = |byte: u8| char::from(byte).to_digit(16);
    let mut decoded = Vec::with_capacity(path.len());
    let mut bytes = path.bytes();
    while let Some(byte) = bytes.next() {
        decoded.push(match byte {
            b'%' => (digit(bytes.next()?)? * 16 + digit(bytes.next()?)?) as u8,
            other => other,
        });
    }
    Some(decoded)
}
