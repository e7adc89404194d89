use std::fs;
use std::sync::Arc;

use anyhow::{Context, anyhow};
use blockraft_driver::high_water::HighWaterMark;
use blockraft_driver::rollback_check::RolledBack;
use blockraft_node::{StartError, StopReason};
use blockraft_types::{LogIndex, NodeId, Term};
use tempfile::tempdir;

use super::{is_in, keep, read};
use crate::durable_file;

const FOUND: RolledBack = RolledBack { node: NodeId(2), by: NodeId(1), remembered: mark(9), own: mark(5) };

const fn mark(index: u64) -> HighWaterMark {
    HighWaterMark { term: Term(3), voted_for: None, index: LogIndex(index) }
}

#[test]
fn the_verdict_is_kept_however_the_node_heard_it() {
    let ends = [
        anyhow!(StartError::BehindItsPast(FOUND)).context("starting the node"),
        anyhow!(StopReason::MemberUnfit { source: Arc::new(FOUND) }).context("the node stopped unexpectedly"),
    ];
    for ended in ends {
        let dir = tempdir().unwrap();
        let path = dir.path().join("rolled-back");
        keep(&path, &ended);
        let kept = read(&path).unwrap().unwrap();
        assert!(kept.to_string().starts_with(&FOUND.to_string()), "{kept}");
        assert_eq!(kept.remembered_by, Some(NodeId(1)));
        assert!(is_in(&ended) && is_in(&kept.into()));
        durable_file::remove(&path).unwrap();
        durable_file::remove(&path).unwrap();
        assert!(read(&path).unwrap().is_none());
    }
}

#[test]
fn a_node_that_ended_for_another_reason_may_start_again() {
    let dir = tempdir().unwrap();
    let path = dir.path().join("rolled-back");
    let ended =
        Err::<(), _>(StopReason::Panicked { thread: "raft" }).context("the node stopped unexpectedly").unwrap_err();
    keep(&path, &ended);
    assert!(read(&path).unwrap().is_none() && !is_in(&ended));
}

#[test]
fn a_verdict_that_cannot_be_read_is_no_permission_to_start() {
    let dir = tempdir().unwrap();
    let path = dir.path().join("rolled-back");
    fs::create_dir(&path).unwrap();
    assert!(read(&path).is_err());
    fs::remove_dir(&path).unwrap();
    fs::write(&path, [0xff]).unwrap();
    let damaged = read(&path).unwrap().unwrap();
    assert!(damaged.remembered_by.is_none() && is_in(&damaged.into()));
}
