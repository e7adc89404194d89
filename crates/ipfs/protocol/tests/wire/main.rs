//! The codec's guarantees: written frames can be read, other bytes are refused, and the bytes of a version never
//! change.

#![expect(clippy::unwrap_used, reason = "a test that can't go on fails")]

mod golden;
mod hostile;
mod limits;
mod mutated;
mod round_trip;
mod samples;
