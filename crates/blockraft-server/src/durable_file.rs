//! Durably replaces and removes small files, including TOML files.

use std::path::Path;

use anyhow::Context;
pub(crate) use blockraft_platform::durable_file::{remove, rename, replace};
use serde::Serialize;

/// As [`replace`], with `value` as TOML.
pub(crate) fn replace_toml(path: &Path, value: &impl Serialize) -> Result<(), anyhow::Error> {
    replace(path, toml::to_string(value)?.as_bytes()).with_context(|| format!("writing {}", path.display()))
}
