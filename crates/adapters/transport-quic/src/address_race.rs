//! Connects to whichever address of a host name responds first, with staggered attempts as in RFC 8305.

use core::future::poll_fn;
use core::pin::{Pin, pin};
use core::task::Poll;
use core::time::Duration;
use std::io;
use std::net::SocketAddr;

use blockraft_transport::PeerAddress;
use tokio::net::lookup_host;
use tokio::time::{Instant, sleep};

/// The addresses of a host, in the order in which to try them. Only the resolver's own timeouts limit the wait.
pub(crate) async fn look_up(address: &PeerAddress) -> io::Result<Vec<SocketAddr>> {
    Ok(alternate_families(lookup_host(address.as_str()).await?.collect()))
}

/// Runs `attempt` for each address until one succeeds, and drops the other attempts. Otherwise returns all errors.
///
/// The next attempt starts after [`ATTEMPT_DELAY`], or when one fails. Each attempt needs its own timeout, and must
/// change nothing at the other end: several addresses may lead to the same node.
pub(crate) async fn race<T, E, F: Future<Output = Result<T, E>>>(
    addresses: Vec<SocketAddr>,
    attempt: impl Fn(SocketAddr) -> F,
) -> Result<T, Vec<E>> {
    let mut untried = addresses.into_iter();
    let mut running = Vec::<Pin<Box<F>>>::new();
    let mut errors = Vec::new();
    let mut delay = pin!(sleep(ATTEMPT_DELAY));
    loop {
        running.extend(untried.next().map(|address| Box::pin(attempt(address))));
        if running.is_empty() {
            return Err(errors);
        }
        delay.as_mut().reset(Instant::now() + ATTEMPT_DELAY);
        let finished = poll_fn(|context| {
            for (index, attempt) in running.iter_mut().enumerate() {
                if let Poll::Ready(result) = attempt.as_mut().poll(context) {
                    return Poll::Ready(Some((index, result)));
                }
            }
            if untried.len() == 0 { Poll::Pending } else { delay.as_mut().poll(context).map(|()| None) }
        });
        match finished.await {
            Some((_, Ok(connected))) => return Ok(connected),
            Some((index, Err(error))) => {
                drop(running.remove(index));
                errors.push(error);
            }
            None => {}
        }
    }
}

/// Alternates between IPv6 and IPv4, beginning with the resolver's first choice, so that truncating the list to
/// `ADDRESSES_MAX` keeps addresses of both families.
fn alternate_families(found: Vec<SocketAddr>) -> Vec<SocketAddr> {
    let prefers_ipv6 = found.first().is_some_and(SocketAddr::is_ipv6);
    let (preferred, other): (Vec<_>, Vec<_>) = found.into_iter().partition(|it| it.is_ipv6() == prefers_ipv6);
    let pairs = (0..ADDRESSES_MAX).flat_map(|rank| [preferred.get(rank), other.get(rank)]);
    pairs.flatten().copied().take(ADDRESSES_MAX).collect()
}

/// The delay before the next address is tried, as RFC 8305 recommends.
const ATTEMPT_DELAY: Duration = Duration::from_millis(250);

/// Maximum number of addresses that are tried for one host name.
const ADDRESSES_MAX: usize = 32;

#[cfg(test)]
mod tests;
