//! `cargo xtask bench transfers`: memory, health checks and elections while one node serves many downloads and uploads.
//!
//! Each transfer is a `curl` process with its own connection and loopback address. A download is slow because its pipe is
//! read slowly: curl's `--limit-rate` reads in bursts of megabytes over HTTP/1.1, and is expensive over HTTP/2.

use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::thread::{self, ScopedJoinHandle};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use clap::{Args, ValueEnum};
use xtask::live::daemon::Daemon;
use xtask::live::members::{API, GATEWAY, Lifetime, Members, NODES};
use xtask::live::programs::{Choice, Profile, Programs};
use xtask::live::reply::{FORM, Reply, file_form};
use xtask::live::scratch::Scratch;
use xtask::live::{tls, wait};
use xtask::workspace::Workspace;
use xtask::{cache, process, tool};

use crate::bench::process_table::resident_mib_max;
use crate::bench::row::{Row, table};
use crate::bench::stage::START_TIME_MAX;
use crate::bench::visitors;

/// Run 200 slow downloads and 200 uploads against one of three nodes, and check memory, /health and elections.
/// Then let slow clients take all that they may, and time another client. Over HTTP/1.1, also run 1,000 busy
/// connections and 2,000 paused downloads behind a proxy (needs micromamba, openssl and 4,096 open files)
#[derive(Debug, Args)]
pub(crate) struct Transfers {
    /// Measure only this protocol
    #[arg(long, value_enum, value_name = "PROTOCOL")]
    only: Option<Protocol>,

    /// Measure only the client beside slow clients
    #[arg(long)]
    slow_clients: bool,

    /// Measure only the visitors behind a proxy
    #[arg(long, conflicts_with_all = ["slow_clients", "only"])]
    visitors: bool,

    /// The nodes' `transfer_memory_bytes`, in MiB; by default 256, and for slow clients also 128
    #[arg(long)]
    budget_mib: Option<u32>,

    /// Create the working directory here instead of in the system's temporary directory
    #[arg(long, value_name = "DIR")]
    dir: Option<PathBuf>,

    #[command(flatten)]
    choice: Choice,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Protocol {
    /// HTTP/1.1 without TLS
    Http1,
    /// HTTP/2 with TLS
    Http2,
}

impl Transfers {
    pub(crate) fn run(self, workspace: &Workspace) -> Result<()> {
        let curl = install_curl()?;
        let programs = Programs::find_or_build(workspace, &self.choice, Profile::Dist)?;
        let mut exceeded = Vec::new();
        for (protocol, title) in [(Protocol::Http1, "HTTP/1.1"), (Protocol::Http2, "HTTP/2 with TLS")] {
            if self.only.is_some_and(|only| only != protocol) {
                continue;
            }
            let mut runs: Vec<(String, u32, Measure)> = Vec::new();
            if !self.slow_clients && !self.visitors {
                let load = format!("{TRANSFERS} slow downloads and {TRANSFERS} uploads");
                runs.push((load, self.budget_mib.unwrap_or(256), measure));
            }
            if !self.visitors {
                for budget_mib in self.budget_mib.map_or_else(|| vec![128, 256], |mib| vec![mib]) {
                    runs.push(("a client beside slow clients".to_owned(), budget_mib, measure_beside_slow_clients));
                }
            }
            if !self.slow_clients && protocol == Protocol::Http1 {
                runs.push(("visitors behind a proxy".to_owned(), self.budget_mib.unwrap_or(256), measure_visitors));
            }
            for (load, budget_mib, measure) in runs {
                let title = format!("{load} over {title}, with {budget_mib} MiB");
                println!("{title}");
                let scratch = Scratch::claim(self.dir.as_deref(), "transfers")?;
                let members = start(&programs, protocol, budget_mib, scratch.path())?;
                let rows = measure(&members, protocol, &curl, scratch.path())?;
                print!("{}", table(&rows));
                let over = rows.iter().filter(|row| row.limit.is_some_and(|limit| row.value > limit));
                exceeded.extend(over.map(|row| format!("{} ({title})", row.name)));
            }
        }
        ensure!(exceeded.is_empty(), "over the limit: {}", exceeded.join("; "));
        Ok(())
    }
}

type Measure = fn(&Members, Protocol, &Path, &Path) -> Result<Vec<Row>>;

fn start(programs: &Programs, protocol: Protocol, budget_mib: u32, directory: &Path) -> Result<Members> {
    let mut members = Members::form(programs, &directory.join("cluster"), NODES, Lifetime::Ours)?;
    let budget = format!("transfer_memory_bytes = {}\n", u64::from(budget_mib) << 20);
    let settings = format!("{budget}http_public_reads = true\nhttp_trusted_proxies = ['127.0.0.1']\n");
    (0..NODES).try_for_each(|index| members.configure_http(index, &[API, GATEWAY], &settings))?;
    if protocol == Protocol::Http2 {
        tls::write_certificate(directory)?;
        // A loopback listener would have no TLS. These listeners require a token.
        let api = members.api_address(0)?.port();
        let gateway = members.gateway_address(0)?.port();
        let settings = format!(
            "{budget}{API} = '0.0.0.0:{api}'\n{GATEWAY} = '0.0.0.0:{gateway}'\n\
                 http_certificate = '{0}/tls.crt'\nhttp_key = '{0}/tls.key'\n",
            directory.display()
        );
        members.configure(0, &settings)?;
    }
    members.gather(START_TIME_MAX).map(|()| members)
}

/// Debian 12's curl spins while HTTP/2 flow control holds back an upload, which would starve the nodes.
fn install_curl() -> Result<PathBuf> {
    let _lock = cache::lock("curl")?;
    let prefix = cache::dir()?.join(format!("curl-{CURL_VERSION}"));
    let program = prefix.join("bin/curl");
    if !program.is_file() {
        ensure!(process::exists("micromamba"), "micromamba is needed to install curl from conda-forge");
        tool::install_prebuilt("curl", CURL_VERSION, &prefix)?;
    }
    Ok(program)
}

fn measure(members: &Members, protocol: Protocol, program: &Path, directory: &Path) -> Result<Vec<Row>> {
    let content = random(DOWNLOAD_BYTES)?;
    let file = directory.join("download");
    fs::write(&file, &content)?;
    let cid = members.blockraft(["add", "--quiet", &file.to_string_lossy()])?;
    let client = Client::new(members, protocol, program, directory, "transfers")?;
    client.health()?;

    let first_term = term(members)?;
    let started = Instant::now();
    // The shift is odd, so no two uploads have a block in common.
    let upload_of = |number: usize| &content[(number + 1) * 4099..][..UPLOAD_BYTES];
    let (downloads, uploads, health) = thread::scope(|scope| -> Result<_> {
        // The transfers begin only when all processes exist, so that they overlap.
        let downloads = (0..TRANSFERS).map(|number| client.download(number, cid.trim())).collect::<Result<Vec<_>>>()?;
        let uploads = (0..TRANSFERS).map(|number| client.upload(number)).collect::<Result<Vec<_>>>()?;
        let content = content.as_slice();
        let downloads = Vec::from_iter(downloads.into_iter().map(|curl| scope.spawn(move || receive(curl, content))));
        let uploads = uploads.into_iter().enumerate();
        let uploads = Vec::from_iter(uploads.map(|(number, curl)| scope.spawn(move || send(curl, upload_of(number)))));
        let mut health = Vec::new();
        while !(downloads.iter().all(ScopedJoinHandle::is_finished)
            && uploads.iter().all(ScopedJoinHandle::is_finished))
        {
            health.push(client.health());
            wait::pause(HEALTH_INTERVAL);
        }
        Ok((join(downloads), join(uploads), health))
    })?;
    let seconds = started.elapsed().as_secs_f64();

    // Reading from another node also checks the replication.
    let other = members.gateway_address(1)?;
    let read_back = |(number, cid): (usize, Result<String>)| -> Result<()> {
        let reply = Reply::fetch(other, &format!("GET /ipfs/{}", cid?))?;
        ensure!(reply.body == upload_of(number), "node 2 returned other bytes, with status {}", reply.status);
        Ok(())
    };
    let uploads = Vec::from_iter(uploads.into_iter().enumerate().map(read_back));
    let slowest = health.iter().flatten().copied().fold(0.0, f64::max);
    let mut rows = vec![
        Row::new("duration", seconds, "s"),
        failures("downloads", &downloads),
        failures("uploads", &uploads),
        failures("health checks", &health),
        Row::new(format!("slowest of {} health checks", health.len()), slowest * 1e3, "ms").within(HEALTH_MS_MAX),
        Row::new("elections", term(members)?.abs_diff(first_term) as f64, "terms").within(0.0),
    ];
    rows.extend(peak_memory(members)?);
    Ok(rows)
}

/// Slow clients take all request slots that they can get on both ports. Half of their downloads are paused.
fn measure_beside_slow_clients(
    members: &Members,
    protocol: Protocol,
    program: &Path,
    directory: &Path,
) -> Result<Vec<Row>> {
    let large = add(members, directory, SLOW_DOWNLOAD_BYTES, "unixfs-v1-2025")?;
    let small = add(members, directory, TIMED_BYTES, "kubo-v1")?;
    let client = Client::new(members, protocol, program, directory, "fast")?;
    let idle = client.median_seconds(&small)?;

    let gateway = [format!("/ipfs/{large}"), format!("/ipfs/{large}?format=car")];
    let api = [format!("/api/v0/cat?arg={large}"), format!("/api/v0/dag/export?arg={large}")];
    let mut downloads = Vec::new();
    for number in 1..=SLOW_CLIENTS {
        let slow = Client::new(members, protocol, program, directory, &format!("slow-{number}"))?;
        for (server, method, paths) in [(slow.gateway, "GET", &gateway), (slow.api, "POST", &api)] {
            // New downloads replace those that have been paused for long, so status 429 may never come.
            for path in paths.iter().cycle().take(SLOW_DOWNLOADS_MAX) {
                let mut curl = slow.curl(server, path);
                curl.args(["--interface", &format!("127.0.1.{number}"), "--request", method]);
                let Some(mut download) = begin_download(&mut curl)? else { break };
                if downloads.len() % 4 < 2 {
                    read_slowly(&mut download)?;
                }
                downloads.push(download);
            }
        }
    }
    // The node first fills the socket buffers, at full speed.
    wait::pause(FILL_TIME);
    let beside = client.median_seconds(&small)?;

    let running = downloads.iter_mut().map(Daemon::ended).filter(Option::is_none).count();
    let mut rows = vec![Row::new("slow and paused downloads", running as f64, "requests")];
    for ((name, idle), beside) in ["download", "upload"].into_iter().zip(idle).zip(beside) {
        rows.push(Row::new(format!("{name} of 8 MiB, idle"), idle * 1e3, "ms"));
        rows.push(
            Row::new(format!("{name} of 8 MiB, beside them"), beside * 1e3, "ms").within(idle * 1e3 * SLOWDOWN_MAX),
        );
    }
    rows.extend(peak_memory(members)?);
    Ok(rows)
}

fn measure_visitors(members: &Members, _: Protocol, _: &Path, directory: &Path) -> Result<Vec<Row>> {
    let small = add(members, directory, 1_000, "kubo-v1")?;
    let large = add(members, directory, SLOW_DOWNLOAD_BYTES, "unixfs-v1-2025")?;
    let mut rows = visitors::measure(members.gateway_address(0)?, &small, &large)?;
    rows.extend(peak_memory(members)?);
    Ok(rows)
}

/// Adds a file of random bytes, and returns its CID.
fn add(members: &Members, directory: &Path, bytes: usize, profile: &str) -> Result<String> {
    let file = directory.join("download");
    fs::write(&file, random(bytes)?)?;
    Ok(members.blockraft(["add", "--quiet", "--profile", profile, &file.to_string_lossy()])?.trim().to_owned())
}

/// Starts a download, and waits for its first byte. `None` for status 429.
fn begin_download(curl: &mut Command) -> Result<Option<Daemon>> {
    let mut curl = Daemon::spawn(curl.stdout(Stdio::piped()).stderr(Stdio::piped()))?;
    let errors = curl.child.stderr.take().context("standard error is not a pipe")?;
    if curl.child.stdout.as_mut().context("standard output is not a pipe")?.read_exact(&mut [0]).is_ok() {
        return Ok(Some(curl));
    }
    let error = io::read_to_string(errors)?;
    ensure!(error.contains("error: 429"), "a slow download failed: {error}");
    Ok(None)
}

/// Reads 16 KiB a second, until `curl` is dropped.
fn read_slowly(curl: &mut Daemon) -> Result<()> {
    let mut output = curl.child.stdout.take().context("standard output is not a pipe")?;
    thread::spawn(move || {
        while output.read_exact(&mut [0; 8 << 10]).is_ok() {
            wait::pause(Duration::from_millis(500));
        }
    });
    Ok(())
}

fn random(bytes: usize) -> Result<Vec<u8>> {
    let mut content = vec![0; bytes];
    File::open("/dev/urandom")?.read_exact(&mut content)?;
    Ok(content)
}

fn peak_memory(members: &Members) -> Result<Vec<Row>> {
    let mut rows = Vec::new();
    for (index, id) in members.ids().into_iter().enumerate() {
        let peak = resident_mib_max(id.context("a node isn't running")?)?;
        rows.push(Row::new(format!("peak resident memory of node {}", index + 1), peak, "MiB").within(MEMORY_MIB_MAX));
    }
    Ok(rows)
}

/// Sends requests to the first node with `curl`, which prints its errors to the terminal.
struct Client<'a> {
    program: &'a Path,
    protocol: Protocol,
    directory: &'a Path,
    api: SocketAddr,
    gateway: SocketAddr,
    /// The argument for the file with the client's token.
    headers: String,
}

impl<'a> Client<'a> {
    /// A client with its own token, and so with its own share of the request slots.
    fn new(members: &Members, protocol: Protocol, program: &'a Path, directory: &'a Path, name: &str) -> Result<Self> {
        let token = members.blockraft(["token", "add", name, "--scope", "admin"])?;
        fs::write(directory.join(name), format!("Authorization: Bearer {}\nExpect:\n", token.trim()))?;
        let api = members.api_address(0)?;
        let gateway = members.gateway_address(0)?;
        Ok(Self { program, protocol, directory, api, gateway, headers: format!("@{name}") })
    }

    /// The median seconds of a download of `cid`, and of an upload of new bytes.
    fn median_seconds(&self, cid: &str) -> Result<[f64; 2]> {
        let time = |curl: &mut Command| -> Result<f64> {
            Ok(process::capture(curl.args(["--output", "/dev/null", "--write-out", "%{time_total}"]))?
                .trim()
                .parse()?)
        };
        let mut downloads = Vec::new();
        let mut uploads = Vec::new();
        for _ in 0..TIMED_ROUNDS {
            downloads.push(time(&mut self.curl(self.gateway, &format!("/ipfs/{cid}")))?);
            fs::write(self.directory.join("upload"), file_form(&random(TIMED_BYTES)?))?;
            uploads.push(time(self.curl(self.api, "/api/v0/add").args([
                "--header",
                FORM,
                "--data-binary",
                "@upload",
            ]))?);
        }
        Ok([downloads, uploads].map(|mut seconds| {
            seconds.sort_by(f64::total_cmp);
            seconds[TIMED_ROUNDS / 2]
        }))
    }

    fn download(&self, number: usize, cid: &str) -> Result<Daemon> {
        let mut curl = self.curl(self.gateway, &format!("/ipfs/{cid}"));
        Daemon::spawn(curl.args(["--interface", &format!("127.0.1.{}", number + 1)]).stdout(Stdio::piped()))
    }

    fn upload(&self, number: usize) -> Result<Daemon> {
        let mut curl = self.curl(self.api, "/api/v0/add?cid-version=1");
        curl.args(["--interface", &format!("127.0.2.{}", number + 1)]);
        curl.args(["--request", "POST", "--header", FORM, "--upload-file", "-"]);
        Daemon::spawn(curl.stdin(Stdio::piped()).stdout(Stdio::piped()))
    }

    /// The seconds that `/health` takes on a new connection.
    fn health(&self) -> Result<f64> {
        let mut curl = self.curl(self.api, "/health");
        let said =
            process::capture(curl.args(["--output", "/dev/null", "--write-out", "%{http_version} %{time_total}"]))?;
        let version = if self.protocol == Protocol::Http2 { "2 " } else { "1.1 " };
        Ok(said.strip_prefix(version).with_context(|| format!("curl used another HTTP version: {said}"))?.parse()?)
    }

    fn curl(&self, server: SocketAddr, path: &str) -> Command {
        let (scheme, options) = match self.protocol {
            Protocol::Http1 => ("http", "--http1.1"),
            Protocol::Http2 => ("https", "--http2 --cacert tls.crt"),
        };
        let mut curl = Command::new(self.program);
        curl.current_dir(self.directory).stdin(Stdio::null()).arg("--disable");
        curl.args([
            "--silent",
            "--show-error",
            "--fail",
            "--noproxy",
            "*",
            "--max-time",
            "600",
            "--header",
            &self.headers,
        ]);
        curl.args(options.split(' ')).arg(format!("{scheme}://{server}{path}"));
        curl
    }
}

/// Reads a download slowly, and compares it with `expected`.
fn receive(mut curl: Daemon, expected: &[u8]) -> Result<()> {
    let mut output = curl.child.stdout.take().context("standard output is not a pipe")?;
    let (mut buffer, mut due) = (vec![0; PIECE_BYTES], Instant::now());
    for piece in expected.as_chunks::<PIECE_BYTES>().0 {
        output.read_exact(&mut buffer).context("the download is too short")?;
        ensure!(buffer == piece, "the download has other bytes");
        due += PIECE_INTERVAL;
        wait::pause(due.saturating_duration_since(Instant::now()));
    }
    ensure!(output.read(&mut buffer)? == 0, "the download is too long");
    ensure!(curl.child.wait()?.success(), "curl failed");
    Ok(())
}

/// Uploads `content` at full speed, and returns its CID.
fn send(mut curl: Daemon, content: &[u8]) -> Result<String> {
    let mut input = curl.child.stdin.take().context("standard input is not a pipe")?;
    input.write_all(&file_form(content)).context("the upload was cut off")?;
    drop(input);
    let response = io::read_to_string(curl.child.stdout.take().context("standard output is not a pipe")?)?;
    ensure!(curl.child.wait()?.success(), "curl failed");
    let added: serde_json::Value = serde_json::from_str(&response).unwrap_or_default();
    Ok(added["Hash"].as_str().with_context(|| format!("unexpected response: {response}"))?.to_owned())
}

fn join<T>(threads: Vec<ScopedJoinHandle<'_, Result<T>>>) -> Vec<Result<T>> {
    threads.into_iter().map(|thread| thread.join().ok().context("a thread panicked")?).collect()
}

/// Counts the errors, and prints the first.
fn failures<T>(name: &str, results: &[Result<T>]) -> Row {
    let errors = Vec::from_iter(results.iter().filter_map(|result| result.as_ref().err()));
    if let Some(error) = errors.first() {
        eprintln!("the first of the failed {name}: {error:#}");
    }
    Row::new(format!("failed {name}"), errors.len() as f64, "requests").within(0.0)
}

/// The highest term of any node.
fn term(members: &Members) -> Result<u64> {
    let reports = members.status()?;
    ensure!(reports.iter().all(|report| report.role.is_some()), "a node doesn't respond: {reports:?}");
    reports.iter().map(|report| report.term).max().context("no node reports its term")
}

const CURL_VERSION: &str = "8.23.0";

/// The number of downloads, and also of uploads.
const TRANSFERS: usize = 200;

/// Much more than the socket buffers hold. A download takes 38 seconds.
const DOWNLOAD_BYTES: usize = 12 << 20;
const PIECE_BYTES: usize = 64 << 10;
const PIECE_INTERVAL: Duration = Duration::from_millis(200);
const UPLOAD_BYTES: usize = 4 << 20;

const SLOW_CLIENTS: usize = 4;
/// One client's share of the most transfers that a port allows.
const SLOW_DOWNLOADS_MAX: usize = 450;
const SLOW_DOWNLOAD_BYTES: usize = 32 << 20;
const FILL_TIME: Duration = Duration::from_secs(5);
const TIMED_BYTES: usize = 8 << 20;
const TIMED_ROUNDS: usize = 5;
const SLOWDOWN_MAX: f64 = 3.0;

const HEALTH_INTERVAL: Duration = Duration::from_millis(200);
const HEALTH_MS_MAX: f64 = 1000.0;
const MEMORY_MIB_MAX: f64 = 512.0;
