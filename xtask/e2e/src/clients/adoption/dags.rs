//! The example `kubo_dags` walks and deletes DAGs by the CIDs that Kubo printed, and Kubo then checks every member's store.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use cid::Cid;
use xtask::process;

use crate::clients::kubo::{Kubo, LACKING};

pub(super) fn check(program: &Path, directory: &Path) -> Result<()> {
    fs::create_dir(directory)?;
    let kubo = Kubo::prepare(&directory.join("kubo"))?.context(LACKING)?;
    let repository = Repository { kubo, directory: directory.to_owned() };
    let blocks = directory.join("kubo/blocks");
    let kept = repository.add_dags("kept")?;
    let deleted = repository.add_dags("deleted")?;
    for root in kept.keys() {
        repository.ipfs(&["pin", "add", root])?;
    }
    let before = repository.local_blocks()?;
    let garbage = &stored(&deleted)? - &stored(&kept)?;
    ensure!(!garbage.is_empty() && garbage.is_subset(&before), "Kubo lacks the blocks to delete");
    ensure!(garbage.len() < stored(&deleted)?.len(), "the kept and the deleted DAGs share no block");

    let mut command = Command::new(program);
    command.arg(&blocks).arg(directory.join("out"));
    command.args(kept.keys().map(|root| format!("keep={root}")));
    command.args(deleted.keys().map(|root| format!("delete={root}")));
    let walked = parse_walks(&run(&mut command)?)?;
    for (root, cids) in kept.iter().chain(&deleted) {
        ensure!(walked.get(root) == Some(cids), "{root}: Kubo lists {cids:?}, the group {:?}", walked.get(root));
    }
    println!("three members adopted {} blocks, and walked {} DAGs as Kubo does", before.len(), walked.len());

    let left = &before - &garbage;
    for id in [1, 2, 3] {
        if id != 1 {
            fs::remove_dir_all(&blocks)?;
            fs::rename(directory.join(format!("out/{id}/blocks")), &blocks)?;
        }
        ensure!(blocks.join("_OWNER").try_exists()?, "the store of member {id} has no label");
        repository.check_store(&kept, &left).with_context(|| format!("with the store of member {id}"))?;
        println!(
            "member {id}: Kubo passes `repo verify`, has all pinned DAGs, and lacks {} deleted blocks",
            garbage.len()
        );
    }

    ensure!(repository.check_store(&kept, &before).is_err(), "the check missed that blocks are gone");
    // The label keeps a new group from starting beside this store.
    fs::remove_file(blocks.join("_OWNER"))?;
    let mut command = Command::new(program);
    command.arg(&blocks).arg(directory.join("control")).args(deleted.keys().map(|root| format!("keep={root}")));
    let error = run(&mut command).err().context("a new group walked the deleted DAGs")?;
    ensure!(error.to_string().contains("is not replicated"), error);
    println!("control: the check and a new group both notice the deleted blocks");
    Ok(())
}

/// The CIDs that each root reaches, including itself, as they are printed.
type Dags = BTreeMap<String, BTreeSet<String>>;

/// An offline Kubo, and the directory for its input.
struct Repository {
    kubo: Kubo,
    directory: PathBuf,
}

impl Repository {
    /// Adds DAGs with every kind of CID, and pins none. Only the file `shared` is the same for all names.
    fn add_dags(&self, name: &str) -> Result<Dags> {
        let tree = self.directory.join(name);
        fs::create_dir_all(tree.join("nested"))?;
        let lines = |text: &str| String::from_iter((0..500).map(|line| format!("{text} {line}\n")));
        fs::write(tree.join("nested/large"), lines(name))?;
        fs::write(tree.join("shared"), lines("shared"))?;
        fs::write(tree.join("tiny"), name)?;

        let add = |options: &[&str]| {
            self.ipfs(&[&["add", "--quieter", "--recursive", "--pin=false", "--chunker=size-1024"], options].concat())
        };
        let version_0 = add(&["--cid-version=0", name])?;
        let version_1 = add(&["--cid-version=1", name])?;
        // These leaves have the multihashes of those below `version_0`, and other CIDs.
        let aliases = add(&["--cid-version=1", "--raw-leaves=false", name])?;
        let with_inline_leaf = add(&["--cid-version=1", "--inline", name])?;
        let inline = add(&["--cid-version=1", "--inline", &format!("{name}/tiny")])?;
        let put = |json: String, hash: &str| {
            fs::write(self.directory.join("node.json"), json)?;
            self.ipfs(&["dag", "put", "--hash", hash, "node.json"])
        };
        let leaf = put(format!(r#"{{"name":"{name}"}}"#), "sha2-256")?;
        let inline_parent = put(format!(r#"[{{"/":"{leaf}"}}]"#), "identity")?;
        let cbor = put(format!(r#"[{{"/":"{version_0}"}},{{"/":"{inline}"}},{{"/":"{inline_parent}"}}]"#), "sha2-256")?;

        let mut dags = Dags::new();
        for (root, prefix) in [
            (version_0, "Qm"),
            (version_1, "bafybei"),
            (aliases, "bafybei"),
            (with_inline_leaf, "bafybei"),
            (inline, "bafkqa"),
            (cbor, "bafyrei"),
        ] {
            ensure!(root.starts_with(prefix), "{root} should begin with {prefix}");
            dags.insert(root.clone(), self.walk(&root)?);
        }
        Ok(dags)
    }

    /// Checks that Kubo has exactly the `expected` blocks, that they are intact, and that the `pinned` DAGs are complete.
    fn check_store(&self, pinned: &Dags, expected: &BTreeSet<Vec<u8>>) -> Result<()> {
        self.ipfs(&["repo", "verify"])?;
        let found = self.local_blocks()?;
        let missing = expected.difference(&found).count();
        let extra = found.difference(expected).count();
        ensure!(found == *expected, "{missing} blocks are missing, and {extra} should be gone");
        for (root, cids) in pinned {
            ensure!(self.walk(root)? == *cids, "the DAG of {root} has changed");
        }
        let broken = self.ipfs(&["pin", "verify"])?;
        ensure!(broken.is_empty(), "`pin verify` reports: {broken}");
        Ok(())
    }

    fn walk(&self, root: &str) -> Result<BTreeSet<String>> {
        Ok(self.ipfs(&["refs", "--recursive", root])?.lines().chain([root]).map(str::to_owned).collect())
    }

    /// The multihashes of all stored blocks.
    fn local_blocks(&self) -> Result<BTreeSet<Vec<u8>>> {
        self.ipfs(&["refs", "local"])?.lines().map(|cid| Ok(cid.parse::<Cid>()?.hash().to_bytes())).collect()
    }

    fn ipfs(&self, arguments: &[&str]) -> Result<String> {
        run(self.kubo.offline().current_dir(&self.directory).args(arguments))
            .with_context(|| format!("`ipfs {}` failed", arguments.join(" ")))
    }
}

/// The multihashes of the DAGs' blocks. An inline CID has no file.
fn stored(dags: &Dags) -> Result<BTreeSet<Vec<u8>>> {
    let cids = dags.values().flatten().map(|cid| cid.parse()).collect::<Result<Vec<Cid>, _>>()?;
    Ok(cids.iter().map(Cid::hash).filter(|hash| hash.code() != IDENTITY).map(|hash| hash.to_bytes()).collect())
}

fn parse_walks(output: &str) -> Result<Dags> {
    let mut dags = Dags::new();
    for line in output.lines() {
        let (root, cid) = line.split_once(' ').with_context(|| format!("unexpected output: {line}"))?;
        dags.entry(root.to_owned()).or_default().insert(cid.to_owned());
    }
    Ok(dags)
}

/// The standard output of a command that has to succeed in time.
fn run(command: &mut Command) -> Result<String> {
    let (status, output, errors) = process::outcome(command, TIME_MAX)?;
    ensure!(status.success(), "{status}: {}", errors.trim());
    Ok(output.trim().to_owned())
}

const IDENTITY: u64 = 0;
const TIME_MAX: Duration = Duration::from_secs(10 * 60);
