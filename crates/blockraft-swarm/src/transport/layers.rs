//! The protocol stack of a connection: TCP, optionally WebSocket, optionally private network encryption, then Noise and
//! Yamux.

use std::io;

use futures::FutureExt;
use futures_rustls::TlsConnector;
use libp2p::core::muxing::StreamMuxerBox;
use libp2p::core::transport::Boxed;
use libp2p::core::upgrade::Version;
use libp2p::identity::Keypair;
use libp2p::{PeerId, Transport, noise, tcp};
use rustls::RootCertStore;

use crate::address::WebSocket;
use crate::dial_failure::DialFailure;
use crate::muxer::Yamux;
use crate::network_key::NetworkKey;
use crate::transport::socket::{Socket, checked};
use crate::transport::websocket;

pub(crate) type MuxedConnection = (PeerId, StreamMuxerBox);

pub(crate) struct ConnectionLayers {
    tls: TlsConnector,
    network: Option<NetworkKey>,
    noise: noise::Config,
}

impl ConnectionLayers {
    pub(crate) fn new(key: &Keypair, network: Option<NetworkKey>) -> io::Result<Self> {
        Self::trusting(key, network, webpki_roots::TLS_SERVER_ROOTS.iter().cloned().collect())
    }

    pub(crate) fn trusting(key: &Keypair, network: Option<NetworkKey>, roots: RootCertStore) -> io::Result<Self> {
        let tls = websocket::connector(roots).map_err(io::Error::other)?;
        Ok(Self { tls, network, noise: noise::Config::new(key).map_err(io::Error::other)? })
    }

    /// Builds a transport for IP addresses, without a dial filter or a timeout. It uses WebSocket if `server` is given.
    pub(super) fn stack(&self, server: Option<WebSocket>) -> Boxed<MuxedConnection> {
        let tls = self.tls.clone();
        let network = self.network;
        let failure = if network.is_some() { DialFailure::OtherKey } else { DialFailure::Handshake };
        tcp::tokio::Transport::new(tcp::Config::default().nodelay(true))
            .and_then(move |socket, _| below_noise(Box::new(socket), server, tls, network).boxed())
            .upgrade(Version::V1Lazy)
            .authenticate(self.noise.clone())
            .multiplex(Yamux)
            .map(|(peer, muxer), _| (peer, StreamMuxerBox::new(muxer)))
            // The error is a nested `Either`, whose left variants come from the lower layers. Anything else is a Noise
            // or Yamux handshake failure.
            .map_err(move |error| match error.left().and_then(|error| error.left()) {
                Some(below_noise) => below_noise.left_or_else(io::Error::from),
                None => failure.into(),
            })
            .boxed()
    }
}

/// Adds the WebSocket and private network layers to `socket`, and checks the peer's multistream greeting. Without that
/// check, the bytes from a peer with a different network key would be read as a message length, and both sides would
/// hang.
async fn below_noise(
    mut socket: Box<dyn Socket>,
    server: Option<WebSocket>,
    tls: TlsConnector,
    network: Option<NetworkKey>,
) -> Result<Box<dyn Socket>, DialFailure> {
    if let Some(server) = server {
        socket = websocket::open(socket, server, tls).await?;
    }
    if let Some(network) = network {
        // Fail early if the peer sends the multistream greeting in plaintext, which means that it has no network key.
        // Such a peer sends nothing more, and the greeting is shorter than the expected nonce, so the handshake would
        // hang.
        let mut rest = GREETING.iter();
        let mut differs = false;
        let keyed = checked(socket, move |bytes| {
            differs |= bytes.iter().zip(&mut rest).any(|(read, plain)| read != plain);
            differs || !rest.as_slice().is_empty()
        });
        socket = Box::new(network.cipher().handshake(keyed).await.map_err(|_| DialFailure::OtherKey)?);
    }
    let mut rest = GREETING.iter();
    Ok(Box::new(checked(socket, move |bytes| bytes.iter().zip(&mut rest).all(|(read, due)| read == due))))
}

/// The multistream-select header, which each side sends first.
const GREETING: &[u8] = b"\x13/multistream/1.0.0\n";
