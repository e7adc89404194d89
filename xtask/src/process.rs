//! Child processes: printed before they start, bounded in time, ended with all their descendants.

use std::collections::VecDeque;
use std::ffi::OsStr;
use std::fs;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::Duration;

use anyhow::{Context, Result, bail};

/// The calling cargo, so that all children use the pinned toolchain.
pub fn cargo() -> Command {
    cargo_tool(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()))
}

/// Cargo, or a program that calls it.
pub(crate) fn cargo_tool(program: impl AsRef<OsStr>) -> Command {
    let mut cargo = Command::new(program);
    // `cargo run` sets these variables for xtask, and the build script of `ring` watches them. Passed on, they would
    // have `ring` and all crates above it compiled again after every cargo command that was typed directly.
    let is_of_xtask = |name: &str| name.starts_with("CARGO_PKG_") || name.starts_with("CARGO_MANIFEST_");
    for (name, _) in std::env::vars_os().filter(|(name, _)| name.to_str().is_some_and(is_of_xtask)) {
        cargo.env_remove(name);
    }
    cargo
}

/// Prints and runs `command`; fails unless the exit code is 0 within `limit`.
pub fn run(command: &mut Command, limit: Duration) -> Result<()> {
    eprintln!("$ {}", shown(command));
    let child = command.spawn().with_context(|| format!("can't start {}", shown(command)))?;
    check_status(command, wait(child, limit)?)
}

/// Like [`run`], but hands each line of standard output to `line` instead of printing it.
pub fn run_lines(command: &mut Command, limit: Duration, mut line: impl FnMut(&str) + Send) -> Result<()> {
    eprintln!("$ {}", shown(command));
    let mut child =
        command.stdout(Stdio::piped()).spawn().with_context(|| format!("can't start {}", shown(command)))?;
    let output = child.stdout.take().expect("standard output was piped above");
    let status = thread::scope(|scope| {
        scope.spawn(move || {
            for text in BufReader::new(output).lines().map_while(Result::ok) {
                line(&text);
            }
        });
        wait(child, limit)
    })?;
    check_status(command, status)
}

/// Like [`run`], but an error quotes the last lines of standard output, followed by the last lines of standard error.
/// The original order of the two is unknown.
pub fn run_quoted(command: &mut Command, limit: Duration) -> Result<()> {
    run_watched(command, limit, |_| {})
}

/// Like [`run_quoted`], and also hands each line of standard output to `line`.
pub(crate) fn run_watched(command: &mut Command, limit: Duration, line: impl FnMut(&str) + Send) -> Result<()> {
    eprintln!("$ {}", shown(command));
    let piped = command.stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = piped.spawn().with_context(|| format!("can't start {}", shown(piped)))?;
    let output = child.stdout.take().expect("standard output was piped above");
    let errors = child.stderr.take().expect("standard error was piped above");
    let (status, last) = thread::scope(|scope| {
        let printed = scope.spawn(|| echo(output, &mut io::stdout(), line));
        let complained = scope.spawn(|| echo(errors, &mut io::stderr(), |_| {}));
        let status = wait(child, limit);
        let last = [printed, complained].map(|reader| reader.join().unwrap_or_default());
        (status, last.concat())
    });
    let checked = status.and_then(|status| check_status(command, status));
    checked.with_context(|| format!("it said at last:\n  {}", last.join("\n  ")))
}

/// Copies each line at once, and returns the last ones.
fn echo(from: impl Read, to: &mut impl Write, mut line: impl FnMut(&str)) -> Vec<String> {
    let mut last = VecDeque::new();
    for text in BufReader::new(from).lines().map_while(Result::ok) {
        // A closed terminal is no reason to stop.
        let _ = writeln!(to, "{text}");
        line(&text);
        last.push_back(text);
        if last.len() > QUOTED_LINES_MAX {
            last.pop_front();
        }
    }
    last.into()
}

/// The standard output of `command`. An error quotes its standard error.
pub fn capture(command: &mut Command) -> Result<String> {
    let output = command.output().with_context(|| format!("can't start {}", shown(command)))?;
    if !output.status.success() {
        bail!("{} failed: {}", shown(command), String::from_utf8_lossy(&output.stderr).trim());
    }
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

/// The exit status, standard output and standard error of `command`, which is bounded as in [`wait`].
pub fn outcome(command: &mut Command, limit: Duration) -> Result<(ExitStatus, String, String)> {
    let piped = command.stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = piped.spawn().with_context(|| format!("can't start {}", piped.get_program().display()))?;
    let (output, errors) = child.stdout.take().zip(child.stderr.take()).context("no pipes")?;
    let readers = [thread::spawn(|| io::read_to_string(output)), thread::spawn(|| io::read_to_string(errors))];
    let status = wait(child, limit)?;
    let [output, errors] = readers.map(|reader| reader.join().ok().context("lost track of a command's output"));
    Ok((status, output??, errors??))
}

/// Waits for `child`. After `limit`, the process is killed with all its descendants, and the result is an error.
pub fn wait(mut child: Child, limit: Duration) -> Result<ExitStatus> {
    let id = child.id();
    let (ended, end) = mpsc::channel();
    let waiter = thread::spawn(move || ended.send(child.wait()));
    let status = match end.recv_timeout(limit) {
        Ok(status) => status?,
        Err(RecvTimeoutError::Timeout) => {
            kill_tree(id);
            end.recv_timeout(Duration::from_secs(10)).ok();
            bail!("took longer than {} s and was ended", limit.as_secs());
        }
        Err(RecvTimeoutError::Disconnected) => bail!("lost track of process {id}"),
    };
    waiter.join().ok();
    Ok(status)
}

/// Kills process `root` and all its descendants. At a signal, `cargo` itself would die and leave its tests running.
pub fn kill_tree(root: u32) {
    let table = capture(Command::new("ps").args(["-A", "-o", "pid=,ppid="])).unwrap_or_default();
    let pairs: Vec<(u32, u32)> = table
        .lines()
        .filter_map(|line| {
            let mut columns = line.split_whitespace().map(str::parse);
            Some((columns.next()?.ok()?, columns.next()?.ok()?))
        })
        .collect();
    let mut doomed = vec![root];
    let mut next = 0;
    while let Some(&parent) = doomed.get(next) {
        doomed.extend(pairs.iter().filter(|(_, of)| *of == parent).map(|(child, _)| *child));
        next += 1;
    }
    Command::new("kill").arg("-KILL").args(doomed.iter().map(u32::to_string)).stderr(Stdio::null()).status().ok();
}

/// Writes a shell script that calls `command` with the script's arguments.
pub(crate) fn script(path: PathBuf, command: &str) -> Result<PathBuf> {
    fs::write(&path, format!("#!/bin/sh\n{command} \"$@\"\n"))?;
    fs::set_permissions(&path, fs::Permissions::from_mode(0o755))?;
    Ok(path)
}

/// Whether `program` can be started.
pub fn exists(program: impl AsRef<OsStr>) -> bool {
    Command::new(program).arg("--version").stdout(Stdio::null()).stderr(Stdio::null()).status().is_ok()
}

fn check_status(command: &Command, status: ExitStatus) -> Result<()> {
    if !status.success() {
        bail!("{} ended with {status}", shown(command));
    }
    Ok(())
}

fn shown(command: &Command) -> String {
    let program = std::path::Path::new(command.get_program());
    let program = program.file_name().unwrap_or(program.as_os_str());
    let mut words: Vec<String> = command
        .get_envs()
        .filter_map(|(name, value)| Some(format!("{}={:?}", name.to_string_lossy(), value?.to_string_lossy())))
        .collect();
    words.push(program.to_string_lossy().into_owned());
    words.extend(command.get_args().map(|argument| argument.to_string_lossy().into_owned()));
    words.join(" ")
}

/// Enough lines to explain a failed run.
const QUOTED_LINES_MAX: usize = 40;

#[cfg(test)]
mod tests;
