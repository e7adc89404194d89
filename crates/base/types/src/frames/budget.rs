//! The memory budget for decoding a frame: four times the frame's bytes plus 64 KiB.
//!
//! Some decoded types are many times larger than their shortest encoding. Without a budget, a peer could make a node
//! allocate a multiple of the bytes sent.

use crate::frames::frame::DecodeError;
use crate::frames::kind::FrameKind;

/// The remaining memory budget for decoding a frame.
#[derive(Debug)]
pub(crate) struct FrameBudget {
    kind: FrameKind,
    frame_bytes: usize,
    rest: usize,
}

impl FrameBudget {
    pub(crate) const fn of_frame(kind: FrameKind, frame_bytes: usize) -> Self {
        Self { kind, frame_bytes, rest: frame_bytes.saturating_mul(4).saturating_add(64 * 1024) }
    }

    pub(crate) fn charge(&mut self, bytes: usize) -> Result<(), DecodeError> {
        let refusal = DecodeError::Memory { kind: self.kind, frame_bytes: self.frame_bytes as u64 };
        self.rest = self.rest.checked_sub(bytes).ok_or(refusal)?;
        Ok(())
    }

    /// Deducts the memory of a vector of `count` elements from the budget. Call it before allocating the vector.
    pub(crate) fn charge_vec<T>(&mut self, count: usize) -> Result<(), DecodeError> {
        self.charge(count.saturating_mul(size_of::<T>()))
    }
}
