//! The size limits of every transport. Larger frames and transfers are refused.

/// The maximum size of a control frame in bytes: 4 MiB of log entries, plus 64 KiB for the rest of the message.
pub const FRAME_BYTES_MAX: usize = (4 << 20) + (64 << 10);

/// The largest header of a bulk transfer in bytes.
pub const BULK_HEADER_BYTES_MAX: usize = 64 << 10;

/// The largest body of a bulk transfer in bytes.
pub const BULK_BODY_BYTES_MAX: usize = 64 << 20;
