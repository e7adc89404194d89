//! Runs a script, keeps the output, and reacts to each line.

use std::io::{self, BufRead as _, BufReader};
use std::process::{Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use xtask::process;

/// A script's end.
#[derive(Clone, Debug)]
pub(crate) struct Ended {
    pub(crate) took: Duration,
    /// Standard output and standard error, in order.
    pub(crate) output: String,
    /// The reason, if the script failed.
    pub(crate) failure: Option<String>,
}

impl Ended {
    /// Runs a check in place of a script.
    pub(crate) fn of(check: impl FnOnce() -> Result<()>) -> Self {
        let begun = Instant::now();
        let failure = check().err().map(|error| format!("{error:#}"));
        Self { took: begun.elapsed(), output: String::new(), failure }
    }
}

/// Runs a script to the end, and hands each line to `see` before reading the next one.
pub(crate) fn run(mut command: Command, limit: Duration, mut see: impl FnMut(&str) + Send) -> Result<Ended> {
    let begun = Instant::now();
    let (reader, writer) = io::pipe().context("can't make a pipe")?;
    command.stdin(Stdio::null()).stdout(writer.try_clone()?).stderr(writer);
    let child = command.spawn().with_context(|| format!("can't start {}", command.get_program().display()))?;
    // The command holds the pipe's other end, and the output would never end.
    drop(command);
    let (status, output) = thread::scope(|scope| {
        let lines = scope.spawn(move || {
            let mut output = String::new();
            for line in BufReader::new(reader).split(b'\n').map_while(Result::ok) {
                let line = String::from_utf8_lossy(&line);
                see(&line);
                output.push_str(&line);
                output.push('\n');
            }
            output
        });
        let status = process::wait(child, limit);
        (status, lines.join().unwrap_or_default())
    });
    let failure = match status {
        Ok(status) => (!status.success()).then(|| status.to_string()),
        Err(error) => Some(format!("{error:#}")),
    };
    Ok(Ended { took: begun.elapsed(), output, failure })
}

#[cfg(test)]
mod tests {
    use std::process::Command;
    use std::time::Duration;

    use super::run;

    fn shell(text: &str) -> Command {
        let mut command = Command::new("sh");
        command.args(["-c", text]);
        command
    }

    #[test]
    fn output_and_errors_are_kept_in_order_and_seen_line_by_line() {
        let mut seen = Vec::new();
        let ended = run(shell("echo a; echo b >&2; echo c"), LIMIT, |line| seen.push(line.to_owned())).unwrap();
        assert_eq!((ended.output.as_str(), ended.failure), ("a\nb\nc\n", None));
        assert_eq!(seen, ["a", "b", "c"]);
    }

    #[test]
    fn a_script_that_fails_tells_its_exit_code() {
        let ended = run(shell("echo why; exit 3"), LIMIT, |_| {}).unwrap();
        assert_eq!(ended.output, "why\n");
        assert!(ended.failure.unwrap().contains('3'));
    }

    const LIMIT: Duration = Duration::from_secs(60);
}
