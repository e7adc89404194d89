//! Starts a lone node in a temporary folder, and runs the program against the node.

use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::ops::Deref;
use std::path::Path;
use std::process::{Command, ExitStatus, Output, Stdio};
use std::time::Duration;

use serde_json::Value;
use tempfile::{NamedTempFile, TempDir};
use xtask::live::daemon::Daemon;
use xtask::live::signal::Signal;
use xtask::live::wait;

use crate::http_client::{HTTP_API, HttpClient};

/// A lone node that is killed when the value is dropped.
pub(crate) struct LoneNode {
    process: Daemon,
    folder: Workdir,
    /// Outside of the folder, whose contents some tests check.
    log: NamedTempFile,
    pub(crate) announced: Value,
}

/// The temporary directory of a node or cluster, in which the program runs as its client.
pub(crate) struct Workdir(pub(crate) TempDir);

/// The result of one run of the program.
pub(crate) struct Run {
    pub(crate) code: i32,
    pub(crate) stdout: Vec<u8>,
    pub(crate) stderr: String,
}

impl LoneNode {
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
        let (folder, log) = (tempfile::tempdir().unwrap(), NamedTempFile::new().unwrap());
        let stderr = stderr.unwrap_or_else(|| log.reopen().unwrap().into());
        let (process, announced) = serve(in_folder(command, folder.path()).stderr(stderr), arguments);
        Self { process, folder: Workdir(folder), log, announced }
    }

    /// Starts the node again after it has ended.
    pub(crate) fn start_again(&mut self) {
        self.start_again_with(&[]);
    }

    pub(crate) fn start_again_with(&mut self, arguments: &[&str]) {
        let log = fs::File::create(&self.log).unwrap();
        (self.process, self.announced) = serve(program(self.folder()).stderr(log), arguments);
    }

    /// The node's standard error since its last start.
    pub(crate) fn traces(&self) -> String {
        fs::read_to_string(&self.log).unwrap()
    }

    pub(crate) fn http(&self) -> HttpClient {
        HttpClient::from_traces(&self.traces()).expect("the node tells its address")
    }

    /// Tells the node to stop, and waits until it has ended.
    pub(crate) fn terminate(&mut self) -> ExitStatus {
        self.process.signal(Signal::Terminate).unwrap();
        self.process.child.wait().unwrap()
    }

    pub(crate) fn kill(&mut self) {
        self.process.kill();
    }
}

fn serve(command: &mut Command, arguments: &[&str]) -> (Daemon, Value) {
    command.args(["serve", "--json", "--listen", "127.0.0.1:0"]).args(arguments);
    let (mut process, mut line) = (Daemon::spawn(command.stdout(Stdio::piped())).unwrap(), String::new());
    BufReader::new(process.child.stdout.take().unwrap()).read_line(&mut line).unwrap();
    process.child.stderr = None;
    (process, serde_json::from_str(&line).unwrap())
}

impl Deref for LoneNode {
    type Target = Workdir;

    fn deref(&self) -> &Workdir {
        &self.folder
    }
}

impl Workdir {
    pub(crate) fn folder(&self) -> &Path {
        self.0.path()
    }

    pub(crate) fn run(&self, arguments: &[&str]) -> Run {
        run_in(self.folder(), arguments, b"")
    }

    pub(crate) fn run_with(&self, arguments: &[&str], stdin: &[u8]) -> Run {
        run_in(self.folder(), arguments, stdin)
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

impl Run {
    pub(crate) fn text(&self) -> &str {
        std::str::from_utf8(&self.stdout).unwrap()
    }

    /// Parses standard output as one JSON object per line.
    pub(crate) fn objects(&self) -> Vec<Value> {
        self.text().lines().map(|line| serde_json::from_str(line).unwrap()).collect()
    }
}

pub(crate) fn run_in(folder: &Path, arguments: &[&str], stdin: &[u8]) -> Run {
    let mut command = program(folder);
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

/// Waits until `holds`.
pub(crate) fn wait_until(what: &str, time_max: Duration, holds: impl Fn() -> bool) {
    assert!(wait::until(time_max, || holds().then_some(())).is_some(), "{what} takes too long");
}

pub(crate) fn program(folder: &Path) -> Command {
    in_folder(Command::new(PROGRAM), folder)
}

/// Bash with the program in its `PATH`, and `folder` as its working and home directory.
pub(crate) fn shell(folder: &Path) -> Command {
    let programs = Path::new(PROGRAM).parent().unwrap();
    let mut bash = in_folder(Command::new("bash"), folder);
    bash.env("PATH", format!("{}:{}", programs.display(), std::env::var("PATH").unwrap()));
    bash.env("HOME", folder).env("no_proxy", "*");
    bash
}

fn in_folder(mut command: Command, folder: &Path) -> Command {
    // A background job ignores SIGINT, and so would its children. A handler here gives the children the default.
    static HANDLER: std::sync::Once = std::sync::Once::new();
    HANDLER.call_once(|| {
        signal_hook::flag::register_conditional_default(signal_hook::consts::SIGINT, std::sync::Arc::new(true.into()))
            .unwrap();
    });
    command.current_dir(folder);
    for variable in ["BLOCKRAFT_CLIENT", "BLOCKRAFT_DATA", "RUST_LOG"] {
        command.env_remove(variable);
    }
    command
}

pub(crate) const PROGRAM: &str = env!("CARGO_BIN_EXE_blockraft");

/// How long a step may take on a busy machine.
pub(crate) const PATIENCE: Duration = Duration::from_secs(60);
