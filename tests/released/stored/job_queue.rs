//! The data directories and backups that the example `job-queue` of releases 0.4.0 to 0.7.0 left when it was killed.
//!
//! Job N has the payload `job N` and the request id `kN`, for N from 1 to 100. The databases hold about half of the
//! jobs, and the logs hold the rest. Those are redb logs up to 0.6.0, which the example migrates to `FileLog`s.

use std::fs;
use std::path::Path;
use std::time::Duration;

use blockraft_log_file::FileLog;
use blockraft_log_redb::RedbLog;
use blockraft_raft::{Builder, Deduplicated, Network, NodeId, RaftConfig, Request, RequestError};
use futures::future::{join_all, try_join_all};
use job_queue::command::{Command, Job, Reply};
use job_queue::queue::{Node, Queue};

use crate::stored::archive::unpacked;

#[tokio::test]
async fn the_job_queue_of_6716dd11_keeps_its_jobs_and_request_ids() {
    assert_members_keep_their_jobs(&RELEASE_0_4).await;
}

#[tokio::test]
async fn the_job_queue_of_2b6153d4_keeps_its_jobs_and_request_ids() {
    assert_members_keep_their_jobs(&RELEASE_0_5).await;
}

#[tokio::test]
async fn the_job_queue_of_eb1c6fc1_keeps_its_jobs_and_request_ids() {
    assert_members_keep_their_jobs(&RELEASE_0_6).await;
}

#[tokio::test]
async fn the_job_queue_of_fb72db49_keeps_its_jobs_and_request_ids() {
    assert_members_keep_their_jobs(&RELEASE_0_7).await;
}

#[tokio::test]
async fn the_job_queue_backup_of_6716dd11_restores_its_jobs_and_request_ids() {
    assert_backup_restores_the_jobs(&RELEASE_0_4).await;
}

#[tokio::test]
async fn the_job_queue_backup_of_2b6153d4_restores_its_jobs_and_request_ids() {
    assert_backup_restores_the_jobs(&RELEASE_0_5).await;
}

#[tokio::test]
async fn the_job_queue_backup_of_eb1c6fc1_restores_its_jobs_and_request_ids() {
    assert_backup_restores_the_jobs(&RELEASE_0_6).await;
}

#[tokio::test]
async fn the_job_queue_backup_of_fb72db49_restores_its_jobs_and_request_ids() {
    assert_backup_restores_the_jobs(&RELEASE_0_7).await;
}

pub(super) struct Sample {
    pub(super) commit: &'static str,
    pub(super) backup: &'static str,
    /// The stored addresses. The network is in memory, so no port is opened.
    pub(super) members: &'static str,
}

async fn assert_members_keep_their_jobs(sample: &Sample) {
    let archive = unpacked(sample.commit);
    let mut jobs = JOBS;
    for _upgrade_then_restart in 0..2 {
        let network = Network::new();
        let start = |id| {
            let data = archive.path().join(format!("job-queue/data-{id}"));
            builder(id, &data, &network).members(sample.members).start()
        };
        let mut nodes = try_join_all([1, 2].map(start)).await.unwrap();
        assert_jobs_and_submit_one(&nodes[0], jobs).await;
        assert_jobs_and_submit_one(&nodes[1], jobs + 1).await;
        nodes.push(start(3).await.unwrap());
        assert_jobs_and_submit_one(&nodes[2], jobs + 2).await;
        jobs += 3;
        let comparison = nodes[0].compare_replicas().await.unwrap();
        assert!(comparison.all_equal() && comparison.members.len() == 3, "{comparison:?}");
        join_all(nodes.iter().map(Node::shutdown)).await;
    }
}

async fn assert_backup_restores_the_jobs(sample: &Sample) {
    let archive = unpacked(sample.commit);
    let data = archive.path().join("restored");
    fs::create_dir(&data).unwrap();
    let builder = builder(1, &data, &Network::new()).members("1=restored:1");
    let node = builder.bootstrap_from(archive.path().join(sample.backup)).start().await.unwrap();
    assert_jobs_and_submit_one(&node, JOBS).await;
    node.shutdown().await;
}

/// Opens a data directory as the example does, but on a network in memory.
fn builder(id: u64, data: &Path, network: &Network) -> Builder<Deduplicated<Queue>> {
    let queue = Queue::new(redb::Database::create(data.join("jobs.redb")).unwrap()).unwrap();
    let mut config = RaftConfig::default();
    config.request_timeout = Duration::from_secs(60);
    Node::builder(NodeId(id), Deduplicated::new(queue))
        .config(config)
        .on_disk(data.join("raft"), FileLog::migrating_from(RedbLog::opener()))
        .transport(network.clone())
}

/// Expects exactly the jobs 1 to `count`, and that retries of their requests add none. Then submits the next job.
async fn assert_jobs_and_submit_one(node: &Node, count: u64) {
    let stored = node.read_blocking(|queue| queue.read(|view| Ok((view.jobs()?.collect(), view.next_ready()?))));
    let (jobs, next_ready): (Result<Vec<_>, _>, _) = stored.await.unwrap().unwrap();
    let job = |id| Job { id, payload: format!("job {id}"), attempt: 0, leased_until_ms: None };
    assert_eq!(jobs.unwrap(), Vec::from_iter((1..=count).map(job)));
    assert_eq!(next_ready, Some(1));

    let submit =
        |key: u64, id| node.append_entry(Request::new(format!("k{key}"), Command::Submit { payload: job(id).payload }));
    let retries = try_join_all((1..=count).map(|id| submit(id, id))).await.unwrap();
    assert_eq!(retries, Vec::from_iter((1..=count).map(|id| Ok(Reply::Submitted(id)))));
    let next = count + 1;
    assert_eq!(submit(1, next).await.unwrap(), Err(RequestError::Conflict));
    assert_eq!(submit(next, next).await.unwrap(), Ok(Reply::Submitted(next)));
}

const RELEASE_0_4: Sample = Sample {
    commit: "6716dd11",
    backup: "job-queue/data-1/backups/1798857715057.backup",
    members: "1=127.0.0.1:19061,2=127.0.0.1:19062,3=127.0.0.1:19063",
};

const RELEASE_0_5: Sample = Sample {
    commit: "2b6153d4",
    backup: "job-queue/data-1/backups/1798952254719.backup",
    members: "1=127.0.0.1:20061,2=127.0.0.1:20062,3=127.0.0.1:20063",
};

pub(super) const RELEASE_0_6: Sample = Sample {
    commit: "eb1c6fc1",
    backup: "job-queue/data-1/backups/1799084197007.backup",
    members: "1=127.0.0.1:20061,2=127.0.0.1:20062,3=127.0.0.1:20063",
};

pub(super) const RELEASE_0_7: Sample = Sample {
    commit: "fb72db49",
    backup: "job-queue/data-1/backups/1799416898930.backup",
    members: "1=127.0.0.1:20061,2=127.0.0.1:20062,3=127.0.0.1:20063",
};

const JOBS: u64 = 100;
