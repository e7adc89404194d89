//! Finds code that would make a simulated node nondeterministic: calls that bypass `runtime.rs` in `blockraft-node`, and
//! a `select!` that picks its branch at random. Searches the text, so that it also sees calls inside macros.

use crate::source::Part;
use crate::tidy::finding::Finding;
use crate::tidy::tree::Tree;

pub(crate) fn check(tree: &Tree) -> Vec<Finding> {
    let mut findings = Vec::new();
    for file in
        tree.rust_files().filter(|file| !file.is_test() && file.is_in(SIMULATED) && !EXEMPT.contains(&&*file.path))
    {
        let lines = file.lines().take_while(|(_, line)| *line != "mod tests {");
        let mut code: Vec<_> = lines.map(|(number, line)| (number, line.trim().to_owned())).collect();
        code.retain(|(_, line)| !line.starts_with("//"));
        for [(number, line), (_, next)] in code.array_windows() {
            if line.contains("select!") && !line.contains("biased;") && next != "biased;" {
                let instead = "add `biased;`, and put branches that are rarely ready first";
                findings.push(Finding::at_line(&file.path, *number, "this `select!` polls in random order", instead));
            }
        }
        let paths = file.source().map(|source| source.paths(Part::Shipped)).unwrap_or_default();
        code.extend(paths.into_iter().map(|path| (path.line, path.segments.join("::"))));
        for call in BANNED {
            findings.extend(code.iter().find(|(_, line)| line.contains(call)).map(|(number, _)| {
                let instead = "use `runtime.rs` in blockraft-node, or `tokio::time`";
                Finding::at_line(&file.path, *number, format!("`{call}` bypasses the simulation"), instead)
            }));
        }
    }
    findings
}

const SIMULATED: &[&str] = &[
    "crates/ipfs/node/src",
    "crates/ipfs/node-core/src/keeper",
    "crates/ipfs/node-core/src/member",
    "crates/ipfs/node-core/src/tiering",
    "crates/raft/peers/src",
];

/// The files that choose between production and simulation.
const EXEMPT: &[&str] = &["crates/ipfs/node/src/runtime.rs", "crates/ipfs/node/src/consensus_loop.rs"];

const BANNED: &[&str] = &[
    "tokio::spawn",
    "task::spawn",
    "block_in_place",
    "JoinSet",
    "tokio::runtime",
    "std::thread",
    "std::time::Instant",
    "SystemTime::now",
    "UNIX_EPOCH.elapsed",
    "rustix::time",
    "RandomState::new",
    "rand::",
    "getrandom",
];

#[cfg(test)]
mod tests {
    use super::{BANNED, check};
    use crate::tidy::tree::Tree;

    fn found(file: &str, text: &str) -> usize {
        check(&Tree::of_files(&[(&format!("crates/ipfs/node/src/{file}"), text)])).len()
    }

    #[test]
    fn only_the_runtime_and_tests_may_make_banned_calls() {
        for call in BANNED.iter().chain(&["use std::time::{Duration, Instant};"]) {
            assert_eq!(["a.rs", "runtime.rs", "a/tests.rs"].map(|file| found(file, call)), [1, 0, 0], "{call}");
        }
    }

    #[test]
    fn a_select_must_be_biased() {
        assert_eq!(found("a.rs", "select! {\n() = a => {}\n}"), 1);
        assert_eq!(found("a.rs", "select! {\n// Why.\nbiased;\n() = a => {}\n}"), 0);
    }
}
