//! Pins as facts, whichever feature has set them.

use std::fmt::Display;

use anyhow::{Context, Result};

use crate::cluster::model::endpoint::{Endpoint, text};
use crate::cluster::model::history::Facts;

pub(crate) fn fact(root: &impl Display, kind: &str, name: &str) -> (String, String) {
    (format!("pin {root} {kind} {name}"), COMPLETE.to_owned())
}

/// Root, kind and name; `None` for the key of another fact.
pub(crate) fn parts(key: &str) -> Option<[&str; 3]> {
    key.strip_prefix("pin ")?.splitn(3, ' ').collect::<Vec<_>>().try_into().ok()
}

/// An incomplete pin promises nothing, and is no fact.
pub(crate) fn observe(at: &Endpoint) -> Result<Facts> {
    let complete = list(at)?.into_iter().filter(|(_, is_complete)| *is_complete);
    Ok(complete.map(|(key, _)| (key, COMPLETE.to_owned())).collect())
}

/// The key of each pin, and whether the pin is complete.
pub(crate) fn list(at: &Endpoint) -> Result<Vec<(String, bool)>> {
    let pins = at.cli("pin ls")?.into_iter();
    Ok(pins
        .map(|pin| (fact(&text(&pin["cid"]), text(&pin["type"]), text(&pin["name"])).0, pin["complete"] == true))
        .collect())
}

pub(crate) fn add(at: &Endpoint, key: &str) -> Result<()> {
    at.cli(&format!("pin add {}", arguments(key)?)).map(drop)
}

pub(crate) fn remove(at: &Endpoint, key: &str) -> Result<()> {
    at.cli(&format!("pin rm {}", arguments(key)?)).map(drop)
}

fn arguments(key: &str) -> Result<String> {
    let [root, kind, name] = parts(key).context("no key of a pin")?;
    let direct = if kind == "direct" { " --direct" } else { "" };
    Ok(format!("{root}{direct}{}{name}", if name.is_empty() { "" } else { " --name " }))
}

const COMPLETE: &str = "complete";
