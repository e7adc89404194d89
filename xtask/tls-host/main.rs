//! A program with its own TLS beside our QUIC, which the CI step `tls-host` builds outside the workspace.

use std::error::Error;
use std::net::SocketAddr;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use blockraft::quic::Quic;
use blockraft::transport::{Binding, Incoming, Peer, PeerProbeOutcome, Transport, TransportOpener};
use blockraft_transport_quic::{AdmitAll, Authority, QuicConfig, QuicLimits, QuicTransport, ResetKey, Subject};
use blockraft_types::{BootNonce, ClusterId, Incarnation, NodeId};
use tokio::net::UdpSocket;

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let arguments = Vec::from_iter(std::env::args().skip(1));
    match Vec::from_iter(arguments.iter().map(String::as_str))[..] {
        ["own-tls"] => drop(rustls::ClientConfig::builder()),
        ["dial", address, listener] => {
            let authority = Authority::generate(CLUSTER)?;
            let rotating = authority.succeed()?;
            assert!(shakes_hands_in_one_round_trip(&rotating, "", Duration::from_secs(30)).await?);
            // The control: a chain beyond QUIC's amplification limit.
            let ballast = authority.certificate_pem().repeat(16);
            assert!(!shakes_hands_in_one_round_trip(&authority, &ballast, Duration::from_secs(1)).await?);
            let transport = open(1, "127.0.0.1:0").await?;
            transport.set_peer(NodeId(2), Some(address.parse::<SocketAddr>()?.into()));
            let arguments = ["listen", address, authority.certificate_pem(), &authority.key_pem()];
            let mut listener = Command::new(listener).args(arguments).spawn()?;
            let event = transport.receive().await;
            listener.kill()?;
            listener.wait()?;
            assert_eq!(event, Some(Incoming::Connected(peer(2))));
        }
        ["listen", address, certificate, key] => {
            // A CA key that the other provider generated has to work too.
            let subject = Subject::Node { cluster: CLUSTER, node: NodeId(2), incarnation: peer(2).incarnation };
            Authority::from_pem(CLUSTER, certificate, key)?.issue(&subject)?.check_for_node(subject)?;
            let transport = open(2, address).await?;
            while transport.receive().await.is_some() {}
        }
        _ => return Err("unknown arguments".into()),
    }
    Ok(())
}

/// Members connect only if they derive the same cluster id and CA key from the secret.
async fn open(id: u64, address: &str) -> Result<Arc<dyn Transport>, Box<dyn Error>> {
    let binding = Binding::new(peer(id), address.parse::<SocketAddr>()?.into(), Arc::new(AdmitAll));
    Ok(Quic::from_secret([0xff; 32])?.open(binding).await?)
}

/// Whether a member completes a handshake in `time` with one whose chain ends with `ballast`, if only its first flight
/// arrives. The workspace's tests can't check this with `aws-lc-rs`, whose key shares are larger.
async fn shakes_hands_in_one_round_trip(
    authority: &Authority,
    ballast: &str,
    time: Duration,
) -> Result<bool, Box<dyn Error>> {
    let bind = |id, ballast| -> Result<QuicTransport, Box<dyn Error>> {
        let Peer { node, incarnation, boot } = peer(id);
        let mut credentials = authority.issue(&Subject::Node { cluster: CLUSTER, node, incarnation })?;
        credentials.certificate_pem += ballast;
        let config = QuicConfig {
            listen: "127.0.0.1:0".parse()?,
            credentials,
            cluster: CLUSTER,
            node,
            incarnation,
            boot,
            reset_key: ResetKey::from_bytes([1; 64]),
            wire_versions: 1..=1,
            policy: Arc::new(AdmitAll),
            limits: QuicLimits { handshake_time_max: time, ..QuicLimits::default() },
        };
        Ok(QuicTransport::bind(config)?.0)
    };
    let dialler = bind(1, "")?;
    let listener = bind(2, ballast)?;
    let relay = UdpSocket::bind("127.0.0.1:0").await?;
    let address = relay.local_addr()?.into();
    tokio::select! {
        probe = dialler.probe(&address) => Ok(matches!(probe, PeerProbeOutcome::Reached { .. })),
        error = relay_one_round_trip(&relay, dialler.local_address(), listener.local_address()) => Err(error.into()),
    }
}

/// Drops the dialler's datagrams once the listener has responded. On one thread, a whole flight is sent before any response.
async fn relay_one_round_trip(relay: &UdpSocket, dialler: SocketAddr, listener: SocketAddr) -> std::io::Error {
    let mut has_responded = false;
    let mut buffer = vec![0; 1 << 16];
    loop {
        let (length, source) = match relay.recv_from(&mut buffer).await {
            Ok(received) => received,
            Err(error) => return error,
        };
        has_responded |= source == listener;
        let target = if source == listener { dialler } else { listener };
        if (source == listener || !has_responded)
            && let Err(error) = relay.send_to(&buffer[..length], target).await
        {
            return error;
        }
    }
}

fn peer(id: u64) -> Peer {
    Peer { node: NodeId(id), incarnation: Incarnation::from_bytes([1; 16]), boot: BootNonce(1) }
}

const CLUSTER: ClusterId = ClusterId::from_bytes([7; 16]);
