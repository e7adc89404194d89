//! The network lines to try, simulated by relay processes.

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Result, bail};
use xtask::live::event::Event;
use xtask::live::load::{Next, Run};
use xtask::live::programs::Programs;

/// The properties of a line.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Line {
    pub(crate) name: &'static str,
    pub(crate) round_trip_ms: u64,
    /// The greatest addition to the delay, in each direction.
    pub(crate) jitter_ms: u64,
    pub(crate) lost_per_mille: u64,
    pub(crate) kbit_per_second: Option<u64>,
}

impl Line {
    /// Starts a relay that carries datagrams from the first address of each route to the second. The relay ends with
    /// its owner.
    pub(crate) fn lay(&self, programs: &Programs, routes: &[(SocketAddr, SocketAddr)]) -> Result<Run> {
        let mut arguments = vec![
            format!("--round-trip-ms={}", self.round_trip_ms),
            format!("--jitter-ms={}", self.jitter_ms),
            format!("--lost-per-mille={}", self.lost_per_mille),
        ];
        arguments.extend(self.kbit_per_second.map(|kbit| format!("--kbit-per-second={kbit}")));
        arguments.extend(routes.iter().map(|(front, target)| format!("--route={front}={target}")));
        let relay = Run::start(&programs.load, "relay", arguments)?;
        match relay.next(START_TIME_MAX) {
            Next::Event(Event::Started { .. }) => Ok(relay),
            Next::Event(_) | Next::Silence | Next::End => {
                relay.finish(START_TIME_MAX)?;
                bail!("the relay doesn't start")
            }
        }
    }
}

const PLAIN: Line = Line { name: "loopback", round_trip_ms: 0, jitter_ms: 0, lost_per_mille: 0, kbit_per_second: None };

/// The first line is the control: relays without delay, loss or limit.
pub(crate) const LINES: &[Line] = &[
    PLAIN,
    Line { name: "300 ms of round trip", round_trip_ms: 300, jitter_ms: 20, ..PLAIN },
    Line { name: "2 % loss", lost_per_mille: 20, ..PLAIN },
    Line { name: "2 Mbit/s", kbit_per_second: Some(2_000), ..PLAIN },
    Line {
        name: "all three together",
        round_trip_ms: 300,
        jitter_ms: 20,
        lost_per_mille: 20,
        kbit_per_second: Some(2_000),
    },
];

const START_TIME_MAX: Duration = Duration::from_secs(10);
