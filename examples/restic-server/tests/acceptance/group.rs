//! Runs three members as processes.

use std::fs;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use tempfile::TempDir;
use xtask::live::daemon::Daemon;
use xtask::live::ports::free_addresses;
use xtask::live::reply::Reply;

/// Only a failing test waits this long.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(300);

/// The members are numbered from 0. Dropping the group kills them.
pub(crate) struct Group {
    pub(crate) addresses: Vec<SocketAddr>,
    pub(crate) processes: Vec<Daemon>,
    directory: TempDir,
}

impl Group {
    pub(crate) fn create() -> Self {
        let directory = tempfile::tempdir().unwrap();
        fs::write(directory.path().join("cluster.secret"), "the secret of a group that exists only in this test")
            .unwrap();
        let mut group = Self { addresses: free_addresses(3).unwrap(), processes: Vec::new(), directory };
        // QUIC uses the UDP port with the number of the HTTP port.
        let members = group.addresses.iter().zip(1..).map(|(address, id)| format!("{id}={address}"));
        let members = Vec::from_iter(members).join(",");
        for member in 0..3 {
            group.processes.push(group.start(member, &["create", &(member + 1).to_string(), &members]));
        }
        for (process, address) in group.processes.iter_mut().zip(&group.addresses) {
            process
                .until(|_| Reply::send(*address, "GET /keys/", &[], TIMEOUT).ok().filter(|reply| reply.status == 200))
                .unwrap();
        }
        group
    }

    pub(crate) fn start(&self, member: usize, arguments: &[&str]) -> Daemon {
        let mut command = Command::new(env!("CARGO_BIN_EXE_restic_server"));
        command.arg(self.data(member)).args(arguments).env("LISTEN", self.addresses[member].to_string());
        command.current_dir(&self.directory).env("RUST_LOG", "info");
        Daemon::start(&mut command, self.data(member).with_extension("log")).unwrap()
    }

    pub(crate) fn data(&self, member: usize) -> PathBuf {
        self.directory.path().join(format!("data-{member}"))
    }

    pub(crate) fn send(&self, member: usize, request: &str, body: &[u8]) -> Reply {
        Reply::send(self.addresses[member], request, body, TIMEOUT).unwrap()
    }
}

impl Drop for Group {
    fn drop(&mut self) {
        if std::thread::panicking() {
            for member in 0..3 {
                println!("{}", fs::read_to_string(self.data(member).with_extension("log")).unwrap_or_default());
            }
        }
    }
}
