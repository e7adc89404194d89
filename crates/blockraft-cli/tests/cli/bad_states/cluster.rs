//! The machines of a cluster, and the facts about them that only their operator knows.

use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;

use xtask::live::signal::Signal;

use crate::deployment::Deployment;
use crate::harness::{Fixture, Run};
use crate::http_client::HttpClient;
use crate::trio::Trio;

/// A machine has the number of the first node that ran on it.
pub(super) struct Cluster {
    machines: Machines,
    /// The machines with a process that isn't paused.
    pub(super) running: BTreeSet<u64>,
    pub(super) paused: BTreeSet<u64>,
    /// The machines whose data is permanently lost.
    pub(super) lost: BTreeSet<u64>,
    /// The machines that a forced recovery has removed.
    pub(super) removed: BTreeSet<u64>,
    /// The CID of [`BLOCK`], which must outlast the bad state.
    pub(super) cid: String,
}

enum Machines {
    Init(Trio),
    Secret(Deployment),
}

impl Cluster {
    pub(super) fn by_init() -> Self {
        Self::of(Machines::Init(Trio::start()))
    }

    pub(super) fn by_secret() -> Self {
        let mut deployment = Deployment::hosts();
        (0..3).for_each(|number| deployment.start(number));
        deployment.until_healthy();
        Self::of(Machines::Secret(deployment))
    }

    fn of(machines: Machines) -> Self {
        let (paused, lost, removed) = Default::default();
        let mut cluster = Self { machines, running: [1, 2, 3].into(), paused, lost, removed, cid: String::new() };
        fs::write(cluster.path("block"), BLOCK).unwrap();
        cluster.cid = cluster.done("put --quiet block").text().trim().to_owned();
        for node in 1..=3 {
            cluster.done(&format!("get {} --node {node} --consistency linearizable", cluster.cid));
        }
        cluster.done("status --check --wait 60");
        cluster
    }

    pub(super) fn trio(&mut self) -> &mut Trio {
        let Machines::Init(trio) = &mut self.machines else { panic!("the cluster was formed from a secret") };
        trio
    }

    /// The fixture, and the number that a machine's process has there.
    fn process(&self, machine: u64) -> (&Fixture, u64) {
        match &self.machines {
            Machines::Init(trio) => (trio, machine),
            Machines::Secret(deployment) => (deployment, machine - 1),
        }
    }

    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.process(1).0.dir().join(name)
    }

    /// The data directory or volume of a machine.
    pub(super) fn data(&self, machine: u64) -> String {
        match &self.machines {
            Machines::Init(_) => format!("blockraft-data/node-{machine}"),
            Machines::Secret(_) => format!("volume-{}", machine - 1),
        }
    }

    pub(super) fn http(&self, machine: u64) -> HttpClient {
        let (fixture, number) = self.process(machine);
        fixture.http(number)
    }

    /// Runs the program on machine 1.
    pub(super) fn run(&self, line: &str) -> Run {
        match &self.machines {
            Machines::Init(trio) => trio.run(&line.split(' ').collect::<Vec<_>>()),
            Machines::Secret(deployment) => deployment.exec(0, line),
        }
    }

    #[track_caller]
    pub(super) fn done(&self, line: &str) -> Run {
        let run = self.run(line);
        assert_eq!(run.code, 0, "{line}: {}{}", String::from_utf8_lossy(&run.stdout), run.stderr);
        run
    }

    /// As with a service manager, this does nothing if the machine has a process.
    pub(super) fn start(&mut self, machine: u64) {
        if !self.paused.contains(&machine) && self.running.insert(machine) {
            match &mut self.machines {
                Machines::Init(trio) => trio.serve(machine),
                Machines::Secret(deployment) => deployment.start(machine - 1),
            }
        }
    }

    pub(super) fn kill(&mut self, machine: u64) {
        self.running.remove(&machine);
        self.paused.remove(&machine);
        match &mut self.machines {
            Machines::Init(trio) => trio.kill(machine),
            Machines::Secret(deployment) => deployment.kill(machine - 1),
        }
    }

    pub(super) fn stop(&mut self, machine: u64) {
        assert!(self.running.remove(&machine), "machine {machine} has no process");
        self.trio().stop(machine);
    }

    pub(super) fn pause(&mut self, machine: u64) {
        self.running.remove(&machine);
        self.paused.insert(machine);
        self.trio().process(machine).signal(Signal::Stop).unwrap();
    }

    pub(super) fn lose(&mut self, machine: u64) {
        self.kill(machine);
        fs::remove_dir_all(self.path(&self.data(machine))).unwrap();
        self.lost.insert(machine);
    }

    /// Moves a directory away until [`mount`](Self::mount).
    pub(super) fn unmount(&self, name: &str) {
        fs::rename(self.path(name), self.path(&format!("{name}.unmounted"))).unwrap();
    }

    pub(super) fn mount(&self, name: &str) {
        fs::rename(self.path(name), self.path(&format!("{name}.discarded"))).unwrap();
        fs::rename(self.path(&format!("{name}.unmounted")), self.path(name)).unwrap();
    }
}

/// Too long to be stored in the log.
pub(super) static BLOCK: &[u8] = &[7; 20_000];
