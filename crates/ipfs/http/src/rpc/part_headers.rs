//! The path, the kind, the mode and the time of an uploaded part, read from its headers as Kubo reads them.

use axum::http::header::{CONTENT_DISPOSITION, CONTENT_TYPE};
use axum::http::{HeaderMap, HeaderValue};
use blockraft_files::dag::metadata::Metadata;
use blockraft_files::dag::unixfs::UnixFsTime;
use bytes::Bytes;
use percent_encoding::percent_decode;

use crate::rpc::error::RpcError;
use crate::rpc::go_mode::GoFileMode;

/// The kind of entry that a part represents.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum UploadPartKind {
    File,
    Directory,
    /// A symbolic link. The part's content is the link's target.
    Symlink,
}

/// The mode and modification time that an uploaded file has on the client's disk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct UploadPartMetadata {
    pub(crate) mode: GoFileMode,
    pub(crate) modified: Option<UnixFsTime>,
}

impl UploadPartMetadata {
    /// Reads a form name such as `file?mode=0644&mtime=5&mtime-nsecs=7`.
    ///
    /// As in Kubo, an unreadable value counts as absent, and a query without `mtime` means the start of 1970.
    fn of(form_name: &[u8]) -> Self {
        let query = cut(form_name, b'?').1;
        if query.is_empty() {
            return Self::default();
        }
        let value =
            |wanted: &str| form_urlencoded::parse(query).find(|(name, _)| name == wanted).map(|(_, value)| value);
        let mode = value("mode").and_then(|mode| u32::from_str_radix(&mode, 8).ok()).unwrap_or(0);
        let nanoseconds = value("mtime-nsecs").and_then(|text| text.parse().ok()).filter(|part| *part < 1_000_000_000);
        let seconds = value("mtime").map_or(Some(0), |text| text.parse().ok());
        let modified = seconds.map(|seconds| UnixFsTime { seconds, nanoseconds: nanoseconds.unwrap_or(0) });
        Self { mode: GoFileMode(mode), modified }
    }

    pub(crate) fn metadata(self) -> Metadata {
        Metadata::new(self.mode.posix(), self.modified)
    }
}

pub(crate) fn kind_of(headers: &HeaderMap) -> UploadPartKind {
    let value = headers.get(CONTENT_TYPE).map(HeaderValue::as_bytes).unwrap_or_default();
    match cut(value, b';').0.trim_ascii().to_ascii_lowercase().as_slice() {
        b"application/x-directory" | b"multipart/form-data" => UploadPartKind::Directory,
        b"application/symlink" => UploadPartKind::Symlink,
        _ => UploadPartKind::File,
    }
}

/// Refuses content that would be stored in its encoded form.
pub(crate) fn check_encoding(headers: &HeaderMap) -> Result<(), RpcError> {
    let Some(encoding) = headers.get("content-transfer-encoding") else { return Ok(()) };
    if matches!(encoding.as_bytes().to_ascii_lowercase().as_slice(), b"base64" | b"quoted-printable") {
        let refusal = format!("Content-Transfer-Encoding {encoding:?} is not supported: send the bytes as they are");
        return Err(RpcError::bad_request(refusal));
    }
    Ok(())
}

/// The path as bytes; empty for a stream without a name. The multipart parser would drop a name that isn't UTF-8.
pub(crate) fn path_and_stat_of(headers: &HeaderMap) -> Result<(Bytes, UploadPartMetadata), RpcError> {
    let mut rest = headers.get(CONTENT_DISPOSITION).map(HeaderValue::as_bytes).unwrap_or_default();
    let mut plain = None;
    let mut extended = None;
    let mut stat = UploadPartMetadata::default();
    while !rest.is_empty() {
        let (before, behind) = cut(rest, b'=');
        let key = before.rsplit(|byte| *byte == b';').next().unwrap_or_default();
        let unclosed =
            || RpcError::bad_request("a part's Content-Disposition lacks a closing quote: percent-encode the name");
        let value;
        (value, rest) = parameter_value(behind.trim_ascii_start()).ok_or_else(unclosed)?;
        match key.trim_ascii().to_ascii_lowercase().as_slice() {
            b"name" => stat = UploadPartMetadata::of(&value),
            b"filename" => plain = plain.or(Some(value)),
            // RFC 8187 encodes this parameter as `charset'language'name`.
            b"filename*" => {
                extended = value.splitn(3, |byte| *byte == b'\'').last().map(|name| percent_decode(name).collect());
            }
            _ => {}
        }
    }
    Ok((unescape(extended.or(plain).unwrap_or_default()), stat))
}

/// The value at the start of `text`, and the text after it. `None` without a closing quote.
fn parameter_value(text: &[u8]) -> Option<(Vec<u8>, &[u8])> {
    let Some(mut rest) = text.strip_prefix(b"\"") else {
        let (value, rest) = cut(text, b';');
        return Some((value.trim_ascii().to_vec(), rest));
    };
    let mut value = Vec::new();
    loop {
        match rest {
            [] => return None,
            [b'"', behind @ ..] => return Some((value, behind)),
            [b'\\', byte @ (b'"' | b'\\'), behind @ ..] | [byte, behind @ ..] => {
                value.push(*byte);
                rest = behind;
            }
        }
    }
}

/// Decodes a file name like a query string value. A name with a stray `%` wasn't encoded, and is returned unchanged.
fn unescape(name: Vec<u8>) -> Bytes {
    let is_escape = |behind: &[u8]| behind.get(..2).is_some_and(|digits| digits.iter().all(u8::is_ascii_hexdigit));
    if !name.split(|byte| *byte == b'%').skip(1).all(is_escape) {
        return name.into();
    }
    let spaced: Vec<u8> = name.into_iter().map(|byte| if byte == b'+' { b' ' } else { byte }).collect();
    percent_decode(&spaced).collect()
}

/// The text before and after the first `separator`.
fn cut(text: &[u8], separator: u8) -> (&[u8], &[u8]) {
    let mut halves = text.splitn(2, |byte| *byte == separator);
    (halves.next().unwrap_or_default(), halves.next().unwrap_or_default())
}
