//! Three host processes, and the writes that they have acknowledged.

use std::collections::BTreeSet;
use std::env;
use std::io::{BufRead, BufReader, Write};
use std::net::UdpSocket;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, mpsc};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use parking_lot::Mutex;

pub(crate) struct Cluster {
    directory: PathBuf,
    groups: u32,
    addresses: Vec<String>,
    secret: String,
    hosts: Vec<Process>,
    /// Each has the form `GROUP:NUMBER`.
    acknowledged: Arc<Mutex<BTreeSet<String>>>,
}

struct Process {
    child: Child,
    responses: mpsc::Receiver<String>,
}

impl Cluster {
    /// Returns once every group has its preferred leader.
    pub(crate) fn start(directory: &Path, groups: u32) -> Result<Self> {
        let sockets = (0..3).map(|_| UdpSocket::bind("127.0.0.1:0")).collect::<Result<Vec<_>, _>>()?;
        let addresses =
            sockets.into_iter().map(|socket| Ok(socket.local_addr()?.to_string())).collect::<Result<_>>()?;
        let mut cluster = Self {
            directory: directory.to_owned(),
            groups,
            addresses,
            secret: format!("{:032x}", rand::random::<u128>()),
            hosts: Vec::new(),
            acknowledged: Arc::default(),
        };
        cluster.hosts = (1..=3).map(|id| cluster.spawn(id)).collect::<Result<_>>()?;
        cluster.ask_all("settle")?;
        Ok(cluster)
    }

    fn spawn(&self, id: usize) -> Result<Process> {
        let mut command = Command::new(env::current_exe()?);
        command.args(["--host", &id.to_string(), &self.groups.to_string(), &self.addresses.join(",")]);
        command.arg(self.directory.join(id.to_string())).env("SECRET", &self.secret);
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
        let output = BufReader::new(child.stdout.take().context("the output is piped")?);
        let (respond, responses) = mpsc::channel();
        let acknowledged = Arc::clone(&self.acknowledged);
        thread::spawn(move || {
            for line in output.lines().map_while(Result::ok) {
                match line.strip_prefix("acknowledged ") {
                    Some(write) => drop(acknowledged.lock().insert(write.to_owned())),
                    None => drop(respond.send(line)),
                }
            }
        });
        Ok(Process { child, responses })
    }

    pub(crate) fn process_ids(&self) -> Vec<u32> {
        self.hosts.iter().map(|host| host.child.id()).collect()
    }

    pub(crate) fn ask(&mut self, id: usize, request: &str) -> Result<String> {
        self.hosts[id - 1].tell(request)?;
        self.hosts[id - 1].response(request)
    }

    pub(crate) fn ask_all(&mut self, request: &str) -> Result<Vec<String>> {
        self.hosts.iter_mut().try_for_each(|host| host.tell(request))?;
        self.hosts.iter().map(|host| host.response(request)).collect()
    }

    /// Kills a host, measures the time until every group has taken a write at another, and starts the host again.
    pub(crate) fn failover(&mut self, id: usize) -> Result<Duration> {
        let killed = Instant::now();
        self.hosts[id - 1].child.kill()?;
        self.ask(id % 3 + 1, "write-once")?;
        let failover = killed.elapsed();
        self.hosts[id - 1].child.wait()?;
        self.hosts[id - 1] = self.spawn(id)?;
        self.ask(id, "write")?;
        self.ask_all("write-once")?;
        Ok(failover)
    }

    /// The number of acknowledged writes, and of those that some host lacks.
    pub(crate) fn count_lost_writes(&mut self) -> Result<(usize, usize)> {
        let mut acknowledged = self.acknowledged.lock().clone();
        let count = acknowledged.len();
        acknowledged.insert("0:never written".to_owned());
        let responses = self.ask_all("read")?;
        let stored = Vec::from_iter(responses.iter().map(|writes| BTreeSet::from_iter(writes.split(' '))));
        let is_lost = |write: &&String| stored.iter().any(|writes| !writes.contains(write.as_str()));
        let lost = acknowledged.iter().filter(is_lost).count();
        ensure!(lost > 0, "the check doesn't notice a missing write");
        Ok((count, lost - 1))
    }
}

impl Process {
    fn tell(&mut self, request: &str) -> Result<()> {
        Ok(writeln!(self.child.stdin.as_mut().context("the input is piped")?, "{request}")?)
    }

    fn response(&self, request: &str) -> Result<String> {
        self.responses.recv_timeout(Duration::from_secs(600)).with_context(|| format!("waiting for `{request}`"))
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _may_have_exited = self.child.kill().and_then(|()| self.child.wait());
    }
}
