use std::net::SocketAddr;
use std::time::Duration;

use tokio::net::UdpSocket;
use tokio::time::{Instant, timeout};

use super::{Medium, Relay, Route, Way};
use crate::line::LineOptions;

const ANY: SocketAddr = SocketAddr::new(std::net::IpAddr::V4(std::net::Ipv4Addr::LOCALHOST), 0);

/// Turns a hang into a failure.
const WATCHDOG: Duration = Duration::from_secs(120);

/// A socket whose buffer holds a whole burst.
fn bind() -> UdpSocket {
    let socket = Way::bind(ANY).unwrap();
    socket.set_nonblocking(true).unwrap();
    UdpSocket::from_std(socket).unwrap()
}

/// Starts an echo server behind a relay, and returns the relay's address.
async fn echo_behind(options: LineOptions) -> SocketAddr {
    let echo = bind();
    let relay = Relay::open(&[Route { front: ANY, target: echo.local_addr().unwrap() }], options).unwrap();
    let front = relay.fronts().unwrap()[0];
    tokio::spawn(relay.run());
    tokio::spawn(async move {
        let mut buffer = [0; 2_000];
        loop {
            let (bytes, source) = echo.recv_from(&mut buffer).await.unwrap();
            echo.send_to(&buffer[..bytes], source).await.unwrap();
        }
    });
    front
}

/// The time until a burst of `count` datagrams is back.
async fn round_trip(front: SocketAddr, count: u8) -> Duration {
    let socket = bind();
    let begun = Instant::now();
    for number in 0..count {
        socket.send_to(&[number; 972], front).await.unwrap();
    }
    let mut buffer = [0; 2_000];
    for number in 0..count {
        let back = timeout(WATCHDOG, socket.recv_from(&mut buffer)).await.expect("it comes back").unwrap();
        assert_eq!((back, buffer[0]), ((972, front), number));
    }
    begun.elapsed()
}

/// A busy machine can add any time, so only lower bounds hold here. The tests of `Line` check the exact times.
#[tokio::test]
async fn a_round_trip_takes_the_delay_of_both_ways() {
    let delay = Duration::from_millis(250);
    let far = round_trip(echo_behind(LineOptions { delay, ..LineOptions::default() }).await, 1).await;
    assert!(2 * delay <= far, "{far:?}");
}

/// 100 datagrams of 1,000 bytes are 800,000 bits.
#[tokio::test]
async fn a_burst_takes_as_long_as_the_bandwidth_says() {
    let slow = LineOptions { bits_per_second: Some(2_000_000), ..LineOptions::default() };
    let slow = round_trip(echo_behind(slow).await, 100).await;
    assert!(slow >= Duration::from_millis(400), "{slow:?}");
}

#[tokio::test]
async fn everybody_gets_their_own_responses() {
    for delay in [Duration::ZERO, Duration::from_millis(10)] {
        let front = echo_behind(LineOptions { delay, ..LineOptions::default() }).await;
        tokio::join!(round_trip(front, 50), round_trip(front, 50), round_trip(front, 50));
    }
}

#[tokio::test]
async fn only_loopback_is_relayed_to() {
    let elsewhere = Route { front: ANY, target: "192.0.2.1:9".parse().unwrap() };
    assert!(Relay::open(&[elsewhere], LineOptions::default()).is_err());
    assert_eq!("127.0.0.1:1=127.0.0.1:2".parse::<Route>().unwrap().target.port(), 2);
    assert!("127.0.0.1:1".parse::<Route>().is_err());
}
