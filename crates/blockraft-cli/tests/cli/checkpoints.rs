//! The backup commands with a cluster's prefix in a bucket.

use std::fs;

use crate::harness::{SingleNode, TEST_TIMEOUT, reserved_address, run_in, wait_until};

#[test]
fn a_backup_restores_into_a_bucket_whose_checkpoints_are_read_and_never_changed() {
    let mut node = SingleNode::start();
    let bucket = node.dir().join("bucket").display().to_string();
    fs::create_dir(&bucket).unwrap();
    let cid = node.put(&[7; 100_000]);
    node.done(&["backup", "create", "safe"]);
    assert!(node.run(&["backup", "ls", "safe", "--points"]).stderr.contains("no restore point"));
    let restore = |node: &SingleNode, source: &str, dir: &str| {
        let address = reserved_address();
        let arguments = ["backup", "restore", source, "--data", dir, "--address", &address, "--bucket", &bucket];
        let run = node.run(&arguments);
        assert!(run.code == 0 && !run.stderr.contains("bucket.env"), "a folder needs no keys: {}", run.stderr);
        run.text().lines().find_map(|line| line.strip_prefix("  blocks: ")).unwrap().to_owned()
    };
    let serve = |node: &mut SingleNode, dir: &str, directory: &str| {
        node.kill();
        node.start_again_with(&["--data", dir]);
        assert_eq!(node.run(&["cat", "--client", &format!("{dir}/client"), &cid]).stdout, [7; 100_000]);
        wait_until("the first checkpoint", TEST_TIMEOUT, || !node.done(&["backup", "ls", directory]).is_empty());
    };
    let first = restore(&node, "safe", "first");
    serve(&mut node, "first", &first);

    let listed = node.run(&["backup", "ls", &bucket]);
    assert!(listed.stderr.contains(&first) && listed.text().contains(" 1 blocks"), "{}", listed.stderr);
    assert_eq!(node.done(&["backup", "verify", &bucket])[0]["restorable"], true);
    let writers: [&[&str]; 4] = [
        &["create", "--client", "first/client"],
        &["prune", "--keep-last", "1"],
        &["prune", "--keep-last", "1", "--dry-run"],
        &["verify", "--repair"],
    ];
    for writer in writers {
        let refused = node.run(&[&["backup"], writer, &[&first]].concat());
        assert!(refused.code == 1 && refused.stderr.contains("only that cluster"), "{writer:?}: {}", refused.stderr);
    }

    let second = restore(&node, &bucket, "second");
    serve(&mut node, "second", &second);
    let several = node.run(&["backup", "restore", &bucket, "--data", "third"]);
    assert!(several.code == 1 && several.stderr.contains(&first) && several.stderr.contains(&second));

    let take = |source: &str| {
        node.run(&[
            "backup",
            "restore",
            source,
            "--data",
            "heir",
            "--address",
            "127.0.0.1:0",
            "--take-over",
            "--wait",
            "0",
        ])
    };
    assert!(take("safe").stderr.contains("restore a backup by copying"));
    let taken = take(&first);
    assert!(taken.code == 0 && taken.text().contains(&first), "{}", taken.stderr);
    assert!(!taken.stderr.contains("a later state"));
    assert!(["IPNS keys", "Local settings", "no tokens"].iter().all(|lost| taken.stderr.contains(lost)));
}

#[test]
fn a_restore_without_an_id_passes_over_a_broken_checkpoint() {
    let mut node = SingleNode::start();
    let bucket = node.dir().join("bucket").display().to_string();
    fs::create_dir(&bucket).unwrap();
    node.done(&["bucket", "attach", &bucket]);
    node.done(&["bucket", "checkpoint"]);
    node.put(&[7; 100_000]);
    node.done(&["bucket", "checkpoint"]);
    node.kill();
    fs::remove_dir_all(fs::read_dir(&bucket).unwrap().next().unwrap().unwrap().path().join("packs")).unwrap();
    let newest = node.done(&["backup", "ls", &bucket]).pop().unwrap();
    let restore = ["backup", "restore", &bucket, "--data", "new", "--address", "127.0.0.1:0"];
    assert_eq!(node.run(&[&restore[..], &["--id", newest["id"].as_str().unwrap()]].concat()).code, 1);
    let run = node.run(&restore);
    assert!(run.code == 0 && run.stderr.contains("the newest intact state"), "{}", run.stderr);
}

#[test]
fn a_root_returns_with_its_pin_from_the_point_of_a_clean_stop() {
    let mut node = SingleNode::start();
    let bucket = node.dir().join("bucket").display().to_string();
    fs::create_dir(&bucket).unwrap();
    node.done(&["bucket", "attach", &bucket]);
    node.done(&["bucket", "checkpoint"]);
    let cid = node.put(b"precious");
    node.done(&["owner", "set", "ann", "--quota", "1MiB"]);
    node.done(&["pin", "add", &cid, "--name", "treasure", "--owner", "ann", "--expires", "1d"]);
    let pinned = node.done(&["pin", "ls", "--long"]).remove(0);
    assert!(node.terminate().success());
    let point = node.done(&["backup", "ls", &bucket, "--points"]).pop().unwrap();
    let id = point["id"].as_str().unwrap();
    let time = format!("{}-{}-{}:{}:{}", &id[..4], &id[4..6], &id[6..11], &id[11..13], &id[13..16]);
    node.start_again();
    node.done(&["pin", "rm", &cid, "--name", "treasure", "--owner", "ann"]);
    node.done(&["bucket", "checkpoint"]);
    let is_pinned = || node.run(&["pin", "ls", "--long"]).text().contains("treasure");
    let early = node.run(&["backup", "restore", &bucket, "--at", "2001-01-01", "--root", &cid]);
    assert!(early.code == 1 && early.stderr.contains("the oldest is") && !is_pinned(), "{}", early.stderr);
    let timely = node.run(&["backup", "restore", &bucket, "--at", &time, "--root", &cid]);
    assert!(timely.code == 0 && !timely.stderr.contains("has no pin"), "{}", timely.stderr);
    assert!(is_pinned());
    let restored = node.done(&["pin", "ls", "--long"]).remove(0);
    assert!(restored["owner"] == "ann" && restored["expires"] == pinned["expires"], "{restored}");
    let loose = node.put(b"never pinned");
    node.done(&["bucket", "checkpoint"]);
    let plain = node.run(&["backup", "restore", &bucket, "--at", "2999-01-01", "--root", &loose]);
    assert!(plain.code == 0 && plain.stderr.contains("has no pin"), "{}", plain.stderr);

    node.kill();
    let heir = ["--data", "heir", "--address", "127.0.0.1:0", "--take-over", "--wait", "0"];
    let taken = node.run(&[&["backup", "restore", &bucket, "--at", &time][..], &heir].concat());
    assert!(taken.code == 0 && taken.text().contains(id) && taken.stderr.contains("a later state"), "{}", taken.stderr);
}

#[test]
fn the_flag_for_local_bytes_is_checked_and_beats_the_file() {
    let directory = tempfile::tempdir().unwrap();
    let refused = run_in(directory.path(), &["serve", "--listen", "127.0.0.1:0", "--local-bytes", "255MiB"], b"");
    assert!(refused.code == 1 && refused.stderr.contains("at least 256 MiB"), "{}", refused.stderr);
    let file = directory.path().join("small.toml");
    fs::write(&file, "local_bytes = 1").unwrap();
    let node = SingleNode::start_with(&["--config", file.to_str().unwrap(), "--local-bytes", "1TiB"]);
    node.put(b"fits");
}
