//! Checks with `cargo tree` that crates for separate use have only light dependencies.

use std::collections::BTreeSet;

use anyhow::{Result, bail, ensure};

use crate::layer::Layer;
use crate::process;
use crate::workspace::Workspace;

/// Fails if a crate of the list below depends on storage, network or a runtime, or another library on libp2p, or if a
/// crate exceeds its budget, or if the tests of a Raft crate need C++.
pub(crate) fn check(workspace: &Workspace) -> Result<()> {
    for &name in BARE {
        let mut cargo = workspace.cargo();
        cargo.args(["tree", "--locked", "--package", name, "--edges", "normal", "--prefix", "none"]);
        let tree = process::capture(cargo.args(["--format", "{p} {f}"]))?;
        let heavy = heavy(&tree);
        if !heavy.is_empty() {
            bail!(
                "{name} pulls in {}\n  Fix: what needs it belongs to an adapter, or to blockraft-node.",
                heavy.join(", ")
            );
        }
        let packages: BTreeSet<&str> = tree.lines().filter_map(|line| line.split_whitespace().next()).collect();
        println!("{name}: {} packages with itself, none of them heavy", packages.len());
    }
    let mut cargo = workspace.cargo();
    cargo.args(["tree", "--locked", "--workspace", "--invert", "libp2p", "--edges", "normal", "--prefix", "none"]);
    let tree = process::capture(&mut cargo)?;
    if let [user, ..] = further_users_of_libp2p(&tree)[..] {
        bail!("{user} pulls in libp2p\n  Fix: use the seam `Swarm` of blockraft-node.");
    }
    BUDGETS.iter().try_for_each(|budget| budget.check(workspace))?;
    check_facade(workspace)?;
    TESTED_WITHOUT_CPP.iter().try_for_each(|name| check_tests_need_no_cpp(workspace, name))
}

/// With its default features, `blockraft` needs no C++ compiler, and contains nothing of the IPFS node.
fn check_facade(workspace: &Workspace) -> Result<()> {
    let members = workspace.members()?;
    let ipfs = members.iter().filter(|member| Layer::of(&member.dir) == Some(Layer::Ipfs));
    let banned = Vec::from_iter(ipfs.map(|member| member.name.as_str()).chain(NEED_CPP).chain(["libp2p"]));
    Budget { name: "blockraft", packages_max: usize::MAX, banned: &banned }.check(workspace)
}

/// `cargo test -p` also compiles the examples and doctests, which share the dev-dependencies.
fn check_tests_need_no_cpp(workspace: &Workspace, name: &str) -> Result<()> {
    let mut cargo = workspace.cargo();
    cargo.args(["tree", "--locked", "--package", name, "--edges", "normal,build,dev", "--prefix", "none"]);
    let tree = process::capture(&mut cargo)?;
    let mut packages = tree.lines().filter_map(|line| line.split_whitespace().next());
    if let Some(package) = packages.find(|package| NEED_CPP.contains(package)) {
        bail!(
            "the tests of {name} pull in {package}\n  Fix: move the test or example that needs it to \
             blockraft-server. `cargo tree -p {name} -i {package}` shows the path."
        );
    }
    println!("{name}: tested without {}", NEED_CPP.join(", "));
    Ok(())
}

/// What the user of a crate has to compile at most, with build scripts and macros.
struct Budget<'a> {
    name: &'static str,
    packages_max: usize,
    banned: &'a [&'a str],
}

impl Budget<'_> {
    fn check(&self, workspace: &Workspace) -> Result<()> {
        let mut cargo = workspace.cargo();
        cargo.args(["tree", "--locked", "--package", self.name, "--edges", "normal,build", "--prefix", "none"]);
        let count = self.count(&process::capture(&mut cargo)?)?;
        println!("{}: {count} packages to compile, without {}", self.name, self.banned.join(", "));
        Ok(())
    }

    /// The number of packages in the output of `cargo tree`, if they fit. Each version counts.
    fn count(&self, tree: &str) -> Result<usize> {
        let Self { name, packages_max, banned } = self;
        let lines = tree.lines().map(str::split_whitespace);
        let packages: BTreeSet<_> = lines.filter_map(|mut words| words.next().zip(words.next())).collect();
        if let Some((package, _)) = packages.iter().find(|(package, _)| banned.contains(package)) {
            bail!("{name} pulls in {package}\n  Fix: remove the path that `cargo tree -p {name} -i {package}` shows.");
        }
        let count = packages.len();
        ensure!(
            count <= *packages_max,
            "{name} needs {count} packages, more than {packages_max}\n  Fix: move a dependency to an adapter."
        );
        Ok(count)
    }
}

/// `blockraft-features` isn't published, and names libp2p only to enable a feature for the whole workspace.
fn further_users_of_libp2p(inverted_tree: &str) -> Vec<&str> {
    let packages = inverted_tree.lines().filter_map(|line| line.split_whitespace().next());
    packages
        .filter(|package| !["libp2p", "blockraft-swarm", "blockraft-cli", "blockraft-features"].contains(package))
        .collect()
}

/// Lines of `cargo tree` that name storage, network or a runtime. Of tokio, `sync` and the I/O traits are allowed.
fn heavy(tree: &str) -> Vec<&str> {
    tree.lines()
        .filter(|line| {
            let mut words = line.split_whitespace();
            let package = words.next().unwrap_or_default();
            let features = words.next_back().unwrap_or_default();
            match package {
                "blockraft-node" | "rocksdb" | "librocksdb-sys" | "quinn" | "quinn-proto" | "rustls" | "mio" => true,
                "tokio" => features.split(',').any(|feature| feature.starts_with("rt")),
                _ => false,
            }
        })
        .collect()
}

const BUDGETS: [Budget<'static>; 9] = [
    Budget { name: "blockraft-raft", packages_max: 60, banned: &["cc", "cid"] },
    Budget {
        name: "blockraft-core",
        packages_max: usize::MAX,
        banned: &["tokio", "librocksdb-sys", "quinn", "quinn-proto"],
    },
    // It uses tokio's `rt` through `blockraft-files`.
    Budget {
        name: "blockraft-node-core",
        packages_max: usize::MAX,
        banned: &["blockraft-node", "librocksdb-sys", "quinn", "quinn-proto", "rustls", "mio"],
    },
    Budget { name: "blockraft-log-file", packages_max: usize::MAX, banned: &["cc", "cid"] },
    Budget { name: "blockraft-log-redb", packages_max: usize::MAX, banned: &["cc", "cid"] },
    Budget { name: "blockraft-raft-blocks", packages_max: usize::MAX, banned: &["librocksdb-sys"] },
    Budget { name: "library-demo", packages_max: 200, banned: &NEED_CPP },
    Budget {
        name: "blockraft-sim",
        packages_max: usize::MAX,
        banned: &["rocksdb", "librocksdb-sys", "quinn", "quinn-proto", "rustls", "mio"],
    },
    Budget { name: "blockraft-testkit", packages_max: usize::MAX, banned: &["librocksdb-sys", "cid"] },
];

const TESTED_WITHOUT_CPP: &[&str] = &[
    "blockraft",
    "blockraft-types",
    "blockraft-core",
    "blockraft-log",
    "blockraft-transport",
    "blockraft-driver",
    "blockraft-raft",
    "blockraft-blobs",
    "blockraft-blocks-segment",
    "blockraft-table-lsm",
];

/// Packages that need a C++ compiler or libclang.
const NEED_CPP: [&str; 3] = ["librocksdb-sys", "bindgen", "clang-sys"];

const BARE: &[&str] = &[
    "blockraft-types",
    "blockraft-core",
    "blockraft-protocol",
    "blockraft-log",
    "blockraft-transport",
    "blockraft-blocks",
    "blockraft-table",
    "blockraft-catalog",
    "blockraft-driver",
];

#[cfg(test)]
mod tests {
    use super::{BUDGETS, check_tests_need_no_cpp, further_users_of_libp2p, heavy};
    use crate::workspace::Workspace;

    #[test]
    fn rocksdb_is_found_even_if_only_a_dev_dependency_needs_it() {
        let workspace = Workspace::find().unwrap();
        check_tests_need_no_cpp(&workspace, "blockraft-raft").unwrap();
        let error = check_tests_need_no_cpp(&workspace, "blockraft-released").unwrap_err().to_string();
        assert!(error.starts_with("the tests of blockraft-released pull in librocksdb-sys"), "{error}");
    }

    #[test]
    fn one_package_too_many_or_a_banned_one_exceeds_a_budget() {
        let [raft, .., testkit] = BUDGETS;
        let full = (0..60).map(|version| format!("syn v{version}.0.0")).collect::<Vec<_>>().join("\n");
        assert_eq!(raft.count(&format!("{full}\nsyn v1.0.0 (*)")).unwrap(), 60);
        assert!(raft.count(&format!("{full}\nbytes v1.11.0")).is_err());
        assert!(raft.count("cc v1.2.0").is_err());
        assert!(testkit.count(&full).is_ok());
        assert!(testkit.count("cid v0.11.3").is_err());
        assert!(testkit.count("librocksdb-sys v0.19.0").is_err());
    }

    #[test]
    fn only_the_swarm_and_the_program_may_use_libp2p() {
        let tree =
            "libp2p v0.57.1\nblockraft-swarm v0.2.0 (/w)\nblockraft-cli v0.2.0 (/w)\nblockraft-server v0.2.0 (/w)";
        assert_eq!(further_users_of_libp2p(tree), ["blockraft-server"]);
    }

    #[test]
    fn storage_network_and_runtimes_are_heavy() {
        let tree =
            "blockraft-core v0.1.0 (/w) \nrocksdb v0.25.0 bindgen-runtime\ntokio v1.48.0 rt,sync\nquinn v0.11.12 ";
        assert_eq!(heavy(tree).len(), 3);
    }

    #[test]
    fn tokios_channels_alone_are_not() {
        assert!(heavy("tokio v1.48.0 io-util,sync\nbytes v1.11.0 ").is_empty());
    }
}
