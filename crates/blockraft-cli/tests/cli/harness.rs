//! The fixture that runs the program in a temporary directory, and a single node on top of it.

use std::collections::BTreeMap;
use std::fs;
use std::io::Write;
use std::net::SocketAddr;
use std::ops::Deref;
use std::path::Path;
use std::process::{Command, ExitStatus, Output, Stdio};
use std::time::Duration;

use serde_json::Value;
use tempfile::{NamedTempFile, TempDir};
use xtask::live::daemon::Daemon;
use xtask::live::ports::{PORTS, free_address};
use xtask::live::signal::Signal;
use xtask::live::wait;

use crate::http_client::{HTTP_API, HttpClient};

/// A temporary directory, in which the program runs as a client and as numbered background processes.
///
/// Dropping the value kills the processes. If the test has failed, it also prints their logs.
pub(crate) struct Fixture {
    /// The logs are outside of the directory, whose contents some tests check.
    processes: BTreeMap<u64, (Daemon, NamedTempFile)>,
    dir: TempDir,
}

/// A single node, as process 1 of a fixture.
pub(crate) struct SingleNode {
    fixture: Fixture,
    pub(crate) announced: Value,
}

/// The result of one run of the program.
pub(crate) struct Run {
    pub(crate) code: i32,
    pub(crate) stdout: Vec<u8>,
    pub(crate) stderr: String,
}

impl SingleNode {
    pub(crate) fn start() -> Self {
        Self::start_with(&[])
    }

    /// Starts a node with further arguments.
    pub(crate) fn start_with(arguments: &[&str]) -> Self {
        Self::start_by(Command::new(PROGRAM), None, arguments)
    }

    pub(crate) fn start_with_settings(settings: &str) -> Self {
        let file = NamedTempFile::new().unwrap();
        fs::write(&file, settings).unwrap();
        Self::start_with(&["--config", file.path().to_str().unwrap()])
    }

    /// Starts a node that serves the RPC and `/pins`.
    pub(crate) fn start_with_http() -> (Self, HttpClient) {
        let node = Self::start_with_settings(HTTP_API);
        let http = node.http();
        (node, http)
    }

    /// Starts a node by a command that runs [`PROGRAM`]. `stderr` replaces the log; a pipe is closed after the start.
    pub(crate) fn start_by(command: Command, stderr: Option<Stdio>, arguments: &[&str]) -> Self {
        let mut node = Self { fixture: Fixture::new(tempfile::tempdir().unwrap()), announced: Value::Null };
        node.serve(in_dir(command, node.dir()), stderr, &reserved_address(), arguments);
        node
    }

    /// Starts the node again after it has ended.
    pub(crate) fn start_again(&mut self) {
        self.start_again_with(&[]);
    }

    pub(crate) fn start_again_with(&mut self, arguments: &[&str]) {
        // Port 0 stands for the port that the data directory records.
        self.serve(program(self.dir()), None, "127.0.0.1:0", arguments);
    }

    fn serve(&mut self, mut command: Command, stderr: Option<Stdio>, listen: &str, arguments: &[&str]) {
        command.args(["serve", "--json", "--listen", listen]).args(arguments).stdout(Stdio::piped());
        let process = self.fixture.spawn(1, &mut command, stderr);
        self.announced = serde_json::from_str(&process.read_until("\n").unwrap()).unwrap();
        process.child.stdout = None;
        process.child.stderr = None;
        let address: SocketAddr = self.announced["address"].as_str().unwrap().parse().unwrap();
        assert!(PORTS.contains(&address.port()), "another socket could have taken {address}: use `reserved_address`");
    }

    /// The node's standard error since its last start.
    pub(crate) fn traces(&self) -> String {
        self.fixture.traces(1)
    }

    pub(crate) fn http(&self) -> HttpClient {
        self.fixture.http(1)
    }

    /// Tells the node to stop, and waits until it has ended.
    pub(crate) fn terminate(&mut self) -> ExitStatus {
        self.fixture.end_by(1, Signal::Terminate)
    }

    pub(crate) fn kill(&mut self) {
        self.fixture.kill(1);
    }
}

impl Deref for SingleNode {
    type Target = Fixture;

    fn deref(&self) -> &Fixture {
        &self.fixture
    }
}

impl Fixture {
    pub(crate) const fn new(dir: TempDir) -> Self {
        Self { processes: BTreeMap::new(), dir }
    }

    pub(crate) fn dir(&self) -> &Path {
        self.dir.path()
    }

    /// Starts process `number`. Its standard error goes to a new log, unless `stderr` replaces that.
    pub(crate) fn spawn(&mut self, number: u64, command: &mut Command, stderr: Option<Stdio>) -> &mut Daemon {
        let log = NamedTempFile::new().unwrap();
        command.stderr(stderr.unwrap_or_else(|| log.reopen().unwrap().into()));
        self.processes.insert(number, (Daemon::spawn(command).unwrap(), log));
        self.process(number)
    }

    pub(crate) fn process(&mut self, number: u64) -> &mut Daemon {
        &mut self.processes.get_mut(&number).unwrap().0
    }

    /// The standard error of a process since its last start.
    ///
    /// A node writes its log on a separate thread, so the log of a running node may lack the newest lines. Wait for a
    /// line with [`line_with`](Self::line_with).
    pub(crate) fn traces(&self, number: u64) -> String {
        fs::read_to_string(&self.processes[&number].1).unwrap()
    }

    /// Waits for a complete line with `words` in the traces.
    pub(crate) fn line_with(&self, number: u64, words: &str) -> String {
        let is_wanted = |line: &&str| line.contains(words) && line.ends_with('\n');
        let found = || self.traces(number).split_inclusive('\n').find(is_wanted).map(str::to_owned);
        wait::until(TEST_TIMEOUT, found).expect(words)
    }

    /// Waits until a node serves HTTP, and returns a client of the node.
    pub(crate) fn http(&self, number: u64) -> HttpClient {
        HttpClient::from_traces(&self.line_with(number, "serving_http")).unwrap()
    }

    /// Sends SIGTERM, and expects a successful exit.
    pub(crate) fn stop(&mut self, number: u64) {
        assert_eq!(self.end_by(number, Signal::Terminate).code(), Some(0), "process {number}");
    }

    /// Ends a process with SIGKILL.
    pub(crate) fn kill(&mut self, number: u64) {
        self.process(number).kill();
    }

    /// Sends a signal, and waits for the exit.
    pub(crate) fn end_by(&mut self, number: u64, signal: Signal) -> ExitStatus {
        self.process(number).signal(signal).unwrap();
        self.process(number).end(TEST_TIMEOUT).expect("the process exits")
    }

    /// Waits until a process has exited, and returns its exit code and standard error.
    pub(crate) fn end(&mut self, number: u64) -> (Option<i32>, String) {
        (self.process(number).end(TEST_TIMEOUT).expect("the process exits").code(), self.traces(number))
    }

    pub(crate) fn run(&self, arguments: &[&str]) -> Run {
        run_in(self.dir(), arguments, b"")
    }

    pub(crate) fn run_with(&self, arguments: &[&str], stdin: &[u8]) -> Run {
        run_in(self.dir(), arguments, stdin)
    }

    /// Runs the program, which must succeed, and returns the printed JSON objects.
    pub(crate) fn done(&self, arguments: &[&str]) -> Vec<Value> {
        let run = self.run(&[arguments, &["--json"]].concat());
        assert_eq!(run.code, 0, "{arguments:?}: {}{}", run.text(), run.stderr);
        run.objects()
    }

    /// Puts bytes and returns their CID.
    pub(crate) fn put(&self, bytes: &[u8]) -> String {
        let put = self.run_with(&["put", "--quiet"], bytes);
        assert_eq!(put.code, 0, "{}", put.stderr);
        put.text().trim().to_owned()
    }
}

impl Drop for Fixture {
    #[expect(clippy::print_stderr, reason = "the output of a failed test")]
    fn drop(&mut self) {
        for (number, (_, log)) in self.processes.iter().filter(|_| std::thread::panicking()) {
            eprintln!("process {number}:\n{}", fs::read_to_string(log).unwrap_or_default());
        }
    }
}

impl Run {
    pub(crate) fn text(&self) -> &str {
        std::str::from_utf8(&self.stdout).unwrap()
    }

    /// Parses standard output as one JSON object per line.
    pub(crate) fn objects(&self) -> Vec<Value> {
        self.text().lines().map(|line| serde_json::from_str(line).unwrap()).collect()
    }
}

pub(crate) fn run_in(dir: &Path, arguments: &[&str], stdin: &[u8]) -> Run {
    let mut command = program(dir);
    command.args(arguments).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut process = command.spawn().unwrap();
    let mut input = process.stdin.take().unwrap();
    let stdin = stdin.to_vec();
    // A write error is no failure: a program may close the pipe without reading its input.
    let writing = std::thread::spawn(move || drop(input.write_all(&stdin)));
    let Output { status, stdout, stderr } = process.wait_with_output().unwrap();
    writing.join().unwrap();
    Run { code: status.code().unwrap_or(-1), stdout, stderr: String::from_utf8(stderr).unwrap() }
}

/// An address for a new or restored node, which stays free until the node starts, and while it is down.
///
/// With port 0, the data directory would record an ephemeral port, which any client's socket can take meanwhile.
pub(crate) fn reserved_address() -> String {
    free_address().unwrap().to_string()
}

/// Waits until `holds`.
pub(crate) fn wait_until(what: &str, time_max: Duration, holds: impl Fn() -> bool) {
    assert!(wait::until(time_max, || holds().then_some(())).is_some(), "{what} takes too long");
}

pub(crate) fn program(dir: &Path) -> Command {
    in_dir(Command::new(PROGRAM), dir)
}

/// Bash with the program in its `PATH`, and `dir` as its working and home directory.
pub(crate) fn shell(dir: &Path) -> Command {
    let programs = Path::new(PROGRAM).parent().unwrap();
    let mut bash = in_dir(Command::new("bash"), dir);
    bash.env("PATH", format!("{}:{}", programs.display(), std::env::var("PATH").unwrap()));
    bash.env("HOME", dir).env("no_proxy", "*");
    bash
}

fn in_dir(mut command: Command, dir: &Path) -> Command {
    // A background job ignores SIGINT, and so would its children. A handler here gives the children the default.
    static HANDLER: std::sync::Once = std::sync::Once::new();
    HANDLER.call_once(|| {
        signal_hook::flag::register_conditional_default(signal_hook::consts::SIGINT, std::sync::Arc::new(true.into()))
            .unwrap();
    });
    command.current_dir(dir);
    // The program warns of the variables that only tests read.
    let inherited = std::env::vars_os().map(|(name, _)| name);
    for variable in inherited.filter(|name| name == "RUST_LOG" || name.to_string_lossy().starts_with("BLOCKRAFT_")) {
        command.env_remove(variable);
    }
    command
}

pub(crate) const PROGRAM: &str = env!("CARGO_BIN_EXE_blockraft");

/// How long a step may take on a busy machine.
pub(crate) const TEST_TIMEOUT: Duration = Duration::from_secs(60);
