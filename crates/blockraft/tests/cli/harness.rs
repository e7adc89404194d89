//! Starts a lone node in a temporary folder, and runs the program against the node.

use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::{Child, Command, ExitStatus, Output, Stdio};
use std::time::{Duration, Instant};

use serde_json::Value;
use tempfile::TempDir;

use crate::http_client::{HTTP_API, HttpClient};

/// A lone node that is killed when the value is dropped.
pub(crate) struct LoneNode {
    folder: TempDir,
    process: Child,
    pub(crate) announced: Value,
}

/// The result of one run of the program.
pub(crate) struct Run {
    pub(crate) code: i32,
    pub(crate) stdout: Vec<u8>,
    pub(crate) stderr: String,
}

impl LoneNode {
    pub(crate) fn start() -> Self {
        Self::start_with(Stdio::null(), &[])
    }

    /// Starts a node with further arguments, and with its standard error redirected.
    pub(crate) fn start_with(stderr: Stdio, arguments: &[&str]) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let (process, announced) = serve(program(folder.path()), stderr, arguments);
        Self { folder, process, announced }
    }

    /// Starts a node that serves the RPC and `/pins`.
    pub(crate) fn start_with_http() -> (Self, HttpClient) {
        let folder = tempfile::tempdir().unwrap();
        fs::write(folder.path().join("http.toml"), HTTP_API).unwrap();
        let log = folder.path().join("node.log");
        let stderr = fs::File::create(&log).unwrap().into();
        let (process, announced) = serve(program(folder.path()), stderr, &["--config", "http.toml"]);
        let node = Self { folder, process, announced };
        (node, HttpClient::from_traces(&fs::read_to_string(log).unwrap()).unwrap())
    }

    /// Starts a node with a soft limit of `soft` open files, and a hard limit of `hard`.
    pub(crate) fn start_with_open_files(soft: u32, hard: u32, stderr: Stdio) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let mut shell = Command::new("sh");
        let limited = format!("ulimit -S -n {soft} && ulimit -H -n {hard} && exec \"$0\" \"$@\"");
        shell.args(["-c", &limited, env!("CARGO_BIN_EXE_blockraft")]);
        let (process, announced) = serve(in_folder(shell, folder.path()), stderr, &[]);
        Self { folder, process, announced }
    }

    /// Starts the node again after it has ended.
    pub(crate) fn start_again(&mut self) {
        self.start_again_with(Stdio::null());
    }

    /// Starts the node again, with its standard error redirected.
    pub(crate) fn start_again_with(&mut self, stderr: Stdio) {
        (self.process, self.announced) = serve(program(self.folder()), stderr, &[]);
    }

    /// Starts the node again after it has ended, with its directory named by `--data`.
    pub(crate) fn start_again_in(&mut self, data_dir: &str) {
        (self.process, self.announced) = serve(program(self.folder()), Stdio::null(), &["--data", data_dir]);
    }

    pub(crate) fn folder(&self) -> &Path {
        self.folder.path()
    }

    /// Runs the program in the node's folder.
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

    /// Closes the reading end of the node's standard error.
    pub(crate) fn close_stderr(&mut self) {
        drop(self.process.stderr.take());
    }

    /// Tells the node to stop, and waits until it has ended.
    pub(crate) fn terminate(&mut self) -> ExitStatus {
        let told = Command::new("kill").arg(self.process.id().to_string()).status().unwrap();
        assert!(told.success());
        self.process.wait().unwrap()
    }

    pub(crate) fn kill(&mut self) {
        self.process.kill().unwrap();
        self.process.wait().unwrap();
    }
}

fn serve(mut command: Command, stderr: Stdio, arguments: &[&str]) -> (Child, Value) {
    command.args(["serve", "--json", "--listen", "127.0.0.1:0"]).args(arguments);
    let mut process = command.stdout(Stdio::piped()).stderr(stderr).spawn().unwrap();
    let mut line = String::new();
    BufReader::new(process.stdout.take().unwrap()).read_line(&mut line).unwrap();
    (process, serde_json::from_str(&line).unwrap())
}

impl Drop for LoneNode {
    fn drop(&mut self) {
        let _already_ended = self.process.kill();
        let _already_waited = self.process.wait();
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
    let begun = Instant::now();
    while !holds() {
        assert!(begun.elapsed() < time_max, "{what} takes too long");
        std::thread::park_timeout(Duration::from_millis(100));
    }
}

pub(crate) fn program(folder: &Path) -> Command {
    in_folder(Command::new(env!("CARGO_BIN_EXE_blockraft")), folder)
}

/// Bash with the program in its `PATH`, and `folder` as its working and home directory.
pub(crate) fn shell(folder: &Path) -> Command {
    let programs = Path::new(env!("CARGO_BIN_EXE_blockraft")).parent().unwrap();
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

/// How long a step may take on a busy machine.
pub(crate) const PATIENCE: Duration = Duration::from_secs(60);
