//! `blockraft dev`. The tutorial's test covers its ordinary use.

use std::fs;
use std::net::TcpListener;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, Stdio};

use xtask::live::daemon::Daemon;
use xtask::live::ports::{free_addresses, is_free};

use crate::harness::{TEST_TIMEOUT, program, run_in, shell, wait_until};

/// A running `blockraft dev`, which is killed when the value is dropped.
pub(crate) struct Dev {
    process: Daemon,
    pub(crate) printed: String,
}

impl Dev {
    /// Starts the cluster with the UDP and RPC ports from `port`, and the gateways from `port + 3`.
    pub(crate) fn start(dir: &Path, port: u16) -> Self {
        Self::start_with(dir, port, &[])
    }

    /// Starts the cluster with environment variables, which its nodes inherit.
    pub(crate) fn start_with(dir: &Path, port: u16, variables: &[(&str, &str)]) -> Self {
        let ports = format!("--base-port={port} --api-port={port} --gateway-port={}", port + 3);
        let mut command = program(dir);
        command.arg("dev").args(ports.split(' ')).envs(variables.iter().copied());
        let mut process = Daemon::spawn(command.process_group(0).stdout(Stdio::piped())).unwrap();
        let printed = process.read_until("Ctrl-C").unwrap();
        process.child.stdout = None;
        Self { process, printed }
    }

    /// Interrupts the whole process group, as a terminal does.
    pub(crate) fn press_ctrl_c(mut self) {
        let kill = format!("kill -INT -- -{}", self.process.id());
        assert!(Command::new("bash").args(["-c", &kill]).status().unwrap().success());
        assert_eq!(self.process.child.wait().unwrap().code(), Some(0));
    }
}

/// The first of seven successive ports that are free for UDP and TCP.
pub(crate) fn free_ports() -> u16 {
    free_addresses(7).unwrap()[0].port()
}

fn are_free(first: u16) -> bool {
    (first..first + 7).all(is_free)
}

#[test]
fn no_node_outlives_an_interrupt_a_failed_start_or_a_kill() {
    let dir = tempfile::tempdir().unwrap();
    let port = free_ports();
    let refusal = |arguments: &[&str]| {
        let run = run_in(dir.path(), arguments, b"");
        assert_ne!(run.code, 0);
        run.stderr
    };
    let dev = Dev::start(dir.path(), port);
    assert!(refusal(&["dev"]).contains("already running"));
    let pid_file = dir.path().join("blockraft-dev/node-1.pid");
    assert!(!are_free(port) && pid_file.exists());
    dev.press_ctrl_c();
    assert!(are_free(port) && !pid_file.exists());

    assert!(refusal(&["dev", "--api-port=1"]).contains("already has http_api"));
    let taken = TcpListener::bind(("127.0.0.1", port + 1)).unwrap();
    let said = refusal(&["dev"]);
    assert!(said.contains("node-2") && said.contains("in use"), "{said}");
    drop(taken);
    assert!(are_free(port));

    drop(Dev::start(dir.path(), port));
    wait_until("the stop of the nodes", TEST_TIMEOUT, || are_free(port));
}

#[test]
fn a_lost_quorum_is_reported_at_once_and_a_removed_node_prevents_no_restart() {
    let dir = tempfile::tempdir().unwrap();
    let port = free_ports();
    let code = |script| {
        let mut bash = shell(dir.path());
        bash.env("BLOCKRAFT_CLIENT", "blockraft-dev/client").args(["-ec", script]).status().unwrap().code()
    };
    let dev = Dev::start(dir.path(), port);
    assert!(run_in(dir.path(), &["status"], b"").stderr.contains("BLOCKRAFT_CLIENT=blockraft-dev/client"));
    assert_eq!(code("kill -9 $(cat blockraft-dev/node-[12].pid); blockraft status --check"), Some(9));
    dev.press_ctrl_c();

    let dev = Dev::start(dir.path(), port);
    assert_eq!(code("blockraft status --check --wait 60; blockraft members rm 3"), Some(0));
    wait_until("the exit of node 3", TEST_TIMEOUT, || !dir.path().join("blockraft-dev/node-3.pid").exists());
    dev.press_ctrl_c();
    let _dev = Dev::start(dir.path(), port);
    assert_eq!(code("blockraft status --check --wait 60"), Some(0));
}

#[test]
fn a_directory_with_other_files_is_left_alone() {
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join("notes"), "").unwrap();
    let run = run_in(dir.path(), &["dev", "--dir", "."], b"");
    assert!(run.code == 1 && run.stderr.contains("--dir"), "{}", run.stderr);
    assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1);
}
