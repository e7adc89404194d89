//! Runs the queue and its database under simulated crashes, partitions and membership changes.

use std::sync::Arc;

use blockraft_raft::{Deduplicated, Request};
use blockraft_testkit::Simulation;
use job_queue::command::{Command, Job};
use job_queue::queue::Queue;
use rand::RngExt;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use redb::backends::InMemoryBackend;
use redb::{BackendError, StorageBackend};

#[test]
fn replicas_agree_under_faults() {
    let simulation = Simulation::with_database(Disk::default, open, random_request, fingerprint);
    let report = simulation.seeds(0..6).check().unwrap();
    println!("{report:?}");
    assert!(report.reopened_databases > 0 && report.installed_snapshots > 0);
}

fn open(disk: &Disk) -> Deduplicated<Queue> {
    let database = redb::Builder::new().create_with_backend(disk.clone()).unwrap();
    Deduplicated::new(Queue::new(database).unwrap())
}

fn random_request(rng: &mut StdRng, queue: &Deduplicated<Queue>) -> Request<Command> {
    // Take the id and the attempt from the state, because random ones would hardly ever be valid.
    let (id, attempt) = jobs(queue).choose(rng).map_or((0, 0), |job| (job.id, job.attempt));
    let command = match rng.random_range(0..10) {
        0..3 => Command::Submit { payload: format!("job {}", rng.random_range(0..10)) },
        3..6 => Command::Lease { until_ms: rng.random_range(0..100) },
        6..8 => Command::Complete { id, attempt },
        8 => Command::Expire { now_ms: rng.random_range(0..100) },
        _ => Command::Cancel { id },
    };
    // Equal commands get equal request ids, so some of them look like retries.
    if rng.random_bool(0.3) { Request::new(format!("{command:?}"), command) } else { command.into() }
}

/// What must be equal on all replicas.
fn fingerprint(queue: &Deduplicated<Queue>) -> (Vec<Job>, u64, Option<u64>, Option<u64>) {
    queue.read(|view| Ok((jobs(queue), view.last_id()?, view.next_ready()?, view.next_expiry_ms()?))).unwrap()
}

fn jobs(queue: &Queue) -> Vec<Job> {
    queue.read(|view| view.jobs()?.collect()).unwrap()
}

/// A file in memory that outlives its database, so that the simulation can reopen it.
#[derive(Clone, Debug, Default)]
struct Disk(Arc<InMemoryBackend>);

impl StorageBackend for Disk {
    fn len(&self) -> Result<u64, BackendError> {
        self.0.len()
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        self.0.read(offset, out)
    }

    fn set_len(&self, len: u64) -> Result<(), BackendError> {
        self.0.set_len(len)
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        self.0.sync_data()
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        self.0.write(offset, data)
    }
}
