//! Merges rustdoc's JSON files of several crates into one, with a module per crate and only what users can reach.
//!
//! cargo-semver-checks reads one crate at a time, and can't follow a re-export into another. In the merged crate, it
//! checks such items like all others, wherever they are defined. One run also costs far less than a run per crate.

use std::collections::{HashMap, VecDeque};

use anyhow::{Context, Result};
use serde_json::{Map, Value, json};

use crate::api::exports::is_hidden;

/// The merged crate. Ids are assigned in the order of first use, so equal inputs give equal results.
pub(crate) fn merge(crates: &[Value]) -> Result<Value> {
    let first = crates.first().context("no crate is published")?;
    let mut merger = Merger::new(crates);
    let modules: Vec<u64> = crates.iter().enumerate().map(|(owner, json)| merger.id(owner, &json["root"])).collect();
    let mut index = Map::new();
    while let Some((id, owner, item)) = merger.unvisited.pop_front() {
        index.insert(id.to_string(), merger.copy(owner, item));
    }
    let root = json!({
        "id": 0, "crate_id": 0, "name": ROOT, "visibility": "public", "links": {}, "attrs": [],
        "inner": {"module": {"is_crate": true, "is_stripped": false, "items": modules}},
    });
    index.insert("0".to_owned(), root);
    Ok(json!({
        "root": 0, "includes_private": true, "index": index, "paths": merger.paths, "external_crates": {},
        "crate_version": first["crate_version"], "target": first["target"], "format_version": first["format_version"],
    }))
}

struct Merger<'a> {
    crates: &'a [Value],
    /// The crate and the id of each item that one of the crates defines, by its kind and path.
    definitions: HashMap<String, (usize, &'a str)>,
    ids: HashMap<Origin, u64>,
    /// The new id, the crate and the original of each item that is still to be copied.
    unvisited: VecDeque<(u64, usize, &'a Value)>,
    paths: Map<String, Value>,
}

#[derive(PartialEq, Eq, Hash)]
enum Origin {
    Ours { owner: usize, id: String },
    ThirdParty { kind_and_path: String },
}

impl<'a> Merger<'a> {
    fn new(crates: &'a [Value]) -> Self {
        let mut definitions = HashMap::new();
        for (owner, json) in crates.iter().enumerate() {
            let own = json["paths"].as_object().into_iter().flatten().filter(|(_, summary)| summary["crate_id"] == 0);
            definitions.extend(own.map(|(id, summary)| (kind_and_path(summary), (owner, id.as_str()))));
        }
        Self { crates, definitions, ids: HashMap::new(), unvisited: VecDeque::new(), paths: Map::new() }
    }

    /// The new id of the item that the crate `user` knows as `id`. Its first use schedules the item's copy.
    fn id(&mut self, user: usize, id: &Value) -> u64 {
        let (crates, id) = (self.crates, id.to_string());
        let summary = crates[user]["paths"].get(&id);
        let origin = match summary.filter(|summary| summary["crate_id"] != 0).map(kind_and_path) {
            None => Origin::Ours { owner: user, id },
            Some(kind_and_path) => match self.definitions.get(&kind_and_path) {
                Some(&(owner, id)) => Origin::Ours { owner, id: id.to_owned() },
                None => Origin::ThirdParty { kind_and_path },
            },
        };
        if let Some(known) = self.ids.get(&origin) {
            return *known;
        }
        let new = self.ids.len() as u64 + 1;
        if let Some(summary) = summary {
            let crate_id = u8::from(matches!(origin, Origin::ThirdParty { .. }));
            let summary = json!({"crate_id": crate_id, "path": summary["path"], "kind": summary["kind"]});
            self.paths.insert(new.to_string(), summary);
        }
        if let Origin::Ours { owner, id } = &origin {
            // A private field prevents construction, a private trait can seal another, and a glob can export the
            // contents of a private module.
            let matters = |item: &&Value| {
                is_api(item) || ["struct_field", "trait", "module"].iter().any(|kind| item["inner"].get(kind).is_some())
            };
            self.unvisited.extend(crates[*owner]["index"].get(id).filter(matters).map(|item| (new, *owner, item)));
        }
        self.ids.insert(origin, new);
        new
    }

    fn copy(&mut self, owner: usize, item: &Value) -> Value {
        let mut inner = item["inner"].clone();
        self.renumber(owner, &mut inner);
        if let Some(module) = inner.get_mut("module") {
            module["is_crate"] = false.into();
        }
        // The spans of generated code can name files outside the checkout.
        let is_in_checkout = item["span"]["filename"].as_str().is_some_and(|file| !file.starts_with('/'));
        let visibility = if item["visibility"].is_string() { item["visibility"].clone() } else { "crate".into() };
        json!({
            "id": self.id(owner, &item["id"]), "crate_id": 0, "name": item["name"], "visibility": visibility,
            "span": is_in_checkout.then_some(&item["span"]), "links": {}, "attrs": item["attrs"],
            "deprecation": item["deprecation"], "inner": inner,
        })
    }

    /// Below an item's `inner`, every number is an id.
    fn renumber(&mut self, owner: usize, value: &mut Value) {
        match value {
            Value::Number(_) => *value = self.id(owner, value).into(),
            Value::Array(values) => values.iter_mut().for_each(|value| self.renumber(owner, value)),
            Value::Object(fields) => {
                let index = &self.crates[owner]["index"];
                for (name, value) in fields {
                    if let ("items" | "impls" | "implementations", Value::Array(ids)) = (name.as_str(), &mut *value) {
                        ids.retain(|id| {
                            index.get(id.to_string()).is_some_and(|item| is_api(item) && !is_hidden_path(item))
                        });
                    }
                    self.renumber(owner, value);
                }
            }
            Value::Null | Value::Bool(_) | Value::String(_) => {}
        }
    }
}

/// Leaves out private items, and the copies of blanket implementations that rustdoc adds to every type.
fn is_api(item: &Value) -> bool {
    (item["visibility"] == "public" || item["visibility"] == "default")
        && item["inner"]["impl"]["blanket_impl"].is_null()
}

/// The tool takes a trait for sealed if it uses a type that has a hidden path, even beside a public one.
fn is_hidden_path(item: &Value) -> bool {
    ["use", "module"].iter().any(|kind| item["inner"].get(kind).is_some())
        && is_hidden(item)
        && item["deprecation"].is_null()
}

fn kind_and_path(summary: &Value) -> String {
    format!("{} {}", summary["kind"], summary["path"])
}

/// The first segment of every path in a report.
const ROOT: &str = "crates";
