//! The negative control for the check of failed reads from the bucket.

use blockraft_node_core::tiering::TieringError;

use crate::bucket::client::check_failure;
use crate::catch_up::fair;
use crate::environment::Environment;
use crate::invariant::Invariant;
use crate::trace::Lines;

#[test]
fn calling_an_intact_pack_damaged_is_a_violation() {
    let mut env = Environment::new(1, fair(), Lines::Dropped);
    check_failure(&mut env, 0, "the bucket is unavailable");
    assert_eq!(env.broken(), None);
    check_failure(&mut env, 0, &TieringError::Damaged { key: "pack".to_owned() }.to_string());
    assert_eq!(env.broken().map(|violation| violation.invariant), Some(Invariant::IntactPacksAreRead));
}
