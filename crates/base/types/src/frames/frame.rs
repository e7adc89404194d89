//! The framing of every message: prelude, postcard header, raw bodies.
//!
//! ```text
//!  0        2      3         4                8              12
//!  +--------+------+---------+----------------+--------------+----------------+-----------+
//!  | "bR"   | kind | version | header bytes   | body bytes   | header         | bodies    |
//!  | magic  | u8   | u8      | u32, LE        | u32, LE      | postcard       | raw       |
//!  +--------+------+---------+----------------+--------------+----------------+-----------+
//! ```
//!
//! The prelude tells a reader of a stream how much to read, and is checked against the kind's [`FrameLimits`] before any
//! allocation. The bodies never pass through serde: encoding borrows them, decoding slices the frame.

use alloc::vec;
use alloc::vec::Vec;
use core::convert::Infallible;

use bytes::Bytes;
use postcard::{DeserializerError, SerializerError, UnexpectedEnd};
use serde::Serialize;
use serde::de::DeserializeOwned;
use thiserror::Error;

use crate::frames::header::{HeaderReader, HeaderWriter};
use crate::frames::kind::{FrameKind, FrameLimits};

/// An encoded frame, whose bodies are not copied.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Frame {
    /// The frame's fixed-size prelude, followed by its postcard header.
    pub head: Bytes,
    /// The raw bodies, in order.
    pub bodies: Vec<Bytes>,
}

/// The validated first [`PRELUDE_BYTES`] of a frame, which give its kind and the lengths of its header and bodies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FramePrelude {
    kind: FrameKind,
    header_bytes: u32,
    body_bytes: u32,
}

/// Why a frame could not be written.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum EncodeError {
    /// The header or the bodies exceed the size limits for this kind of frame.
    #[error("a {kind} frame with {header_bytes} header bytes and {body_bytes} body bytes is over its limit")]
    TooLarge {
        /// The kind of the frame.
        kind: FrameKind,
        /// The size of the header, in bytes.
        header_bytes: u64,
        /// The total size of the bodies, in bytes.
        body_bytes: u64,
    },
    /// The message has more elements than a receiver accepts.
    #[error("{found} {what} in one frame, at most {max} are allowed")]
    TooMany {
        /// The name of the elements, such as "messages", for the error text.
        what: &'static str,
        /// The number of elements that the message contains.
        found: u64,
        /// The maximum number of elements.
        max: u64,
    },
    /// No reader would accept the frame: decoding it would need more memory than 4 times its size plus 64 KiB.
    #[error("decoding {frame_bytes} bytes of a {kind} frame would take more than 4 times their memory and 64 KiB")]
    Memory {
        /// The kind of the frame.
        kind: FrameKind,
        /// How large the frame would be.
        frame_bytes: u64,
    },
    /// The number or the lengths of the bodies differ from what the header declares.
    #[error("the bodies do not match the header of the {kind} frame")]
    Bodies {
        /// The kind of the frame.
        kind: FrameKind,
    },
    /// The header value couldn't be serialised.
    #[error("can't serialise the header of a {kind} frame")]
    Header {
        /// The kind of the frame.
        kind: FrameKind,
        /// The error of postcard.
        #[source]
        source: SerializerError<Infallible, Infallible>,
    },
}

/// Why bytes can't be decoded as the expected frame. The cause is a faulty sender or network, or a different version.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum DecodeError {
    /// The input ends before the frame is complete.
    #[error("the frame needs {needed} bytes and has {found}")]
    Short {
        /// The number of bytes that the input would need to have.
        needed: u64,
        /// The number of bytes that the input has.
        found: u64,
    },
    /// The bytes don't start with the magic number of a blockraft frame.
    #[error("the frame starts with {found:02x?}, which is not blockraft's magic")]
    Magic {
        /// The bytes found instead of the magic number.
        found: [u8; 2],
    },
    /// The frame's kind is unknown to this release.
    #[error("unknown frame kind {found}")]
    UnknownKind {
        /// The kind number found in the frame.
        found: u8,
    },
    /// The frame is of a known kind, but not of the expected one.
    #[error("expected a {expected} frame and got a {found} frame")]
    WrongKind {
        /// The expected kind.
        expected: FrameKind,
        /// The kind of the frame.
        found: FrameKind,
    },
    /// This release doesn't support the frame's format version.
    #[error("version {found} of {kind} frames is not supported, only version {supported} is")]
    Version {
        /// The kind of the frame.
        kind: FrameKind,
        /// The version of the frame.
        found: u8,
        /// The supported version.
        supported: u8,
    },
    /// The lengths declared in the frame's prelude exceed the size limits for this kind of frame.
    #[error("a {kind} frame with {header_bytes} header bytes and {body_bytes} body bytes is over its limit")]
    TooLarge {
        /// The kind of the frame.
        kind: FrameKind,
        /// The announced length of the header.
        header_bytes: u32,
        /// The announced total length of the bodies.
        body_bytes: u32,
    },
    /// The input is longer than the frame length declared in the prelude.
    #[error("{bytes} trailing bytes after the {kind} frame")]
    Trailing {
        /// The kind of the frame.
        kind: FrameKind,
        /// The number of extra bytes.
        bytes: u64,
    },
    /// The header isn't a valid postcard encoding of the expected type.
    #[error("can't decode the header of a {kind} frame")]
    Header {
        /// The kind of the frame.
        kind: FrameKind,
        /// The error of postcard.
        #[source]
        source: DeserializerError<UnexpectedEnd, Infallible>,
    },
    /// The header has trailing bytes after its value.
    #[error("{bytes} trailing bytes after the value in the header of a {kind} frame")]
    HeaderTrailing {
        /// The kind of the frame.
        kind: FrameKind,
        /// The number of extra bytes.
        bytes: u64,
    },
    /// The lengths in the header don't add up to the length of the bodies.
    #[error("the bodies of the {kind} frame don't have the lengths that its header declares")]
    Bodies {
        /// The kind of the frame.
        kind: FrameKind,
    },
    /// More elements than a frame may hold.
    #[error("{found} {what} in one frame, at most {max} are allowed")]
    TooMany {
        /// The name of the elements, such as "messages", for the error text.
        what: &'static str,
        /// The number of elements that the frame declares.
        found: u64,
        /// The maximum number of elements.
        max: u64,
    },
    /// The decoded value would take far more memory than the frame did.
    #[error("decoding {frame_bytes} bytes of a {kind} frame would take more than 4 times their memory and 64 KiB")]
    Memory {
        /// The kind of the frame.
        kind: FrameKind,
        /// How large the frame is.
        frame_bytes: u64,
    },
}

impl Frame {
    /// The length of the whole frame in bytes.
    #[must_use]
    pub fn frame_bytes(&self) -> usize {
        self.head.len() + self.bodies.iter().map(Bytes::len).sum::<usize>()
    }

    /// Splits the frame into the two parts that [`decode_parts`] takes: the prelude with the header, and the
    /// concatenated bodies.
    ///
    /// The bodies are copied if the frame has more than one body.
    #[must_use]
    pub fn into_parts(self) -> (Bytes, Bytes) {
        let tail = match self.bodies.as_slice() {
            [] => Bytes::new(),
            [body] => body.clone(),
            bodies => bodies.concat().into(),
        };
        (self.head, tail)
    }

    /// Returns the frame as one contiguous buffer. This copies the bytes, unless the bodies are empty.
    #[must_use]
    pub fn into_contiguous(self) -> Bytes {
        if self.bodies.iter().all(Bytes::is_empty) {
            return self.head;
        }
        let mut whole = Vec::with_capacity(self.frame_bytes());
        whole.extend_from_slice(&self.head);
        for body in &self.bodies {
            whole.extend_from_slice(body);
        }
        whole.into()
    }
}

impl FramePrelude {
    /// Reads and checks the first [`PRELUDE_BYTES`] of a frame, for readers of a stream.
    ///
    /// # Errors
    /// The bytes are not the beginning of a frame, or announce more than their kind allows.
    pub fn decode(bytes: [u8; PRELUDE_BYTES]) -> Result<Self, DecodeError> {
        let [m0, m1, kind, version, h0, h1, h2, h3, b0, b1, b2, b3] = bytes;
        if [m0, m1] != MAGIC {
            return Err(DecodeError::Magic { found: [m0, m1] });
        }
        let kind = FrameKind::of_number(kind).ok_or(DecodeError::UnknownKind { found: kind })?;
        if version != kind.version() {
            return Err(DecodeError::Version { kind, found: version, supported: kind.version() });
        }
        let header_bytes = u32::from_le_bytes([h0, h1, h2, h3]);
        let body_bytes = u32::from_le_bytes([b0, b1, b2, b3]);
        if !fits(kind.limits(), header_bytes.into(), body_bytes.into()) {
            return Err(DecodeError::TooLarge { kind, header_bytes, body_bytes });
        }
        Ok(Self { kind, header_bytes, body_bytes })
    }

    /// The kind of the frame.
    #[must_use]
    pub const fn kind(&self) -> FrameKind {
        self.kind
    }

    /// How many bytes of header follow the prelude.
    #[must_use]
    pub const fn header_bytes(&self) -> u32 {
        self.header_bytes
    }

    /// How many bytes of bodies follow the header.
    #[must_use]
    pub const fn body_bytes(&self) -> u32 {
        self.body_bytes
    }

    /// The length of the whole frame in bytes.
    #[must_use]
    pub(crate) const fn frame_bytes(&self) -> u64 {
        PRELUDE_BYTES as u64 + self.header_bytes as u64 + self.body_bytes as u64
    }

    fn encode(self) -> [u8; PRELUDE_BYTES] {
        let [m0, m1] = MAGIC;
        let [h0, h1, h2, h3] = self.header_bytes.to_le_bytes();
        let [b0, b1, b2, b3] = self.body_bytes.to_le_bytes();
        [m0, m1, self.kind.number(), self.kind.version(), h0, h1, h2, h3, b0, b1, b2, b3]
    }
}

/// Encodes a frame with `value` as its header. Other crates use this for their own message types.
///
/// # Errors
/// The value can't be serialised, or the frame would be over the limits of its kind.
///
/// # Examples
/// ```
/// use blockraft_types::frames::{FrameKind, frame};
/// use bytes::Bytes;
///
/// let frame = frame::encode(FrameKind::Exchange, &(7u64, "a header"), vec![Bytes::from_static(b"a body")])?;
/// let (header, body) = frame::decode::<(u64, String)>(FrameKind::Exchange, frame.into_contiguous())?;
/// assert_eq!(header, (7, "a header".to_owned()));
/// assert_eq!(body, "a body");
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
pub fn encode<T: Serialize + ?Sized>(kind: FrameKind, value: &T, bodies: Vec<Bytes>) -> Result<Frame, EncodeError> {
    let header = header_writer().put(value).map_err(|source| EncodeError::Header { kind, source })?;
    seal(kind, header, bodies)
}

/// Reads a frame of the given kind: its header, and the raw bodies as a slice of `frame`.
///
/// # Errors
/// The bytes are not exactly one frame of `kind`, in the supported version, with a header of type `T`.
pub fn decode<T: DeserializeOwned>(kind: FrameKind, frame: Bytes) -> Result<(T, Bytes), DecodeError> {
    let opened = open(kind, frame)?;
    let mut reader = HeaderReader::new(&opened.header);
    let value = reader.take().map_err(|source| DecodeError::Header { kind, source })?;
    end_of_header(kind, &reader)?;
    Ok((value, opened.body))
}

/// Reads a frame in two parts: `head` is prelude and header, `tail` all bodies.
///
/// Nothing is copied, so a transport that carries two parts never needs to join those of a [`Frame`].
///
/// # Errors
/// As [`decode`]; `head` must end exactly where the header ends.
pub fn decode_parts<T: DeserializeOwned>(kind: FrameKind, head: Bytes, tail: Bytes) -> Result<(T, Bytes), DecodeError> {
    let opened = open_parts(kind, head, tail)?;
    let mut reader = HeaderReader::new(&opened.header);
    let value = reader.take().map_err(|source| DecodeError::Header { kind, source })?;
    end_of_header(kind, &reader)?;
    Ok((value, opened.body))
}

/// Returns the kind declared in a frame's prelude, so that the caller can choose a decoder.
///
/// # Errors
/// The bytes don't begin like a frame.
pub fn kind(frame: &[u8]) -> Result<FrameKind, DecodeError> {
    let prelude = frame
        .first_chunk::<PRELUDE_BYTES>()
        .ok_or(DecodeError::Short { needed: PRELUDE_BYTES as u64, found: frame.len() as u64 })?;
    FramePrelude::decode(*prelude).map(|prelude| prelude.kind())
}

/// A frame split into its header and its bodies, before the header is deserialised.
pub(crate) struct FrameParts {
    pub(crate) header: Bytes,
    pub(crate) body: Bytes,
}

pub(crate) fn open(expected: FrameKind, mut frame: Bytes) -> Result<FrameParts, DecodeError> {
    let prelude = prelude_of(expected, &frame, frame.len() as u64)?;
    let mut header = frame.split_off(PRELUDE_BYTES);
    let body = header.split_off(prelude.header_bytes as usize);
    Ok(FrameParts { header, body })
}

fn open_parts(expected: FrameKind, mut head: Bytes, tail: Bytes) -> Result<FrameParts, DecodeError> {
    let prelude = prelude_of(expected, &head, head.len() as u64 + tail.len() as u64)?;
    let header = head.split_off(PRELUDE_BYTES);
    if header.len() as u64 != u64::from(prelude.header_bytes) {
        return Err(DecodeError::Bodies { kind: expected });
    }
    Ok(FrameParts { header, body: tail })
}

/// Decodes and validates the prelude at the start of `head`. `frame_bytes` is the length of the entire frame.
fn prelude_of(expected: FrameKind, head: &Bytes, frame_bytes: u64) -> Result<FramePrelude, DecodeError> {
    let Some(prelude) = head.first_chunk::<PRELUDE_BYTES>() else {
        return Err(DecodeError::Short { needed: PRELUDE_BYTES as u64, found: frame_bytes });
    };
    let prelude = FramePrelude::decode(*prelude)?;
    if prelude.kind != expected {
        return Err(DecodeError::WrongKind { expected, found: prelude.kind });
    }
    let needed = prelude.frame_bytes();
    if frame_bytes < needed {
        return Err(DecodeError::Short { needed, found: frame_bytes });
    }
    if needed < frame_bytes {
        return Err(DecodeError::Trailing { kind: expected, bytes: frame_bytes - needed });
    }
    Ok(prelude)
}

pub(crate) fn end_of_header(kind: FrameKind, reader: &HeaderReader<'_>) -> Result<(), DecodeError> {
    match reader.rest_bytes() {
        0 => Ok(()),
        bytes => Err(DecodeError::HeaderTrailing { kind, bytes: bytes as u64 }),
    }
}

/// Creates a header writer whose buffer starts with space reserved for the frame's prelude.
pub(crate) fn header_writer() -> HeaderWriter {
    HeaderWriter::behind(vec![0; PRELUDE_BYTES])
}

pub(crate) fn seal(kind: FrameKind, header: HeaderWriter, bodies: Vec<Bytes>) -> Result<Frame, EncodeError> {
    let mut head = header.into_bytes();
    let header_bytes = (head.len() - PRELUDE_BYTES) as u64;
    let body_bytes = bodies.iter().map(|body| body.len() as u64).sum::<u64>();
    if !fits(kind.limits(), header_bytes, body_bytes) {
        return Err(EncodeError::TooLarge { kind, header_bytes, body_bytes });
    }
    // The casts can't truncate: the lengths were just checked against limits of type `u32`.
    let prelude = FramePrelude { kind, header_bytes: header_bytes as u32, body_bytes: body_bytes as u32 };
    for (slot, byte) in head.iter_mut().zip(prelude.encode()) {
        *slot = byte;
    }
    Ok(Frame { head: head.into(), bodies })
}

/// Fails if `found` exceeds `max`, so that no frame is written with more elements than a receiver accepts.
pub fn at_most(what: &'static str, found: usize, max: usize) -> Result<(), EncodeError> {
    if found > max {
        return Err(EncodeError::TooMany { what, found: found as u64, max: max as u64 });
    }
    Ok(())
}

fn fits(limits: FrameLimits, header_bytes: u64, body_bytes: u64) -> bool {
    header_bytes <= limits.header_bytes_max.into()
        && body_bytes <= limits.body_bytes_max.into()
        && PRELUDE_BYTES as u64 + header_bytes + body_bytes <= limits.frame_bytes_max.into()
}

/// The length of the prelude, which precedes a frame's header.
pub const PRELUDE_BYTES: usize = 12;

const MAGIC: [u8; 2] = *b"bR";
