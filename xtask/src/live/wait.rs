//! Waiting, always with a timeout.

use std::net::{SocketAddr, TcpStream};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};

/// Lets `time` pass.
pub fn pause(time: Duration) {
    let until = Instant::now() + time;
    while let Some(left) = until.checked_duration_since(Instant::now()).filter(|left| !left.is_zero()) {
        thread::park_timeout(left);
    }
}

/// Calls `probe` until there is a result; `None` after `limit`.
pub fn until<T>(limit: Duration, mut probe: impl FnMut() -> Option<T>) -> Option<T> {
    let end = Instant::now() + limit;
    loop {
        if let Some(probe) = probe() {
            return Some(probe);
        }
        if end <= Instant::now() {
            return None;
        }
        pause(BETWEEN);
    }
}

/// Waits until a TCP server listens at `address`.
pub fn for_listener(limit: Duration, address: SocketAddr) -> Result<()> {
    until(limit, || TcpStream::connect(address).ok().map(drop))
        .with_context(|| format!("no server listens at {address}"))
}

const BETWEEN: Duration = Duration::from_millis(100);

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::until;

    #[test]
    fn the_first_result_ends_the_wait_and_the_limit_does_too() {
        let mut asked = 0;
        let third = until(Duration::from_secs(60), || {
            asked += 1;
            (asked == 3).then_some(asked)
        });
        assert_eq!(third, Some(3));
        assert_eq!(until(Duration::ZERO, || None::<()>), None);
    }
}
