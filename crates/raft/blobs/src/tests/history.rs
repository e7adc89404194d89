//! Checks that a history of calls is linearizable, by searching for an order that a simple model accepts.

use std::collections::BTreeMap;

/// The body that each name has. Names and bodies are numbers.
pub(super) type Names = [Option<usize>; NAMES];

#[derive(Clone, Copy, Debug)]
pub(super) enum Request {
    Put { name: usize, body: usize, guard: Guard },
    Delete { name: usize, guard: Guard },
    Copy { from: usize, to: usize, guard: Guard },
    Rename { from: usize, to: usize, guard: Guard },
    Get { name: usize },
    List,
}

#[derive(Clone, Copy, Debug)]
pub(super) enum Guard {
    Always,
    /// The name must have this body, or none.
    Only(Option<usize>),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Response {
    Deleted,
    Body(usize),
    Listed(Names),
    NotFound,
    ConditionFailed,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Operation {
    pub(super) request: Request,
    pub(super) began: u64,
    /// The time and the response. Without them, the request may take effect at any later time, or never.
    pub(super) end: Option<(u64, Response)>,
}

impl Request {
    fn apply(self, names: &mut Names) -> Response {
        let (source, target, guard) = match self {
            Self::Get { name } => return names[name].map_or(Response::NotFound, Response::Body),
            Self::List => return Response::Listed(*names),
            Self::Put { name, body, guard } => (Some(body), name, guard),
            Self::Delete { name, guard } => (names[name], name, guard),
            Self::Copy { from, to, guard } | Self::Rename { from, to, guard } => (names[from], to, guard),
        };
        let Some(body) = source else { return Response::NotFound };
        if matches!(guard, Guard::Only(expected) if names[target] != expected) {
            return Response::ConditionFailed;
        }
        if let Self::Rename { from, .. } = self {
            names[from] = None;
        }
        names[target] = Some(body).filter(|_| !matches!(self, Self::Delete { .. }));
        names[target].map_or(Response::Deleted, Response::Body)
    }
}

/// Takes at most 128 operations.
pub(super) fn is_linearizable(history: &[Operation]) -> bool {
    assert!(history.len() <= 128);
    let ended = (0..history.len()).filter(|index| history[*index].end.is_some()).map(|index| 1_u128 << index).sum();
    Search { history, ended, visited: BTreeMap::new() }.completes([None; NAMES], 0)
}

/// Sets of operations are bit masks.
struct Search<'a> {
    history: &'a [Operation],
    ended: u128,
    /// For a state and a set of ended operations, the sets of open-ended operations with which the search has been there.
    visited: BTreeMap<(Names, u128), Vec<u128>>,
}

impl Search<'_> {
    fn completes(&mut self, names: Names, done: u128) -> bool {
        let left = Vec::from_iter((0..self.history.len()).filter(|index| done & (1 << index) == 0));
        let Some(deadline) = left.iter().filter_map(|index| Some(self.history[*index].end?.0)).min() else {
            return true;
        };
        // Having used more of the open-ended operations never helps.
        let visits = self.visited.entry((names, done & self.ended)).or_default();
        if visits.iter().any(|earlier| earlier & !done == 0) {
            return false;
        }
        visits.push(done);
        let mut next = Vec::from_iter(left.into_iter().filter(|index| self.history[*index].began < deadline));
        next.sort_by_key(|index| self.history[*index].end.map_or(u64::MAX, |(time, _)| time));
        next.into_iter().any(|index| {
            let Operation { request, end, .. } = self.history[index];
            let mut after = names;
            let response = request.apply(&mut after);
            end.is_none_or(|(_, seen)| seen == response) && self.completes(after, done | (1 << index))
        })
    }
}

pub(super) const NAMES: usize = 3;

#[test]
fn an_unknown_put_may_take_effect_late_but_only_once() {
    let put = |body| Request::Put { name: 0, body, guard: Guard::Always };
    let ended = |began, request, body| Operation { request, began, end: Some((began + 1, Response::Body(body))) };
    let get = Request::Get { name: 0 };
    let unknown = Operation { request: put(0), began: 0, end: None };
    let history = [unknown, ended(2, put(1), 1), ended(4, get, 0), ended(6, put(1), 1), ended(8, get, 0)];
    assert!(is_linearizable(&history[..4]));
    assert!(!is_linearizable(&history[1..4]));
    assert!(!is_linearizable(&history));
}
