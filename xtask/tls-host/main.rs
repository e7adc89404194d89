//! A program with its own TLS beside our QUIC, which the CI step `tls-host` builds outside the workspace.

use std::error::Error;
use std::net::SocketAddr;
use std::process::Command;
use std::sync::Arc;

use blockraft_transport::{Binding, Incoming, Peer, Transport, TransportOpener};
use blockraft_transport_quic::{AdmitAll, Authority, Quic, Subject};
use blockraft_types::{BootNonce, ClusterId, Incarnation, NodeId};

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let arguments = Vec::from_iter(std::env::args().skip(1));
    match Vec::from_iter(arguments.iter().map(String::as_str))[..] {
        ["own-tls"] => drop(rustls::ClientConfig::builder()),
        ["dial", address, listener] => {
            let authority = Authority::generate(CLUSTER)?;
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

fn peer(id: u64) -> Peer {
    Peer { node: NodeId(id), incarnation: Incarnation::from_bytes([1; 16]), boot: BootNonce(1) }
}

const CLUSTER: ClusterId = ClusterId::from_bytes([7; 16]);
