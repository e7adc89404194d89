//! Decides whether the history of one key is linearizable.
//!
//! No search is needed: each value is written once, and a write returns the value before it. So the responses link the
//! operations into chains, which begin at the empty key or at a write without a response. No other operation fits
//! between those of a chain. An order exists if each chain agrees with time, and no two chains each have to precede the
//! other.

use std::collections::BTreeMap;

use anyhow::{Result, ensure};

/// A read or a write. Times and values are above 0, and the value 0 stands for the empty key.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Operation {
    pub(crate) invoked: u64,
    /// `u64::MAX` without a response.
    pub(crate) returned: u64,
    pub(crate) written: Option<u64>,
    /// The value that was read or replaced; `None` without a response.
    pub(crate) found: Option<u64>,
}

pub(crate) fn check(history: &[Operation]) -> Result<()> {
    let mut finders = BTreeMap::<u64, Vec<Operation>>::new();
    let mut heads = vec![Operation { invoked: 0, returned: 0, written: Some(0), found: None }];
    for operation in history {
        operation.found.map_or(&mut heads, |value| finders.entry(value).or_default()).push(*operation);
    }
    let mut spans = Vec::<Span>::new();
    for head in heads {
        let span = follow(head, &mut finders)?;
        let crosses = |other: &Span| span.first_return < other.last_call && other.first_return < span.last_call;
        ensure!(!spans.iter().any(crosses), "{head:?} took effect both before and after another write");
        spans.push(span);
    }
    ensure!(finders.is_empty(), "no earlier write explains {:?}", finders.values().flatten().next());
    Ok(())
}

/// The times that place a chain among the others.
struct Span {
    first_return: u64,
    last_call: u64,
}

/// Takes the chain of `head` out of `finders`.
fn follow(head: Operation, finders: &mut BTreeMap<u64, Vec<Operation>>) -> Result<Span> {
    let mut span = Span { first_return: head.returned, last_call: head.invoked };
    let mut value = head.written;
    while let Some(mut operations) = value.take().and_then(|value| finders.remove(&value)) {
        operations.sort_by_key(|operation| (operation.written, operation.invoked));
        for operation in operations {
            ensure!(value.is_none(), "{operation:?} and the write of {value:?} replaced the same value");
            ensure!(span.last_call < operation.returned, "{operation:?} follows the call at {}", span.last_call);
            span.first_return = span.first_return.min(operation.returned);
            span.last_call = span.last_call.max(operation.invoked);
            value = operation.written;
        }
    }
    Ok(span)
}

#[cfg(test)]
pub(crate) mod tests {
    use super::{Operation, check};
    use crate::cluster::rng::SeededRng;

    pub(crate) fn has_order(value: u64, left: &[Operation]) -> bool {
        let can_begin = |(at, first): (usize, &Operation)| {
            first.found.is_none_or(|found| found == value)
                && left.iter().all(|other| first.invoked < other.returned)
                && has_order(first.written.unwrap_or(value), &[&left[..at], &left[at + 1..]].concat())
        };
        left.is_empty() || left.iter().enumerate().any(can_begin)
    }

    #[test]
    fn the_checker_agrees_with_a_search_through_all_orders() {
        let mut rng = SeededRng::new(1);
        let mut verdicts = [0; 2];
        for _ in 0..20_000 {
            let history = [1, 2, 3, 4, 5].map(|number| {
                let invoked = 2 * (number + rng.below(4));
                let found = (rng.below(3) > 0).then(|| rng.below(4));
                let returned = found.map_or(u64::MAX, |_| invoked + 1 + 2 * rng.below(3));
                Operation { invoked, returned, written: (rng.below(5) + 2 > number).then_some(number), found }
            });
            let is_linearizable = has_order(0, &history);
            assert_eq!(check(&history).is_ok(), is_linearizable, "{history:#?}");
            verdicts[usize::from(is_linearizable)] += 1;
        }
        assert!(verdicts.iter().all(|count| *count > 1_000), "{verdicts:?}");
    }
}
