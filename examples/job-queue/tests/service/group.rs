//! Starts members as processes, and talks HTTP to them.

use std::collections::BTreeMap;
use std::fs;
use std::io::{BufRead, BufReader};
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::sync::mpsc::{self, Receiver};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Resource, Rlimit, getrlimit, prlimit};
use serde_json::{Value, json};
use tempfile::TempDir;
use xtask::live::daemon::Daemon;
use xtask::live::ports::free_address;
use xtask::live::reply::Reply;
use xtask::live::signal::Signal;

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
        Self { directory, addresses: (1..=5).map(|id| (id, free_address().unwrap().to_string())).collect() }
    }

    pub(crate) fn start_three(&self, program: &str) -> [Member; 3] {
        let members = [1, 2, 3].map(|id| self.start(program, id, &[1, 2, 3], &["--bootstrap"]));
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
        let mut command = Command::new("sh");
        command
            .args(["-c", r#"trap '' XFSZ; exec "$@""#, "sh"])
            .arg(program)
            .args(["--id", &id.to_string(), "--members", &members.join(","), "--data", data.to_str().unwrap()])
            .args(["--secret-file", "secret", "--http", "127.0.0.1:0", "--max-log-entries", "8"])
            .args(flags)
            .current_dir(&self.directory);
        // The file size limit would also apply to a log file.
        let mut process = Daemon::spawn(command.stderr(Stdio::piped())).unwrap();

        let (sender, log) = mpsc::channel();
        let stderr = BufReader::new(process.child.stderr.take().unwrap());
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

/// A running process. Dropping it sends SIGKILL.
pub(crate) struct Member {
    pub(crate) id: u64,
    pub(crate) data: PathBuf,
    pub(crate) address: String,
    http: String,
    process: Daemon,
    log: Receiver<String>,
}

impl Member {
    /// Sends a request such as `GET /jobs/1`, and returns the status and the body.
    fn send(&self, request: &str, key: Option<&str>, body: &str) -> (u16, Value) {
        let key = key.map(|key| format!(" | Idempotency-Key: {key}")).unwrap_or_default();
        let server = self.http.parse().unwrap();
        let request = format!("{request}{key}");
        let Reply { status, body, .. } = Reply::send(server, &request, body.as_bytes(), TIMEOUT).unwrap();
        (status, serde_json::from_slice(&body).unwrap_or_else(|_| str::from_utf8(&body).unwrap().into()))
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
        prlimit(Some(Pid::from_child(&self.process.child)), Resource::Fsize, limit).unwrap();
    }

    /// Sends SIGTERM, and expects a successful exit.
    pub(crate) fn stop(&mut self) {
        self.process.signal(Signal::Terminate).unwrap();
        assert!(self.process.end(TIMEOUT).expect("the member exits").success());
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
