//! The seeds of the `RaftNode` simulations, from `BLOCKRAFT_SEEDS`, which `cargo xtask sim --raft` sets.

use core::ops::Range;
use std::env;

/// The range in `BLOCKRAFT_SEEDS`, such as `100..200`, or `default` if the variable is unset.
#[must_use]
pub fn seeds(default: Range<u64>) -> Range<u64> {
    let Some(value) = env::var_os("BLOCKRAFT_SEEDS") else { return default };
    value.to_str().and_then(parse).expect("BLOCKRAFT_SEEDS must be a range of at least one seed, such as 0..2000")
}

/// The line that tells how to repeat the run of `seed`.
#[must_use]
pub fn replay_hint(seed: u64) -> String {
    format!("replay with: cargo xtask sim --raft --seed {seed}")
}

fn parse(text: &str) -> Option<Range<u64>> {
    let (first, end) = text.split_once("..")?;
    Some(first.parse().ok()?..end.parse().ok()?).filter(|seeds| !seeds.is_empty())
}

#[cfg(test)]
mod tests {
    use super::parse;

    #[test]
    fn only_a_range_with_seeds_is_accepted() {
        assert_eq!(parse("100..200"), Some(100..200));
        for text in ["", "7", "7..7", "8..7", "7..", "random"] {
            assert_eq!(parse(text), None, "{text}");
        }
    }
}
