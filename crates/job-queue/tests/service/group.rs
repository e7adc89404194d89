//! Starts members as processes, and talks HTTP to them.

use std::collections::BTreeMap;
use std::fs;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{Ipv4Addr, TcpStream, UdpSocket};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicU16, Ordering};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Resource, Rlimit, Signal, getrlimit, kill_process, prlimit};
use serde_json::{Value, json};
use tempfile::TempDir;

pub(crate) const CURRENT: &str = "job-queue";
pub(crate) const OLD: &str = "job_queue_v0";

/// Only a failing test waits this long.
const TIMEOUT: Duration = Duration::from_secs(120);

/// The directories, addresses and secret of up to five members.
pub(crate) struct Group {
    directory: TempDir,
    addresses: BTreeMap<u64, String>,
}

impl Group {
    pub(crate) fn new() -> Self {
        let directory = tempfile::tempdir().unwrap();
        fs::write(directory.path().join("secret"), format!("{:032x}", rand::random::<u128>())).unwrap();
        Self { directory, addresses: (1..=5).map(|id| (id, private_address())).collect() }
    }

    pub(crate) fn start_three(&self, program: &str) -> [Member; 3] {
        let members = [1, 2, 3].map(|id| self.start(program, id, &[1, 2, 3], &[]));
        for member in &members {
            assert_eq!(member.voters(), json!([1, 2, 3]));
        }
        members
    }

    pub(crate) fn start(&self, program: &str, id: u64, listed: &[u64], flags: &[&str]) -> Member {
        let members: Vec<_> = listed.iter().map(|id| format!("{id}={}", self.addresses[id])).collect();
        let data = self.directory.path().join(id.to_string());
        // A shell script as rustc wrapper drops variables with a hyphen, such as `CARGO_BIN_EXE_job-queue`.
        let program = PathBuf::from(env!("CARGO_BIN_EXE_job_queue_v0")).with_file_name(program);
        // With SIGXFSZ ignored, a write beyond the file size limit returns an error, as on a full disk.
        let mut process = Command::new("sh")
            .args(["-c", r#"trap '' XFSZ; exec "$@""#, "sh"])
            .arg(program)
            .args(["--id", &id.to_string(), "--members", &members.join(","), "--data", data.to_str().unwrap()])
            .args(["--secret-file", "secret", "--http", "127.0.0.1:0", "--max-log-entries", "8"])
            .args(flags)
            .current_dir(&self.directory)
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();

        let (sender, log) = mpsc::channel();
        let stderr = BufReader::new(process.stderr.take().unwrap());
        std::thread::spawn(move || {
            for line in stderr.lines().map_while(Result::ok) {
                println!("[{id}] {line}");
                let _member_was_dropped = sender.send(line);
            }
        });
        let mut member = Member { id, data, address: self.addresses[&id].clone(), http: String::new(), process, log };
        member.http = member.wait_for_log("listening on http://");
        member
    }
}

/// A UDP address that stays free while its member is down: the loopback IP is derived from this process's id, and the
/// port is below those that the system assigns.
fn private_address() -> String {
    static NEXT_PORT: AtomicU16 = AtomicU16::new(30_000);
    let [_, high, middle, low] = std::process::id().to_be_bytes();
    // Skip ports that are bound on all IPs. Probe another IP, because a concurrent fork briefly inherits the socket.
    let is_free = |port: &u16| UdpSocket::bind((Ipv4Addr::new(127, 128 + high, middle, low), *port)).is_ok();
    let port = (0..1000).map(|_| NEXT_PORT.fetch_add(1, Ordering::Relaxed)).find(is_free).unwrap();
    format!("127.{}.{middle}.{low}:{port}", 64 + high)
}

/// A running process. Dropping it sends SIGKILL.
pub(crate) struct Member {
    pub(crate) id: u64,
    pub(crate) data: PathBuf,
    pub(crate) address: String,
    http: String,
    process: Child,
    log: Receiver<String>,
}

impl Member {
    /// Sends a request such as `GET /jobs/1`, and returns the status and the body.
    fn send(&self, request: &str, key: Option<&str>, body: &str) -> (u16, Value) {
        let mut stream = TcpStream::connect(&self.http).unwrap();
        stream.set_read_timeout(Some(TIMEOUT)).unwrap();
        let key = key.map(|key| format!("Idempotency-Key: {key}\r\n")).unwrap_or_default();
        let text = format!("{request} HTTP/1.0\r\n{key}Content-Length: {}\r\n\r\n{body}", body.len());
        stream.write_all(text.as_bytes()).unwrap();

        let mut response = String::new();
        stream.read_to_string(&mut response).unwrap();
        let (head, body) = response.split_once("\r\n\r\n").unwrap();
        let status = head.split(' ').nth(1).unwrap().parse().unwrap();
        (status, serde_json::from_str(body).unwrap_or_else(|_| body.into()))
    }

    /// Waits for a definite response. As the API requires of clients, it repeats the request after 503 and 504.
    pub(crate) fn call(&self, request: &str, key: Option<&str>, body: &str) -> (u16, Value) {
        wait_until(request, || {
            let (status, body) = self.send(request, key, body);
            (!matches!(status, 503 | 504)).then_some((status, body))
        })
    }

    #[track_caller]
    pub(crate) fn ok(&self, request: &str, body: &str) -> Value {
        let (status, body) = self.call(request, None, body);
        assert_eq!(status, 200, "{request}: {body}");
        body
    }

    /// Returns the job's id.
    #[track_caller]
    pub(crate) fn submit(&self, key: &str, payload: &str) -> u64 {
        let (status, body) = self.call("POST /jobs", Some(key), payload);
        assert_eq!(status, 201, "{body}");
        body["id"].as_u64().unwrap()
    }

    /// Also waits until this member is up to date.
    pub(crate) fn voters(&self) -> Value {
        self.ok("GET /admin/members", "")["voters"].take()
    }

    pub(crate) fn add(&self, new: &Self) {
        self.ok(&format!("PUT /admin/members/{}", new.id), &new.address);
    }

    pub(crate) fn wait_for_three_equal_replicas(&self) {
        let comparison = wait_until("equal replicas", || {
            Some(self.ok("POST /admin/compare", "")).filter(|comparison| comparison["all_equal"] == true)
        });
        assert_eq!(comparison["members"].as_object().unwrap().len(), 3);
    }

    /// Returns the rest of the next log line that contains `text`.
    pub(crate) fn wait_for_log(&self, text: &str) -> String {
        wait_until(text, || Some(self.log.recv_timeout(TIMEOUT).expect(text).split_once(text)?.1.to_owned()))
    }

    /// Makes writes fail beyond this offset in any file. `None` lifts the limit.
    pub(crate) fn limit_files(&self, bytes: Option<u64>) {
        let Rlimit { current, maximum } = getrlimit(Resource::Fsize);
        let limit = Rlimit { current: bytes.or(current), maximum };
        prlimit(Some(Pid::from_child(&self.process)), Resource::Fsize, limit).unwrap();
    }

    /// Sends SIGTERM, and expects a successful exit.
    pub(crate) fn stop(&mut self) {
        kill_process(Pid::from_child(&self.process), Signal::TERM).unwrap();
        assert_eq!(wait_until("the exit", || self.log.recv_timeout(TIMEOUT).err()), RecvTimeoutError::Disconnected);
        assert!(self.process.wait().unwrap().success());
    }
}

impl Drop for Member {
    fn drop(&mut self) {
        let _already_exited = self.process.kill();
        let _already_waited = self.process.wait();
    }
}

/// Calls `check`, which blocks on a process, until it returns a value.
pub(crate) fn wait_until<T>(what: &str, mut check: impl FnMut() -> Option<T>) -> T {
    let started = Instant::now();
    loop {
        if let Some(value) = check() {
            return value;
        }
        assert!(started.elapsed() < TIMEOUT, "timed out waiting for {what}");
    }
}
