//! Tokens that a node refuses.

use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use blockraft_types::NodeId;

use super::{RenewalError, RenewalToken};
use crate::certificates::CaDirectory;
use crate::init::{self, InitOptions};

fn form(dir: &Path) -> (PathBuf, CaDirectory) {
    let addresses = (1..=3).map(|port| SocketAddr::from(([127, 0, 0, 1], port))).collect();
    init::run(InitOptions { dir: dir.to_owned(), addresses }).unwrap();
    (dir.join("node-1"), CaDirectory::open(dir).unwrap())
}

#[test]
fn a_foreign_damaged_or_old_token_changes_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let (data, mut ours) = form(&dir.path().join("one"));
    let (_, theirs) = form(&dir.path().join("two"));
    let issue = |authority: &CaDirectory, node, incarnation| {
        RenewalToken::issue(authority, NodeId(node), incarnation, Duration::from_secs(3_600)).unwrap().0
    };
    let own = ours.bootstrap_record.members[0].incarnation;
    let other = ours.bootstrap_record.members[1].incarnation;
    let good = issue(&ours, 1, own);
    let foreign = issue(&theirs, 1, own);
    let key = || fs::read(data.join("node.key")).unwrap();
    let before = key();
    for unfit in [
        issue(&ours, 2, own),
        issue(&ours, 1, other),
        RenewalToken { key: foreign.key.clone(), ..good.clone() },
        RenewalToken { authority: foreign.authority.clone(), ..good.clone() },
        foreign,
    ] {
        assert!(matches!(unfit.renew(&data), Err(RenewalError::Unfit(_))));
    }
    let expired = RenewalToken { expires: 1, ..good.clone() };
    assert!(matches!(expired.renew(&data), Err(RenewalError::Expired { .. })));
    assert_eq!(key(), before);
    good.renew(&data).unwrap();
    assert_ne!(key(), before);

    ours.renew_authority().unwrap();
    ours.renew_client(&dir.path().join("one/client")).unwrap();
    ours.drop_predecessor().unwrap();
    ours.renew_node(&data).unwrap();
    assert!(matches!(good.renew(&data), Err(RenewalError::Outdated)));
}

#[test]
fn tokens_lead_only_forward_through_a_change_of_the_authority_right_after_init() {
    let dir = tempfile::tempdir().unwrap();
    let (data, mut authority) = form(&dir.path().join("one"));
    let incarnation = authority.bootstrap_record.members[0].incarnation;
    let issue = |authority: &CaDirectory| {
        RenewalToken::issue(authority, NodeId(1), incarnation, Duration::from_secs(3_600)).unwrap().0
    };
    let of_predecessor = issue(&authority);
    authority.renew_authority().unwrap();
    let of_both = issue(&authority);
    of_both.renew(&data).unwrap();
    assert!(matches!(of_predecessor.renew(&data), Err(RenewalError::Outdated)));

    authority.renew_client(&dir.path().join("one/client")).unwrap();
    authority.drop_predecessor().unwrap();
    issue(&authority).renew(&data).unwrap();
    assert!(matches!(of_both.renew(&data), Err(RenewalError::Outdated)));
}
