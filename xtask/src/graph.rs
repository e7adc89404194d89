//! Finds the cycles of a dependency graph.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// Each node with its dependencies.
pub(crate) type Dependencies = BTreeMap<String, BTreeSet<String>>;

/// Cycles that together contain every node on a cycle. Each is the shortest path from a node back to itself, with both
/// ends.
pub(crate) fn cycles(graph: &Dependencies) -> Vec<Vec<String>> {
    let mut cycles: Vec<Vec<String>> = Vec::new();
    for start in graph.keys() {
        let known = cycles.iter().any(|cycle| cycle.contains(start));
        if !known && let Some(cycle) = shortest_cycle(graph, start) {
            cycles.push(cycle);
        }
    }
    cycles
}

fn shortest_cycle(graph: &Dependencies, start: &str) -> Option<Vec<String>> {
    let mut reached_from: BTreeMap<&str, &str> = BTreeMap::new();
    let mut waiting = VecDeque::from([start]);
    while let Some(from) = waiting.pop_front() {
        for to in graph.get(from).into_iter().flatten() {
            if to == start {
                let mut path = vec![start.to_owned(), from.to_owned()];
                while let Some(before) = path.last().and_then(|at| reached_from.get(at.as_str())) {
                    path.push((*before).to_owned());
                }
                path.reverse();
                return Some(path);
            }
            if !reached_from.contains_key(to.as_str()) {
                reached_from.insert(to, from);
                waiting.push_back(to);
            }
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::{Dependencies, cycles};

    fn graph(text: &str) -> Dependencies {
        let mut graph = Dependencies::new();
        for pair in text.split_whitespace() {
            let (from, to) = pair.split_once('>').unwrap();
            graph.entry(from.to_owned()).or_default().insert(to.to_owned());
            graph.entry(to.to_owned()).or_default();
        }
        graph
    }

    #[test]
    fn a_tree_has_no_cycle() {
        let tree = graph("a>b a>c b>c");
        assert!(cycles(&tree).is_empty());
    }

    #[test]
    fn each_node_on_a_cycle_is_in_a_shortest_cycle() {
        let cyclic = graph("a>b b>c c>a b>a x>y y>x z>x");
        assert_eq!(cycles(&cyclic), [vec!["a", "b", "a"], vec!["c", "a", "b", "c"], vec!["x", "y", "x"]]);
    }

    #[test]
    fn a_node_that_depends_on_itself_is_a_cycle() {
        assert_eq!(cycles(&graph("a>a")), [["a", "a"]]);
    }
}
