use std::net::IpAddr;

use futures::FutureExt;
use futures::future::join;

use crate::connections::connection_table::{
    ConnectionKind, ConnectionPermit, ConnectionTable, OWN_IDLE_MIN, PerAddressConnectionLimit,
};

/// The outcome for a connection that replaces no other.
fn admit(table: &mut ConnectionTable, client: &str) -> Option<ConnectionPermit> {
    table.admit(address(client), PerAddressConnectionLimit::Share).now_or_never().expect("an immediate answer")
}

/// A connection for which `leaver` has to give way.
async fn displace(table: &mut ConnectionTable, client: &str, leaver: ConnectionPermit) -> Option<ConnectionPermit> {
    let leave = async {
        leaver.is_needed().await;
        assert!(leaver.handle().begin().is_none(), "a request came too late");
        drop(leaver);
    };
    join(table.admit(address(client), PerAddressConnectionLimit::Share), leave).await.0
}

fn address(client: &str) -> IpAddr {
    client.parse().unwrap()
}

#[tokio::test]
async fn the_client_with_the_most_connections_loses_the_longest_idle_one() {
    let mut table = ConnectionTable::new(4, ConnectionKind::Regular);
    let [first, second, third] = [(); 3].map(|()| admit(&mut table, "10.0.0.2").unwrap());
    let honest = admit(&mut table, "10.0.0.1").unwrap();
    // The first one is idle for a shorter time than the second after a request.
    drop(first.handle().begin().unwrap());
    first.handle().rest();
    let new = displace(&mut table, "10.0.0.3", second).await.unwrap();
    let newer = displace(&mut table, "10.0.0.4", third).await.unwrap();
    // All have one now, and the honest client has been idle for longest.
    let newest = displace(&mut table, "10.0.0.5", honest).await.unwrap();
    drop((first, new, newer, newest));
    let taken = table.shared.taken.lock();
    assert!(taken.all == 0 && taken.clients.is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_client_with_its_share_replaces_only_its_own_long_idle_connections() {
    let mut table = ConnectionTable::new(4, ConnectionKind::Regular);
    let [first, second, third] = ["1", "2", "3"].map(|end| admit(&mut table, &format!("2001:db8::{end}")).unwrap());
    assert!(admit(&mut table, "2001:db8::4").is_none());
    let _other = admit(&mut table, "2001:db8:1::1").unwrap();
    tokio::time::advance(OWN_IDLE_MIN).await;
    let fourth = displace(&mut table, "2001:db8::4", first).await.unwrap();
    let _requests = [second, third, fourth].map(|permit| (permit.handle().begin().unwrap(), permit));
    assert!(admit(&mut table, "2001:db8::5").is_none());
}

#[tokio::test]
async fn no_connection_gives_way_before_its_response_is_sent() {
    let mut table = ConnectionTable::new(4, ConnectionKind::Regular);
    let permits = ["10.0.0.1", "10.0.0.2", "10.0.0.3", "10.0.0.4"].map(|client| admit(&mut table, client).unwrap());
    let requests = permits.each_ref().map(|permit| permit.handle().begin().unwrap());
    assert!(admit(&mut table, "10.0.0.5").is_none());
    drop(requests);
    // The last bytes of the responses are still in transit.
    assert!(admit(&mut table, "10.0.0.5").is_none());
    let [first, ..] = permits;
    first.handle().rest();
    assert!(displace(&mut table, "10.0.0.5", first).await.is_some());
}

#[tokio::test]
async fn a_request_never_keeps_an_overflow_connection_from_giving_way() {
    let mut table = ConnectionTable::new(1, ConnectionKind::Overflow);
    let first = admit(&mut table, "10.0.0.1").unwrap();
    let _request = first.handle().begin().unwrap();
    let leave = async move { first.is_needed().await };
    assert!(join(table.admit(address("10.0.0.1"), PerAddressConnectionLimit::All), leave).await.0.is_some());
}
