//! The settings for a bucket.

use core::ops::RangeInclusive;
use core::time::Duration;

use blockraft_node::ColdPolicy;
use toml::{Table, Value};

use crate::settings::size::parse_size;

/// The policy that the settings of `table` describe.
pub(super) fn policy(table: &Table) -> Result<ColdPolicy, String> {
    let number = |key: &str, range: RangeInclusive<u64>, expected: &str| {
        let check = |value: &Value| {
            let number = value.as_integer().and_then(|number| u64::try_from(number).ok());
            number
                .filter(|number| range.contains(number))
                .ok_or_else(|| format!("{key} must be {expected}, not {value}"))
        };
        table.get(key).map(check).transpose()
    };
    let seconds = |key: &str, least: u64| {
        let expected = format!("a number of seconds from {least} to {SECONDS_MAX}");
        number(key, least..=SECONDS_MAX, &expected).map(|seconds| seconds.map(Duration::from_secs))
    };
    let mut policy = ColdPolicy::default();
    policy.local_bytes = table.get(LOCAL_BYTES).map(local_bytes).transpose()?;
    policy.pack_delay = seconds(PACK_DELAY, 0)?.unwrap_or(policy.pack_delay);
    policy.checkpoint_interval = seconds(CHECKPOINT_INTERVAL, 1)?.unwrap_or(policy.checkpoint_interval);
    policy.checkpoints_kept =
        number(CHECKPOINTS, 1..=100, "1 to 100")?.map_or(policy.checkpoints_kept, |count| count as usize);
    policy.removal_delay = seconds(REMOVAL_DELAY, 0)?.unwrap_or(policy.removal_delay);
    policy.scrub_interval = seconds(SCRUB_PERIOD, 0)?.or(policy.scrub_interval).filter(|period| !period.is_zero());
    policy.scrub_bytes_per_second =
        number(SCRUB_RATE, 1..=u64::MAX, "a number of bytes, at least 1")?.unwrap_or(policy.scrub_bytes_per_second);
    Ok(policy)
}

fn local_bytes(value: &Value) -> Result<u64, String> {
    let bytes = match value {
        Value::String(text) => parse_size(text).ok(),
        value => value.as_integer().and_then(|bytes| u64::try_from(bytes).ok()),
    };
    bytes.filter(|bytes| LOCAL_BYTES_MIN <= *bytes).ok_or_else(|| {
        format!("{LOCAL_BYTES} must be a whole size of at least 256 MiB, such as \"500GiB\", not {value}")
    })
}

const LOCAL_BYTES: &str = "local_bytes";
const PACK_DELAY: &str = "bucket_pack_delay_seconds";
const CHECKPOINT_INTERVAL: &str = "bucket_checkpoint_interval_seconds";
const CHECKPOINTS: &str = "bucket_checkpoints";
const REMOVAL_DELAY: &str = "bucket_removal_delay_seconds";
const SCRUB_PERIOD: &str = "bucket_scrub_period_seconds";
const SCRUB_RATE: &str = "bucket_scrub_bytes_per_second";

pub(crate) const BUCKET: [&str; 7] =
    [LOCAL_BYTES, PACK_DELAY, CHECKPOINT_INTERVAL, CHECKPOINTS, REMOVAL_DELAY, SCRUB_PERIOD, SCRUB_RATE];

/// Room for eight packs of 32 MiB: a pack takes an eighth of the room at most.
const LOCAL_BYTES_MIN: u64 = 256 << 20;

/// Over 30 years. Sums of times can't overflow.
const SECONDS_MAX: u64 = 1_000_000_000;

#[cfg(test)]
mod tests;
