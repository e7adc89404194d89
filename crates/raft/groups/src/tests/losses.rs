//! Channels over a transport that loses, repeats and reorders frames, and the identity checks of a channel.

use core::time::Duration;
use std::sync::Arc;

use blockraft_transport::internal::{HookedTransport, TransportHooks};
use blockraft_transport::{
    Binding, ConnectFailure, IdentityPolicy, IdentityRefusal, Incoming, Network, Peer, PeerAddress, PeerProbeOutcome,
    Transport, TransportFaultRates, TransportOpener,
};
use blockraft_types::{BootNonce, NodeId};
use bytes::Bytes;
use tempfile::TempDir;
use tokio::sync::{Mutex, mpsc};
use tokio::time::timeout;

use crate::host::{HOST_INCARNATION, Host, HostId};
use crate::registry::GroupRegistry;
use crate::tests::line::{LAN, address, open, peer, start_host};

async fn two_hosts(network: &Network, directory: &TempDir) -> [Host; 2] {
    let (one, _) = start_host(network, directory.path(), HostId(1), LAN, 1 << 32).await;
    let (two, _) = start_host(network, directory.path(), HostId(2), LAN, 2 << 32).await;
    [one, two]
}

/// All events, until there are none for two seconds.
async fn events(transport: &dyn Transport) -> Vec<Incoming> {
    let mut events = Vec::new();
    while let Ok(event) = timeout(Duration::from_secs(2), transport.receive()).await {
        events.push(event.unwrap());
    }
    events
}

#[tokio::test(start_paused = true)]
async fn a_frame_arrives_whole_or_not_at_all_and_never_in_another_group() {
    let network = Network::new();
    let directory = TempDir::new().unwrap();
    let (one, line) = start_host(&network, directory.path(), HostId(1), LAN, 1 << 32).await;
    let (two, _) = start_host(&network, directory.path(), HostId(2), LAN, 2 << 32).await;
    let mut groups = Vec::new();
    for name in ["a", "b"] {
        let sender = open(&one, name, 1).await;
        let receiver = open(&two, name, 2).await;
        sender.set_peer(NodeId(2), Some(address(HostId(2))));
        assert_eq!(events(&*receiver).await, [Incoming::Connected(peer(1))]);
        groups.push((sender, receiver));
    }
    line.faulty.set_faults(TransportFaultRates {
        frames_dropped_per_mille: 150,
        frames_duplicated_per_mille: 100,
        frames_delayed_per_mille: 150,
        ..TransportFaultRates::default()
    });
    let frame = |number: u8| Bytes::from(vec![number; 40_000]);
    for number in 0..200 {
        groups[usize::from(number % 2)].0.send(NodeId(2), frame(number)).unwrap();
    }
    for (parity, (_, receiver)) in (0..).zip(&groups) {
        let arrived = events(&**receiver).await;
        assert!((5..90).contains(&arrived.len()), "{} of 100 frames arrived", arrived.len());
        for event in arrived {
            let Incoming::Message { frame: found, .. } = event else { panic!("{event:?}") };
            assert!(found == frame(found[0]) && found[0] % 2 == parity, "a frame was spliced or misrouted");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_member_that_restarts_during_a_partition_is_connected_again() {
    // The dialler of the lost channel matters, because the dial of the lower id wins.
    for (first_dialler, second_dialler) in [(0, 0), (0, 1), (1, 0), (1, 1)] {
        let network = Network::new();
        let directory = TempDir::new().unwrap();
        let hosts = two_hosts(&network, &directory).await;
        let mut members = [open(&hosts[0], "a", 1).await, open(&hosts[1], "a", 2).await];
        let dial = |members: &[Arc<dyn Transport>; 2], from: usize| {
            let to = 2 - from as u64;
            members[from].set_peer(NodeId(to), Some(address(HostId(to))));
        };
        dial(&members, first_dialler);
        assert_eq!(events(&*members[0]).await, [Incoming::Connected(peer(2))]);

        network.cut(NodeId(2), NodeId(1));
        members[1].close().await;
        assert_eq!(events(&*members[0]).await, []);
        members[1] = open(&hosts[1], "a", 2).await;
        network.heal(NodeId(2), NodeId(1));
        dial(&members, second_dialler);
        if second_dialler == 0 {
            members[0].send(NodeId(2), "finds the channel closed".into()).unwrap();
        }
        let expected = [Incoming::Disconnected(NodeId(2)), Incoming::Connected(peer(2))];
        assert!(events(&*members[0]).await.ends_with(&expected), "{first_dialler}, {second_dialler}");
        members[1].send(NodeId(1), "again".into()).unwrap();
        assert_eq!(events(&*members[0]).await, [Incoming::Message { from: peer(2), frame: "again".into() }]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_failed_dial_says_what_is_wrong() {
    let network = Network::new();
    let directory = TempDir::new().unwrap();
    let [one, two] = two_hosts(&network, &directory).await;
    let dialler = open(&one, "a", 1).await;
    let failure = async |to: u64, host: u64| {
        dialler.set_peer(NodeId(to), Some(address(HostId(host))));
        assert_eq!(events(&*dialler).await, []);
        dialler.connect_error(NodeId(to)).unwrap().to_string()
    };
    assert_eq!(failure(2, 1).await, "its address is this host's own");
    assert!(failure(2, 9).await.contains("`Host::add_host`"));
    assert_eq!(failure(2, 2).await, "its host hasn't started this group, or has deleted it");
    let _other = open(&two, "a", 3).await;
    assert_eq!(failure(2, 2).await, "its host runs member 3 of this group");

    dialler.set_peer(NodeId(3), Some(address(HostId(2))));
    assert_eq!(events(&*dialler).await, [Incoming::Connected(peer(3))]);
    assert_eq!(dialler.connect_error(NodeId(3)), None);
    let reached = PeerProbeOutcome::Reached { node: NodeId(3), incarnation: peer(3).incarnation };
    assert_eq!(dialler.probe(&address(HostId(2))).await, reached);
    for elsewhere in [HostId(3), HostId(9)] {
        assert!(matches!(dialler.probe(&address(elsewhere)).await, PeerProbeOutcome::Failed(_)));
    }
}

#[tokio::test(start_paused = true)]
async fn a_copy_of_a_host_at_another_address_neither_takes_part_nor_reports_a_removal() {
    for (refusal, copy_dials) in [(None, false), (None, true), (Some(IdentityRefusal::Removed), false)] {
        let network = Network::new();
        let directory = TempDir::new().unwrap();
        let (real, _) = start_host(&network, directory.path(), HostId(1), LAN, 1 << 32).await;
        let registry = GroupRegistry::open(&directory.path().join("copy")).unwrap();
        let copy = Host::start_on(HostId(2), address(HostId(9)), registry, network, BootNonce(9)).await.unwrap();
        copy.add_host(HostId(1), address(HostId(1))).unwrap();
        let (reports, refusals) = mpsc::unbounded_channel();
        let mut members = Vec::new();
        for (id, host, refusal) in [(1, &real, None), (2, &copy, refusal)] {
            let binding = Binding::new(peer(id), address(HostId(id)), Arc::new(Policy(refusal, reports.clone())));
            members.push(host.group("a", NodeId(id)).await.unwrap().open(binding).await.unwrap());
        }
        let (dialler, to) = if copy_dials { (&members[1], 1) } else { (&members[0], 2) };
        dialler.set_peer(NodeId(to), Some(address(HostId(to))));
        assert_eq!(events(&*members[0]).await, []);
        assert!(dialler.connect_failure(NodeId(to)).unwrap().contains("different addresses"));
        assert!(refusals.is_empty());

        // The operator may also have moved the host, and says so.
        if refusal.is_none() {
            real.add_host(HostId(2), address(HostId(9))).unwrap();
            members[0].set_peer(NodeId(2), Some(address(HostId(9))));
            assert!(events(&*members[0]).await.ends_with(&[Incoming::Connected(peer(2))]));
        }
    }
}

#[tokio::test(start_paused = true)]
async fn the_members_of_an_unknown_or_removed_host_are_refused_until_it_is_added() {
    for id in [HostId(2), HostId(9)] {
        let network = Network::new();
        let directory = TempDir::new().unwrap();
        let (real, _) = start_host(&network, directory.path(), HostId(1), LAN, 1 << 32).await;
        real.remove_host(HostId(2));
        let (copy, _) = start_host(&network, directory.path(), id, LAN, 2 << 32).await;
        let member = open(&real, "a", 1).await;
        let dialler = open(&copy, "a", 2).await;
        dialler.set_peer(NodeId(1), Some(address(HostId(1))));
        assert_eq!(events(&*member).await, []);
        assert!(dialler.connect_failure(NodeId(1)).unwrap().contains("`Host::add_host`"));

        real.add_host(id, address(id)).unwrap();
        assert_eq!(events(&*member).await, [Incoming::Connected(peer(2))]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_removed_member_is_told_so_although_the_host_would_refuse_it_anyway() {
    // The survivor's own address, the address that it has for the dialler, and its member.
    for (own, added, id) in [(2, None, 2), (2, Some(8), 2), (9, None, 2), (2, Some(1), 7)] {
        let network = Network::new();
        let directory = TempDir::new().unwrap();
        let (old, _) = start_host(&network, directory.path(), HostId(1), LAN, 1 << 32).await;
        let registry = GroupRegistry::open(&directory.path().join("survivor")).unwrap();
        let survivor = Host::start_on(HostId(2), address(HostId(own)), registry, network, BootNonce(9)).await.unwrap();
        if let Some(added) = added {
            survivor.add_host(HostId(1), address(HostId(added))).unwrap();
        }
        let (reports, mut refusals) = mpsc::unbounded_channel();
        let mut members = Vec::new();
        for (id, host, refusal) in [(1, &old, None), (id, &survivor, Some(IdentityRefusal::Removed))] {
            let binding = Binding::new(peer(id), address(HostId(id)), Arc::new(Policy(refusal, reports.clone())));
            members.push(host.group("a", NodeId(id)).await.unwrap().open(binding).await.unwrap());
        }
        members[0].set_peer(NodeId(2), Some(address(HostId(2))));
        assert_eq!(events(&*members[0]).await, []);
        assert_eq!(refusals.try_recv(), Ok((NodeId(id), IdentityRefusal::Removed)), "{own}, {added:?}");
    }
}

#[cfg(mutations)]
#[test]
fn a_removal_that_a_copy_reports_is_caught() {
    crate::mutations::choose(Some("CopyOfHostReportsRemoval"));
    let test = a_copy_of_a_host_at_another_address_neither_takes_part_nor_reports_a_removal;
    assert!(std::panic::catch_unwind(test).is_err());
}

#[tokio::test(start_paused = true)]
async fn a_removal_counts_only_if_its_reporter_responds_at_its_address() {
    let network = Network::new();
    let directory = TempDir::new().unwrap();
    let (respond, responses) = mpsc::unbounded_channel();
    let inner = network.clone();
    let opener = |binding: Binding| async {
        Ok(Arc::new(HookedTransport(Probed(inner.open(binding).await?, Mutex::new(responses)))))
    };
    let registry = GroupRegistry::open(&directory.path().join("real")).unwrap();
    let real = Host::start_on(HostId(1), address(HostId(1)), registry, opener, BootNonce(1)).await.unwrap();
    real.add_host(HostId(2), address(HostId(2))).unwrap();
    let (reports, mut refusals) = mpsc::unbounded_channel();
    let start_member = async |host: &Host, id: u64, refusal| {
        let binding = Binding::new(peer(id), address(HostId(id)), Arc::new(Policy(refusal, reports.clone())));
        host.group("a", NodeId(id)).await.unwrap().open(binding).await.unwrap()
    };
    let reached = |id| PeerProbeOutcome::Reached { node: NodeId(id), incarnation: HOST_INCARNATION };
    let member = start_member(&real, 1, None).await;
    member.set_peer(NodeId(2), Some(address(HostId(2))));

    let (copy, _) = start_host(&network, &directory.path().join("copy"), HostId(2), LAN, 2 << 32).await;
    let _recovered = start_member(&copy, 2, Some(IdentityRefusal::Removed)).await;
    respond.send(PeerProbeOutcome::Failed(ConnectFailure::Other("no response".to_owned()))).unwrap();
    respond.send(reached(3)).unwrap();
    assert_eq!(events(&*member).await, []);
    assert!(refusals.is_empty());

    // The original returns, and responds to the probe that the copy's report has started.
    copy.shutdown().await;
    let (original, _) = start_host(&network, directory.path(), HostId(2), LAN, 3 << 32).await;
    assert_eq!(events(&*member).await, []);
    respond.send(reached(2)).unwrap();
    assert_eq!(events(&*member).await, []);
    assert!(refusals.is_empty());

    let _reporter = start_member(&original, 2, Some(IdentityRefusal::Removed)).await;
    respond.send(reached(2)).unwrap();
    assert_eq!(events(&*member).await, []);
    assert_eq!(refusals.try_recv(), Ok((NodeId(2), IdentityRefusal::Removed)));
}

/// A transport whose probes wait for the test's responses.
struct Probed(Arc<dyn Transport>, Mutex<mpsc::UnboundedReceiver<PeerProbeOutcome>>);

impl TransportHooks for Probed {
    fn inner(&self) -> &dyn Transport {
        &*self.0
    }

    async fn probe(&self, _address: &PeerAddress) -> PeerProbeOutcome {
        self.1.try_lock().expect("one probe runs at a time").recv().await.unwrap()
    }
}

/// Refuses every peer for a reason, or none, and passes on the refusals that it gets.
#[derive(Debug)]
pub(super) struct Policy(
    pub(super) Option<IdentityRefusal>,
    pub(super) mpsc::UnboundedSender<(NodeId, IdentityRefusal)>,
);

impl IdentityPolicy for Policy {
    fn admit(&self, _peer: Peer) -> Result<(), IdentityRefusal> {
        self.0.map_or(Ok(()), Err)
    }

    fn refused_by(&self, node: NodeId, reason: IdentityRefusal) {
        self.1.send((node, reason)).unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn both_ends_ask_their_policy_and_only_the_dialler_learns_of_a_refusal() {
    for reason in [IdentityRefusal::OtherIncarnation, IdentityRefusal::Removed, IdentityRefusal::Superseded] {
        for refuser in [1, 2] {
            let network = Network::new();
            let directory = TempDir::new().unwrap();
            let (reports, mut refusals) = mpsc::unbounded_channel();
            let mut members = Vec::new();
            for (id, host) in (1..).zip(two_hosts(&network, &directory).await) {
                let policy = Arc::new(Policy((id == refuser).then_some(reason), reports.clone()));
                let group = host.group("a", NodeId(id)).await.unwrap();
                members.push(group.open(Binding::new(peer(id), address(HostId(id)), policy)).await.unwrap());
            }
            members[0].set_peer(NodeId(2), Some(address(HostId(2))));
            assert_eq!(events(&*members[0]).await, []);
            assert_eq!(refusals.try_recv().ok(), (refuser == 2).then_some((NodeId(2), reason)));
            assert_eq!(refusals.is_empty(), refuser == 1, "every dial repeats the refusal");
        }
    }
}
