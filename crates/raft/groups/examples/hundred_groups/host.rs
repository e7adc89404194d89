//! A host process, which takes one request per line of its input, and responds with one line.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use std::{env, io};

use anyhow::{Context, Result, bail};
use blockraft_groups::{Host, HostId};
use blockraft_log_file::FileLog;
use blockraft_raft::{App, NodeId, RaftNode, Snapshot, SnapshotReader};
use blockraft_transport_quic::Quic;
use tokio::task::JoinSet;
use tokio::time::sleep;

#[derive(Default)]
struct Numbers {
    numbers: BTreeSet<u64>,
    /// The size that snapshots are padded to.
    padding_mib: u64,
}

#[derive(serde::Serialize, serde::Deserialize)]
enum Command {
    Insert(u64),
    Discard(String),
    SetPadding(u64),
}

impl App for Numbers {
    type Command = Command;
    type Reply = ();

    fn apply(&mut self, command: Command) {
        match command {
            Command::Insert(number) => drop(self.numbers.insert(number)),
            Command::Discard(_) => {}
            Command::SetPadding(mib) => self.padding_mib = mib,
        }
    }

    fn snapshot(&self) -> Snapshot {
        let padding = (0..self.padding_mib).map(|_| (BTreeSet::new(), "x".repeat(1 << 20)));
        Snapshot::of_items([(self.numbers.clone(), String::new())].into_iter().chain(padding))
    }

    fn restore(&mut self, mut snapshot: SnapshotReader<'_>) -> io::Result<()> {
        self.numbers = snapshot.item::<(_, String)>()?.0;
        self.padding_mib =
            snapshot.items::<(BTreeSet<u64>, String)>().try_fold(0, |mib, item| item.map(|_| mib + 1))?;
        Ok(())
    }
}

type Node = RaftNode<Numbers>;

struct Process {
    id: u64,
    host: Host,
    addresses: Vec<String>,
    nodes: Vec<Node>,
    overload: JoinSet<()>,
    /// The acknowledged and the refused commands of the overload.
    outcomes: Arc<[AtomicU64; 2]>,
}

pub(crate) fn run(arguments: &[String]) -> Result<()> {
    let [id, groups, addresses, directory] = arguments else { bail!("`--host` is only for the benchmark itself") };
    let filter = env::var("RUST_LOG").unwrap_or_else(|_| "warn".to_owned());
    tracing_subscriber::fmt().with_env_filter(filter).with_writer(io::stderr).init();
    let runtime = tokio::runtime::Runtime::new()?;
    let mut process = runtime.block_on(Process::start(id.parse()?, groups.parse()?, addresses, directory))?;
    for request in io::stdin().lines() {
        println!("{}", runtime.block_on(process.respond(&request?))?);
    }
    Ok(())
}

impl Process {
    async fn start(id: u64, groups: u64, addresses: &str, directory: &str) -> Result<Self> {
        let addresses = Vec::from_iter(addresses.split(',').map(str::to_owned));
        let quic = Quic::from_secret(env::var("SECRET")?)?;
        let host = Host::start(HostId(id), &addresses[id as usize - 1], directory, quic).await?;
        (1..).zip(&addresses).try_for_each(|(id, address)| host.add_host(HostId(id), address))?;
        let stored = host.groups();
        let mut process =
            Self { id, host, addresses, nodes: Vec::new(), overload: JoinSet::new(), outcomes: Arc::default() };
        for group in 0..groups {
            let member = stored.iter().find(|(name, _)| *name == group.to_string()).map_or(NodeId(id), |(_, id)| *id);
            process.nodes.push(process.start_member(group, member, groups > 1).await?);
        }
        Ok(process)
    }

    /// A member lists only the hosts 1 and 2 and itself once it has another id than its host.
    async fn start_member(&self, group: u64, member: NodeId, has_priorities: bool) -> Result<Node> {
        let place = self.host.group(&group.to_string(), member).await?;
        let [first, second, third] = &self.addresses[..] else { bail!("there are three hosts") };
        let builder = RaftNode::builder(member, Numbers::default())
            .members(format!("1={first},2={second},{}={third}", member.0.max(3)))
            .leader_priority(i32::from(has_priorities && group % 3 + 1 == self.id))
            .on_disk(place.directory(), FileLog::opener());
        Ok(place.start(builder).await?)
    }

    async fn respond(&mut self, request: &str) -> Result<String> {
        let first = self.nodes[0].clone();
        match request.split_once(' ').unwrap_or((request, "")) {
            ("settle", _) => self.settle().await,
            ("leader", _) => return Ok(first.current_leader().context("there is no leader")?.0.to_string()),
            ("terms", _) => return Ok(join(self.nodes.iter().map(|node| node.current_term().0.to_string()))),
            ("write", _) => (0..).zip(self.nodes.clone()).for_each(|group| drop(tokio::spawn(keep_writing(group)))),
            ("write-once", _) => drop(JoinSet::from_iter((0..).zip(self.nodes.clone()).map(write)).join_all().await),
            ("overload", _) => self.overload(),
            ("relax", _) => {
                self.overload.shutdown().await;
                let [taken, refused] = self.outcomes.each_ref().map(|count| count.load(Ordering::Relaxed));
                return Ok(format!("{taken} commands of 256 KiB taken, {refused} refused"));
            }
            ("grow", mib) => first.append_entry(Command::SetPadding(mib.parse()?)).await?,
            ("snapshot", _) => {
                first.read(|_| ()).await?;
                first.snapshot().await?;
            }
            ("remove", _) => first.remove_member(NodeId(3)).await?,
            ("replace", _) => {
                first.shutdown().await;
                self.host.delete("0", NodeId(3)).await?;
                self.nodes[0] = self.start_member(0, NodeId(4), true).await?;
            }
            ("add", _) => first.add_member(NodeId(4), &self.addresses[2]).await?,
            ("read", _) => {
                let mut writes = Vec::new();
                for (group, node) in self.nodes.iter().enumerate() {
                    writes.extend(node.read(|app| app.numbers.clone()).await?.iter().map(|it| format!("{group}:{it}")));
                }
                return Ok(join(writes));
            }
            _ => bail!("unknown request: {request}"),
        }
        Ok(String::new())
    }

    /// Waits until every group has a leader, and of several groups, this host leads its third.
    async fn settle(&self) {
        for (group, node) in (0..).zip(&self.nodes) {
            let should_lead = self.nodes.len() > 1 && group % 3 + 1 == self.id;
            while node.current_leader().is_none() || should_lead && !node.is_leader() {
                sleep(Duration::from_millis(20)).await;
            }
        }
    }

    /// Offers group 1 more commands than its queues hold, without pauses.
    fn overload(&mut self) {
        for _ in 0..256 {
            let node = self.nodes[1].clone();
            let outcomes = Arc::clone(&self.outcomes);
            self.overload.spawn(async move {
                loop {
                    let is_refused = node.append_entry(Command::Discard("x".repeat(256 << 10))).await.is_err();
                    outcomes[usize::from(is_refused)].fetch_add(1, Ordering::Relaxed);
                    sleep(Duration::from_millis(1)).await;
                }
            });
        }
    }
}

async fn keep_writing(group: (u64, Node)) {
    loop {
        sleep(Duration::from_millis(rand::random_range(0..2_000))).await;
        write(group.clone()).await;
    }
}

/// Writes a new number, and reports its acknowledgement.
async fn write((group, node): (u64, Node)) {
    let number = rand::random();
    while node.append_entry(Command::Insert(number)).await.is_err() {
        sleep(Duration::from_millis(10)).await;
    }
    println!("acknowledged {group}:{number}");
}

fn join(words: impl IntoIterator<Item = String>) -> String {
    Vec::from_iter(words).join(" ")
}
