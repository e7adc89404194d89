//! The group `counter`, which has counted to 300, partly in a snapshot and partly in the log.
#![allow(dead_code, clippy::print_stdout, reason = "only the types of the included program are used")]

include!("../../programs/many-groups/main.rs");

use futures::future::join_all;

use crate::stored::groups::hosts::{Hosts, builder};

#[tokio::test]
async fn the_counter_group_of_fb72db49_keeps_its_count() {
    let hosts = Hosts::unpack();
    let start = |id| hosts.start_member(id, "counter", |id, directory| builder(id, Counter::default(), directory));
    let mut nodes = join_all([1, 2].map(start)).await;
    for node in &nodes {
        assert_eq!(node.read(|counter| counter.0).await.unwrap(), 300);
    }
    assert_eq!(nodes[0].append_entry(1).await.unwrap(), 301);

    nodes.push(start(3).await);
    assert_eq!(nodes[2].read(|counter| counter.0).await.unwrap(), 301);
    assert_eq!(nodes[2].append_entry(1).await.unwrap(), 302);
    join_all(nodes.iter().map(RaftNode::shutdown)).await;
}
