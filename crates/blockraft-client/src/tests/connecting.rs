use std::future::pending;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use blockraft_transport_quic::RequestError;
use blockraft_types::NodeId;
use bytes::Bytes;
use tokio::time::{Instant, sleep, timeout};

use crate::config::MemberAddress;
use crate::dial::{Dialer, MemberConnection, MemberLiveness};
use crate::member_handle::MemberHandle;
use crate::tests::scripted::{Cluster, Life, block, honest};
use crate::unavailable::MemberFailureKind;

const LIMIT: Duration = Duration::from_secs(30);

fn cluster(lives: [Life; 3]) -> Cluster {
    let nodes = Cluster::new(lives.map(|_| honest(1, &[])));
    (1..).zip(lives).for_each(|(node, life)| nodes.becomes(node, life));
    nodes
}

#[tokio::test(start_paused = true)]
async fn a_longer_limit_allows_for_slow_names_and_does_not_prolong_the_wait_for_a_dead_member() {
    let slow = Life::SlowName(Duration::from_secs(10));
    let nodes = cluster([slow, slow, Life::Stopped]);
    nodes.client().reach(Duration::from_secs(5)).await.unwrap_err();
    let client = nodes.client();
    client.reach(LIMIT).await.unwrap();
    client.put(block("hello")).await.unwrap();
    let begun = Instant::now();
    let responded: Vec<_> = client.status_all().await.iter().map(|(_, status)| status.is_ok()).collect();
    assert_eq!(responded, [true, true, false]);
    assert!(begun.elapsed() < Duration::from_secs(6), "{:?}", begun.elapsed());
}

#[tokio::test(start_paused = true)]
async fn dials_that_fail_slowly_end_the_wait_with_their_cause() {
    // Most of these dials fail while the client waits for another member.
    for millis in (4_000..5_000).step_by(100) {
        let nodes = cluster([Life::FailsAfter(Duration::from_millis(millis)); 3]);
        let begun = Instant::now();
        let error = nodes.client().reach(LIMIT).await.unwrap_err();
        assert!(error.members.iter().all(|member| matches!(member.failure, MemberFailureKind::Connect(_))), "{error}");
        assert!(begun.elapsed() < Duration::from_secs(8), "{:?}", begun.elapsed());
    }
}

/// A live member whose connection is congested, and whose name takes longer to look up than a liveness check may.
#[derive(Clone, Copy, Debug)]
struct Congested(Option<SocketAddr>);

#[async_trait]
impl Dialer for Congested {
    async fn dial(&self, _: &MemberAddress) -> Result<Arc<dyn MemberConnection>, MemberFailureKind> {
        Ok(Arc::new(*self))
    }

    async fn probe(&self, member: &MemberAddress, timeout: Duration) -> MemberLiveness {
        if member.address.as_str().parse::<SocketAddr>().is_ok() {
            return MemberLiveness::Alive;
        }
        sleep(timeout).await;
        MemberLiveness::Silent
    }

    async fn until_gone(&self, _: &MemberAddress) {
        pending::<()>().await;
    }
}

#[async_trait]
impl MemberConnection for Congested {
    async fn request(&self, _: Bytes, _: Bytes) -> Result<(Bytes, Bytes), RequestError> {
        pending().await
    }

    async fn prove(&self) -> Result<(), RequestError> {
        pending().await
    }

    fn is_open(&self) -> bool {
        true
    }

    fn remote_address(&self) -> Option<SocketAddr> {
        self.0
    }

    async fn close(&self) {}
}

#[tokio::test(start_paused = true)]
async fn a_slow_name_does_not_make_a_connected_member_look_dead() {
    let wait = Duration::from_millis(200);
    for (address, looks_dead) in [(Some(SocketAddr::from(([127, 0, 0, 1], 4001))), false), (None, true)] {
        let member = MemberAddress { node: NodeId(1), address: "db.test:4001".parse().unwrap() };
        let slot = MemberHandle::new(member, Arc::new(Congested(address)));
        let link = slot.link(LIMIT).await.unwrap();
        assert_eq!(timeout(LIMIT, slot.until_dead(&*link, wait, wait)).await.is_ok(), looks_dead);
    }
}

/// Only a member on an empty volume runs, at these addresses.
#[derive(Debug)]
struct EmptyVolumeAt(Vec<&'static str>);

#[async_trait]
impl Dialer for EmptyVolumeAt {
    async fn dial(&self, member: &MemberAddress) -> Result<Arc<dyn MemberConnection>, MemberFailureKind> {
        Err(if self.0.contains(&member.address.as_str()) {
            MemberFailureKind::OtherNode { found: NodeId(0) }
        } else {
            MemberFailureKind::NobodyListens
        })
    }

    async fn probe(&self, _: &MemberAddress, _: Duration) -> MemberLiveness {
        MemberLiveness::Gone
    }

    async fn until_gone(&self, _: &MemberAddress) {}
}

#[tokio::test(start_paused = true)]
async fn an_empty_volume_at_the_former_ip_address_of_a_stopped_member_is_not_taken_for_that_member() {
    let name = "db.test:4001";
    let former_ip = "192.0.2.1:4001";
    let slot =
        |empty| MemberHandle::new(MemberAddress { node: NodeId(1), address: name.parse().unwrap() }, Arc::new(empty));

    let stopped = slot(EmptyVolumeAt(vec![former_ip]));
    stopped.learn(former_ip.parse().unwrap());
    let failure = stopped.link(LIMIT).await.unwrap_err();
    assert!(matches!(failure, MemberFailureKind::NobodyListens), "{failure}");

    let wiped = slot(EmptyVolumeAt(vec![name, former_ip]));
    wiped.learn(former_ip.parse().unwrap());
    let failure = wiped.link(LIMIT).await.unwrap_err();
    assert!(matches!(failure, MemberFailureKind::OtherNode { found: NodeId(0) }), "{failure}");
}
