//! The members' processes.

use std::io::{self, BufRead, BufReader, Write};
use std::net::{Ipv4Addr, UdpSocket};
use std::path::PathBuf;
use std::process::{Child, ChildStdout, Command, Stdio};
use std::time::Duration;
use std::{env, fs};

use anyhow::{Context, Result, ensure};
use tempfile::TempDir;

use crate::member::Start;
use crate::request::Request;
use crate::usage::{Usage, reset_peak};

/// What all groups of a run share. Their data stays until its end, so that no measurement pays for deleting files.
pub(crate) struct Site {
    pub(crate) directory: TempDir,
    pub(crate) seed: u64,
}

/// When dropped, kills its members.
pub(crate) struct Group {
    /// In the order of their ids, which begin with 1.
    members: Vec<Member>,
    addresses: Vec<String>,
    directory: PathBuf,
    seed: u64,
    secret: String,
}

struct Member {
    process: Child,
    responses: BufReader<ChildStdout>,
}

/// The time of a request, and what each member has used until it had applied and stored everything.
pub(crate) struct Measurement {
    pub(crate) time: Duration,
    pub(crate) members: Vec<Usage>,
}

impl Group {
    /// Three new members, of which the first leads.
    pub(crate) fn create(site: &Site) -> Result<Self> {
        let mut group = Self::without_members(site)?;
        group.start(MEMBERS, &Start::Create)?;
        group.choose_leader().map(|()| group)
    }

    pub(crate) fn without_members(site: &Site) -> Result<Self> {
        let sockets = (0..=MEMBERS).map(|_| UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)));
        let sockets = sockets.collect::<io::Result<Vec<_>>>()?;
        let addresses = sockets.iter().map(|socket| Ok(socket.local_addr()?.to_string())).collect::<Result<_>>()?;
        let directory = tempfile::tempdir_in(&site.directory)?.keep();
        let secret = format!("{:032x}", rand::random::<u128>());
        Ok(Self { members: Vec::new(), addresses, directory, seed: site.seed, secret })
    }

    /// Starts further members until `count` are running.
    pub(crate) fn start(&mut self, count: usize, start: &Start) -> Result<()> {
        let listed = if matches!(start, Start::Restore { .. }) { count } else { count.max(MEMBERS) };
        let list = Vec::from_iter((1..=listed).zip(&self.addresses).map(|(id, address)| format!("{id}={address}")));
        for id in self.members.len() + 1..=count {
            let directory = self.directory.join(id.to_string());
            fs::create_dir_all(&directory)?;
            let mut command = Command::new(env::current_exe()?);
            command.args(["member", &id.to_string(), &list.join(","), &serde_json::to_string(start)?]).arg(directory);
            command.args(["--seed", &self.seed.to_string()]).env("SECRET", &self.secret);
            let mut process = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
            let responses = BufReader::new(process.stdout.take().context("the output isn't piped")?);
            self.members.push(Member { process, responses });
        }
        Ok(())
    }

    /// Makes the first member the leader, once all are complete.
    pub(crate) fn choose_leader(&mut self) -> Result<()> {
        self.ask_all(&Request::Settle)?;
        self.ask(1, &Request::Lead).map(drop)
    }

    /// Returns the time until a fourth member has all blocks and votes. With the logs compacted, it needs a snapshot.
    pub(crate) fn add_member(&mut self) -> Result<Duration> {
        let id = MEMBERS + 1;
        self.ask_all(&Request::Snapshot)?;
        self.start(id, &Start::Join)?;
        self.ask(id, &Request::Ping)?;
        self.ask(1, &Request::AddMember { id: id as u64, address: self.addresses[MEMBERS].clone() })
    }

    /// Lets the first member execute `request`.
    pub(crate) fn measure(&mut self, request: &Request) -> Result<Measurement> {
        self.members.iter().try_for_each(|member| reset_peak(member.process.id()))?;
        let before = self.usage()?;
        let time = self.ask(1, request)?;
        self.ask_all(&Request::Settle)?;
        let members = self.usage()?.into_iter().zip(before).map(|(after, before)| after.since(before)).collect();
        Ok(Measurement { time, members })
    }

    fn usage(&self) -> Result<Vec<Usage>> {
        self.members.iter().map(|member| Usage::of(member.process.id())).collect()
    }

    pub(crate) fn ask(&mut self, id: usize, request: &Request) -> Result<Duration> {
        let member = &mut self.members[id - 1];
        member
            .send(request)
            .and_then(|()| member.receive())
            .with_context(|| format!("{request:?} failed at member {id}"))
    }

    /// The members work on the request at the same time. Returns the longest time.
    pub(crate) fn ask_all(&mut self, request: &Request) -> Result<Duration> {
        let sent = self.members.iter_mut().try_for_each(|member| member.send(request));
        let longest = |time: Duration, member: &mut Member| Ok(time.max(member.receive()?));
        sent.and_then(|()| self.members.iter_mut().try_fold(Duration::ZERO, longest))
            .with_context(|| format!("{request:?} failed"))
    }

    /// Shuts all members down.
    pub(crate) fn stop(&mut self) -> Result<()> {
        self.members.iter_mut().for_each(|member| drop(member.process.stdin.take()));
        for (id, mut member) in (1..).zip(self.members.drain(..)) {
            ensure!(member.process.wait()?.success(), "member {id} failed to shut down");
        }
        Ok(())
    }
}

impl Member {
    fn send(&mut self, request: &Request) -> Result<()> {
        let input = self.process.stdin.as_mut().context("the input is closed")?;
        Ok(writeln!(input, "{}", serde_json::to_string(request)?)?)
    }

    fn receive(&mut self) -> Result<Duration> {
        let line = (&mut self.responses).lines().next().context("the member has exited, with the error above")??;
        Ok(serde_json::from_str(&line)?)
    }
}

impl Drop for Member {
    fn drop(&mut self) {
        let _may_have_exited = self.process.kill().and_then(|()| self.process.wait());
    }
}

impl Measurement {
    /// Of all members together.
    pub(crate) fn cpu_time(&self) -> Duration {
        self.members.iter().map(|usage| usage.cpu_time).sum()
    }

    /// In MiB, the leader's first.
    pub(crate) fn peaks(&self) -> String {
        Vec::from_iter(self.members.iter().map(|usage| usage.peak_mib.to_string())).join("; ")
    }
}

pub(crate) const MEMBERS: usize = 3;
