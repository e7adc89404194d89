use core::time::Duration;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};

use tokio::time::{Instant, sleep};

use super::{ADDRESSES_MAX, alternate_families, race};

/// Races attempts that each succeed or fail after some milliseconds. Returns their positions and the time taken.
async fn run(attempts: &[(u64, bool)]) -> (Result<u16, Vec<u16>>, u128) {
    let addresses = (0..).zip(attempts).map(|(port, _)| (Ipv4Addr::LOCALHOST, port).into()).collect();
    let began = Instant::now();
    let outcome = race(addresses, |address| async move {
        let (millis, succeeds) = attempts[usize::from(address.port())];
        sleep(Duration::from_millis(millis)).await;
        if succeeds { Ok(address.port()) } else { Err(address.port()) }
    });
    (outcome.await, began.elapsed().as_millis())
}

#[tokio::test(start_paused = true)]
async fn a_silent_address_delays_the_next_by_a_quarter_second_and_a_failed_one_not_at_all() {
    let silent = (5_000, false);
    let refused = (10, false);
    let fast = (10, true);
    let slow = (900, true);
    assert_eq!(run(&[fast, fast]).await, (Ok(0), 10));
    assert_eq!(run(&[silent, fast]).await, (Ok(1), 260));
    assert_eq!(run(&[refused, fast]).await, (Ok(1), 20));
    assert_eq!(run(&[slow, silent]).await, (Ok(0), 900));
    assert_eq!(run(&[silent, silent, silent, silent, silent, fast]).await, (Ok(5), 1_260));
    assert_eq!(run(&[silent, refused]).await, (Err(vec![1, 0]), 5_000));
    assert_eq!(run(&[]).await, (Err(Vec::new()), 0));
}

#[test]
fn many_addresses_of_one_family_leave_the_second_place_to_the_other() {
    let ipv4 = SocketAddr::from((Ipv4Addr::LOCALHOST, 1));
    let ipv6: Vec<SocketAddr> = (1..100).map(|port| (Ipv6Addr::LOCALHOST, port).into()).collect();
    let ordered = alternate_families([&ipv6[..], &[ipv4]].concat());
    assert_eq!(ordered[..4], [ipv6[0], ipv4, ipv6[1], ipv6[2]]);
    assert_eq!(ordered.len(), ADDRESSES_MAX);
    assert_eq!(alternate_families(vec![ipv4, ipv6[0]]), [ipv4, ipv6[0]]);
}
