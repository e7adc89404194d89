//! Members that derive their certificates from a shared secret.

use std::io;
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use blockraft_transport::{Binding, Incoming, Peer, Transport, TransportOpener};
use blockraft_types::{ClusterId, NodeId};
use tokio::runtime;
use tokio::time::timeout;

use super::faults::Broken;
use super::harness::{limits, loopback, peer, soon, start};
use crate::client::connection::{ClientConnection, ConnectError};
use crate::endpoint;
use crate::opener::Quic;
use crate::pki::authority::Authority;
use crate::policy::{AdmitAll, IdentityPolicy, IdentityRefusal};
use crate::refusal::ConnectionCloseReason;
use crate::subject::Subject;
use crate::transport::{QuicConfig, QuicTransport};

fn quic() -> Quic {
    Quic::from_secret(SECRET).unwrap()
}

pub(super) fn binding(id: u64) -> Binding {
    Binding::new(peer(id, 1), loopback().into(), Arc::new(AdmitAll))
}

pub(super) async fn refuses(transport: &QuicTransport, refusal: ConnectionCloseReason) {
    let noted = async {
        while !transport.refusals().contains_key(&refusal) {
            tokio::task::yield_now().await;
        }
    };
    soon("a refusal", noted).await;
}

#[tokio::test]
async fn only_members_with_the_same_secret_connect() {
    let one = quic().bind(&binding(1)).unwrap();
    let unknown_peer = Quic::from_secret(SECRET.replace('0', "1")).unwrap().bind(&binding(3)).unwrap();
    unknown_peer.set_peer(NodeId(1), Some(one.local_address().into()));
    // A dialler counts a failed handshake only with the warning about the secret.
    refuses(&unknown_peer, ConnectionCloseReason::Handshake).await;
    refuses(&one, ConnectionCloseReason::Handshake).await;

    let two = Quic::from_secret(format!("\u{feff} {SECRET}\r\n")).unwrap().open(binding(2)).await.unwrap();
    two.set_peer(NodeId(1), Some(one.local_address().into()));
    assert_eq!(soon("the member", one.receive()).await, Some(Incoming::Connected(peer(2, 1))));
}

#[test]
fn a_short_secret_is_refused_and_none_is_printed() {
    let refusal = Quic::from_secret(format!("{}\n", "a".repeat(31))).unwrap_err();
    assert!(format!("{refusal:?}").contains("openssl rand -hex 32"));
    assert_eq!(quic().also_accept("a".repeat(31)).unwrap_err(), refusal);
    let mut binary = [0xff; 32];
    binary[0] = b' ';
    assert_eq!(
        format!("{:?}", Quic::from_secret(binary).unwrap().also_accept(SECRET).unwrap()),
        "Quic { listen: None, .. }"
    );
}

#[test]
fn the_authority_of_a_secret_never_changes_and_its_certificates_never_end() {
    let config = quic().config(&binding(1)).unwrap();
    assert_eq!(config.cluster, CLUSTER);
    let golden = Authority::issue_from_seed(&SEED, &config.credentials.subject().unwrap()).unwrap();
    assert_eq!(config.credentials.authority_pem, golden.authority_pem);
    assert_ne!(config.credentials.key_pem, golden.key_pem);
    let validity = config.credentials.validity().unwrap();
    assert_eq!((validity.from, validity.until), (UNIX_EPOCH, UNIX_EPOCH + Duration::from_secs(253_402_300_799)));
}

#[derive(Debug)]
struct RefuseAll;

impl IdentityPolicy for RefuseAll {
    fn admit(&self, _peer: Peer) -> Result<(), IdentityRefusal> {
        Err(IdentityRefusal::Removed)
    }
}

#[tokio::test]
async fn the_policy_of_the_binding_has_the_last_word() {
    let one = quic().bind(&Binding::new(peer(1, 1), loopback().into(), Arc::new(RefuseAll))).unwrap();
    let two = quic().bind(&binding(2)).unwrap();
    two.set_peer(NodeId(1), Some(one.local_address().into()));
    refuses(&one, ConnectionCloseReason::Removed).await;
}

#[tokio::test]
async fn a_client_is_refused_in_the_handshake() {
    let client = Subject::Client { cluster: CLUSTER, name: "reader".parse().unwrap() };
    let credentials = Authority::issue_from_seed(&SEED, &client).unwrap();
    let serving = start(quic().config(&binding(1)).unwrap());
    ClientConnection::connect(&serving.address(), &credentials, CLUSTER).await.unwrap();
    let member = quic().bind(&binding(1)).unwrap();
    let refused = ClientConnection::connect(&member.local_address().into(), &credentials, CLUSTER).await;
    assert!(matches!(refused, Err(ConnectError::Handshake { .. })), "{refused:?}");
}

#[tokio::test]
async fn a_failed_socket_ends_both_lanes() {
    let one = quic().bind(&binding(1)).unwrap();
    assert!(timeout(Duration::ZERO, one.receive()).await.is_err());
    one.go_on_with(Arc::new(Broken));
    assert_eq!(soon("the end", one.receive()).await, None);
    assert!(soon("the end", one.receive_bulk()).await.is_none());
}

#[tokio::test]
async fn a_restart_ends_the_dead_connection_before_the_idle_timeout() {
    let without_timeouts =
        |id| start(QuicConfig { limits: limits(), ..quic().config(&binding(id)).unwrap() }).transport;
    // Ending its runtime ends node 1 without a close.
    let machine = runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
    let one = machine.spawn(async move { without_timeouts(1) }).await.unwrap();
    let two = without_timeouts(2);
    let address = one.local_address();
    two.set_peer(NodeId(1), Some(address.into()));
    assert_eq!(soon("the member", two.receive()).await, Some(Incoming::Connected(peer(1, 1))));
    tokio::task::spawn_blocking(move || drop((machine, one))).await.unwrap();

    let config = quic().config(&Binding::new(peer(1, 2), address.into(), Arc::new(AdmitAll))).unwrap();
    let _restarted = endpoint::endpoint(config.listen, &config.reset_key, None, &config.limits).unwrap();
    two.send(NodeId(1), "are you there?".into()).unwrap();
    assert_eq!(soon("a reset", two.receive()).await, Some(Incoming::Disconnected(NodeId(1))));
}

#[tokio::test]
async fn a_member_listens_on_its_address_and_names_one_that_is_taken() {
    let listen = |quic: Quic, address: &str| {
        quic.config(&Binding::new(peer(1, 1), address.parse().unwrap(), Arc::new(AdmitAll))).unwrap().listen
    };
    assert_eq!(listen(quic(), "[::1]:7000").to_string(), "[::1]:7000");
    assert_eq!(listen(quic(), "localhost:7000").to_string(), "127.0.0.1:7000");
    assert_eq!(listen(quic().listen(loopback()), "a:7000").to_string(), "127.0.0.1:7000");
    assert!(listen(quic(), "a:7000").ip().is_unspecified());

    let one = quic().bind(&binding(1)).unwrap();
    let error = quic().listen(one.local_address()).open(binding(2)).await.unwrap_err();
    assert_eq!(error.kind(), io::ErrorKind::AddrInUse);
    assert!(error.to_string().contains(&one.local_address().to_string()), "{error}");
}

const SECRET: &str = "00112233445566778899aabbccddeeff";

// What HKDF gives for `SECRET`.
const CLUSTER: ClusterId =
    ClusterId::from_bytes([229, 254, 86, 122, 135, 95, 35, 221, 255, 219, 5, 131, 17, 62, 237, 9]);
const SEED: [u8; 32] = [
    224, 88, 61, 172, 174, 169, 149, 234, 156, 131, 167, 49, 243, 147, 202, 30, 137, 45, 68, 85, 235, 180, 24, 223,
    217, 151, 187, 32, 234, 61, 146, 113,
];
