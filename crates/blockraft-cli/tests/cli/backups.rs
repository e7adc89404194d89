//! Backups in a directory: of a cluster under load, of single roots, and with damage.

use std::fs;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread;

use lzma_rust2::XzReader;
use serde_json::{Value, json};
use xtask::live::wait;

use crate::harness::{SingleNode, TEST_TIMEOUT, run_in};
use crate::trio::{Trio, free_addresses};

/// Stores one of everything, and returns the root of the directory.
fn fill(trio: &Trio) -> String {
    fs::create_dir(trio.dir().join("site")).unwrap();
    for page in ["first", "second"] {
        fs::write(trio.dir().join("site/page"), page.repeat(100_000)).unwrap();
        trio.done(&["add", "site", "--ref", "www"]);
    }
    let root = text(&trio.done(&["ref", "get", "www"])[0]["cid"]);
    trio.done(&["pin", "add", &root, "--name", "release", "--meta", "team=web"]);
    let other_hash = text(&trio.done(&["put", "--hash", "blake3", "site/page"])[0]["cid"]);
    trio.done(&["pin", "add", "--direct", &other_hash]);
    trio.put(b"");
    trio.done(&["token", "add", "ci", "--scope", "read"]);
    root
}

fn text(value: &Value) -> String {
    value.as_str().unwrap().to_owned()
}

fn state(trio: &Trio, root: &str) -> Vec<Vec<Value>> {
    let lists: [&[&str]; 5] = [&["ls"], &["pin", "ls"], &["pin", "ls", root], &["ref", "ls"], &["ref", "log", "www"]];
    lists.map(|list| trio.done(list)).into()
}

/// Destroys the running nodes, and serves a restored node in their place.
fn replace(trio: &mut Trio, running: &[u64], arguments: &[&str]) {
    running.iter().for_each(|node| trio.kill(*node));
    fs::remove_dir_all(trio.dir().join("blockraft-data")).unwrap();
    let address = free_addresses(1).remove(0);
    trio.done(&[&["backup", "restore", "safe", "--data", "blockraft-data", "--address", &address], arguments].concat());
    trio.serve(1);
    trio.done(&["status", "--wait", "60"]);
}

#[test]
fn a_restored_node_has_the_whole_state_and_grows() {
    let mut trio = Trio::start();
    let root = fill(&trio);
    let reader = trio.run(&["token", "add", "metrics", "--scope", "read"]).text().trim().to_owned();
    let before = state(&trio, &root);
    let tokens = trio.done(&["token", "ls"]);
    let metrics = |trio: &Trio| trio.http(1).with_token(&reader).request("GET /metrics", None).text().to_owned();
    assert!(!metrics(&trio).contains("\nblockraft_backup_timestamp_seconds "));
    let first = trio.done(&["backup", "create", "safe"]).remove(0);
    let sample = format!("\nblockraft_backup_timestamp_seconds {}\n", first["time"]);
    trio.wait_until("the metric", |trio| metrics(trio).contains(&sample));
    trio.put(b"later");
    assert_eq!(trio.done(&["backup", "create", "safe"])[0]["new_blocks"], 1);
    let later = state(&trio, &root);

    replace(&mut trio, &[1, 2, 3], &["--id", &text(&first["id"]), "--with-tokens"]);
    assert_eq!((state(&trio, &root), trio.done(&["token", "ls"])), (before, tokens));
    let files = [&format!("{}#1", text(&first["id"])), "shipment#4711", "Icon\r"]
        .map(|name| trio.dir().join("safe/manifests").join(name));
    for file in &files {
        fs::write(file, "").unwrap();
    }
    assert_eq!(trio.done(&["backup", "prune", "safe", "--keep-last", "1"])[0]["removed"], json!([first["id"]]));
    assert_eq!(files.map(|file| file.exists()), [false, true, true]);
    replace(&mut trio, &[1], &[]);
    for _ in 0..2 {
        let (node, token) = trio.invite();
        trio.done(&["join", "--token", &token, "--data", &format!("blockraft-data/node-{node}")]);
        trio.serve(node);
        trio.done(&["members", "promote", &node.to_string(), "--timeout", "60"]);
    }
    trio.done(&["members", "save"]);
    trio.kill(1);
    assert_eq!((state(&trio, &root), trio.done(&["token", "ls"])), (later, vec![]));
    let collected = trio.run(&["gc", "--remove"]);
    assert!(collected.code == 0 && !collected.stderr.contains("waiting"), "after a snapshot: {}", collected.stderr);
    assert_eq!(trio.run(&["cat", &format!("{root}/page")]).text(), "second".repeat(100_000));
}

/// One writer repeats: add a file under the reference, unpin the file before, collect. So the position of a backup
/// tells the reference, and the reference tells which pins and blocks may exist.
#[test]
fn backups_under_writes_gc_and_a_killed_leader_have_the_state_of_their_position() {
    let mut trio = Trio::start();
    let dir = trio.dir().to_owned();
    let rounds = AtomicU64::new(0);
    let is_over = AtomicBool::new(false);
    let content = |round: usize| format!("{round:08}").repeat(10_000);
    let done = |arguments: &[&str]| {
        let run = run_in(&dir, &[arguments, &["--json"]].concat(), b"");
        assert_eq!(run.code, 0, "{arguments:?}: {}", run.stderr);
        run.objects()
    };
    // A GC run reports an unknown outcome if the leader is killed meanwhile, so the two must not overlap.
    let collecting = parking_lot::Mutex::new(());
    let mut running = vec![1, 2, 3];
    let (settings, backups) = thread::scope(|scope| {
        let writer = scope.spawn(|| {
            let mut settings: Vec<Value> = Vec::new();
            while !is_over.load(Ordering::SeqCst) && settings.len() < 1_000 {
                fs::write(dir.join("file"), content(settings.len())).unwrap();
                done(&["add", "file", "--ref", "head"]);
                if let Some(before) = settings.last() {
                    done(&["pin", "rm", &text(&before["cid"])]);
                }
                settings.extend(done(&["ref", "get", "head"]));
                let _turn = collecting.lock();
                done(&["gc", "--remove"]);
                rounds.fetch_add(1, Ordering::SeqCst);
            }
            settings
        });
        let mut backups = Vec::new();
        for number in 0..3 {
            let seen = rounds.load(Ordering::SeqCst);
            trio.wait_until("a round", |_| seen < rounds.load(Ordering::SeqCst) || writer.is_finished());
            let leading = || done(&["members", "list"]).into_iter().find(|member| member["leads"] == true);
            let leader = wait::until(TEST_TIMEOUT, leading).unwrap()["node"].as_u64().unwrap();
            let gc_guard = (number == 1).then(|| collecting.lock());
            let backup = scope.spawn(move || done(&["backup", "create", "safe", "--node", &leader.to_string()]));
            if gc_guard.is_some() {
                let is_locked = || fs::read_dir(dir.join("safe/locks")).is_ok_and(|mut locks| locks.next().is_some());
                trio.wait_until("the backup", |_| is_locked() || backup.is_finished());
                trio.kill(leader);
                running.retain(|node| *node != leader);
                trio.put(b"");
            }
            drop(gc_guard);
            backups.extend(backup.join().unwrap());
        }
        is_over.store(true, Ordering::SeqCst);
        (writer.join().unwrap(), backups)
    });
    for backup in backups {
        replace(&mut trio, &running, &["--id", &text(&backup["id"])]);
        running = vec![1];
        let round = settings.iter().rposition(|setting| setting["index"].as_u64() <= backup["index"].as_u64()).unwrap();
        assert_eq!(trio.done(&["ref", "get", "head"]), [settings[round].clone()]);
        let head = text(&settings[round]["cid"]);
        assert_eq!(trio.run(&["cat", &head]).text(), content(round));
        assert_eq!(trio.done(&["pin", "ls", &head]).len(), 2);
        assert_eq!(trio.done(&["ls"]).len(), backup["blocks"]);
        for (other, setting) in settings.iter().enumerate().filter(|(other, _)| [2, 3].contains(&other.abs_diff(round)))
        {
            assert_eq!(trio.run(&["has", &text(&setting["cid"])]).code, 3, "round {other} in round {round}");
        }
    }
}

#[test]
fn a_deleted_root_returns_with_its_pins() {
    let trio = Trio::start();
    let root = fill(&trio);
    let id = text(&trio.done(&["backup", "create", "safe"])[0]["id"]);
    trio.done(&["ref", "rm", "www"]);
    let pins = trio.done(&["pin", "ls", &root]);
    trio.done(&["pin", "rm", &root]);
    trio.done(&["gc", "--remove"]);
    assert_eq!(trio.run(&["has", &root, "--consistency", "linearizable"]).code, 3);
    trio.done(&["backup", "create", "safe"]);

    let listed = trio.done(&["backup", "ls", "safe", "--id", &format!("{id}\r")]);
    assert!(listed.contains(&json!({ "cid": root, "type": "recursive", "name": "release" })), "{listed:?}");
    assert_eq!(listed.iter().filter(|line| line["type"] == "reference").count(), 1);
    trio.done(&["backup", "restore", "safe", "--root", &root]);
    assert_eq!(trio.done(&["pin", "ls", &root]), pins);
    assert_eq!(trio.run(&["cat", &format!("{root}/page")]).text(), "second".repeat(100_000));
    assert_eq!(trio.run(&["backup", "restore", "safe", "--root", &trio.put(b"never saved")]).code, 3);

    trio.done(&["pin", "rm", &root]);
    trio.done(&["pin", "add", "--direct", &root]);
    trio.done(&["gc", "--remove"]);
    trio.done(&["backup", "create", "safe"]);
    assert!(trio.run(&["backup", "restore", "safe", "--root", &root]).stderr.contains("--recursive"));
    trio.done(&["backup", "restore", "safe", "--root", &root, "--recursive"]);
    assert_eq!(trio.run(&["cat", &format!("{root}/page")]).code, 0);
}

#[test]
fn the_pin_of_an_identity_cid_is_listed_and_restored() {
    let trio = Trio::start();
    let root = "bafkqaatine";
    trio.done(&["pin", "add", "--name", "inlined", root]);
    let pins = trio.done(&["pin", "ls"]);
    let id = text(&trio.done(&["backup", "create", "safe"])[0]["id"]);
    trio.done(&["pin", "rm", root]);
    trio.done(&["gc", "--remove"]);
    let listed = trio.done(&["backup", "ls", "safe", "--id", &id]);
    assert_eq!(listed, [json!({ "cid": root, "type": "recursive", "name": "inlined" })]);
    trio.done(&["backup", "restore", "safe", "--root", root]);
    assert_eq!(trio.done(&["pin", "ls"]), pins);
}

#[test]
fn refusals_and_a_damaged_pack_name_a_fix() {
    let trio = Trio::start();
    let refused = |arguments: &[&str], advice: &str| {
        let run = trio.run(arguments);
        assert!(run.code == 1 && run.stderr.contains(advice), "{arguments:?}: {} {}", run.code, run.stderr);
    };
    let precious = trio.put(b"precious");
    trio.done(&["client", "issue", "guest", "--out", "guest"]);
    refused(&["backup", "create", "safe", "--client", "guest"], "only the client `admin`");
    refused(&["backup", "verify", "safe"], "there is no backup");
    refused(&["backup", "restore", "safe", "--root", &precious], "there is no backup");
    trio.done(&["backup", "create", "safe"]);
    // What a restore leaves if it is killed just after forming its node.
    trio.done(&["init", "--nodes", "1", "--dir", "early"]);
    fs::write(trio.dir().join("early/restore-begun"), "").unwrap();
    refused(&["serve", "--data", "early"], "unfinished restore");
    trio.done(&["backup", "restore", "safe", "--data", "early"]);
    refused(&["backup", "restore", "safe", "--data", "early"], "without the files of a node");
    refused(&["backup", "restore", "safe", "--data", "blockraft-data"], "without the files of a node");
    fs::create_dir_all(trio.dir().join("prepared/blocks")).unwrap();
    fs::write(trio.dir().join("prepared/denied.txt"), "# takedowns").unwrap();
    refused(&["backup", "restore", "safe", "--data", "prepared"], "prepared/blocks exists already");
    fs::rename(trio.dir().join("prepared/blocks"), trio.dir().join("prepared/Client")).unwrap();
    refused(&["backup", "restore", "safe", "--data", "prepared"], "prepared/Client exists already");
    fs::remove_dir(trio.dir().join("prepared/Client")).unwrap();
    trio.done(&["backup", "restore", "safe", "--data", "prepared"]);
    assert_eq!(fs::read(trio.dir().join("prepared/denied.txt")).unwrap(), b"# takedowns");
    refused(&["backup", "prune", "safe", "--remove", "yesterday"], "backup ls");

    let pack = fs::read_dir(trio.dir().join("safe/packs")).unwrap().next().unwrap().unwrap();
    let mut bytes = fs::read(pack.path()).unwrap();
    *bytes.last_mut().unwrap() ^= 1;
    fs::write(pack.path(), bytes).unwrap();
    refused(&["backup", "verify", "safe"], pack.file_name().to_str().unwrap());
    refused(&["backup", "restore", "safe", "--data", "new"], "--accept-data-loss");
    refused(&["serve", "--data", "new"], "unfinished restore");
    assert_eq!(trio.done(&["backup", "restore", "safe", "--data", "lossy", "--accept-data-loss"])[0]["lost_blocks"], 1);
    refused(&["backup", "verify", "safe", "--repair"], "run `backup create`");
    trio.done(&["backup", "create", "safe"]);
    assert_eq!(trio.done(&["backup", "verify", "safe"]).len(), 2);
    assert_eq!(trio.done(&["backup", "restore", "safe", "--data", "new"])[0]["lost_blocks"], 0);
}

#[test]
fn a_backup_replaces_a_damaged_pack_that_it_would_reuse() {
    let node = SingleNode::start();
    node.put(b"precious");
    node.done(&["backup", "create", "safe"]);
    let pack = fs::read_dir(node.dir().join("safe/packs")).unwrap().next().unwrap().unwrap();
    let mut bytes = fs::read(pack.path()).unwrap();
    *bytes.last_mut().unwrap() ^= 1;
    fs::write(pack.path(), bytes).unwrap();

    let created = node.done(&["backup", "create", "safe"]).remove(0);
    assert_eq!(created["damaged_packs"], json!([format!("packs/{}", pack.file_name().display())]));
    assert_eq!(created["new_blocks"], 1);
    assert_eq!(node.done(&["backup", "verify", "safe"]).len(), 2);
}

/// The archive has a target of format 1, and the cluster's responses at the time of its backup.
#[test]
fn a_backup_of_the_first_format_restores() {
    let mut trio = Trio::start();
    let archive = include_bytes!("../../../../tests/released/backup-1.tar.xz");
    tar::Archive::new(XzReader::new(&archive[..], false)).unpack(trio.dir()).unwrap();
    trio.done(&["backup", "verify", "safe"]);
    replace(&mut trio, &[1, 2, 3], &["--with-tokens"]);
    let root = text(&trio.done(&["ref", "get", "www"])[0]["cid"]);
    let stored = fs::read_to_string(trio.dir().join("state.jsonl")).unwrap();
    let stored: Vec<Value> = stored.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    assert_eq!(state(&trio, &root).concat(), stored);
    assert_eq!(trio.done(&["token", "ls"]).len(), 1);
    assert_eq!(trio.run(&["cat", &format!("{root}/page")]).text(), "second\n");
}

#[test]
fn a_prune_warns_of_backups_without_a_bootstrap_id_until_they_are_removed() {
    let node = SingleNode::start();
    let create = || text(&node.done(&["backup", "create", "safe"])[0]["id"]);
    let id = create();
    let manifest = node.dir().join("safe/manifests").join(&id);
    let mut old =
        blockraft_server::backup::repository::BackupManifest::decode(&id, &fs::read(&manifest).unwrap()).unwrap();
    old.formation = None;
    fs::write(&manifest, old.encode()).unwrap();
    create();
    for (rule, value, stays) in [("--keep-last", "1", true), ("--remove", id.as_str(), false)] {
        let run = node.run(&["backup", "prune", "safe", rule, value]);
        assert_eq!(
            (run.code, run.stderr.contains("never expire"), manifest.exists()),
            (0, stays, stays),
            "{}",
            run.stderr
        );
    }
}

#[test]
fn a_restored_cluster_continues_the_history_and_prunes_it_on_request() {
    let mut trio = Trio::start();
    let create = |trio: &Trio| trio.done(&["backup", "create", "safe"]).remove(0)["id"].clone();
    let original = create(&trio);
    replace(&mut trio, &[1, 2, 3], &[]);
    let cid = trio.put(b"after the restore");
    create(&trio);
    replace(&mut trio, &[1], &[]);
    assert_eq!(trio.run(&["has", &cid]).code, 0);

    let prune = ["backup", "prune", "safe", "--keep-last", "1"];
    let separate = trio.run(&prune);
    assert!(
        separate.text().starts_with("kept: 2") && separate.stderr.contains("--across-restores"),
        "{}",
        separate.stderr
    );
    assert_eq!(trio.done(&[&prune[..], &["--across-restores"]].concat())[0]["removed"], json!([original]));
}
