//! Decides whether the history of one block is linearizable. The value is 1 while the block is present, and otherwise 0.
//!
//! Values repeat, so this needs a search. It follows the calls and returns in time, and keeps every state that some
//! order of the operations can reach. There are few states, because each client has one open operation.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Result, ensure};

use crate::cluster::key_value::checker::Operation;

pub(crate) fn check(history: &[Operation]) -> Result<()> {
    let times = |(at, operation): (usize, &Operation)| [(operation.invoked, false, at), (operation.returned, true, at)];
    let events: BTreeSet<_> = history.iter().enumerate().flat_map(times).collect();
    let mut states = States::from([((0, BTreeSet::new()), [0; 2])]);
    let mut open = BTreeMap::new();
    let mut pending = [0; 2];
    for (_, is_return, at) in events {
        let operation = history[at];
        match (operation.found, is_return) {
            (None, false) => operation.written.into_iter().for_each(|value| pending[value as usize] += 1),
            (None, true) => {}
            (Some(_), false) => _ = open.insert(at, operation),
            (Some(_), true) => {
                let reached = explore(states, &open, pending).into_iter();
                states = reached
                    .filter_map(|((value, mut done), used)| done.remove(&at).then_some(((value, done), used)))
                    .collect();
                ensure!(!states.is_empty(), "no order of the operations explains {operation:?}");
                open.remove(&at);
            }
        }
    }
    Ok(())
}

/// From the value and the open operations that have taken effect, to the fewest deletes and puts without a response
/// that explain them. Deletes and puts that change the value alternate, so both numbers have their minimum in the same
/// order.
type States = BTreeMap<(u64, BTreeSet<usize>), [usize; 2]>;

/// All states that `open` operations and `pending` writes can lead to.
fn explore(states: States, open: &BTreeMap<usize, Operation>, pending: [usize; 2]) -> States {
    let mut reached = States::new();
    let mut queue = Vec::from_iter(states);
    while let Some((state, used)) = queue.pop() {
        if reached.get(&state).is_some_and(|fewest| *fewest <= used) {
            continue;
        }
        let (value, done) = &state;
        for (at, operation) in open.iter().filter(|(at, next)| !done.contains(at) && next.found == Some(*value)) {
            queue.push(((operation.written.unwrap_or(*value), done.iter().chain([at]).copied().collect()), used));
        }
        let other = 1 - *value as usize;
        let mut more = used;
        more[other] += 1;
        queue.extend((more[other] <= pending[other]).then(|| ((other as u64, done.clone()), more)));
        reached.insert(state, used);
    }
    reached
}

#[cfg(test)]
mod tests {
    use super::{Operation, check};
    use crate::cluster::key_value::checker::tests::has_order;
    use crate::cluster::rng::SeededRng;

    #[test]
    fn the_checker_agrees_with_a_search_through_all_orders() {
        let mut rng = SeededRng::new(1);
        let mut verdicts = [0; 2];
        for _ in 0..4_000 {
            let history = [1, 2, 3, 4, 5, 6].map(|number| {
                let invoked = 2 * (number + rng.below(4));
                let found = (rng.below(4) > 0).then(|| rng.below(2));
                let returned = found.map_or(u64::MAX, |_| invoked + 1 + 2 * rng.below(3));
                Operation { invoked, returned, written: (rng.below(3) > 0).then(|| rng.below(2)), found }
            });
            let is_linearizable = has_order(0, &history);
            assert_eq!(check(&history).is_ok(), is_linearizable, "{history:#?}");
            verdicts[usize::from(is_linearizable)] += 1;
        }
        assert!(verdicts.iter().all(|count| *count > 400), "{verdicts:?}");
    }
}
