//! The layers of one connection: TCP, perhaps WebSocket, perhaps the network's key, Noise and Yamux.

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

    /// A transport for IP addresses, without a filter or a time limit.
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
            // The left variant of an error comes from the underlying transport.
            .map_err(move |error| match error.left().and_then(|error| error.left()) {
                Some(below_noise) => below_noise.left_or_else(io::Error::from),
                None => failure.into(),
            })
            .boxed()
    }
}

/// Checks the greeting. Otherwise the bytes of a peer with another key would be read as a length, and both sides wait.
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
        // A peer without a key greets in the clear, with fewer bytes than the nonce that is due.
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

/// The first bytes that each side sends.
const GREETING: &[u8] = b"\x13/multistream/1.0.0\n";
