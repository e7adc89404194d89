//! Runs `docs/tutorial.md` as written, on free ports, and compares the output of each step with the page.
//!
//! `TEST_IPFS` names Kubo's program, as in CI's step `tutorial`. Without it, `ipfs.sh` makes the RPC calls.

use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::{Child, ChildStdout, Stdio};

use crate::dev::{Dev, free_ports};
use crate::harness::shell;

#[test]
fn the_tutorial_works_as_written() {
    assert_eq!(follow(PAGE), Ok(PAGE.matches("```sh").count()));
}

#[test]
fn a_wrong_command_or_output_fails_the_tutorial() {
    let page = |commands, output| format!("\n```sh\n{commands}\n```\n\n```text\n{output}\n```\n");
    assert_eq!(follow(&page("echo node 1 has 3 pins", "node 2 has 3 pins")), Ok(1));
    assert!(follow(&page("echo node 1 has 4 pins", "node 1 has 3 pins")).unwrap_err().contains("printed"));
    assert!(follow(&page("blockraft statsu 2> log\necho ok", "ok")).unwrap_err().contains("failed"));
    assert!(follow(&PAGE.replacen("8082/ipfs/", "8082/ipsf/", 1)).unwrap_err().contains("/ipsf/"));
}

/// Runs each `sh` block, which must print the `text` block after it, or else nothing. Returns the number of steps.
fn follow(page: &str) -> Result<usize, String> {
    let dir = tempfile::tempdir().unwrap();
    let port = free_ports();
    let mut page = page.replace(HOME, dir.path().canonicalize().unwrap().to_str().unwrap());
    for (named, free) in
        [4001..=4004, 5001..=5003].into_iter().flat_map(|ports| ports.zip(port..)).chain((8080..=8083).zip(port + 3..))
    {
        for before in ["127.0.0.1:", "/tcp/"] {
            page = page.replace(&format!("{before}{named}"), &format!("{before}{free}"));
        }
    }
    let mut first_terminal = None;
    let mut second_terminal = Terminal::open(dir.path());
    let steps = Vec::from_iter(page.split("\n```sh\n").skip(1));
    for step in &steps {
        let (commands, rest) = step.split_once("\n```").unwrap();
        let expected = rest.split_once("```text\n").map_or("", |(_, text)| text.split_once("```").unwrap().0);
        let printed = if commands == "blockraft dev" {
            first_terminal.take().into_iter().for_each(Dev::press_ctrl_c);
            first_terminal.insert(Dev::start_with(dir.path(), port, LONG_ELECTION_TIMEOUTS)).printed.clone()
        } else {
            second_terminal.run(commands)?
        };
        if comparable(&printed) != comparable(expected) {
            return Err(format!("{commands}\nprinted:\n{printed}\nbut the page says:\n{expected}"));
        }
    }
    first_terminal.into_iter().for_each(Dev::press_ctrl_c);
    Ok(steps.len())
}

/// The lines without ids and times. CIDs, counts and sizes stay.
///
/// The lines are sorted, because any node may lead, and a pipe reorders standard output and standard error.
fn comparable(output: &str) -> Vec<String> {
    // The page shortens the advice, whose rest depends on whether the other nodes have noticed the failure.
    let lines = output.lines().map(|line| line.split_inclusive("check the network.").next().unwrap_or_default());
    let mut lines = Vec::from_iter(lines.map(|line| match Vec::from_iter(line.split_whitespace())[..] {
        // The rest of a row of `status` changes from moment to moment.
        [_node, address, role, ..] if address.starts_with("127.0.0.1:") => role.to_owned(),
        [node, _pid, api, gateway] if api.starts_with("http://") => [node, api, gateway].join(" "),
        // The size of a backup depends on the ids and times in its catalog.
        [ref counts @ .., _size, "KiB", "written"] => counts.join(" "),
        ref words => {
            let pairs = [""].iter().chain(words).zip(words);
            Vec::from_iter(pairs.map(|(before, word)| if is_id_or_time(before, word) { "_" } else { word })).join(" ")
        }
    }));
    lines.sort();
    lines
}

fn is_id_or_time(before: &str, word: &str) -> bool {
    let shape = word.replace(|letter: char| letter.is_ascii_digit(), "0");
    let is_id = ["node", "Node", "cluster", "release"].contains(&before) && shape.contains('0');
    is_id || ["0000-00-00", "00:00", "00000000T"].iter().any(|time| shape.starts_with(time))
}

/// A shell that exits at the first failed command.
struct Terminal {
    bash: Child,
    output: BufReader<ChildStdout>,
}

impl Terminal {
    fn open(dir: &Path) -> Self {
        let mut bash = shell(dir).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        let mut terminal = Self { output: BufReader::new(bash.stdout.take().unwrap()), bash };
        terminal.run("exec 2>&1; set -euo pipefail; trap 'kill $(jobs -p) 2> /dev/null' EXIT").unwrap();
        terminal.run(include_str!("ipfs.sh")).unwrap();
        terminal
    }

    fn run(&mut self, commands: &str) -> Result<String, String> {
        let script = format!("{{\n{commands}\n}} < /dev/null; printf '\\0'\n");
        self.bash.stdin.as_ref().unwrap().write_all(script.as_bytes()).unwrap();
        let mut printed = Vec::new();
        self.output.read_until(0, &mut printed).unwrap();
        let printed = String::from_utf8(printed).unwrap();
        printed.strip_suffix('\0').map(str::to_owned).ok_or_else(|| format!("{commands}\nfailed:\n{printed}"))
    }
}

impl Drop for Terminal {
    fn drop(&mut self) {
        // Waiting closes the shell's input.
        let _exit_code = self.bash.wait();
    }
}

const PAGE: &str = include_str!("../../../../docs/tutorial.md");

/// The page shows the members' roles, so a busy machine must not cause an election.
const LONG_ELECTION_TIMEOUTS: &[(&str, &str)] =
    &[("BLOCKRAFT_ELECTION_MIN_MS", "1500"), ("BLOCKRAFT_ELECTION_MAX_MS", "2500")];

/// The working directory in the page's output.
const HOME: &str = "/tmp/tutorial";
