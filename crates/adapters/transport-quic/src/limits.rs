//! All limits of the transport, with their defaults and what happens when each is reached.

use core::time::Duration;

use blockraft_transport::connections::ConnectionLimits;

/// The limits of a transport; nodes run with [`QuicLimits::default`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct QuicLimits {
    /// The queue sizes and in-flight limit per peer. When they are reached, frames are dropped and transfers wait.
    pub connections: ConnectionLimits,
    /// Maximum bytes of one peer's bulk transfers that have been received but not yet consumed; 16 MiB by default.
    ///
    /// At the limit, further transfers wait for up to `bulk_timeout`, and are then refused.
    pub bulk_unread_bytes_max: u32,
    /// How long an incoming bulk transfer waits for space in the receiver's memory budget before it is rejected; 1 s by
    /// default.
    pub bulk_timeout: Duration,
    /// How long a transfer may make no progress before it is stopped; 30 s by default.
    pub bulk_transfer_time_max: Duration,
    /// Time limit of a handshake, and of the Hello after it; 5 s by default.
    ///
    /// Slower connections are closed.
    pub handshake_time_max: Duration,
    /// Maximum number of simultaneous handshakes; 256 by default.
    ///
    /// Further handshakes are refused. Beyond a quarter of the limit, a new address must be validated first.
    pub handshakes_max: usize,
    /// Maximum number of simultaneous handshakes per address; 64 by default.
    pub handshakes_per_address_max: usize,
    /// How many of the `handshakes_max` slots are reserved for members; 64 by default.
    ///
    /// A member is recognised because it dials from its listening address.
    pub handshakes_of_members: usize,
    /// How long a connection may be silent before it counts as dead; 10 s by default.
    pub idle_time_max: Duration,
    /// The interval between keep-alive packets on an idle connection; 2 s by default.
    pub keep_alive_interval: Duration,
    /// The longest pause between two dials of one peer; 2 s by default, after a first pause of 50 ms.
    pub dial_pause_max: Duration,
    /// Maximum number of simultaneous client connections; 1,024 by default.
    ///
    /// Further connections are refused.
    pub client_connections_max: usize,
    /// Maximum number of simultaneous client connections per address; 64 by default.
    pub client_connections_per_address_max: usize,
    /// Maximum total bytes of client requests in memory, from their arrival until the response; 64 MiB by default.
    ///
    /// A client may use at most half of the limit, and later requests wait unread. While requests wait, a client that
    /// sends less than 16 KiB in a second has its requests refused as busy.
    pub client_request_bytes_max: u32,
    /// How long a request may make no progress, or wait for memory, before it is refused as busy; 60 s by default.
    ///
    /// With progress, a request may take as long as the link needs.
    pub client_request_time_max: Duration,
    /// How long a client may take to read 256 KiB of a response; 60 s by default.
    ///
    /// The whole response gets the same time, plus a second for each 32 KiB.
    pub client_response_time_max: Duration,
    /// UDP receive and send buffer in bytes, as requested from the kernel; 4 MiB by default.
    pub socket_buffer_bytes: usize,
}

impl Default for QuicLimits {
    fn default() -> Self {
        Self {
            connections: ConnectionLimits::default(),
            bulk_unread_bytes_max: 16 << 20,
            bulk_timeout: Duration::from_secs(1),
            bulk_transfer_time_max: Duration::from_secs(30),
            handshake_time_max: Duration::from_secs(5),
            handshakes_max: 256,
            handshakes_per_address_max: 64,
            handshakes_of_members: 64,
            idle_time_max: Duration::from_secs(10),
            keep_alive_interval: Duration::from_secs(2),
            dial_pause_max: Duration::from_secs(2),
            client_connections_max: 1_024,
            client_connections_per_address_max: 64,
            client_request_bytes_max: 64 << 20,
            client_request_time_max: Duration::from_secs(60),
            client_response_time_max: Duration::from_secs(60),
            socket_buffer_bytes: 4 << 20,
        }
    }
}

/// Maximum number of simultaneous transfers from a peer, and of simultaneous requests on a client connection.
pub const STREAMS_MAX: u32 = 64;

/// The flow control window of a stream on the bulk lane in bytes, at the dialling end.
///
/// At the accepting end, a stream's window is `CONTROL_WINDOW_BYTES` instead, but the bulk connection's total window
/// still applies.
pub const STREAM_WINDOW_BYTES: u32 = 2 << 20;

/// The flow control window of a control connection in bytes, enough for two frames of the maximum size.
///
/// The connection's only stream may use all of it. On a high-latency link, this is the amount replicated per round
/// trip.
pub const CONTROL_WINDOW_BYTES: u32 = 9 << 20;

/// The flow control window of a bulk connection in bytes: twice what a peer with default limits has in flight.
///
/// This keeps transfers that wait for the receiver's memory budget from starving the transfers that are being read.
pub const BULK_WINDOW_BYTES: u32 = 16 << 20;

/// The flow control window of a response in bytes. A node can send a block of 2 MiB at once, whatever the latency.
pub const CLIENT_STREAM_WINDOW_BYTES: u32 = 3 << 20;

/// The flow control window of a client's connection in bytes.
pub const CLIENT_WINDOW_BYTES: u32 = 4 << 20;

/// Maximum number of sent but unacknowledged bytes per connection.
pub const SEND_WINDOW_BYTES: u64 = 10 << 20;

/// The largest datagram that path MTU discovery tries, in bytes.
///
/// quinn sends up to ten datagrams in one system call, and Linux accepts at most 65,507 bytes per call. With 6,500
/// bytes, the CPU time per byte is a third of the time with quinn's default of 1,452.
pub const MTU_BYTES_MAX: u16 = 6_500;
