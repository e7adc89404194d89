//! The negative control for the check of failed reads from the bucket.

use blockraft_node_core::tiering::ColdError;

use crate::bucket::client::check_failure;
use crate::catch_up::fair;
use crate::invariant::Invariant;
use crate::environment::Environment;
use crate::trace::Lines;

#[test]
fn calling_an_intact_pack_damaged_is_a_violation() {
    let mut stage = Environment::new(1, fair(), Lines::Dropped);
    check_failure(&mut stage, 0, "the bucket is unavailable");
    assert_eq!(stage.broken(), None);
    check_failure(&mut stage, 0, &ColdError::Damaged { key: "pack".to_owned() }.to_string());
    assert_eq!(stage.broken().map(|breach| breach.law), Some(Invariant::SoundPacksAreRead));
}
