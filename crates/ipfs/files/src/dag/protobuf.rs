//! The wire format of protobuf: fields with numbers, read by offset and without copies.

use thiserror::Error;

/// Reads the fields of a message in encoded order.
#[derive(Clone, Debug)]
pub(crate) struct FieldReader<'a> {
    rest: &'a [u8],
    /// The byte offset of the unread bytes (`rest`) in the outermost protobuf message.
    offset: usize,
}

/// A field of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ProtobufField<'a> {
    pub(crate) number: u64,
    pub(crate) value: FieldValue<'a>,
    /// Offset of the field's first byte.
    pub(crate) offset: usize,
}

/// The value of a field, by wire type.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FieldValue<'a> {
    Varint(u64),
    Fixed64([u8; 8]),
    Bytes {
        bytes: &'a [u8],
        /// The byte offset at which `bytes` begins in the outermost protobuf message.
        offset: usize,
    },
    Fixed32([u8; 4]),
}

/// Why a protobuf field can't be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub(crate) enum WireError {
    #[error("byte {offset}: field longer than the message")]
    CutOff { offset: usize },
    #[error("byte {offset}: varint above 64 bits")]
    Varint { offset: usize },
    #[error("byte {offset}: unknown wire type {wire_type}")]
    WireType { offset: usize, wire_type: u8 },
}

impl<'a> FieldReader<'a> {
    /// Creates a reader for the fields in `bytes`, which starts at `offset` in the outermost message.
    pub(crate) const fn new(bytes: &'a [u8], offset: usize) -> Self {
        Self { rest: bytes, offset }
    }

    /// The next field, or `None` at the end of the message.
    #[inline]
    pub(crate) fn next(&mut self) -> Result<Option<ProtobufField<'a>>, WireError> {
        if self.rest.is_empty() {
            return Ok(None);
        }
        let offset = self.offset;
        let key = self.varint()?;
        let value = match key & 7 {
            0 => FieldValue::Varint(self.varint()?),
            1 => FieldValue::Fixed64(self.array()?),
            2 => {
                let length = self.varint()?;
                let length = usize::try_from(length).map_err(|_| WireError::CutOff { offset })?;
                let offset = self.offset;
                FieldValue::Bytes { bytes: self.take(length)?, offset }
            }
            5 => FieldValue::Fixed32(self.array()?),
            other => return Err(WireError::WireType { offset, wire_type: other as u8 }),
        };
        Ok(Some(ProtobufField { number: key >> 3, value, offset }))
    }

    /// Whether no byte is left.
    pub(crate) const fn is_at_end(&self) -> bool {
        self.rest.is_empty()
    }

    /// Reads a varint of up to ten bytes. Overlong encodings are accepted, because protobuf doesn't require the
    /// shortest form.
    #[inline]
    pub(crate) fn varint(&mut self) -> Result<u64, WireError> {
        // Fast path: field keys and most lengths fit in one byte.
        if let Some((&byte, rest)) = self.rest.split_first()
            && byte < 0x80
        {
            (self.rest, self.offset) = (rest, self.offset + 1);
            return Ok(byte.into());
        }
        self.long_varint()
    }

    fn long_varint(&mut self) -> Result<u64, WireError> {
        let start = self.offset;
        let mut number = 0_u64;
        for index in 0..VARINT_BYTES_MAX {
            let [byte] = self.array::<1>()?;
            let bits = u64::from(byte & 0x7f);
            let shift = 7 * index;
            if bits << shift >> shift != bits {
                return Err(WireError::Varint { offset: start });
            }
            number |= bits << shift;
            if byte & 0x80 == 0 {
                return Ok(number);
            }
        }
        Err(WireError::Varint { offset: start })
    }

    fn array<const N: usize>(&mut self) -> Result<[u8; N], WireError> {
        let (array, rest) = self.rest.split_first_chunk().ok_or(WireError::CutOff { offset: self.offset })?;
        self.rest = rest;
        self.offset += N;
        Ok(*array)
    }

    fn take(&mut self, length: usize) -> Result<&'a [u8], WireError> {
        let (taken, rest) = self.rest.split_at_checked(length).ok_or(WireError::CutOff { offset: self.offset })?;
        self.rest = rest;
        self.offset += length;
        Ok(taken)
    }
}

/// Writes `value` as a varint field with the field number `number`.
pub(crate) fn push_varint_field(message: &mut Vec<u8>, number: u64, value: u64) {
    push_varint(message, number << 3);
    push_varint(message, value);
}

/// Writes `bytes` as a length-delimited field with the field number `number`.
pub(crate) fn push_bytes_field(message: &mut Vec<u8>, number: u64, bytes: &[u8]) {
    push_bytes_header(message, number, bytes.len());
    message.extend_from_slice(bytes);
}

/// Writes the key and length of a length-delimited field. The caller must then append `length` bytes.
pub(crate) fn push_bytes_header(message: &mut Vec<u8>, number: u64, length: usize) {
    push_varint(message, number << 3 | 2);
    push_varint(message, length as u64);
}

/// Writes `number` as a varint, in the shortest encoding.
#[inline]
pub(crate) fn push_varint(message: &mut Vec<u8>, number: u64) {
    match u8::try_from(number) {
        Ok(byte @ ..0x80) => message.push(byte),
        _ => {
            message.extend_from_slice(unsigned_varint::encode::u64(number, &mut unsigned_varint::encode::u64_buffer()));
        }
    }
}

/// The maximum length of a varint in bytes: 64 bits, at seven bits per byte.
const VARINT_BYTES_MAX: u32 = 10;
