//! A TCP proxy in front of a server or a peer: it delays, slows and fails requests, and counts them and their bytes.

use std::io::{self, Read as _, Write as _};
use std::net::{Ipv4Addr, Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, mpsc};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::Result;
use xtask::live::wait;

/// Takes no more connections when dropped.
#[derive(Debug)]
pub(crate) struct Proxy {
    address: SocketAddr,
    link: Arc<Link>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Direction {
    /// To the server.
    Up,
    Down,
}

/// In each outage, transfers break with their next bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Outage {
    /// New requests get no response.
    Cut,
    /// New requests get status 503.
    Busy,
}

/// The traffic of all connections. Bytes include the headers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Counts {
    /// In HTTP/1.1, a request begins with the client's first bytes after a response.
    pub(crate) requests: u64,
    /// Requests that met an outage.
    pub(crate) failed: u64,
    pub(crate) up: u64,
    pub(crate) down: u64,
}

#[derive(Debug)]
struct Link(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    counts: Counts,
    delay: Duration,
    latency: Duration,
    /// By direction: the bytes per second, and the time until which the line is taken.
    rates: [Option<(u64, Instant)>; 2],
    /// With the count of downloaded bytes at which it begins.
    outage: Option<(Outage, u64)>,
    observer: Option<mpsc::SyncSender<u64>>,
    is_over: bool,
}

impl Proxy {
    /// Begins with [`DELAY`].
    pub(crate) fn start(server: SocketAddr) -> Result<Self> {
        Self::open(server, State { delay: DELAY, ..State::default() })
    }

    /// For protocols that don't alternate between request and response: every byte takes `latency` in each direction,
    /// and holds up no other.
    pub(crate) fn with_latency(server: SocketAddr, latency: Duration) -> Result<Self> {
        Self::open(server, State { latency, ..State::default() })
    }

    /// Runs `client` with an address that leads to `server`. The upload waits while `sent` hears of further bytes, so
    /// that a fault comes in mid-upload on a machine of any speed.
    pub(crate) fn observe_upload<T>(
        server: SocketAddr,
        sent: impl FnMut(u64) + Send,
        client: impl FnOnce(SocketAddr) -> Result<T>,
    ) -> Result<T> {
        let (observer, pieces) = mpsc::sync_channel(0);
        thread::scope(|scope| {
            let proxy = Self::open(server, State { observer: Some(observer), ..State::default() })?;
            scope.spawn(move || pieces.iter().for_each(sent));
            client(proxy.address)
        })
    }

    fn open(server: SocketAddr, state: State) -> Result<Self> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        let link = Arc::new(Link(Mutex::new(state)));
        let proxy = Self { address: listener.local_addr()?, link: Arc::clone(&link) };
        thread::spawn(move || {
            for near in listener.incoming().take_while(|_| !link.state().is_over).flatten() {
                let link = Arc::clone(&link);
                // The client reports a broken connection.
                thread::spawn(move || link.serve(&near, &TcpStream::connect(server)?));
            }
        });
        Ok(proxy)
    }

    pub(crate) const fn address(&self) -> SocketAddr {
        self.address
    }

    pub(crate) fn counts(&self) -> Counts {
        self.link.state().counts
    }

    /// Holds back the first bytes of every further request.
    pub(crate) fn delay(&self, delay: Duration) {
        self.link.state().delay = delay;
    }

    /// All connections share the rate.
    pub(crate) fn limit(&self, direction: Direction, bytes_per_second: u64) {
        self.link.state().rates[direction as usize] = Some((bytes_per_second, Instant::now()));
    }

    /// Begins an outage once the server has sent so many further `bytes`.
    pub(crate) fn fail_after(&self, bytes: u64, outage: Outage) {
        let mut state = self.link.state();
        state.outage = Some((outage, state.counts.down + bytes));
    }

    pub(crate) fn repair(&self) {
        self.link.state().outage = None;
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        self.link.state().is_over = true;
        self.link.state().observer = None;
        let _wakes_listener = TcpStream::connect(self.address);
    }
}

impl Counts {
    pub(crate) const fn since(self, before: Self) -> Self {
        Self {
            requests: self.requests - before.requests,
            failed: self.failed - before.failed,
            up: self.up - before.up,
            down: self.down - before.down,
        }
    }
}

impl Link {
    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn serve(&self, near: &TcpStream, far: &TcpStream) -> io::Result<()> {
        near.set_nodelay(true)?;
        far.set_nodelay(true)?;
        let gets_response = AtomicBool::new(true);
        let latency = self.state().latency;
        let carry = |direction, from, to: &TcpStream| {
            write_late(to, latency, |send| self.carry(direction, from, send, &gets_response))
                .and(to.shutdown(Shutdown::Both))
        };
        thread::scope(|scope| {
            scope.spawn(|| carry(Direction::Down, far, near));
            carry(Direction::Up, near, far)
        })
    }

    fn carry(
        &self,
        direction: Direction,
        mut from: &TcpStream,
        send: Writer<'_>,
        gets_response: &AtomicBool,
    ) -> io::Result<()> {
        let mut buffer = vec![0; 256 << 10];
        while let bytes @ 1.. = from.read(&mut buffer)? {
            let mut is_request = gets_response.swap(direction == Direction::Down, SeqCst) && direction == Direction::Up;
            let piece_bytes = self.state().rates[direction as usize].map_or(bytes, |_| SLOW_PIECE_BYTES);
            for piece in buffer[..bytes].chunks(piece_bytes) {
                let admitted = self.state().admit(direction, piece.len() as u64, is_request);
                match admitted {
                    Ok(time) => wait::pause(time),
                    Err(Outage::Busy) if is_request => {
                        from.write_all(BUSY)?;
                        // Unread bytes would reset the connection before the client has the response.
                        return io::copy(&mut from, &mut io::sink()).map(drop);
                    }
                    Err(Outage::Busy | Outage::Cut) => return Ok(()),
                }
                send(piece)?;
                let observer = self.state().observer.clone();
                if let (Some(observer), Direction::Up) = (observer, direction) {
                    // The second message is received only after the first has been handled.
                    observer.send(piece.len() as u64).and(observer.send(0)).map_err(io::Error::other)?;
                }
                is_request = false;
            }
        }
        Ok(())
    }
}

type Writer<'a> = &'a mut dyn FnMut(&[u8]) -> io::Result<()>;

/// Writes each piece of `source` after `latency`, and returns after the last.
fn write_late(
    mut to: &TcpStream,
    latency: Duration,
    source: impl FnOnce(Writer<'_>) -> io::Result<()>,
) -> io::Result<()> {
    if latency.is_zero() {
        return source(&mut |piece| to.write_all(piece));
    }
    thread::scope(|scope| {
        let (sender, pieces) = mpsc::sync_channel::<(Instant, Vec<u8>)>(PIECES_MAX);
        scope.spawn(move || {
            pieces.iter().try_for_each(|(sent, piece)| {
                wait::pause(latency.saturating_sub(sent.elapsed()));
                to.write_all(&piece)
            })
        });
        source(&mut |piece| sender.send((Instant::now(), piece.to_vec())).map_err(io::Error::other))
    })
}

impl State {
    /// Counts a piece, and returns how long it has to wait.
    fn admit(&mut self, direction: Direction, bytes: u64, is_request: bool) -> Result<Duration, Outage> {
        self.counts.requests += u64::from(is_request);
        if let Some((outage, _)) = self.outage.filter(|(_, begin)| *begin <= self.counts.down) {
            self.counts.failed += 1;
            return Err(outage);
        }
        match direction {
            Direction::Up => self.counts.up += bytes,
            Direction::Down => self.counts.down += bytes,
        }
        let now = Instant::now();
        let mut time = self.delay * u32::from(is_request);
        if let Some((rate, taken)) = &mut self.rates[direction as usize] {
            *taken = now.max(*taken) + Duration::from_secs_f64(bytes as f64 / *rate as f64);
            time += *taken - now;
        }
        Ok(time)
    }
}

/// The round trip to a provider.
pub(crate) const DELAY: Duration = Duration::from_millis(30);

const PIECES_MAX: usize = 4_096;
const SLOW_PIECE_BYTES: usize = 8 << 10;
const BUSY: &[u8] = b"HTTP/1.1 503 Service Unavailable\r\nContent-Length: 36\r\nConnection: close\r\n\r\n\
                      <Error><Code>SlowDown</Code></Error>";

#[cfg(test)]
mod tests {
    use std::io::{self, Read as _, Write as _};
    use std::net::{TcpListener, TcpStream};
    use std::thread;
    use std::time::{Duration, Instant};

    use super::{Counts, DELAY, Direction, Outage, Proxy};

    fn before_echo(connections: usize) -> Proxy {
        let server = TcpListener::bind("127.0.0.1:0").unwrap();
        let proxy = Proxy::start(server.local_addr().unwrap()).unwrap();
        thread::spawn(move || {
            server.incoming().flatten().take(connections).for_each(|echo| drop(io::copy(&mut &echo, &mut &echo)));
        });
        proxy
    }

    fn ask(mut stream: &TcpStream) -> io::Result<[u8; 12]> {
        let mut response = [0; 12];
        stream.write_all(b"twelve bytes")?;
        stream.read_exact(&mut response).map(|()| response)
    }

    #[test]
    fn requests_are_counted_delayed_and_cut() {
        let proxy = before_echo(2);
        let stream = TcpStream::connect(proxy.address()).unwrap();
        let begun = Instant::now();
        proxy.fail_after(36, Outage::Cut);
        (0..3).for_each(|_| assert_eq!(&ask(&stream).unwrap(), b"twelve bytes"));
        assert!(begun.elapsed() >= 3 * DELAY);
        assert!(ask(&stream).is_err());
        assert_eq!(proxy.counts(), Counts { requests: 4, failed: 1, up: 36, down: 36 });
        proxy.repair();
        ask(&TcpStream::connect(proxy.address()).unwrap()).unwrap();
    }

    #[test]
    fn an_observer_hears_of_a_piece_before_the_next_is_sent() {
        let echo = before_echo(1);
        let mut sent = 0;
        let ask_twice = |address| Ok(TcpStream::connect(address).and_then(|link| ask(&link).and(ask(&link)))?);
        Proxy::observe_upload(echo.address(), |bytes| sent += bytes, ask_twice).unwrap();
        assert!(matches!(sent, 12 | 24), "{sent}");
    }

    #[test]
    fn latency_applies_in_both_directions() {
        let echo = before_echo(1);
        echo.delay(Duration::ZERO);
        let proxy = Proxy::with_latency(echo.address(), DELAY).unwrap();
        let begun = Instant::now();
        assert_eq!(&ask(&TcpStream::connect(proxy.address()).unwrap()).unwrap(), b"twelve bytes");
        assert!(begun.elapsed() >= 2 * DELAY);
    }

    #[test]
    fn each_direction_has_its_rate_and_a_busy_server_returns_503() {
        for direction in [Direction::Up, Direction::Down] {
            let proxy = before_echo(1);
            let stream = TcpStream::connect(proxy.address()).unwrap();
            let begun = Instant::now();
            proxy.limit(direction, 120);
            ask(&stream).unwrap();
            assert!(begun.elapsed() >= Duration::from_millis(100));
            proxy.fail_after(0, Outage::Busy);
            assert_eq!(&ask(&stream).unwrap(), b"HTTP/1.1 503");
        }
    }
}
