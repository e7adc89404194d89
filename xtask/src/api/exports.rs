//! Lists what a merged crate exports, and checks the two rules that cargo-semver-checks doesn't know.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

/// Each path that users can import, except for hidden ones, with its item. A third party's item is `Null`.
#[derive(Debug)]
pub(crate) struct Exports<'a> {
    json: &'a Value,
    items: BTreeMap<String, &'a Value>,
}

impl<'a> Exports<'a> {
    pub(crate) fn of(json: &'a Value) -> Self {
        let mut exports = Self { json, items: BTreeMap::new() };
        exports.add_contents(exports.item(&json["root"]), "", &[]);
        exports
    }

    /// The paths under which `release` re-exported a third party's item, and which are gone.
    pub(crate) fn lost_reexports(&self, release: &Self) -> Vec<String> {
        let lost = release.items.iter().filter(|(path, item)| item.is_null() && !self.items.contains_key(*path));
        lost.map(|(path, _)| path.clone()).collect()
    }

    /// The types that `release` lacks, that could never get another variant or field, and that don't say why.
    pub(crate) fn new_exhaustive_types(&self, release: &Self) -> Vec<String> {
        let released = self.items.iter().filter(|(path, _)| release.items.contains_key(*path));
        let mut seen: BTreeSet<_> = released.map(|(_, item)| item["id"].as_u64()).collect();
        let new = self.items.iter().filter(|(_, item)| seen.insert(item["id"].as_u64()));
        new.filter(|(_, item)| self.is_exhaustive(item) && !gives_reason(item)).map(|(path, _)| path.clone()).collect()
    }

    /// `enclosing` has the modules on the way here, since re-exports can form a cycle.
    fn add_contents(&mut self, module: &'a Value, prefix: &str, enclosing: &[&Value]) {
        if enclosing.contains(&&module["id"]) {
            return;
        }
        let enclosing = [enclosing, &[&module["id"]]].concat();
        for id in module["inner"]["module"]["items"].as_array().into_iter().flatten() {
            let entry = self.item(id);
            let import = &entry["inner"]["use"];
            let (item, name) = match import.get("id") {
                Some(id) => (self.item(id), &import["name"]),
                None => (entry, &entry["name"]),
            };
            let Some(name) = name.as_str().filter(|_| !is_hidden(entry) && !is_hidden(item)) else { continue };
            if import["is_glob"] == true {
                self.add_contents(item, prefix, &enclosing);
            } else {
                self.add_contents(item, &format!("{prefix}{name}::"), &enclosing);
                // A function or a macro can have the name of a type.
                let known = self.items.entry(format!("{prefix}{name}")).or_insert(item);
                if ["enum", "struct"].iter().any(|kind| item["inner"].get(kind).is_some()) {
                    *known = item;
                }
            }
        }
    }

    /// A struct with a private field can grow, and one without fields has none that are public.
    fn is_exhaustive(&self, item: &Value) -> bool {
        let kind = &item["inner"]["struct"]["kind"];
        let fields = kind["plain"]["fields"].as_array().or(kind["tuple"].as_array()).filter(|ids| !ids.is_empty());
        let has_only_public_fields =
            fields.is_some_and(|ids| ids.iter().all(|id| self.item(id)["visibility"] == "public"));
        (has_only_public_fields || item["inner"].get("enum").is_some())
            && !attributes(item).any(|attribute| attribute == "non_exhaustive")
    }

    fn item(&self, id: &Value) -> &'a Value {
        &self.json["index"][id.to_string()]
    }
}

fn gives_reason(item: &Value) -> bool {
    attributes(item).any(|attribute| attribute.contains("clippy::exhaustive_") && attribute.contains("reason"))
}

pub(crate) fn is_hidden(item: &Value) -> bool {
    attributes(item).any(|attribute| attribute == "#[doc(hidden)]")
}

fn attributes(item: &Value) -> impl Iterator<Item = &str> {
    let all = item["attrs"].as_array().into_iter().flatten();
    all.filter_map(|attribute| attribute.get("other").unwrap_or(attribute).as_str())
}
