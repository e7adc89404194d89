//! The CPU time of a node's serial parts, which limit its throughput however many cores it has.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::Read;

use anyhow::{Result, ensure};
use xtask::live::event::value_of;
use xtask::live::members::{API, Lifetime, Members};
use xtask::live::network::Network;
use xtask::live::reply::Reply;

use crate::bench::compare::nodes::Nodes;
use crate::bench::process_table::await_idle;
use crate::bench::row::Row;
use crate::bench::samples::Samples;
use crate::bench::stage::{LOAD_TIME_MAX, PutLoad, START_TIME_MAX, Stage};
use crate::bench::threads::Threads;

#[derive(Clone, Copy, Debug)]
enum Load {
    SmallPuts,
    LargePuts,
    Add,
}

/// Runs each load on three nodes of each release in turn, `rounds` times.
pub(crate) fn measure(stage: &mut Stage, releases: &[Nodes], seconds: u64, rounds: u32) -> Result<Vec<Row>> {
    println!(
        "Serial parts on {}, with --threads {THREADS}: medians of {rounds} rounds. One second divided by the CPU time of a \
         single thread estimates its ceiling. Tasks share threads, so a task costs at most as much as its row.",
        stage.network.words()
    );
    let mut clusters = Vec::new();
    for (place, release) in releases.iter().enumerate() {
        let folder = stage.folder().join(format!("serial-{place}"));
        let mut members = Members::form_on(stage.network, &release.programs, &folder, 3, Lifetime::Ours)?;
        let settings = format!("http_insecure = {}\n", stage.network != Network::Loopback);
        (0..3).try_for_each(|place| members.configure_http(place, &[API], &settings))?;
        members.threads(&[THREADS]);
        members.gather(START_TIME_MAX)?;
        clusters.push((&release.name, members));
    }
    let mut rows = Vec::new();
    for load in [Load::SmallPuts, Load::LargePuts, Load::Add] {
        let mut results: BTreeMap<(String, &str), Samples> = BTreeMap::new();
        for _ in 0..rounds {
            for (release, members) in &mut clusters {
                eprintln!("{}, {release}", load.name());
                for (part, value, unit) in load.measure(stage, members, seconds)? {
                    results.entry((format!("{}, {part}, {release}", load.name()), unit)).or_default().push(value);
                }
            }
        }
        rows.extend(results.into_iter().filter_map(|((name, unit), samples)| Row::of(name, &samples, unit)));
    }
    clusters.into_iter().try_for_each(|(_, members)| stage.clear(members))?;
    Ok(rows)
}

impl Load {
    const fn name(self) -> &'static str {
        match self {
            Self::SmallPuts => "1 KiB puts",
            Self::LargePuts => "256 KiB puts",
            Self::Add => "add at the leader",
        }
    }

    /// The name, cost and unit of each part, at the leader and at the average follower.
    fn measure(
        self,
        stage: &mut Stage,
        members: &mut Members,
        seconds: u64,
    ) -> Result<Vec<(String, f64, &'static str)>> {
        let leader = members.leader(START_TIME_MAX)?;
        let mut followers: Vec<u32> = members.ids().into_iter().flatten().collect();
        let all = followers.clone();
        let roles = [("leader", vec![followers.remove(leader)]), ("follower", followers)];
        await_idle(&all, stage.folder())?;
        let before = roles.iter().map(|(_, ids)| Threads::read(ids)).collect::<Result<Vec<_>>>()?;
        let mut put = |block_bytes: u64| {
            let load = PutLoad { block_bytes, clients: CLIENTS, seconds: Some(seconds), bytes_max: Some(BYTES_MAX) };
            value_of(&stage.put(members, load)?.finish(LOAD_TIME_MAX)?, "acknowledged blocks")
        };
        let (operations, per_second, [time_unit, count_unit]) = match self {
            Self::SmallPuts => (put(1 << 10)?, 1e6, ["µs/put", "per put"]),
            Self::LargePuts => (put(256 << 10)? / 4.0, 1e3, ["ms/MiB", "per MiB"]),
            Self::Add => (add(members, leader)?, 1e3, ["ms/MiB", "per MiB"]),
        };
        ensure!(0.0 < operations, "no put was acknowledged");
        await_idle(&all, stage.folder())?;
        let mut costs = Vec::new();
        for ((role, ids), before) in roles.iter().zip(&before) {
            let (after, operations) = (Threads::read(ids)?, operations * ids.len() as f64);
            for (part, name) in PARTS {
                let seconds = after.since(before, name).seconds;
                costs.push((format!("{role}, {part}"), seconds * per_second / operations, time_unit));
            }
            costs.push((format!("{role}, wake-ups"), after.since(before, None).wake_ups / operations, count_unit));
        }
        Ok(costs)
    }
}

/// Adds a new file over the RPC of the node at `place`, and returns its length in MiB.
fn add(members: &Members, place: usize) -> Result<f64> {
    let mut body = b"--boundary\r\nContent-Disposition: form-data; name=\"file\"; filename=\"file\"\r\n\r\n".to_vec();
    File::open("/dev/urandom")?.take(ADD_MIB << 20).read_to_end(&mut body)?;
    body.extend(b"\r\n--boundary--\r\n");
    let request = "POST /api/v0/add | Content-Type: multipart/form-data; boundary=boundary";
    let reply = Reply::send(members.api_address(place)?, request, &body, LOAD_TIME_MAX)?;
    ensure!(reply.status == 200 && reply.text().contains("\"Hash\""), "the add failed: {}", reply.text());
    Ok(ADD_MIB as f64)
}

/// Each part with the name of its threads.
const PARTS: [(&str, Option<&str>); 7] = [
    ("all threads", None),
    ("thread: consensus loop", Some("raft")),
    ("thread: segment writer", Some("blocks-write")),
    ("thread: log writer", Some("log")),
    ("thread: apply", Some("apply")),
    ("tasks: QUIC and requests", Some("tokio-rt-worker")),
    ("tasks: HTTP", Some("http")),
];

/// As on a larger server. With one thread, the consensus loop would be a task among the others.
const THREADS: u16 = 8;

const CLIENTS: u32 = 64;
const ADD_MIB: u64 = 256;

/// The most bytes that a measurement of puts may write.
const BYTES_MAX: u64 = 256 << 20;
