//! The records of their program's types that the directories and backups of releases 0.6.0 and 0.7.0 contain.
//!
//! A member ignores a record that it can't read. So only the refusal of another program shows that it has read one.

use std::fs;
use std::io;
use std::path::Path;

use blockraft_log_file::FileLog;
use blockraft_log_redb::RedbLog;
use blockraft_raft::{
    App, Builder, Deduplicated, Error, ErrorKind, Network, NodeId, RaftNode, Snapshot, SnapshotReader,
};

use crate::stored::archive::unpacked;
use crate::stored::job_queue::{RELEASE_0_6, RELEASE_0_7, Sample};

#[tokio::test]
async fn the_job_queue_of_eb1c6fc1_and_its_backup_refuse_a_program_with_other_types() {
    assert_job_queue_refuses_other_types(&RELEASE_0_6).await;
}

#[tokio::test]
async fn the_job_queue_of_fb72db49_and_its_backup_refuse_a_program_with_other_types() {
    assert_job_queue_refuses_other_types(&RELEASE_0_7).await;
}

#[tokio::test]
async fn the_cid_blocks_of_eb1c6fc1_refuse_a_program_with_other_types() {
    let archive = unpacked("eb1c6fc1-cid-blocks");
    let directory = archive.path().join("raft-1");
    let start = || builder(&directory).members("1=a:1,2=b:1,3=c:1").start();
    assert_refuses(&start().await.unwrap_err(), "the command type");

    // The negative control: without the record, the start gets further, and fails for another reason.
    fs::remove_file(directory.join("types")).unwrap();
    let error = start().await.unwrap_err();
    assert!(!error.to_string().contains(MISMATCH), "{error}");
}

async fn assert_job_queue_refuses_other_types(sample: &Sample) {
    let archive = unpacked(sample.commit);
    let member = builder(&archive.path().join("job-queue/data-1/raft")).members(sample.members);
    assert_refuses(&member.start().await.unwrap_err(), "the command type");

    let restored = builder(&archive.path().join("restored")).members("1=restored:1");
    let restored = restored.bootstrap_from(archive.path().join(sample.backup));
    assert_refuses(&restored.start().await.unwrap_err(), "the reply type");
}

fn builder(directory: &Path) -> Builder<Deduplicated<Echo>> {
    let builder = RaftNode::builder(NodeId(1), Deduplicated::new(Echo));
    builder.on_disk(directory, FileLog::migrating_from(RedbLog::opener())).transport(Network::new())
}

fn assert_refuses(error: &Error, changed_type: &str) {
    assert_eq!(error.kind(), ErrorKind::Unsupported, "{error}");
    let message = error.to_string();
    assert!(message.contains(MISMATCH) && message.contains(changed_type), "{message}");
}

/// A program whose commands and replies are unlike those in the archives.
struct Echo;

impl App for Echo {
    type Command = u8;
    type Reply = u8;

    fn apply(&mut self, command: u8) -> u8 {
        command
    }

    fn snapshot(&self) -> Snapshot {
        Snapshot::of_bytes(|_| Ok(()))
    }

    fn restore(&mut self, _: SnapshotReader<'_>) -> io::Result<()> {
        Ok(())
    }

    /// The version of the job queue. A lower one is refused before the types are compared.
    fn app_version(&self) -> u32 {
        1
    }
}

const MISMATCH: &str = "this program doesn't match the data";
