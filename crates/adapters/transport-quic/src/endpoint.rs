//! The configuration of quinn: flow control windows, timeouts, datagram size and keys.
//!
//! All QUIC endpoints of an IPFS node share one runtime, so that on small machines the datagrams of many tasks share
//! system calls.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use quinn::congestion::CubicConfig;
use quinn::crypto::rustls::{NoInitialCipherSuite, QuicClientConfig, QuicServerConfig};
use quinn::{
    ClientConfig, Endpoint, EndpointConfig, IdleTimeout, MtuDiscoveryConfig, ServerConfig, TokioRuntime,
    TransportConfig, VarInt,
};
use quinn_proto::HashedConnectionIdGenerator;
use rand::RngExt;

use crate::limits::{
    BULK_WINDOW_BYTES, CLIENT_STREAM_WINDOW_BYTES, CLIENT_WINDOW_BYTES, CONTROL_WINDOW_BYTES, MTU_BYTES_MAX,
    QuicLimits, SEND_WINDOW_BYTES, STREAM_WINDOW_BYTES, STREAMS_MAX,
};
use crate::provider::hmac;
use crate::socket::{self, PortReleaseSignal, SharedSocket};

/// The key for QUIC's stateless resets, with which a restarted node tells peers that their old connections are dead.
///
/// The node has to restart on the same address. The key consists of 64 random bytes, drawn once and kept with the
/// node's other secrets.
#[derive(Clone)]
pub struct ResetKey([u8; 64]);

impl ResetKey {
    /// Creates the key from 64 bytes, which must come from the operating system's random source.
    #[must_use]
    pub const fn from_bytes(bytes: [u8; 64]) -> Self {
        Self(bytes)
    }

    /// A key for an endpoint that peers needn't recognise after a restart.
    pub(crate) fn random() -> Self {
        let mut bytes = [0; 64];
        rand::rng().fill(&mut bytes);
        Self(bytes)
    }
}

impl core::fmt::Debug for ResetKey {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.write_str("ResetKey")
    }
}

/// What a connection is used for, which determines its flow control windows and stream limits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ConnectionPurpose {
    /// An incoming connection whose purpose isn't known yet. It may open a single stream, for the Hello.
    Unknown,
    Control,
    Bulk,
    Client,
}

/// Binds a QUIC endpoint to `listen`. Also returns a signal that fires when the endpoint's port is released.
pub(crate) fn endpoint(
    listen: SocketAddr,
    reset_key: &ResetKey,
    server: Option<ServerConfig>,
    limits: &QuicLimits,
) -> io::Result<(Endpoint, PortReleaseSignal)> {
    // Derive stateless reset tokens from our key with a fixed algorithm, so that a restarted node computes the same
    // tokens. By default, quinn uses a random key.
    let hmac_key = hmac::Key::new(hmac::HMAC_SHA256, &reset_key.0);
    let mut config = EndpointConfig::new(Arc::new(hmac_key));
    // Derive the connection id key from the reset key too. Connection ids contain a keyed checksum, so with a different
    // key a restarted node would ignore packets of old connections, and never respond with a reset.
    let [a, b, c, d, e, f, g, h, ..] = reset_key.0;
    let id_key = u64::from_be_bytes([a, b, c, d, e, f, g, h]);
    config.cid_generator(move || Box::new(HashedConnectionIdGenerator::from_key(id_key)));
    let (socket, released) = SharedSocket::new(socket::bind(listen, limits.socket_buffer_bytes)?)?;
    config.max_udp_payload_size(MTU_BYTES_MAX).map_err(io::Error::other)?;
    let endpoint = Endpoint::new_with_abstract_socket(config, server, socket, Arc::new(TokioRuntime))?;
    Ok((endpoint, released))
}

/// Rebinds a closed endpoint to a spare port, to free its listening port at once. QUIC keeps closed connections for
/// three timeout periods, which takes seconds after a handshake that got no response.
pub(crate) fn leave_port(endpoint: &Endpoint) {
    // Rebind twice, because quinn keeps the previous socket open after a rebind.
    for _ in 0..2 {
        let _freed_later_otherwise = std::net::UdpSocket::bind("127.0.0.1:0").and_then(|spare| endpoint.rebind(spare));
    }
}

pub(crate) fn server_config(
    tls: rustls::ServerConfig,
    limits: &QuicLimits,
) -> Result<ServerConfig, NoInitialCipherSuite> {
    let mut config = ServerConfig::with_crypto(Arc::new(QuicServerConfig::try_from(tls)?));
    config
        .transport_config(transport_config(ConnectionPurpose::Unknown, limits))
        // Allow connection migration: clients switch networks, and NAT routers forget port mappings.
        .migration(true)
        .max_incoming(limits.handshakes_max)
        .incoming_buffer_size(64 << 10)
        .incoming_buffer_size_total(4 << 20);
    Ok(config)
}

pub(crate) fn client_config(
    tls: rustls::ClientConfig,
    purpose: ConnectionPurpose,
    limits: &QuicLimits,
) -> Result<ClientConfig, NoInitialCipherSuite> {
    let mut config = ClientConfig::new(Arc::new(QuicClientConfig::try_from(tls)?));
    config.transport_config(transport_config(purpose, limits));
    Ok(config)
}

/// Sets the flow control window and the stream limits of an accepted connection, once its purpose is known.
pub(crate) fn widen(connection: &quinn::Connection, purpose: ConnectionPurpose) {
    connection.set_receive_window(window(purpose));
    connection.set_max_concurrent_bi_streams(bidirectional_streams(purpose));
    connection.set_max_concurrent_uni_streams(unidirectional_streams(purpose));
}

/// Builds quinn's transport configuration for a connection with the given purpose.
///
/// Congestion control is CUBIC: between nodes of a local network BBR gains nothing, and on a lossy path other traffic
/// starves it. The initial congestion window is ten datagrams of our largest size, more than RFC 9002 recommends. With
/// a window of two datagrams only one is sent, and the receiver delays the acknowledgement of a single datagram.
fn transport_config(purpose: ConnectionPurpose, limits: &QuicLimits) -> Arc<TransportConfig> {
    let mut mtu = MtuDiscoveryConfig::default();
    mtu.upper_bound(MTU_BYTES_MAX);
    let mut congestion = CubicConfig::default();
    congestion.initial_window(10 * u64::from(MTU_BYTES_MAX));
    let mut config = TransportConfig::default();
    let idle = IdleTimeout::try_from(limits.idle_time_max).unwrap_or_else(|_| IdleTimeout::from(VarInt::MAX));
    config
        .max_concurrent_bidi_streams(bidirectional_streams(purpose))
        .max_concurrent_uni_streams(unidirectional_streams(purpose))
        .stream_receive_window(stream_window(purpose))
        .receive_window(window(purpose))
        .send_window(SEND_WINDOW_BYTES)
        .max_idle_timeout(Some(idle))
        .keep_alive_interval(Some(limits.keep_alive_interval))
        .mtu_discovery_config(Some(mtu))
        .congestion_controller_factory(Arc::new(congestion))
        .datagram_receive_buffer_size(None);
    Arc::new(config)
}

fn window(purpose: ConnectionPurpose) -> VarInt {
    VarInt::from_u32(match purpose {
        ConnectionPurpose::Unknown => 64 << 10,
        ConnectionPurpose::Control => CONTROL_WINDOW_BYTES,
        ConnectionPurpose::Bulk => BULK_WINDOW_BYTES,
        ConnectionPurpose::Client => CLIENT_WINDOW_BYTES,
    })
}

/// The flow control window of each stream. The purpose of an accepted connection is known only after its start, when
/// quinn can no longer change the per-stream window. So every accepted connection starts with the window for a control
/// connection, whose only stream needs all of it. The connection's own window limits the total.
fn stream_window(purpose: ConnectionPurpose) -> VarInt {
    VarInt::from_u32(match purpose {
        ConnectionPurpose::Unknown | ConnectionPurpose::Control => CONTROL_WINDOW_BYTES,
        ConnectionPurpose::Bulk => STREAM_WINDOW_BYTES,
        ConnectionPurpose::Client => CLIENT_STREAM_WINDOW_BYTES,
    })
}

fn bidirectional_streams(purpose: ConnectionPurpose) -> VarInt {
    VarInt::from_u32(match purpose {
        ConnectionPurpose::Unknown | ConnectionPurpose::Control | ConnectionPurpose::Bulk => 1,
        ConnectionPurpose::Client => STREAMS_MAX,
    })
}

fn unidirectional_streams(purpose: ConnectionPurpose) -> VarInt {
    VarInt::from_u32(match purpose {
        ConnectionPurpose::Unknown | ConnectionPurpose::Control | ConnectionPurpose::Client => 0,
        ConnectionPurpose::Bulk => STREAMS_MAX,
    })
}
