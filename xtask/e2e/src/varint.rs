//! The varints and length prefixes of CAR files and Protobuf messages.

use anyhow::{Context, Result};
use unsigned_varint::{decode, encode};

pub(crate) fn encode(number: usize) -> Vec<u8> {
    encode::usize(number, &mut encode::usize_buffer()).to_vec()
}

/// Removes a varint from the start of `bytes`.
pub(crate) fn take(bytes: &mut &[u8]) -> Result<usize> {
    let (number, rest) = decode::usize(bytes).map_err(anyhow::Error::msg).context("can't read a varint")?;
    *bytes = rest;
    Ok(number)
}

/// Removes a length and that many bytes from the start of `bytes`.
pub(crate) fn delimited<'a>(bytes: &mut &'a [u8]) -> Result<&'a [u8]> {
    let length = take(bytes)?;
    bytes.split_off(..length).context("the data is truncated")
}
