//! Overlapping uploads and downloads of five seconds each. Their bytes are checked, and none is retried.

use std::io::{self, Read, Write};
use std::net::SocketAddr;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow, ensure};
use rand_xoshiro::SplitMix64;
use rand_xoshiro::rand_core::{Rng, SeedableRng};
use xtask::live::reply::{FORM, Reply, connect, file_form, request_head};
use xtask::live::wait;

/// The clients of a proxy.
pub(crate) struct Traffic {
    pub(crate) proxy: &'static str,
    api: SocketAddr,
    gateway: SocketAddr,
    authorization: String,
    /// The file that is downloaded, and its CID.
    file: Vec<u8>,
    cid: String,
}

/// A reader that spreads `length` bytes evenly over `time`.
struct Paced<R> {
    inner: R,
    length: usize,
    time: Duration,
    begun: Instant,
    done: usize,
}

impl Traffic {
    /// Stores the file for the downloads.
    pub(crate) fn prepare(proxy: &'static str, [api, gateway]: [SocketAddr; 2], token: &str) -> Result<Self> {
        let authorization = format!("Authorization: Bearer {token}");
        let file = random_bytes(0, DOWNLOAD_BYTES);
        let mut traffic = Self { proxy, api, gateway, authorization, file, cid: String::new() };
        traffic.cid = traffic.upload(&traffic.file, Duration::ZERO).context("can't store the file for downloads")?;
        Ok(traffic)
    }

    /// Starts transfers through all proxies from shortly before `action` until shortly after it, and returns the outcomes
    /// for each proxy.
    pub(crate) fn during<T>(all: &[Self], action: impl FnOnce() -> T) -> (T, Vec<Vec<Result<()>>>) {
        thread::scope(|scope| {
            let mut running = Vec::new();
            let mut starters = Vec::new();
            for (number, traffic) in (0_u64..).zip(all) {
                let (sender, stopped) = mpsc::channel::<()>();
                running.push(sender);
                starters.push(scope.spawn(move || traffic.until(&stopped, number << 32)));
            }
            wait::pause(ALL_NODES_BUSY);
            let value = action();
            wait::pause(ALL_NODES_BUSY);
            drop(running);
            let outcomes =
                starters.into_iter().map(|starter| starter.join().expect("the thread only starts and joins others"));
            (value, outcomes.collect())
        })
    }

    /// Starts transfers until the sender is dropped. The uploads use the seeds after `seed`.
    fn until(&self, stopped: &Receiver<()>, seed: u64) -> Vec<Result<()>> {
        thread::scope(|scope| {
            let mut transfers = Vec::new();
            let mut round = 0_u64;
            while stopped.recv_timeout(INTERVAL) == Err(RecvTimeoutError::Timeout) {
                round += 1;
                transfers.push(
                    scope.spawn(move || self.round_trip(seed + round).with_context(|| format!("upload {round}"))),
                );
                if round & 1 == 1 {
                    let download = move || self.download(&self.cid, &self.file, TRANSFER_TIME);
                    transfers.push(scope.spawn(move || download().with_context(|| format!("download {round}"))));
                }
            }
            let outcomes = transfers.into_iter().map(|transfer| transfer.join());
            outcomes.map(|outcome| outcome.unwrap_or_else(|_| Err(anyhow!("a client panicked")))).collect()
        })
    }

    /// Uploads a new file slowly, and reads it back.
    fn round_trip(&self, seed: u64) -> Result<()> {
        let file = random_bytes(seed, UPLOAD_BYTES);
        let cid = self.upload(&file, TRANSFER_TIME)?;
        self.download(&cid, &file, Duration::ZERO).context("reading it back")
    }

    fn upload(&self, file: &[u8], time: Duration) -> Result<String> {
        let request = format!("POST /api/v0/add | {FORM} | {}", self.authorization);
        let form = file_form(file);
        let head = request_head(self.api, &request, form.len());
        let mut stream = connect(self.api, TIMEOUT)?;
        stream.set_write_timeout(Some(TIMEOUT))?;
        io::copy(&mut Paced::new(head.as_bytes().chain(form.as_slice()), form.len(), time), &mut stream)?;
        let text = successful(Reply::read(stream, &request)?)?.text();
        let added: serde_json::Value = serde_json::from_str(text.lines().last().unwrap_or_default())?;
        Ok(added["Hash"].as_str().with_context(|| format!("the response has no CID: {text}"))?.to_owned())
    }

    fn download(&self, cid: &str, expected: &[u8], time: Duration) -> Result<()> {
        let request = format!("GET /ipfs/{cid} | {}", self.authorization);
        let mut stream = connect(self.gateway, TIMEOUT)?;
        stream.write_all(request_head(self.gateway, &request, 0).as_bytes())?;
        let body = successful(Reply::read(Paced::new(stream, expected.len(), time), &request)?)?.body;
        ensure!(body == expected, "got {} bytes that differ from the {} of {cid}", body.len(), expected.len());
        Ok(())
    }
}

impl<R> Paced<R> {
    fn new(inner: R, length: usize, time: Duration) -> Self {
        Self { inner, length, time, begun: Instant::now(), done: 0 }
    }
}

impl<R: Read> Read for Paced<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let due = self.time.mul_f64(self.done as f64 / self.length as f64);
        wait::pause(due.saturating_sub(self.begun.elapsed()));
        let limit = buffer.len().min(self.length / STEPS_MIN);
        let count = self.inner.read(&mut buffer[..limit])?;
        self.done += count;
        Ok(count)
    }
}

fn successful(reply: Reply) -> Result<Reply> {
    ensure!(reply.status == 200, "status {}: {}", reply.status, reply.text());
    ensure!(!reply.has_trailers, "the response ends with an error: {}", reply.header("x-stream-error"));
    Ok(reply)
}

fn random_bytes(seed: u64, length: usize) -> Vec<u8> {
    let mut bytes = vec![0; length];
    SplitMix64::seed_from_u64(seed).fill_bytes(&mut bytes);
    bytes
}

const TRANSFER_TIME: Duration = Duration::from_secs(5);
const STEPS_MIN: usize = 100;

/// Several blocks, so that the upload writes to the cluster throughout.
const UPLOAD_BYTES: usize = 1 << 20;

/// More than the socket buffers between a node and the client usually hold.
const DOWNLOAD_BYTES: usize = 16 << 20;

/// The time between two uploads. Every second upload starts together with a download.
const INTERVAL: Duration = Duration::from_secs(1);

/// After this time, a proxy has sent an upload to each of three nodes.
const ALL_NODES_BUSY: Duration = Duration::from_millis(3_500);

const TIMEOUT: Duration = Duration::from_secs(60);
