//! Splitting blocks into batches that fit into a request.

use core::ops::Range;

use blockraft_protocol::client::BLOCKS_MAX;

/// How much a block adds to a request.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RequestWeight {
    /// The bytes that the block's multihash adds to the header.
    pub(crate) header_bytes: usize,
    /// The bytes that the block's data adds to the body.
    pub(crate) body_bytes: usize,
}

/// Splits blocks into consecutive batches that each fit into a request, and returns them as index ranges of `weights`.
/// A block over the limit gets a batch of its own.
pub(crate) fn cut(weights: &[RequestWeight], body_bytes_max: usize) -> Vec<Range<usize>> {
    let mut batches = Vec::new();
    let mut start = 0;
    let mut header_bytes = 0;
    let mut body_bytes = 0;
    for (index, weight) in weights.iter().enumerate() {
        let full = index - start >= BLOCKS_MAX
            || header_bytes + weight.header_bytes + LENGTH_BYTES > HEADER_BYTES_MAX
            || body_bytes + weight.body_bytes > body_bytes_max;
        if full && start < index {
            batches.push(start..index);
            start = index;
            header_bytes = 0;
            body_bytes = 0;
        }
        header_bytes += weight.header_bytes + LENGTH_BYTES;
        body_bytes += weight.body_bytes;
    }
    if start < weights.len() {
        batches.push(start..weights.len());
    }
    batches
}

/// The maximum size of the two length fields in a header: one for the multihash, and one for the block.
const LENGTH_BYTES: usize = 12;

/// The maximum number of bytes that a batch's block descriptions may take up in the request header. The transport
/// accepts headers of 64 KiB, and the rest is needed for the request's other fields.
const HEADER_BYTES_MAX: usize = 60 << 10;

#[cfg(test)]
mod tests;
