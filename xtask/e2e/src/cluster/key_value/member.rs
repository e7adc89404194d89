//! A process of the example, which responds to each line with a line.

use std::fs::{self, File};
use std::io::{BufRead, BufReader, Write};
use std::path::PathBuf;
use std::process::{Command, ExitStatus, Stdio};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use xtask::live::daemon::Daemon;
use xtask::live::wait;

/// Killed when dropped.
pub(crate) struct Member {
    process: Mutex<Daemon>,
    responses: Mutex<Receiver<String>>,
    log: PathBuf,
    /// The length of the log before this process started.
    log_start: usize,
}

impl Member {
    pub(crate) fn start(command: &mut Command, log: PathBuf) -> Result<Self> {
        let events = File::options().create(true).append(true).open(&log)?;
        let log_start = events.metadata()?.len() as usize;
        let mut process = Daemon::spawn(command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(events))?;
        let output = process.child.stdout.take().context("no output")?;
        let (sender, responses) = mpsc::sync_channel(1);
        thread::spawn(move || {
            let mut output = BufReader::new(output);
            let mut line = String::new();
            // A kill may cut the last line short.
            while output.read_line(&mut line).is_ok() && line.pop() == Some('\n') {
                let _unwanted = sender.send(std::mem::take(&mut line));
            }
        });
        Ok(Self { process: Mutex::new(process), responses: Mutex::new(responses), log, log_start })
    }

    pub(crate) fn send(&self, line: &str) -> Result<()> {
        let sent =
            lock(&self.process).child.stdin.as_ref().context("no input")?.write_all(format!("{line}\n").as_bytes());
        sent.with_context(|| self.last_words())
    }

    /// `None` after `limit`. Fails if the process has ended.
    pub(crate) fn response_within(&self, limit: Duration) -> Result<Option<String>> {
        match lock(&self.responses).recv_timeout(limit) {
            Err(RecvTimeoutError::Timeout) => Ok(None),
            response => response.map(Some).with_context(|| self.last_words()),
        }
    }

    pub(crate) fn next_response(&self) -> Result<String> {
        self.response_within(TIMEOUT)?.with_context(|| format!("no answer; {}", self.last_words()))
    }

    pub(crate) fn ask(&self, line: &str) -> Result<String> {
        self.send(line)?;
        self.next_response()
    }

    /// Fails unless the response begins with `expected`.
    pub(crate) fn check(&self, line: &str, expected: &str) -> Result<()> {
        let response = self.ask(line)?;
        let log = self.log.display();
        ensure!(response.starts_with(expected), "`{line:.40}` got `{response:.300}`, not `{expected:.40}`; see {log}");
        Ok(())
    }

    /// Numbers from one response to `stats`.
    pub(crate) fn stats<const N: usize>(&self, names: [&str; N]) -> Result<[u64; N]> {
        let stats = self.ask("stats")?;
        let mut numbers = [0; N];
        for (name, number) in names.iter().zip(&mut numbers) {
            let field = stats.split(',').find(|field| field.contains(name)).unwrap_or_default();
            let digits = field.trim_matches(|letter: char| !letter.is_ascii_digit());
            *number = digits.parse().with_context(|| format!("no {name} in `{stats}`"))?;
        }
        Ok(numbers)
    }

    /// Whether this or an earlier process of the member has logged `words`.
    pub(crate) fn has_said(&self, words: &str) -> bool {
        fs::read_to_string(&self.log).is_ok_and(|log| log.contains(words))
    }

    pub(crate) fn process_id(&self) -> u32 {
        lock(&self.process).id()
    }

    pub(crate) fn close_input(&self) {
        lock(&self.process).child.stdin = None;
    }

    pub(crate) fn has_exited(&self) -> bool {
        lock(&self.process).ended().is_some()
    }

    /// What this process has logged.
    pub(crate) fn output(&self) -> String {
        let log = fs::read(&self.log).unwrap_or_default();
        String::from_utf8_lossy(log.get(self.log_start..).unwrap_or_default()).into_owned()
    }

    pub(crate) fn exit_status(&self) -> Result<ExitStatus> {
        let status = wait::until(TIMEOUT, || lock(&self.process).ended());
        status.with_context(|| format!("the process goes on; {}", self.last_words()))
    }

    /// A graceful shutdown.
    pub(crate) fn stop(&self) -> Result<()> {
        self.close_input();
        let is_clean = self.exit_status()?.success() && !self.has_said("panicked at");
        ensure!(is_clean, "a member has failed or panicked; {}", self.last_words());
        Ok(())
    }

    /// SIGKILL.
    pub(crate) fn kill(&self) {
        lock(&self.process).kill();
    }

    pub(crate) fn last_words(&self) -> String {
        let log = fs::read_to_string(&self.log).unwrap_or_default();
        format!("{} ends with `{}`", self.log.display(), log.lines().last().unwrap_or_default())
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The limit of a wait for something that has to happen.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(90);
