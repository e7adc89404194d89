//! The model: for each case, the states that the responses so far allow.
//!
//! A case is a short series of requests on keys of its own, and ends at its first unknown outcome. So a late effect
//! meets no later request, and the allowed states are exactly those before, within and after that request. In a race,
//! several clients share a case, and the feature's own checker derives the allowed states from their responses.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Instant;

/// What a user can see, by key: `pin CID TYPE NAME`, `file PATH` and so on.
pub(crate) type Facts = BTreeMap<String, String>;
pub(crate) type Keys = BTreeSet<String>;

/// What is known of a case.
#[derive(Clone, Debug)]
pub(crate) struct History {
    allowed: Vec<Facts>,
    /// The earlier values of `allowed`, each with the time of its end.
    past: Vec<(Vec<Facts>, Instant)>,
    keys: Keys,
    /// Whether the case may have left an incomplete pin.
    pub(crate) is_open: bool,
    /// The name, the requests and the responses.
    pub(crate) account: Vec<String>,
}

impl History {
    pub(crate) fn new(name: String) -> Self {
        Self { allowed: vec![Facts::new()], past: Vec::new(), keys: Keys::new(), is_open: false, account: vec![name] }
    }

    /// Allows a further state.
    pub(crate) fn allow(&mut self, state: Facts) {
        self.past.push((self.allowed.clone(), Instant::now()));
        self.keys.extend(state.keys().cloned());
        if !self.allowed.contains(&state) {
            self.allowed.push(state);
        }
    }

    /// Allows this state alone.
    pub(crate) fn settle(&mut self, state: Facts) {
        self.restrict(vec![state]);
    }

    /// Allows these states alone.
    pub(crate) fn restrict(&mut self, states: Vec<Facts>) {
        self.past.push((std::mem::replace(&mut self.allowed, states), Instant::now()));
        self.keys.extend(self.allowed.iter().flat_map(Facts::keys).cloned());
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

    /// The complaint, if any, about `facts` from now, or from a moment within `time`.
    pub(crate) fn objection(&self, facts: &Facts, time: Option<&Range<Instant>>) -> Option<String> {
        let own = |key: String| Some((key.clone(), facts.get(&key)?.clone()));
        let found: Facts = self.keys().into_iter().filter_map(own).collect();
        let index = |moment: Instant| self.past.partition_point(|(_, end)| *end < moment);
        let indices = time.map_or(self.past.len()..=self.past.len(), |time| index(time.start)..=index(time.end));
        let allowed: BTreeSet<&Facts> =
            indices.flat_map(|index| self.past.get(index).map_or(&self.allowed, |(states, _)| states)).collect();
        (!allowed.contains(&found)).then(|| format!("found {found:?}, expected one of {:?}", Vec::from_iter(allowed)))
    }

    /// `complaint`, with the account below.
    pub(crate) fn explain(&self, complaint: &str) -> String {
        format!("{complaint}\n      {}", self.account.join("\n      "))
    }
}

/// The complaints about all facts of a cluster.
pub(crate) fn objections(histories: &[History], facts: &Facts, time: Option<&Range<Instant>>) -> Vec<String> {
    let keys: Keys = histories.iter().flat_map(History::keys).collect();
    let strays = facts.keys().filter(|key| !keys.contains(*key)).map(|key| format!("no client asked for `{key}`"));
    let wrong = histories.iter().filter_map(|history| Some(history.explain(&history.objection(facts, time)?)));
    wrong.chain(strays).collect()
}

#[cfg(test)]
mod tests {
    use std::ops::Range;
    use std::time::{Duration, Instant};

    use super::{Facts, History, objections};

    fn state(keys: &str) -> Facts {
        keys.chars().map(|key| (key.to_string(), String::new())).collect()
    }

    fn accepted(history: &History, time: Option<&Range<Instant>>) -> Vec<&'static str> {
        let is_accepted = |keys: &&str| objections(std::slice::from_ref(history), &state(keys), time).is_empty();
        ["", "a", "b", "ab", "bc"].into_iter().filter(is_accepted).collect()
    }

    #[test]
    fn an_unknown_move_is_whole_or_absent_and_a_backup_has_a_state_of_its_own_time() {
        let mut history = History::new("move".to_owned());
        history.settle(state("a"));
        history.allow(state("b"));
        assert_eq!(accepted(&history, None), ["a", "b"]);
        history.settle(state("b"));
        assert_eq!(accepted(&history, None), ["b"]);
        let begun = Instant::now();
        let at = |seconds| begun + Duration::from_secs(seconds);
        history.past.iter_mut().zip([10, 20, 30]).for_each(|((_, end), seconds)| *end = at(seconds));
        assert_eq!(accepted(&history, Some(&(at(1)..at(11)))), ["", "a"]);
        assert_eq!(accepted(&history, Some(&(at(11)..at(19)))), ["a"]);
        assert_eq!(accepted(&history, Some(&(at(19)..at(31)))), ["a", "b"]);
    }
}
