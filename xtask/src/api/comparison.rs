//! Pairs of rustdoc's JSON files to compare.
//!
//! cargo-semver-checks reads one crate at a time, and takes a re-export from another crate for a missing item. So an
//! item that has moved to another of our crates, and is re-exported by name at the old path, is compared with its new
//! definition. An item without such a re-export is still reported as missing.

use std::collections::BTreeMap;

use anyhow::{Context, Result};
use serde_json::Value;

/// Two crates, of which the new one must offer all that the old one did.
#[derive(Debug)]
pub(crate) struct Comparison {
    pub(crate) about: String,
    pub(crate) old: Value,
    pub(crate) new: Value,
}

/// The comparisons that cover the package `name`. `other` gives the JSON of another current package.
pub(crate) fn all(
    name: &str,
    mut old: Value,
    new: &Value,
    other: impl Fn(&str) -> Result<Value>,
) -> Result<Vec<Comparison>> {
    let mut comparisons = Vec::new();
    for (home, moves) in moves(&old, new) {
        let (mut before, mut after) = (old.clone(), other(&home)?);
        let mut definitions = Vec::new();
        for Move { module, id, to } in &moves {
            let mut paths = after["paths"].as_object().into_iter().flatten();
            let found = paths.find(|(_, known)| known["path"] == to["path"] && known["kind"] == to["kind"]);
            definitions.push(found.with_context(|| format!("{home} doesn't define {}", to["path"]))?.0.parse::<u64>()?);
            if let Some(items) = old["index"][module.to_string()]["inner"]["module"]["items"].as_array_mut() {
                items.retain(|item| item != id);
            }
        }
        // The other items stay reachable in a new module: a trait whose methods take an unreachable type counts as sealed.
        let mut rest = root(&mut after).clone();
        (rest["id"], rest["name"]) = (REST.into(), "rest_of_the_crate".into());
        rest["inner"]["module"]["is_crate"] = false.into();
        after["index"][REST.to_string()] = rest;
        definitions.push(REST);
        // Both roots get the same name and the moved items.
        root(&mut after)["name"] = root(&mut before)["name"].clone();
        root(&mut after)["inner"]["module"]["items"] = definitions.into();
        root(&mut before)["inner"]["module"]["items"] = moves.into_iter().map(|moved| moved.id).collect();
        comparisons.push(Comparison { about: format!("{name}, items now in {home}"), old: before, new: after });
    }
    comparisons.push(Comparison { about: name.to_owned(), old, new: new.clone() });
    Ok(comparisons)
}

/// An item of the old crate that the new crate re-exports.
struct Move {
    module: Value,
    id: Value,
    /// Path and kind of the new definition.
    to: Value,
}

/// The moved items, by their new package.
fn moves(old: &Value, new: &Value) -> BTreeMap<String, Vec<Move>> {
    let mut moves = BTreeMap::<String, Vec<Move>>::new();
    let mut modules = vec![(item(old, &old["root"]), item(new, &new["root"]))];
    while let Some((old_module, new_module)) = modules.pop() {
        for before in public_items(old, old_module).filter(|before| foreign(old, before).is_none()) {
            for after in public_items(new, new_module).filter(|after| name(after) == name(before)) {
                let Some(to) = foreign(new, after) else {
                    modules.push((before, after));
                    continue;
                };
                if let Some(home) = to["path"][0].as_str().filter(|home| home.starts_with("blockraft")) {
                    let moved = Move { module: old_module["id"].clone(), id: before["id"].clone(), to: to.clone() };
                    moves.entry(home.replace('_', "-")).or_default().push(moved);
                }
            }
        }
    }
    moves
}

/// Path and kind of the other crate's item that `item` re-exports by name.
fn foreign<'a>(json: &'a Value, item: &Value) -> Option<&'a Value> {
    let import = item["inner"].get("use").filter(|import| import["is_glob"] != true)?;
    json["paths"].get(import["id"].to_string()).filter(|path| path["crate_id"] != 0)
}

fn public_items<'a>(json: &'a Value, module: &'a Value) -> impl Iterator<Item = &'a Value> {
    let ids = module["inner"]["module"]["items"].as_array().into_iter().flatten();
    ids.map(|id| item(json, id)).filter(|item| item["visibility"] == "public")
}

fn name(item: &Value) -> &Value {
    &item["inner"].get("use").unwrap_or(item)["name"]
}

fn item<'a>(json: &'a Value, id: &Value) -> &'a Value {
    &json["index"][id.to_string()]
}

fn root(json: &mut Value) -> &mut Value {
    let id = json["root"].to_string();
    &mut json["index"][id]
}

/// An id that rustdoc doesn't reach.
const REST: u64 = u32::MAX as u64;

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::{REST, all};

    fn module(id: u64, name: &str, items: &[u64]) -> Value {
        json!({"id": id, "name": name, "visibility": "public", "inner": {"module": {"items": items}}})
    }

    #[test]
    fn a_reexported_module_is_compared_with_its_definition_and_a_lost_one_stays_missing() {
        let index = json!({"0": module(0, "a", &[1, 2]), "1": module(1, "moved", &[]), "2": module(2, "lost", &[])});
        let path = |of| json!({"crate_id": of, "path": ["blockraft_b", "moved"], "kind": "module"});
        let import = json!({"visibility": "public", "inner": {"use": {"name": "moved", "id": 9}}});
        let new = json!({"root": 0, "index": {"0": module(0, "a", &[1]), "1": import}, "paths": {"9": path(3)}});
        let home = json!({"root": 0, "index": {"0": module(0, "blockraft_b", &[5, 6])}, "paths": {"5": path(0)}});
        let pairs = all("a", json!({"root": 0, "index": index}), &new, |_| Ok(home.clone())).unwrap();
        assert_eq!(pairs[0].about, "a, items now in blockraft-b");
        assert_eq!(pairs[0].old["index"]["0"], module(0, "a", &[1]));
        assert_eq!(pairs[0].new["index"]["0"], module(0, "a", &[5, REST]));
        assert_eq!(pairs[0].new["index"][REST.to_string()]["inner"]["module"]["items"], json!([5, 6]));
        assert_eq!(pairs[1].old["index"]["0"], module(0, "a", &[2]));
    }
}
