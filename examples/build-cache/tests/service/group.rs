//! Starts three members as processes, with the program's own command for that.

use std::net::SocketAddr;
use std::process::Command;
use std::time::Duration;

use ring::digest::Digest;
use serde_json::Value;
use tempfile::TempDir;
use xtask::live::daemon::Daemon;
use xtask::live::ports::free_addresses;
use xtask::live::reply::Reply;
use xtask::live::signal::{self, Signal};
use xtask::live::wait;

/// Only a failing test waits this long.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(120);

/// The members are numbered from 0. Dropping the group kills them.
pub(crate) struct Group {
    pub(crate) addresses: Vec<SocketAddr>,
    pub(crate) pids: Vec<u32>,
    launcher: Daemon,
    directory: TempDir,
}

impl Group {
    pub(crate) fn start(limit_mib: u32) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let addresses = free_addresses(3).unwrap();
        let mut command = Command::new(env!("CARGO_BIN_EXE_buildcache"));
        command.args(["local", "--port", &addresses[0].port().to_string(), "--limit-mib", &limit_mib.to_string()]);
        let launcher = Daemon::start(command.current_dir(&directory), directory.path().join("log")).unwrap();
        let mut group = Self { addresses, pids: Vec::new(), launcher, directory };
        let pids = |log: &str| {
            let pids = log.lines().filter_map(|line| line.split_once(" pid=")?.1.parse().ok());
            Some(Vec::from_iter(pids)).filter(|pids| pids.len() == 3)
        };
        group.pids = group.launcher.until(pids).unwrap();
        for member in 0..3 {
            let is_ready = || group.status(member).filter(|status| status["limit"] != 0);
            wait::until(TIMEOUT, is_ready).expect("the member gets ready");
        }
        group
    }

    pub(crate) fn status(&self, member: usize) -> Option<Value> {
        serde_json::from_slice(&Reply::send(self.addresses[member], "GET /status", &[], TIMEOUT).ok()?.body).ok()
    }

    pub(crate) fn leader(&self) -> usize {
        let leads = |member: &usize| self.status(*member).is_some_and(|status| status["role"] == "Leader");
        wait::until(TIMEOUT, || (0..3).find(leads)).expect("a member leads")
    }

    pub(crate) fn kill(&self, member: usize) {
        signal::send(Signal::Kill, self.pids[member]).unwrap();
    }
}

impl Drop for Group {
    fn drop(&mut self) {
        let _may_have_exited = self.launcher.signal(Signal::Terminate);
        self.launcher.end(TIMEOUT);
        if std::thread::panicking() {
            println!("{}", std::fs::read_to_string(self.directory.path().join("log")).unwrap_or_default());
        }
    }
}

pub(crate) fn cas_path(hash: Digest) -> String {
    format!("/cas/{}", String::from_iter(hash.as_ref().iter().map(|byte| format!("{byte:02x}"))))
}
