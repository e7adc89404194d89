//! The model: for each case, the states that the answers so far allow.
//!
//! A case is a short series of requests on keys of its own, and ends at its first unknown outcome. So a late effect
//! meets no later request, and the allowed states are exactly those before, within and after that request.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

/// What a user can see, by key: `pin CID TYPE NAME`, `file PATH` and so on.
pub(crate) type Facts = BTreeMap<String, String>;
pub(crate) type Keys = BTreeSet<String>;

/// What is known of a case.
#[derive(Clone, Debug)]
pub(crate) struct History {
    allowed: Vec<Facts>,
    /// All states that were ever allowed.
    past: BTreeSet<Facts>,
    keys: Keys,
    changed: Instant,
    /// Whether the case may have left an incomplete pin.
    pub(crate) is_open: bool,
    /// The name, the requests and the answers.
    pub(crate) account: Vec<String>,
}

impl History {
    pub(crate) fn new(name: String) -> Self {
        let (allowed, past) = (vec![Facts::new()], [Facts::new()].into());
        Self { allowed, past, keys: Keys::new(), changed: Instant::now(), is_open: false, account: vec![name] }
    }

    /// Allows a further state.
    pub(crate) fn allow(&mut self, state: Facts) {
        self.changed = Instant::now();
        self.keys.extend(state.keys().cloned());
        self.past.insert(state.clone());
        if !self.allowed.contains(&state) {
            self.allowed.push(state);
        }
    }

    /// Allows this state alone.
    pub(crate) fn settle(&mut self, state: Facts) {
        self.allowed.clear();
        self.allow(state);
    }

    /// Allows each state also without `key`.
    pub(crate) fn allow_without(&mut self, key: &str) {
        for mut state in self.allowed.clone() {
            if state.remove(key).is_some() {
                self.allow(state);
            }
        }
    }

    pub(crate) fn keys(&self) -> Keys {
        self.keys.clone()
    }

    /// Claims a key that no allowed state has.
    pub(crate) fn own(&mut self, key: String) {
        self.keys.insert(key);
    }

    /// The complaint, if any, about `facts` from a moment after `since`.
    pub(crate) fn objection(&self, facts: &Facts, since: Instant) -> Option<String> {
        let own = |key: String| Some((key.clone(), facts.get(&key)?.clone()));
        let found: Facts = self.keys().into_iter().filter_map(own).collect();
        let is_allowed = if self.changed <= since { self.allowed.contains(&found) } else { self.past.contains(&found) };
        (!is_allowed).then(|| format!("found {found:?}, expected one of {:?}", self.allowed))
    }

    /// `complaint`, with the account below.
    pub(crate) fn explain(&self, complaint: &str) -> String {
        format!("{complaint}\n      {}", self.account.join("\n      "))
    }
}

/// The complaints about all facts of a cluster.
pub(crate) fn objections(histories: &[History], facts: &Facts, since: Instant) -> Vec<String> {
    let keys: Keys = histories.iter().flat_map(History::keys).collect();
    let strays = facts.keys().filter(|key| !keys.contains(*key)).map(|key| format!("no client asked for `{key}`"));
    let wrong = histories.iter().filter_map(|history| Some(history.explain(&history.objection(facts, since)?)));
    wrong.chain(strays).collect()
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, Instant};

    use super::{Facts, History, objections};

    fn state(keys: &str) -> Facts {
        keys.chars().map(|key| (key.to_string(), String::new())).collect()
    }

    fn accepted(history: &History, since: Instant) -> Vec<&'static str> {
        let is_accepted = |keys: &&str| objections(std::slice::from_ref(history), &state(keys), since).is_empty();
        ["", "a", "b", "ab", "bc"].into_iter().filter(is_accepted).collect()
    }

    #[test]
    fn an_unknown_move_is_whole_or_absent_and_only_an_earlier_backup_may_lack_an_acknowledged_one() {
        let mut history = History::new("move".to_owned());
        history.settle(state("a"));
        history.allow(state("b"));
        assert_eq!(accepted(&history, Instant::now()), ["a", "b"]);
        history.settle(state("b"));
        assert_eq!(accepted(&history, Instant::now()), ["b"]);
        assert_eq!(accepted(&history, history.changed - Duration::from_millis(1)), ["", "a", "b"]);
    }
}
