//! Reads and writes postcard headers, without trusting the lengths that a sender claims.
//!
//! Serde preallocates a sequence according to the length in the input, up to 1 MiB at a time. The reader withholds the
//! length from serde, so a collection grows only with the elements that really arrive.

use alloc::vec::Vec;
use core::convert::Infallible;

use bytes::Bytes;
use postcard::de_flavors::Flavor;
use postcard::{DeserializerError, SerializerError, UnexpectedEnd};
use serde::Serialize;
use serde::de::DeserializeOwned;

/// Reads values from a header, one after the other.
pub(crate) struct HeaderReader<'de> {
    rest: &'de [u8],
}

impl<'de> HeaderReader<'de> {
    pub(crate) const fn new(header: &'de [u8]) -> Self {
        Self { rest: header }
    }

    /// Deserialises the next value from the header.
    pub(crate) fn take<T: DeserializeOwned>(&mut self) -> Result<T, DeserializerError<UnexpectedEnd, Infallible>> {
        let mut deserializer = postcard::Deserializer::from_flavor(LengthHidingReader { rest: self.rest });
        let value = T::deserialize(&mut deserializer)?;
        self.rest = deserializer.finalize()?;
        Ok(value)
    }

    /// The number of header bytes that haven't been read yet.
    pub(crate) const fn rest_bytes(&self) -> usize {
        self.rest.len()
    }
}

/// Writes values into a header, one after the other.
pub(crate) struct HeaderWriter {
    bytes: Vec<u8>,
}

impl HeaderWriter {
    /// Creates a writer that appends to `bytes`.
    pub(crate) const fn behind(bytes: Vec<u8>) -> Self {
        Self { bytes }
    }

    pub(crate) fn put<T: Serialize + ?Sized>(
        mut self,
        value: &T,
    ) -> Result<Self, SerializerError<Infallible, Infallible>> {
        postcard::to_extend(value, &mut self.bytes)?;
        Ok(self)
    }

    pub(crate) fn into_bytes(self) -> Vec<u8> {
        self.bytes
    }
}

/// A byte source for postcard that doesn't report how many bytes are left, which stops serde from preallocating by an
/// untrusted length.
struct LengthHidingReader<'de> {
    rest: &'de [u8],
}

impl<'de> Flavor<'de> for LengthHidingReader<'de> {
    type Remainder = &'de [u8];
    type PopError = UnexpectedEnd;
    type FinalizeError = Infallible;

    fn pop(&mut self) -> Result<u8, UnexpectedEnd> {
        let (&first, rest) = self.rest.split_first().ok_or(UnexpectedEnd)?;
        self.rest = rest;
        Ok(first)
    }

    /// Zero makes postcard withhold a sequence's claimed length from serde. The hint is used only for preallocation.
    fn size_hint(&self) -> Option<usize> {
        Some(0)
    }

    fn try_take_n(&mut self, count: usize) -> Result<&'de [u8], UnexpectedEnd> {
        let (taken, rest) = self.rest.split_at_checked(count).ok_or(UnexpectedEnd)?;
        self.rest = rest;
        Ok(taken)
    }

    fn finalize(self) -> Result<Self::Remainder, Infallible> {
        Ok(self.rest)
    }
}

/// Splits the bytes after a frame's header into the individual bodies, without copying.
#[derive(Debug)]
pub struct BodyReader {
    rest: Bytes,
}

impl BodyReader {
    pub const fn new(tail: Bytes) -> Self {
        Self { rest: tail }
    }

    /// Takes the next `length` bytes of the frame's bodies, or returns `None` if fewer are left.
    pub fn take(&mut self, length: u64) -> Option<Bytes> {
        let length = usize::try_from(length).ok().filter(|&length| length <= self.rest.len())?;
        Some(self.rest.split_to(length))
    }

    pub fn rest_bytes(&self) -> usize {
        self.rest.len()
    }
}
