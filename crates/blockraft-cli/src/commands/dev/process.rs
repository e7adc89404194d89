//! One `blockraft serve` process of a local cluster.

use std::fs::{self, File};
use std::io::{self, Read, Seek, SeekFrom};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Stdio;

use serde::{Deserialize, Serialize};
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::{Child, ChildStdin, Command};

use crate::exit::{CliExitCode, CommandError};

/// A node that runs as a child process.
#[derive(Debug)]
pub(super) struct NodeProcess {
    data_dir: PathBuf,
    child: Child,
    /// The node stops when this pipe closes, so it doesn't outlive a parent that was killed.
    stdin: Option<ChildStdin>,
    /// The length of the node's log file before this process started: the offset at which its output begins.
    log_start: u64,
}

/// The information that a node prints once it is listening, and its process id.
#[derive(Debug, Deserialize, Serialize)]
pub(super) struct ServingNode {
    pub(super) node: u64,
    #[serde(default)]
    pub(super) pid: u32,
    pub(super) http_api: Option<SocketAddr>,
    pub(super) http_gateway: Option<SocketAddr>,
}

impl NodeProcess {
    pub(super) fn start(data_dir: PathBuf) -> Result<Self, CommandError> {
        Self::spawn(&data_dir)
            .map_err(|error| CommandError::failed(format_args!("starting {}", data_dir.display()), &error))
    }

    fn spawn(data_dir: &Path) -> io::Result<Self> {
        let log = File::options().create(true).append(true).open(data_dir.with_extension("log"))?;
        let log_start = log.metadata()?.len();
        let mut command = Command::new(std::env::current_exe()?);
        command.args(["serve", "--json", "--stop-with-stdin", "--data"]).arg(Path::new(".").join(data_dir));
        // Give the node its own process group. In the terminal's group, Ctrl-C would reach it both directly and through
        // this process, and a second signal skips the clean shutdown.
        let mut child = command.process_group(0).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(log).spawn()?;
        if let Some(pid) = child.id() {
            fs::write(data_dir.with_extension("pid"), format!("{pid}\n"))?;
        }
        Ok(Self { data_dir: data_dir.to_owned(), stdin: child.stdin.take(), child, log_start })
    }

    /// Waits until the node listens.
    pub(super) async fn serving(&mut self) -> Result<ServingNode, CommandError> {
        let mut line = String::new();
        if let (Some(pid), Some(stdout)) = (self.child.id(), &mut self.child.stdout)
            && BufReader::new(stdout).read_line(&mut line).await.is_ok()
            && let Ok(serving) = serde_json::from_str(&line)
        {
            return Ok(ServingNode { pid, ..serving });
        }
        self.stdin = None;
        Err(self.failure().await)
    }

    /// Waits until the process has exited, and returns a message with its exit status and the path of its log file.
    async fn exited(&mut self) -> String {
        let status = self.child.wait().await.map_or_else(|error| error.to_string(), |status| status.to_string());
        let _already_removed = fs::remove_file(self.data_dir.with_extension("pid"));
        format!("{} has exited ({status}); see {}", self.data_dir.display(), self.log().display())
    }

    /// Stops the node cleanly, unless it has already exited.
    pub(super) async fn stop(&mut self) -> Result<(), CommandError> {
        let was_running = matches!(self.child.try_wait(), Ok(None));
        self.stdin = None;
        self.exited().await;
        // An exit without a code isn't a failure: it happens if the node has only just started, and has no signal
        // handler yet.
        match self.child.wait().await.map(|status| status.code()) {
            Ok(Some(1..)) if was_running => Err(self.failure().await),
            _ => Ok(()),
        }
    }

    pub(super) async fn kill(&mut self) -> Result<(), CommandError> {
        let _already_exited = self.child.start_kill();
        self.stop().await
    }

    /// Waits until the process has exited, and returns an error that includes the last error message in its log.
    pub(super) async fn failure(&mut self) -> CommandError {
        let mut message = self.exited().await;
        if let Some((_, error)) = self.log_tail().unwrap_or_default().rsplit_once("\nerror: ") {
            message = format!("{message}\n{}", error.trim_end());
        }
        let is_removed =
            self.child.wait().await.is_ok_and(|status| status.code() == Some(CliExitCode::Removed.code().into()));
        let hint =
            format!("the node's HTTP ports and other settings are in {}/blockraft.toml", self.data_dir.display());
        CommandError::new(if is_removed { CliExitCode::Removed } else { CliExitCode::Failed }, message).hint(hint)
    }

    /// Returns the end of this process's log output, with a newline prepended so that every line follows one.
    fn log_tail(&self) -> io::Result<String> {
        let (mut log, mut tail) = (File::open(self.log())?, vec![b'\n']);
        log.seek(SeekFrom::Start(log.metadata()?.len().saturating_sub(TAIL_BYTES).max(self.log_start)))?;
        log.read_to_end(&mut tail)?;
        Ok(String::from_utf8_lossy(&tail).into_owned())
    }

    fn log(&self) -> PathBuf {
        self.data_dir.with_extension("log")
    }
}

const TAIL_BYTES: u64 = 8 << 10;
