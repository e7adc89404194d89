//! `verify`, `restore`, `recover` and `bucket adopt` agree on the newest intact state, whichever object is lost.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use crate::harness::{Run, SingleNode, TEST_TIMEOUT, reserved_address, shell, wait_until};
use crate::trio::Trio;

/// A stopped node that has saved one block in a checkpoint, and then one more in each of two restore points.
struct Saved {
    node: SingleNode,
    prefix: String,
}

impl Saved {
    fn new() -> Self {
        let mut node = SingleNode::start();
        let bucket = node.dir().join("bucket");
        fs::create_dir(&bucket).unwrap();
        node.put(b"first");
        let attached = node.done(&["bucket", "attach", bucket.to_str().unwrap()]);
        node.done(&["bucket", "checkpoint"]);
        // A spare checkpoint follows the first one. This waits for it.
        node.done(&["bucket", "checkpoint"]);
        node.put(b"second");
        assert!(node.terminate().success());
        node.start_again();
        node.put(b"third");
        assert!(node.terminate().success());
        Self { node, prefix: attached[0]["folder"].as_str().unwrap().to_owned() }
    }

    fn lose_newest(&self, directory: &str) {
        fs::remove_file(objects(&Path::new(&self.prefix).join(directory)).iter().max().unwrap()).unwrap();
    }
}

#[test]
fn verify_and_restore_agree_after_the_loss_of_any_object_of_a_bucket() {
    let Saved { node, prefix } = Saved::new();
    assert_eq!(lose_each_object(&node, &prefix), [None, Some(1), Some(2), Some(3)]);
}

#[test]
fn verify_and_restore_agree_after_the_loss_of_any_object_of_a_backup() {
    let mut node = SingleNode::start();
    for block in ["first", "second"] {
        node.put(block.as_bytes());
        node.done(&["backup", "create", "safe"]);
    }
    node.kill();
    assert_eq!(lose_each_object(&node, "safe"), [None, Some(1), Some(2)]);
}

/// The negative control: a restore that falls back to checkpoints only.
#[test]
fn a_restore_that_ignores_restore_points_is_noticed() {
    let saved = Saved::new();
    let Saved { node, prefix } = &saved;
    let states = states(node, prefix);
    saved.lose_newest("packs");
    let checkpoint = node.done(&["backup", "ls", prefix]).pop().unwrap();
    let wrong = restore(node, prefix, &["--id", checkpoint["id"].as_str().unwrap()]);
    assert_eq!(check(node, prefix, &states, &wrong), Err("verify and restore disagree"));
    assert_eq!(check(node, prefix, &states, &restore(node, prefix, &[])), Ok(Some(2)));
}

#[test]
fn a_takeover_names_the_intact_state_and_an_adoption_the_later_one_even_after_a_second_takeover() {
    let mut saved = Saved::new();
    let newest = states(&saved.node, &saved.prefix).pop_last().unwrap().0;
    saved.lose_newest("packs");
    let Saved { node, prefix } = &mut saved;
    let refused = restore(node, prefix, &["--take-over", "--wait", "0"]);
    assert!(refused.code == 1 && refused.stderr.contains(&newest), "{}", refused.stderr);
    assert!(Path::new(prefix).join("cluster").exists());
    let intact = refused.stderr.split("--id ").nth(1).unwrap().lines().next().unwrap();
    let taken = restore(node, prefix, &["--take-over", "--wait", "0", "--id", intact]);
    assert_eq!(taken.objects()[0]["backup"]["blocks"], 2);

    node.start_again_with(&["--data", "new"]);
    node.done(&["bucket", "checkpoint", "--client", "new/client"]);
    let adopt = ["bucket", "adopt", "--accept-data-loss", "--client", "new/client"];
    let refused = node.run(&adopt);
    assert!(refused.code == 1 && refused.stderr.contains(&newest), "{}", refused.stderr);

    assert!(node.terminate().success());
    assert_eq!(restore(node, prefix, &["--take-over", "--wait", "0"]).code, 0);
    node.start_again_with(&["--data", "new"]);
    let refused = node.run(&adopt);
    assert!(refused.code == 1 && refused.stderr.contains(&newest), "{}", refused.stderr);
    assert_eq!(node.done(&[&adopt[..], &["--discard-later-state"]].concat())[0]["outcome"], "adopted");
    wait_until("the adoption notice", TEST_TIMEOUT, || {
        let points = node.run(&["backup", "ls", prefix, "--points", "--json"]).objects();
        points.iter().any(|point| point["id"] == newest.as_str() && point["discarded"] == true)
    });
}

#[test]
fn a_takeover_skips_a_state_whose_catalog_is_lost() {
    let saved = Saved::new();
    saved.lose_newest("catalogs");
    let taken = restore(&saved.node, &saved.prefix, &["--take-over", "--wait", "0"]);
    assert!(taken.code == 0 && taken.stderr.contains("skipped damaged states"), "{}", taken.stderr);
    assert_eq!(taken.objects()[0]["backup"]["blocks"], 2);
}

#[test]
fn a_recovery_and_its_adoption_name_a_later_restore_point() {
    let mut trio = Trio::start();
    let bucket = trio.dir().join("bucket").display().to_string();
    fs::create_dir(&bucket).unwrap();
    trio.done(&["bucket", "attach", &bucket]);
    trio.done(&["bucket", "checkpoint"]);
    // A spare checkpoint follows the first one. This waits for it.
    trio.done(&["bucket", "checkpoint"]);
    let points = |trio: &Trio| trio.run(&["backup", "ls", &bucket, "--points", "--json"]).objects();
    trio.wait_until("the first restore point", |trio| !points(trio).is_empty());
    trio.done(&["bucket", "status", "--node", "3"]);
    trio.stop(3);
    trio.put(b"later");
    (1..=2).for_each(|node| trio.stop(node));
    let hint = format!("--id {}", points(&trio).pop().unwrap()["id"].as_str().unwrap());

    let told = trio.run(&["recover", "--data", "blockraft-data/node-3", "--lost", "1,2", "--accept-data-loss"]);
    assert!(told.code == 0 && told.stderr.contains(&hint), "{}", told.stderr);
    assert!(told.stderr.contains("If this is a rehearsal on a copy"), "{}", told.stderr);
    assert!(told.stderr.contains("members invite") && !told.stderr.contains("admit"), "{}", told.stderr);
    trio.serve(3);
    trio.run(&["status", "--wait", "60"]);
    trio.done(&["bucket", "checkpoint"]);
    let refused = trio.run(&["bucket", "adopt", "--accept-data-loss"]);
    assert!(refused.code == 1 && refused.stderr.contains(&hint), "{}", refused.stderr);
}

#[test]
fn an_old_disk_of_a_single_node_is_fenced_until_a_recovery_pauses_expiry() {
    let Saved { mut node, prefix } = Saved::new();
    node.start_again();
    node.done(&["pin", "add", "--expires", "1d", &node.put(b"lease")]);
    assert!(node.terminate().success());
    assert!(shell(node.dir()).args(["-c", "cp -a blockraft-data/node-1 old"]).status().unwrap().success());
    node.start_again();
    node.put(b"later");
    assert!(node.terminate().success());
    let saved = states(&node, &prefix);

    node.start_again_with(&["--data", "old"]);
    wait_until("the verdict", TEST_TIMEOUT, || node.run(&["status"]).stderr.contains("this cluster was replaced"));
    assert!(node.terminate().success());
    assert_eq!(states(&node, &prefix), saved);

    let Run { code, stderr, .. } = node.run(&["recover", "--data", "old", "--from-snapshot", "--accept-data-loss"]);
    assert!(code == 0 && stderr.contains("a later state") && stderr.contains("expiry is paused"), "{stderr}");
    node.start_again_with(&["--data", "old"]);
    node.put(b"accepted");
    assert_eq!(node.done(&["config", "get", "pin_expiry_paused"])[0]["value"], "true");
    assert!(node.run(&["bucket", "adopt", "--accept-data-loss"]).stderr.contains("saved a later state"));
}

#[test]
fn a_rehearsal_changes_nothing_in_the_bucket_and_has_no_swarm() {
    let Saved { mut node, prefix } = Saved::new();
    let contents = || -> BTreeMap<PathBuf, Vec<u8>> {
        objects(Path::new(&prefix)).into_iter().map(|path| (path.clone(), fs::read(path).unwrap())).collect()
    };
    // The second copy is the control.
    for (copy, options) in [("rehearsed", &["--rehearsal"][..]), ("recovered", &[][..])] {
        let is_real = options.is_empty();
        let copying = format!(
            "cp -a blockraft-data/node-1 {copy} && echo 'swarm_listen = \"127.0.0.1:0\"' >> {copy}/blockraft.toml"
        );
        assert!(shell(node.dir()).args(["-c", &copying]).status().unwrap().success());
        let before = contents();
        // A refused command must not mark the control.
        assert_eq!(node.run(&["recover", "--data", copy, "--lost", "1", "--accept-data-loss", "--rehearsal"]).code, 1);
        node.done(&[&["recover", "--data", copy, "--from-snapshot", "--accept-data-loss"][..], options].concat());
        if !is_real {
            let refused = node.run(&["serve", "--data", copy, "--listen", "127.0.0.2:0"]);
            assert!(refused.stderr.contains("where the real member may run"), "{}", refused.stderr);
        }
        node.start_again_with(&["--data", copy]);
        node.put(copy.as_bytes());
        let key = node.run(&["key", "gen", "site"]);
        assert_eq!(key.code == 0, is_real, "{}", key.stderr);
        if !is_real {
            let refused = node.run(&["bucket", "adopt", "--accept-data-loss", "--discard-later-state"]);
            assert!(refused.code == 1 && refused.stderr.contains("is a rehearsal"), "{}", refused.stderr);
        }
        assert!(node.terminate().success());
        assert_eq!(contents() != before, is_real);
    }
}

#[test]
fn a_restore_to_a_time_warns_of_states_from_the_future() {
    let node = SingleNode::start();
    let id = node.done(&["backup", "create", "safe"])[0]["id"].as_str().unwrap().to_owned();
    let warns = || restore(&node, "safe", &["--at", "2001-01-01"]).stderr.contains("dated in the future");
    assert!(!warns());
    let manifests = node.dir().join("safe/manifests");
    let mut ahead =
        blockraft_server::backup::repository::BackupManifest::decode(&id, &fs::read(manifests.join(&id)).unwrap())
            .unwrap();
    ahead.id = "30000101T000000Z-00000000".to_owned();
    ahead.time = 32_503_680_000;
    fs::write(manifests.join(&ahead.id), ahead.encode()).unwrap();
    assert!(warns());
}

/// Returns the distinct outcomes: the number of restored blocks, or `None` for a failure.
fn lose_each_object(node: &SingleNode, target: &str) -> Vec<Option<u64>> {
    let states = states(node, target);
    let away = node.dir().join("away");
    let mut outcomes = Vec::new();
    for object in objects(&node.dir().join(target)) {
        fs::rename(&object, &away).unwrap();
        let restored = restore(node, target, &[]);
        let outcome = check(node, target, &states, &restored);
        assert!(outcome.is_ok(), "without {}: {outcome:?}: {}", object.display(), restored.stderr);
        outcomes.extend(outcome);
        fs::rename(&away, &object).unwrap();
    }
    outcomes.sort_unstable();
    outcomes.dedup();
    outcomes
}

fn check(node: &SingleNode, target: &str, states: &States, restored: &Run) -> Result<Option<u64>, &'static str> {
    let demand = |holds: bool, why| if holds { Ok(()) } else { Err(why) };
    let verified = node.run(&["backup", "verify", target, "--json"]);
    let newest = verified.objects().pop().unwrap();
    let fallback = states.keys().find(|id| verified.stderr.contains(&format!("the newest intact state is {id}")));
    let promised = newest["id"].as_str().filter(|_| newest["restorable"] == true).or(fallback.map(String::as_str));
    let state = (restored.code == 0).then(|| restored.objects()[0]["backup"].clone());
    demand(promised == state.as_ref().and_then(|state| state["id"].as_str()), "verify and restore disagree")?;
    demand(newest["error"].as_str().is_none_or(|loss| restored.stderr.contains(loss)), "the loss isn't named")?;
    let blocks = state.and_then(|state| state["blocks"].as_u64());
    demand(promised.and_then(|id| states.get(id).copied()) == blocks, "the state never existed")?;
    Ok(blocks)
}

/// The number of blocks in each saved state.
type States = BTreeMap<String, u64>;

fn states(node: &SingleNode, target: &str) -> States {
    let manifests = ["manifests", "points"].map(|directory| objects(&node.dir().join(target).join(directory)));
    let state = |path: &PathBuf| {
        let id = path.file_name().unwrap().to_str().unwrap();
        (
            id.to_owned(),
            blockraft_server::backup::repository::BackupManifest::decode(id, &fs::read(path).unwrap()).unwrap().blocks,
        )
    };
    manifests.iter().flatten().map(state).collect()
}

fn restore(node: &SingleNode, target: &str, options: &[&str]) -> Run {
    let new = node.dir().join("new");
    if new.exists() {
        fs::remove_dir_all(new).unwrap();
    }
    let address = reserved_address();
    node.run(&[&["backup", "restore", target, "--json", "--data", "new", "--address", &address], options].concat())
}

fn objects(path: &Path) -> Vec<PathBuf> {
    if path.is_file() {
        return vec![path.to_owned()];
    }
    fs::read_dir(path).into_iter().flatten().flat_map(|entry| objects(&entry.unwrap().path())).collect()
}
