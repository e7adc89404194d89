use core::time::Duration;
use std::collections::BTreeMap;

use blockraft_client::Histogram;
use blockraft_types::NodeId;

use super::{Bottleneck, NodeTimes, bottleneck};

/// Nodes whose stages always take the given milliseconds.
fn nodes<const N: usize>(nodes: [&[(&str, u64)]; N]) -> BTreeMap<NodeId, NodeTimes> {
    let times = |&(stage, ms): &(&str, u64)| {
        let mut counts = vec![0; Histogram::STEPS];
        counts[Histogram::step_of(Duration::from_millis(ms))] = 10;
        (stage.to_owned(), Histogram { counts })
    };
    (1..).map(NodeId).zip(nodes.map(|stages| stages.iter().map(times).collect())).collect()
}

#[test]
fn the_longest_stage_and_the_write_that_it_waits_for_are_named() {
    let put = Duration::from_millis(110);
    let copies: &[_] = &[("put", 100), ("copies", 80), ("entry", 10), ("block_write", 8)];
    let entry: &[_] = &[("put", 100), ("copies", 10), ("entry", 80), ("log_write", 4)];
    let fast: &[_] = &[("block_write", 9), ("log_write", 9)];
    let slow: &[_] = &[("block_write", 60), ("log_write", 60)];
    let cases = [
        (nodes([&[("put", 10), ("entry", 9)], fast, fast]), Bottleneck::Client),
        (nodes([&[("put", 100), ("room", 70), ("copies", 20), ("entry", 10)], fast, fast]), Bottleneck::Capacity),
        (nodes([&[("hash", 90), ("put", 10), ("entry", 9)], fast, fast]), Bottleneck::Hash),
        (nodes([copies, fast, fast]), Bottleneck::Copies),
        (nodes([copies, slow, slow]), Bottleneck::BlockDisk(NodeId(2))),
        (nodes([entry, fast, fast]), Bottleneck::Entry),
        (nodes([entry, slow, slow]), Bottleneck::LogDisk(NodeId(2))),
    ];
    for (nodes, expected) in cases {
        assert_eq!(bottleneck(put, Some(NodeId(1)), &nodes), Some(expected), "{nodes:?}");
    }
    assert_eq!(bottleneck(put, None, &BTreeMap::new()), None);
}

#[test]
fn a_slow_disk_counts_if_it_is_the_leaders_or_a_majority_needs_it() {
    let entry: &[_] = &[("put", 100), ("entry", 80), ("log_write", 4)];
    let nodes = nodes([entry, &[("log_write", 9)], &[("log_write", 60)]]);
    let named = |leader| bottleneck(Duration::from_millis(110), Some(NodeId(leader)), &nodes);
    assert_eq!(named(1), Some(Bottleneck::Entry));
    assert_eq!(named(3), Some(Bottleneck::LogDisk(NodeId(3))));
}

/// A client's first puts go to a follower, and all later puts to the leader.
#[test]
fn a_node_with_hardly_any_of_the_puts_does_not_decide() {
    let mut nodes = nodes([&[("put", 100), ("entry", 80)], &[("put", 300), ("copies", 290)]]);
    let named = |nodes: &_| bottleneck(Duration::from_millis(110), Some(NodeId(1)), nodes);
    assert_eq!(named(&nodes), Some(Bottleneck::Copies));
    for times in nodes.get_mut(&NodeId(1)).unwrap().values_mut() {
        times.counts.iter_mut().for_each(|count| *count *= 100);
    }
    assert_eq!(named(&nodes), Some(Bottleneck::Entry));
}
