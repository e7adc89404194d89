//! Reads CAR files of versions 1 and 2 from bytes that arrive in pieces of any size.

use core::fmt;

use blockraft_blocks::Cid;
use blockraft_blocks::cid::{CID_BYTES_MAX, ParseCidError};
use bytes::Bytes;
use thiserror::Error;

use super::input::InputBuffer;
use crate::dag::dag_cbor;
use crate::dag::foreign::{UnsupportedHashCid, cid_length};
use crate::dag::value::{DecodeValueError, Value};

/// A CAR decoder without I/O: the caller pushes bytes as they arrive, and takes out the header and the sections.
///
/// Sections come out unverified, so that a caller can hash many at once with
/// [`verify_sections`](super::verify_sections).
///
/// Memory doesn't grow with the file: the decoder holds the pieces that [`next_item`](Self::next_item) has yet to read,
/// and an item that spans pieces. A section within a single piece is a slice of the piece, and keeps the piece alive.
///
/// ```
/// use blockraft_blocks::{Block, Codec, HashCode};
/// use blockraft_files::dag::car::{CarDecoder, CarEncoder, CarItem, CarOptions, verify_sections};
///
/// let block = Block::hash(HashCode::Sha2_256, "hello world");
/// let root = block.cid(Codec::RAW);
/// let (mut encoder, header) = CarEncoder::begin(&[root.clone()]);
/// let mut file = header.to_vec();
/// for piece in encoder.section(&root, block.bytes().clone()) {
///     file.extend_from_slice(&piece);
/// }
///
/// let mut decoder = CarDecoder::new(CarOptions::default());
/// let mut sections = Vec::new();
/// for piece in file.chunks(10) {
///     decoder.push(piece.to_vec());
///     while let Some(item) = decoder.next_item()? {
///         match item {
///             CarItem::Header(header) => assert_eq!(header.roots, [root.clone()]),
///             CarItem::Section(section) => sections.push(section),
///         }
///     }
/// }
/// decoder.finish()?;
/// assert_eq!(verify_sections(sections)?, [(root, block)]);
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Debug)]
pub struct CarDecoder {
    options: CarOptions,
    input: InputBuffer,
    state: DecoderState,
    /// The offset at which the sections end in version 2. In version 1 they continue to the end of the file.
    data_end: Option<u64>,
    varint: PartialVarint,
    failed: Option<CarError>,
}

/// Limits and leniency of a [`CarDecoder`]. The length of a file has no limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CarOptions {
    /// The maximum header size in bytes. Each root takes about 41 bytes.
    pub header_bytes_max: usize,
    /// The maximum block size in bytes.
    pub block_bytes_max: usize,
    /// How zeros after the last section are treated.
    pub padding: CarPadding,
}

/// How zeros after the last section are treated.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum CarPadding {
    /// Trailing zeros are an error, which is the specification's default.
    #[default]
    Refused,
    /// A zero in place of a section's length ends the file, and only further zeros may follow. Filecoin pads files to a
    /// power of two.
    Accepted,
}

/// Output of a [`CarDecoder`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CarItem {
    /// The header, which comes first, and only once.
    Header(CarHeader),
    /// A block as read from the file, not yet verified against its CID.
    Section(CarSection),
}

/// The header of a CAR file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CarHeader {
    /// The version of the file.
    pub version: CarVersion,
    /// The roots, in the order of the file. Some files have no roots, or lack the blocks of the roots.
    pub roots: Vec<Cid>,
}

/// The version of a CAR file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CarVersion {
    /// A header and sections.
    V1,
    /// A version 1 payload wrapped in a version 2 header, with an index. The index is skipped.
    V2,
}

/// An unverified block.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CarSection {
    /// The CID that the file claims for the block.
    pub cid: Cid,
    /// The block's bytes, as read from the file.
    pub bytes: Bytes,
    /// The offset of the section in the file.
    pub offset: u64,
}

/// An error in a CAR file, with its offset.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CarError {
    /// The byte offset in the file.
    pub offset: u64,
    /// What is wrong with the file. Its message also suggests a fix.
    pub problem: CarProblem,
}

impl fmt::Display for CarError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "byte {} of the CAR file: {}", self.offset, self.problem)
    }
}

impl core::error::Error for CarError {
    /// Returns the cause of the `CarProblem` and not the problem itself, whose text is already part of this error's
    /// message.
    fn source(&self) -> Option<&(dyn core::error::Error + 'static)> {
        self.problem.source()
    }
}

/// Problems of CAR files.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum CarProblem {
    /// The file ends too early. The error's offset is the end of the file.
    #[error("the file ends inside of {inside}; fetch or export the file again")]
    Truncated {
        /// The part that is cut off.
        inside: CarPart,
    },
    /// The length prefix of a header or section is too large, or isn't in the shortest varint form.
    #[error("no valid length of {of}; the file is damaged or not a CAR file")]
    Length {
        /// The part of the file whose length prefix is invalid.
        of: CarPart,
    },
    /// The header is larger than `header_bytes_max`.
    #[error(
        "a header of {bytes} bytes, over the limit of {bytes_max}; the file is not a CAR file, or has too many roots"
    )]
    HeaderTooLong {
        /// The header length that the file declares.
        bytes: u64,
        /// The maximum header length allowed, in bytes.
        bytes_max: usize,
    },
    /// A header that isn't dag-cbor.
    #[error("the header can't be read; the file is damaged or not a CAR file")]
    Header(#[source] DecodeValueError),
    /// A header without a version or roots.
    #[error("the header lacks {lacking}; the file is damaged or not a CAR file")]
    HeaderLacks {
        /// The name of the header field that is missing.
        lacking: &'static str,
    },
    /// A root CID uses an unsupported hash function.
    #[error("the root {cid} has a hash function that isn't supported here; export another root")]
    ForeignRoot {
        /// The root CID with the unsupported hash function.
        cid: UnsupportedHashCid,
    },
    /// A version other than 1 and 2, or other than 1 inside of version 2.
    #[error("CAR version {version} isn't supported here; export the file as version 1")]
    Version {
        /// The unsupported version number that the file declares.
        version: i128,
    },
    /// The version 2 header gives an impossible range for the data, as in unfinished files.
    #[error("invalid data range ({size} bytes at byte {start}); the file was never finished, so export the file again")]
    Frame {
        /// The start offset of the data, as the header declares it.
        start: u64,
        /// The length of the data, as the header declares it.
        size: u64,
    },
    /// A section is larger than `block_bytes_max` allows.
    #[error("a section of {bytes} bytes, over the limit of {bytes_max}; split the block, or raise the limit")]
    SectionTooLong {
        /// The section length that the file declares.
        bytes: u64,
        /// The maximum section length in bytes: the block size limit plus an allowance for the CID.
        bytes_max: usize,
    },
    /// A section is empty, although every section must have a CID.
    #[error("an empty section; the file is damaged, or has zeros as padding: cut padding off at this byte")]
    EmptySection,
    /// A nonzero byte follows the zero padding at the end of the sections.
    #[error("non-zero bytes after the padding; the file is damaged")]
    BehindPadding,
    /// The caller called `finish` while decoded items were still unread.
    #[error("unread items remain; read all items before finishing")]
    Unread,
    /// A section's CID is invalid or unsupported.
    #[error("the section's CID is invalid or unsupported; leave the block out, or use a common hash function for it")]
    Cid(#[source] ParseCidError),
}

/// A part of a CAR file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CarPart {
    /// The header.
    Header,
    /// The version 2 header, with offsets and lengths.
    Frame,
    /// A section.
    Section,
    /// The bytes between the version 2 header and the data.
    Gap,
    /// The data payload of a CARv2 file, at a boundary between sections.
    Data,
}

/// The part of the file that the decoder expects next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum DecoderState {
    HeaderLength {
        container: CarHeaderContainer,
    },
    Header {
        container: CarHeaderContainer,
        start: u64,
        length: usize,
    },
    Frame {
        start: u64,
    },
    Gap {
        data_start: u64,
    },
    SectionLength,
    Section {
        start: u64,
        length: usize,
    },
    Padding,
    /// Past the end of a CARv2 file's data. The index, or whatever else follows, is skipped.
    Behind,
}

/// Whether a header is at the start of the file, or is the CARv1 header nested in a CARv2 file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum CarHeaderContainer {
    File,
    V2,
}

/// A varint whose last bytes may not have arrived yet.
#[derive(Clone, Copy, Debug, Default)]
struct PartialVarint {
    number: u64,
    bytes: u32,
}

impl CarDecoder {
    /// A decoder at the beginning of a file.
    #[must_use]
    pub fn new(options: CarOptions) -> Self {
        let state = DecoderState::HeaderLength { container: CarHeaderContainer::File };
        Self {
            options,
            input: InputBuffer::default(),
            state,
            data_end: None,
            varint: PartialVarint::default(),
            failed: None,
        }
    }

    /// Takes the next bytes of the file. Call [`next_item`](Self::next_item) until it returns `None` before the next
    /// push, because unread bytes wait in memory.
    pub fn push(&mut self, piece: impl Into<Bytes>) {
        self.input.push(piece.into());
    }

    /// The next item, or `None` until more bytes arrive.
    ///
    /// # Errors
    ///
    /// [`CarError`] with the offset in the file. Every later call gives the same error.
    pub fn next_item(&mut self) -> Result<Option<CarItem>, CarError> {
        if let Some(error) = &self.failed {
            return Err(error.clone());
        }
        let item = self.advance();
        if let Err(error) = &item {
            self.failed = Some(error.clone());
        }
        item
    }

    /// Signals the end of the file.
    ///
    /// # Errors
    ///
    /// [`CarProblem::Truncated`] if the file ends too early, [`CarProblem::Unread`] before the last item came out, and
    /// errors of [`next_item`](Self::next_item).
    pub fn finish(mut self) -> Result<(), CarError> {
        let offset = self.offset();
        if self.next_item()?.is_some() {
            return Err(at(offset, CarProblem::Unread));
        }
        let inside = match self.state {
            DecoderState::HeaderLength { .. } | DecoderState::Header { .. } => CarPart::Header,
            DecoderState::Frame { .. } => CarPart::Frame,
            DecoderState::Gap { .. } => CarPart::Gap,
            DecoderState::Section { .. } => CarPart::Section,
            DecoderState::SectionLength if self.varint.bytes != 0 => CarPart::Section,
            DecoderState::SectionLength | DecoderState::Padding if self.data_end.is_some() => CarPart::Data,
            DecoderState::SectionLength | DecoderState::Padding | DecoderState::Behind => return Ok(()),
        };
        Err(CarError { offset: self.input.end(), problem: CarProblem::Truncated { inside } })
    }

    /// The file offset of the next byte to decode.
    #[must_use]
    pub const fn offset(&self) -> u64 {
        self.input.offset()
    }

    fn advance(&mut self) -> Result<Option<CarItem>, CarError> {
        loop {
            match self.state {
                DecoderState::HeaderLength { container } => {
                    let start = self.input.offset() - u64::from(self.varint.bytes);
                    let Some(bytes) = self.length(start, CarPart::Header)? else { return Ok(None) };
                    let bytes_max = self.options.header_bytes_max;
                    let length = usize::try_from(bytes).ok().filter(|length| *length <= bytes_max);
                    let too_long = at(start, CarProblem::HeaderTooLong { bytes, bytes_max });
                    self.state = DecoderState::Header { container, start, length: length.ok_or(too_long)? };
                    self.check_data_end(start, bytes, CarPart::Header)?;
                }
                DecoderState::Header { container, start, length } => {
                    let Some(header) = self.input.take(length) else { return Ok(None) };
                    match read_header(&header).map_err(|problem| at(start, problem))? {
                        DecodedHeader::V1 { roots } => {
                            self.state = DecoderState::SectionLength;
                            let version = match container {
                                CarHeaderContainer::File => CarVersion::V1,
                                CarHeaderContainer::V2 => CarVersion::V2,
                            };
                            return Ok(Some(CarItem::Header(CarHeader { version, roots })));
                        }
                        DecodedHeader::V2 if container == CarHeaderContainer::V2 => {
                            return Err(at(start, CarProblem::Version { version: 2 }));
                        }
                        DecodedHeader::V2 => self.state = DecoderState::Frame { start: self.input.offset() },
                    }
                }
                DecoderState::Frame { start } => {
                    let Some(frame) = self.input.take(FRAME_BYTES) else { return Ok(None) };
                    let data_start = little_endian(&frame, 16);
                    let size = little_endian(&frame, 24);
                    let data_end =
                        data_start.checked_add(size).filter(|_| self.input.offset() <= data_start && size != 0);
                    self.data_end = Some(data_end.ok_or(at(start, CarProblem::Frame { start: data_start, size }))?);
                    self.state = DecoderState::Gap { data_start };
                }
                DecoderState::Gap { data_start } => match data_start - self.input.offset() {
                    0 => self.state = DecoderState::HeaderLength { container: CarHeaderContainer::V2 },
                    missing if self.input.take_some(missing).is_none() => return Ok(None),
                    _ => {}
                },
                DecoderState::SectionLength => {
                    let start = self.input.offset() - u64::from(self.varint.bytes);
                    if self.data_end == Some(start) {
                        self.state = DecoderState::Behind;
                        continue;
                    }
                    let Some(bytes) = self.length(start, CarPart::Section)? else { return Ok(None) };
                    if bytes == 0 {
                        match self.options.padding {
                            CarPadding::Refused => return Err(at(start, CarProblem::EmptySection)),
                            CarPadding::Accepted => self.state = DecoderState::Padding,
                        }
                        continue;
                    }
                    let bytes_max = self.options.block_bytes_max.saturating_add(CID_BYTES_MAX);
                    let length = usize::try_from(bytes).ok().filter(|length| *length <= bytes_max);
                    let too_long = at(start, CarProblem::SectionTooLong { bytes, bytes_max });
                    self.state = DecoderState::Section { start, length: length.ok_or(too_long)? };
                    self.check_data_end(start, bytes, CarPart::Section)?;
                }
                DecoderState::Section { start, length } => {
                    let Some(mut section) = self.input.take(length) else { return Ok(None) };
                    self.state = DecoderState::SectionLength;
                    let cid = read_cid(&section).map_err(|source| at(start, CarProblem::Cid(source)))?;
                    let bytes = section.split_off(cid.length);
                    return Ok(Some(CarItem::Section(CarSection { cid: cid.cid, bytes, offset: start })));
                }
                DecoderState::Padding => {
                    let start = self.input.offset();
                    let left = self.data_end.map_or(u64::MAX, |end| end.saturating_sub(start));
                    if left == 0 {
                        self.state = DecoderState::Behind;
                        continue;
                    }
                    let Some(zeros) = self.input.take_some(left) else { return Ok(None) };
                    if let Some(state) = zeros.iter().position(|byte| *byte != 0) {
                        return Err(at(start + state as u64, CarProblem::BehindPadding));
                    }
                }
                DecoderState::Behind => {
                    if self.input.take_some(u64::MAX).is_none() {
                        return Ok(None);
                    }
                }
            }
        }
    }

    /// Reads a varint, or `None` until the last byte arrives.
    fn length(&mut self, start: u64, of: CarPart) -> Result<Option<u64>, CarError> {
        while let Some(byte) = self.input.take_byte() {
            let PartialVarint { number, bytes } = self.varint;
            let number = number | u64::from(byte & 0x7f) << (7 * bytes);
            self.varint = PartialVarint { number, bytes: bytes + 1 };
            if byte & 0x80 == 0 {
                if byte == 0 && bytes != 0 {
                    return Err(at(start, CarProblem::Length { of }));
                }
                self.varint = PartialVarint::default();
                return Ok(Some(number));
            }
            if bytes + 1 == VARINT_BYTES_MAX {
                return Err(at(start, CarProblem::Length { of }));
            }
        }
        Ok(None)
    }

    /// Rejects a part that extends past the end of the version 2 data.
    fn check_data_end(&self, start: u64, length: u64, inside: CarPart) -> Result<(), CarError> {
        match self.data_end {
            Some(end) if end < self.input.offset() + length => {
                Err(at(end.max(start), CarProblem::Truncated { inside }))
            }
            _ => Ok(()),
        }
    }
}

impl Default for CarOptions {
    /// Accepts a header of up to 1 MiB and blocks of up to 2 MiB (the limit of Bitswap and trustless gateways), and
    /// rejects padding.
    fn default() -> Self {
        Self { header_bytes_max: 1 << 20, block_bytes_max: 2 << 20, padding: CarPadding::Refused }
    }
}

impl fmt::Display for CarPart {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Header => "the header",
            Self::Frame => "the second header of version 2",
            Self::Section => "a section",
            Self::Gap => "the padding before the data",
            Self::Data => "the data",
        })
    }
}

const fn at(offset: u64, problem: CarProblem) -> CarError {
    CarError { offset, problem }
}

enum DecodedHeader {
    V1 { roots: Vec<Cid> },
    V2,
}

fn read_header(bytes: &[u8]) -> Result<DecodedHeader, CarProblem> {
    let header = dag_cbor::decode(bytes).map_err(CarProblem::Header)?;
    match header.step("version") {
        Some(Value::Integer(1)) => {}
        Some(Value::Integer(2)) => return Ok(DecodedHeader::V2),
        Some(Value::Integer(version)) => return Err(CarProblem::Version { version: *version }),
        _ => return Err(CarProblem::HeaderLacks { lacking: "a version" }),
    }
    let lacks_roots = CarProblem::HeaderLacks { lacking: "a list of roots" };
    let Some(Value::List(roots)) = header.step("roots") else { return Err(lacks_roots) };
    let root = |root: &Value| match root {
        Value::Link(cid) => Ok((**cid).clone()),
        Value::ForeignLink(cid) => Err(CarProblem::ForeignRoot { cid: cid.clone() }),
        _ => Err(lacks_roots.clone()),
    };
    Ok(DecodedHeader::V1 { roots: roots.iter().map(root).collect::<Result<_, _>>()? })
}

/// The CID at the start of a section, and its encoded length. The block's bytes follow it.
struct CidPrefix {
    cid: Cid,
    length: usize,
}

fn read_cid(section: &[u8]) -> Result<CidPrefix, ParseCidError> {
    let length = cid_length(section)?;
    let cid = section.get(..length).ok_or(ParseCidError::Varint)?;
    Ok(CidPrefix { cid: Cid::from_bytes(cid)?, length })
}

fn little_endian(bytes: &[u8], start: usize) -> u64 {
    let number = bytes.get(start..start + 8).unwrap_or_default();
    number.iter().rev().fold(0, |number, byte| number << 8 | u64::from(*byte))
}

/// The size of the CARv2 header in bytes: a 16-byte characteristics field, then the data offset, data size and index
/// offset.
const FRAME_BYTES: usize = 40;

/// The maximum length of a varint in bytes, according to the multiformats specification.
const VARINT_BYTES_MAX: u32 = 9;
