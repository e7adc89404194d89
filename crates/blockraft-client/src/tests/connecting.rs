use std::time::Duration;

use tokio::time::Instant;

use crate::tests::scripted::{Cluster, Life, block, honest};
use crate::unavailable::Trouble;

const LIMIT: Duration = Duration::from_secs(30);

fn cluster(lives: [Life; 3]) -> Cluster {
    let nodes = Cluster::new(lives.map(|_| honest(1, &[])));
    (1..).zip(lives).for_each(|(node, life)| nodes.becomes(node, life));
    nodes
}

#[tokio::test(start_paused = true)]
async fn a_longer_limit_allows_for_slow_names_and_does_not_prolong_the_wait_for_a_dead_member() {
    let slow = Life::SlowName(Duration::from_secs(10));
    let nodes = cluster([slow, slow, Life::Stopped]);
    nodes.client().reach(Duration::from_secs(5)).await.unwrap_err();
    let client = nodes.client();
    client.reach(LIMIT).await.unwrap();
    client.put(block("hello")).await.unwrap();
    let begun = Instant::now();
    let responded: Vec<_> = client.status_all().await.iter().map(|(_, status)| status.is_ok()).collect();
    assert_eq!(responded, [true, true, false]);
    assert!(begun.elapsed() < Duration::from_secs(6), "{:?}", begun.elapsed());
}

#[tokio::test(start_paused = true)]
async fn dials_that_fail_slowly_end_the_wait_with_their_cause() {
    // Most of these dials fail while the client waits for another member.
    for millis in (4_000..5_000).step_by(100) {
        let (nodes, begun) = (cluster([Life::FailsAfter(Duration::from_millis(millis)); 3]), Instant::now());
        let error = nodes.client().reach(LIMIT).await.unwrap_err();
        assert!(error.members.iter().all(|member| matches!(member.trouble, Trouble::Connect(_))), "{error}");
        assert!(begun.elapsed() < Duration::from_secs(8), "{:?}", begun.elapsed());
    }
}
