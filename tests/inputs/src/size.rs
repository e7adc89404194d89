//! The size of a test, from `FULL_SIZE_TESTS`.

use std::env;

/// `full` if `FULL_SIZE_TESTS` is set, and otherwise `small`.
pub fn sized<T>(small: T, full: T) -> T {
    if factor().is_some() { full } else { small }
}

/// A number of seeds or rounds: `full` times `FULL_SIZE_TESTS` if that is set, and otherwise `small`.
pub fn rounds<T: TryFrom<u32>>(small: u32, full: u32) -> T {
    let count = factor().map_or(small, |factor| full.saturating_mul(factor));
    T::try_from(count).ok().expect("counts have a type of at least 32 bits")
}

pub(crate) fn factor() -> Option<u32> {
    let value = env::var_os("FULL_SIZE_TESTS")?;
    let factor = value.to_str().and_then(|text| text.parse().ok()).filter(|factor| *factor > 0);
    Some(factor.expect("FULL_SIZE_TESTS must be a number from 1; unset it for the small size"))
}
