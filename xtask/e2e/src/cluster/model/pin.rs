//! Pins as facts, whichever feature has set them.

use std::fmt::Display;

use anyhow::{Context, Result};
use cid::Cid;
use serde_json::Value;

use crate::cluster::model::endpoint::{Endpoint, text};

pub(crate) fn fact(root: &impl Display, kind: &str, name: &str) -> (String, String) {
    (format!("pin {root} {kind} {name}"), COMPLETE.to_owned())
}

/// Root, kind and name; `None` for the key of another fact.
pub(crate) fn parts(key: &str) -> Option<[&str; 3]> {
    key.strip_prefix("pin ")?.splitn(3, ' ').collect::<Vec<_>>().try_into().ok()
}

/// The name in the key of an owner's pin.
pub(crate) fn owned(name: &str, owner: &str) -> String {
    format!("{name}{OF}{owner}")
}

pub(crate) fn owner(key: &str) -> Option<&str> {
    key.split_once(OF).map(|(_, owner)| owner)
}

/// The fact of a line of `pin ls`, and whether the pin is complete. Otherwise it promises nothing, and is no fact.
pub(crate) fn listed(line: &Value) -> ((String, String), bool) {
    let name = text(&line["name"]);
    let name = line["owner"].as_str().map_or_else(|| name.to_owned(), |owner| owned(name, owner));
    // Only the long list shows a root as a CIDv0.
    let root = text(&line["cid"]);
    let root = root.parse().and_then(Cid::into_v1).map_or_else(|_| root.to_owned(), |root| root.to_string());
    (fact(&root, text(&line["type"]), &name), line["complete"] == true)
}

/// Whether a line of `pin ls --long` is the pin that a case's reference gets by itself. That pin follows from the
/// reference, at a moment that no request controls, so it is no fact.
pub(crate) fn is_automatic(line: &Value) -> bool {
    text(&line["name"]).starts_with("blockraft/ref/case-")
}

pub(crate) fn add(at: &Endpoint, key: &str) -> Result<()> {
    at.cli(&format!("pin add {}", arguments(key)?)).map(drop)
}

pub(crate) fn remove(at: &Endpoint, key: &str) -> Result<()> {
    at.cli(&format!("pin rm {}", arguments(key)?)).map(drop)
}

/// Whether [`remove`] of `key` also removes the pin `other`. Without a name, it matches all names.
pub(crate) fn is_removed_with(key: &str, other: &str) -> bool {
    let has_no_name = parts(key).is_some_and(|[_, _, name]| name.is_empty());
    key == other || (has_no_name && other.starts_with(key) && owner(other).is_none())
}

fn arguments(key: &str) -> Result<String> {
    let [root, kind, name] = parts(key).context("no key of a pin")?;
    let direct = if kind == "direct" { " --direct" } else { "" };
    let (name, owner) = name.split_once(OF).unwrap_or((name, ""));
    let option = |flag: &str, value: &str| if value.is_empty() { String::new() } else { format!(" --{flag} {value}") };
    Ok(format!("{root}{direct}{}{}", option("name", name), option("owner", owner)))
}

/// How the unpin of a reference's version is refused.
pub(crate) const KEPT: &[&str] = &["a reference keeps this version"];

const OF: &str = " of ";
const COMPLETE: &str = "complete";
