//! Starts and kills the processes of three members, and sends them requests.

use std::collections::BTreeMap;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, UdpSocket};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::{env, fs};

use anyhow::{Context, Error, Result, anyhow, ensure};
use blockraft_raft::NodeId;

use crate::program::member::{Access, Settings};

/// The ids of the members.
pub(crate) const IDS: [u64; 3] = [1, 2, 3];

/// Three members on loopback. Those that still run are killed when the group is dropped.
pub(crate) struct Group {
    directory: PathBuf,
    secret: String,
    addresses: BTreeMap<u64, SocketAddr>,
    /// Keeps other programs off the ports of the members that are down.
    reserved_ports: BTreeMap<u64, UdpSocket>,
    running: BTreeMap<u64, Process>,
}

impl Group {
    /// Creates `directory` for the members' data, which must be new and outside of `source`. Starts no member.
    pub(crate) fn create(directory: &Path, source: &Path) -> Result<Self> {
        let parent = std::path::absolute(directory)?.parent().context("OUT_DIR has no parent")?.canonicalize();
        let parent = parent.context("can't find the parent directory of OUT_DIR")?;
        ensure!(!parent.starts_with(source.canonicalize()?), "OUT_DIR must be outside of {}", source.display());
        fs::create_dir(directory)
            .with_context(|| format!("can't create {}: OUT_DIR must be new", directory.display()))?;

        let mut secret = [0; 16];
        fs::File::open("/dev/urandom")?.read_exact(&mut secret)?;
        let mut addresses = BTreeMap::new();
        let mut reserved_ports = BTreeMap::new();
        for id in IDS {
            let socket = UdpSocket::bind("127.0.0.1:0")?;
            addresses.insert(id, socket.local_addr()?);
            reserved_ports.insert(id, socket);
        }
        Ok(Self {
            directory: directory.to_owned(),
            secret: format!("{:032x}", u128::from_le_bytes(secret)),
            addresses,
            reserved_ports,
            running: BTreeMap::new(),
        })
    }

    /// The directory of a member's blocks.
    pub(crate) fn store(&self, id: u64) -> PathBuf {
        self.directory.join(format!("{id}/blocks"))
    }

    pub(crate) fn address(&self, id: u64) -> SocketAddr {
        self.addresses[&id]
    }

    /// The settings of a member that knows the members `known`, and has a store of its own.
    pub(crate) fn settings(&self, id: u64, known: &[u64]) -> Settings {
        Settings {
            id: NodeId(id),
            store: self.store(id),
            access: Access::ReadWrite,
            raft: self.directory.join(format!("{id}/raft")),
            members: Vec::from_iter(known.iter().map(|&id| format!("{id}={}", self.address(id)))).join(","),
            secret: self.secret.clone(),
        }
    }

    /// Starts a member, and returns its process id.
    pub(crate) fn start(&mut self, settings: &Settings) -> Result<u32> {
        let mut command = Command::new(env::current_exe()?);
        #[cfg(test)]
        command.args(crate::program::tests::MEMBER_ARGUMENTS);
        settings.pass_to(&mut command);
        let (ours, theirs) = UnixStream::pair()?;
        self.reserved_ports.remove(&settings.id.0);
        let child = command.stdin(OwnedFd::from(theirs)).spawn()?;
        let process_id = child.id();
        self.running.insert(settings.id.0, Process { child, socket: BufReader::new(ours) });
        Ok(process_id)
    }

    /// Kills a member with SIGKILL, and waits for its exit.
    pub(crate) fn kill(&mut self, id: u64) {
        self.running.remove(&id);
        // If another program was faster, the member's restart reports that.
        if let Ok(socket) = UdpSocket::bind(self.address(id)) {
            self.reserved_ports.insert(id, socket);
        }
    }

    /// Sends a request without a body, and returns the response.
    pub(crate) fn ask(&mut self, id: u64, request: &str) -> Result<String> {
        self.send(id, request, &[])?;
        self.receive(id)
    }

    pub(crate) fn send(&mut self, id: u64, request: &str, body: &[Vec<u8>]) -> Result<()> {
        let mut socket = self.process(id)?.socket.get_ref();
        let mut write = || -> io::Result<()> {
            writeln!(socket, "{request}")?;
            body.iter().try_for_each(|part| socket.write_all(part))
        };
        write().map_err(|_closed| self.exit_error(id))
    }

    pub(crate) fn receive(&mut self, id: u64) -> Result<String> {
        let mut response = String::new();
        match self.process(id)?.socket.read_line(&mut response) {
            Ok(1..) => Ok(response.trim_end().to_owned()),
            Ok(0) | Err(_) => Err(self.exit_error(id)),
        }
    }

    /// The error for a member that has closed its socket.
    fn exit_error(&mut self, id: u64) -> Error {
        match self.process(id).and_then(|process| Ok(process.child.wait()?)) {
            Ok(status) => anyhow!("member {id} has exited ({status})"),
            Err(error) => error,
        }
    }

    fn process(&mut self, id: u64) -> Result<&mut Process> {
        self.running.get_mut(&id).with_context(|| format!("member {id} isn't running"))
    }
}

struct Process {
    child: Child,
    socket: BufReader<UnixStream>,
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.child.kill().and_then(|()| self.child.wait());
    }
}
