//! The header limits and the timeouts for slow clients, the same for all connections.

use std::time::Duration;

/// The maximum number of headers in a request.
pub(crate) const HEADERS_MAX: usize = 64;

/// The maximum size of the request line and headers. Longer requests are refused with status 431.
pub(crate) const HEADER_BYTES_MAX: usize = 16 << 10;

/// The maximum size of the request line and headers for clients on this machine, whose commands may list many CIDs at
/// once. Within this limit, hyper refuses a URL of 64 KiB or more with status 414.
pub(crate) const LOCAL_HEADER_BYTES_MAX: usize = 128 << 10;

/// The longest read from a local HTTP/1.1 connection that has reserved no memory.
pub(crate) const LOCAL_READ_BYTES: usize = 64 << 10;

/// The maximum number of bytes that an HTTP/2 stream buffers: its receive window, or its unsent pieces.
pub(crate) const STREAM_BUFFER_BYTES: usize = 256 << 10;

/// The approximate memory, in bytes, for the TLS records and HTTP/2 frames of a busy connection.
const TLS_BUFFER_BYTES: usize = 128 << 10;

/// The maximum memory that a blocked request holds besides blocks. An HTTP/1.1 connection queues about as much as a
/// stream.
pub(crate) const REQUEST_BUFFER_BYTES: usize = STREAM_BUFFER_BYTES + TLS_BUFFER_BYTES;

/// The timeout for a TLS handshake, and for the whole request line and headers.
pub(crate) const HEADER_TIMEOUT: Duration = Duration::from_secs(10);

/// A response that stalls for this long is aborted, even if nobody needs its slot.
pub(crate) const STALL_TIMEOUT: Duration = Duration::from_secs(600);

/// The minimum stall before a request can lose its slot. TCP shows a slow reader's progress only in steps of up to
/// about 100 KiB.
pub(crate) const STALL_GRACE: Duration = Duration::from_secs(20);

/// How long a request waits for a slot.
pub(crate) const SLOT_TIMEOUT: Duration = Duration::from_secs(5);

/// How long an upload may keep the server waiting. It is long because clients also upload the piped output of slow
/// commands such as `sort`.
pub(crate) const UPLOAD_TIMEOUT: Duration = Duration::from_secs(600);

/// Each time this many bytes arrive, one second of [`UPLOAD_TIMEOUT`] is restored. Slower uploads fail with status 408.
pub(crate) const UPLOAD_RATE_MIN: u32 = 1 << 10;

/// The timeout for reading the arguments from the body of a command that stores nothing.
pub(crate) const ARGUMENT_TIMEOUT: Duration = Duration::from_secs(20);
