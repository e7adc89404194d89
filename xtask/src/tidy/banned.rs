//! Finds calls of clocks, random numbers, threads, files and sockets in code that must do no I/O.
//!
//! That code gets time, randomness and I/O from its callers. A path is enough to find a call, since an import names the
//! path too. Tests are exempt, and so are conformance suites, which others run as tests. `clippy-no-io.toml` has the same
//! bans, and some crates link it as their `clippy.toml`, so that editors report the bans too.

use crate::source::Part;
use crate::tidy::finding::Finding;
use crate::tidy::tree::{TextFile, Tree};

pub(crate) fn check(tree: &Tree) -> Vec<Finding> {
    let mut findings =
        Vec::from_iter(CLIPPY_CRATES.iter().filter_map(|directory| clippy_configuration(tree, directory)));
    let shipped = tree.rust_files().filter(|file| !file.is_test() && !is_suite(&file.path));
    for file in shipped.filter(|file| file.is_in(WITHOUT_IO) && !file.is_in(EXEMPT)) {
        let Some(source) = file.source() else { continue };
        for path in source.paths(Part::Shipped) {
            let ban = BANS.iter().find(|ban| ban.covers(&path.segments, file));
            findings.extend(ban.map(|ban| {
                let what = format!("`{}` in code without I/O: {}", path.segments.join("::"), ban.reason);
                Finding::at_line(&file.path, path.line, what, ban.instead)
            }));
        }
    }
    findings
}

fn is_suite(path: &str) -> bool {
    path.ends_with("/suite.rs") || path.contains("/suite/")
}

fn clippy_configuration(tree: &Tree, directory: &str) -> Option<Finding> {
    let shared = tree.file("clippy-no-io.toml")?;
    let own = tree.file(&format!("{directory}/clippy.toml"));
    (own.map(|file| &file.text) != Some(&shared.text)).then(|| {
        Finding::in_file(
            directory,
            "clippy doesn't ban I/O in this crate",
            "make its clippy.toml a symbolic link to clippy-no-io.toml",
        )
    })
}

struct Ban {
    /// The beginnings of banned paths.
    begins: &'static [&'static [&'static str]],
    /// The modules in which the ban applies.
    modules: &'static [&'static str],
    reason: &'static str,
    instead: &'static str,
}

impl Ban {
    fn covers(&self, path: &[String], file: &TextFile) -> bool {
        let begins = |start: &&[&str]| path.len() >= start.len() && start.iter().zip(path).all(|(want, is)| want == is);
        file.is_in(self.modules) && self.begins.iter().any(begins)
    }
}

/// The modules that must do no I/O.
const WITHOUT_IO: &[&str] = &[
    "crates/base/blocks/src",
    "crates/base/input/src",
    "crates/base/log/src",
    "crates/base/objects/src",
    "crates/base/table/src",
    "crates/base/transport/src",
    "crates/base/types/src",
    "crates/ipfs/catalog/src",
    "crates/ipfs/files/src/dag",
    "crates/ipfs/node-core/src/payloads",
    "crates/raft/core/src",
    "crates/raft/raft-blocks/src/tracker",
];

/// The modules inside [`WITHOUT_IO`] that access files on behalf of adapters.
const EXEMPT: &[&str] = &["crates/base/blocks/src/kubo_layout", "crates/base/log/src/directory"];

/// The crates that link `clippy-no-io.toml`.
const CLIPPY_CRATES: &[&str] = &[
    "crates/base/blocks",
    "crates/base/input",
    "crates/base/log",
    "crates/base/objects",
    "crates/base/table",
    "crates/base/transport",
    "crates/base/types",
    "crates/ipfs/catalog",
    "crates/ipfs/node-core",
    "crates/ipfs/protocol",
    "crates/raft/core",
    "tests/inputs",
];

const BANS: &[Ban] = &[
    Ban {
        begins: &[
            &["std", "time", "Instant"],
            &["std", "time", "SystemTime"],
            &["Instant", "now"],
            &["SystemTime", "now"],
            &["tokio", "time"],
        ],
        modules: WITHOUT_IO,
        reason: "a clock of its own can't be simulated",
        instead: "count ticks, or take the time as an argument",
    },
    Ban {
        begins: &[&["rand", "rng"], &["rand", "random"], &["rand", "thread_rng"], &["getrandom"]],
        modules: WITHOUT_IO,
        reason: "chance that nobody seeded can't be replayed",
        instead: "take a seed or a generator as an argument",
    },
    Ban {
        begins: &[
            &["std", "thread"],
            &["tokio", "spawn"],
            &["tokio", "task"],
            &["tokio", "runtime"],
            &["std", "process"],
            &["std", "env"],
        ],
        modules: WITHOUT_IO,
        reason: "tasks and threads belong to the driver and the node, which list theirs",
        instead: "return an effect and let the driver perform it",
    },
    Ban {
        begins: &[
            &["std", "fs"],
            &["std", "net", "TcpListener"],
            &["std", "net", "TcpStream"],
            &["std", "net", "UdpSocket"],
            &["tokio", "fs"],
            &["tokio", "net"],
        ],
        modules: WITHOUT_IO,
        reason: "files and sockets belong to adapters",
        instead: "put it behind a trait, and implement that in crates/adapters",
    },
    Ban {
        begins: &[&["std", "collections", "HashMap"], &["std", "collections", "HashSet"]],
        modules: &[
            "crates/ipfs/catalog/src",
            "crates/ipfs/node-core/src/payloads",
            "crates/raft/core/src",
            "crates/raft/raft-blocks/src/tracker",
        ],
        reason: "its iteration order differs between two runs and two replicas",
        instead: "use a BTreeMap or BTreeSet, or an IndexMap with a seed that is handed in",
    },
];

#[cfg(test)]
mod tests {
    use super::{BANS, CLIPPY_CRATES, EXEMPT, WITHOUT_IO, check};
    use crate::tidy::tree::Tree;
    use crate::workspace::Workspace;

    const CORE: &str = "crates/raft/core/src/a.rs";

    fn found(path: &str, text: &str) -> usize {
        check(&Tree::of_files(&[(path, text)])).len()
    }

    #[test]
    fn every_ban_applies_to_the_core_and_not_to_the_driver() {
        for ban in BANS {
            for path in ban.begins {
                let text = format!("fn f() {{ {}::x(); }}", path.join("::"));
                assert_eq!(found(CORE, &text), 1, "{text}");
                assert_eq!(found("crates/raft/driver/src/a.rs", &text), 0, "{text}");
            }
        }
    }

    #[test]
    fn a_module_is_its_file_and_its_directory() {
        let findings = |path: &str| found(&format!("crates/{path}"), "use std::fs;");
        assert_eq!(["ipfs/files/src/dag.rs", "ipfs/files/src/dag/a.rs", "base/log/src/a.rs"].map(findings), [1; 3]);
        assert_eq!(
            ["ipfs/files/src/dags.rs", "base/log/src/directory.rs", "base/log/src/directory/a.rs"].map(findings),
            [0; 3]
        );
    }

    #[test]
    fn every_listed_module_exists() {
        let workspace = Workspace::find().unwrap();
        for module in BANS.iter().flat_map(|ban| ban.modules).chain(WITHOUT_IO).chain(EXEMPT) {
            let path = workspace.root().join(module);
            assert!(path.is_dir() || path.with_extension("rs").is_file(), "{module}");
        }
    }

    #[test]
    fn an_import_is_enough() {
        assert_eq!(found(CORE, "use std::{time::{Duration, Instant}, fmt};"), 1);
        assert_eq!(found(CORE, "use std::{time::Duration, fmt};"), 0);
    }

    #[test]
    fn tests_are_free() {
        assert_eq!(found(CORE, "#[cfg(test)] mod tests { use std::fs; }"), 0);
    }

    #[test]
    fn a_crate_that_does_not_link_the_bans_is_found() {
        let findings = |own: &str| {
            check(&Tree::of_files(&[("clippy-no-io.toml", "bans"), ("crates/raft/core/clippy.toml", own)])).len()
        };
        assert_eq!(["bans", "others"].map(findings), [CLIPPY_CRATES.len() - 1, CLIPPY_CRATES.len()]);
    }
}
