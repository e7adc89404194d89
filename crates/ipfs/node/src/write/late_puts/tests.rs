//! Which puts are listed, and for how long.

use core::time::Duration;

use blockraft_blocks::{HashCode, Multihash};
use blockraft_node_core::payloads::ticket::PutId;
use tokio::time::timeout;

use super::LatePuts;

#[tokio::test(start_paused = true)]
async fn a_put_is_listed_from_the_end_of_the_usual_time_until_its_own_end() {
    let [name, other] = [1_u8, 2].map(|byte| Multihash::of(HashCode::Sha2_256, &[byte]));
    let puts = LatePuts::default();
    for (seconds, is_late) in [(9, false), (11, true)] {
        let mut put = Box::pin(puts.list_after(Duration::from_secs(10), PutId(1), name));
        assert!(timeout(Duration::from_secs(seconds), &mut put).await.is_err());
        assert_eq!(puts.has_any(&[other, name]), is_late);
        assert!(!puts.has_any(&[other]));
        drop(put);
        assert!(!puts.has_any(&[name]));
    }
}
