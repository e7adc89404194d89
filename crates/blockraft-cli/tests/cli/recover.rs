use std::fs;
use std::process::Command;

use serde_json::json;

use crate::harness::{SingleNode, run_in};
use crate::trio::{Trio, free_addresses};

/// Two of three nodes are lost for ever. The third continues with every acknowledged block, two new nodes join, and a
/// lost node that comes back is told of its removal.
#[test]
fn one_of_three_goes_on_alone_and_grows_again() {
    let mut trio = Trio::start();
    let blocks: Vec<(String, Vec<u8>)> = (0..6_u8)
        .map(|seed| {
            // Small blocks are inside the log, the others beside it.
            let bytes = vec![seed; if seed % 2 == 0 { 10 } else { 20_000 }];
            (trio.put(&bytes), bytes)
        })
        .collect();
    let running = trio.run(&["recover", "--data", "blockraft-data/node-1", "--lost", "2,3", "--accept-data-loss"]);
    assert_eq!(running.code, 1);
    assert!(running.stderr.contains("is in use by another process"), "{}", running.stderr);

    (1..=3).for_each(|node| trio.kill(node));
    // Only entries on a majority were acknowledged, so the operator continues with the most up-to-date node.
    let directories = [1, 2, 3].map(|node| format!("blockraft-data/node-{node}"));
    let [one, two, three] = directories.each_ref().map(String::as_str);
    let surveys = trio.done(&["recover", "--data", one, "--data", two, "--data", three]);
    assert!(surveys.iter().all(|survey| survey["voters"] == json!([1, 2, 3])), "{surveys:?}");
    let furthest = surveys.iter().find(|survey| survey["furthest"] == json!(true)).unwrap();
    let survivor = furthest["node"].as_u64().unwrap();
    let data = directories[survivor as usize - 1].as_str();
    let last = furthest["last_index"].as_u64().unwrap();
    let lost: Vec<u64> = (1..=3).filter(|node| *node != survivor).collect();
    let ids = format!("{},{}", lost[0], lost[1]);

    let missing = trio.run(&["recover", "--data", data, "--lost", &ids]);
    assert_eq!(missing.code, 2);
    assert!(missing.stderr.contains("--accept-data-loss"), "{}", missing.stderr);
    let refused = |arguments: &[&str], code: i32, said: &str| {
        let run = trio.run(&[&["recover", "--accept-data-loss"], arguments].concat());
        assert_eq!(run.code, code, "{arguments:?}: {}", run.stderr);
        assert!(run.stderr.contains(said), "{arguments:?}: {}", run.stderr);
    };
    refused(&["--data", one, "--data", two, "--lost", &ids], 2, "continues with a single node");
    refused(&["--data", data], 1, "the voters 1, 2, 3 are a quorum still");
    refused(
        &["--data", data, "--lost", &lost[0].to_string()],
        1,
        "are a quorum still. If one of them can't vote any more, since its disk lost something, name it as lost too",
    );
    refused(&["--data", data, "--lost", &format!("{ids},{survivor}")], 1, "is the survivor");
    refused(&["--data", data, "--lost", &format!("{ids},9999")], 1, "node 9999 can't be");
    let recover = ["recover", "--data", data, "--lost", &ids, "--accept-data-loss"];
    let [recovered] = trio.done(&recover).try_into().unwrap();
    assert_eq!((&recovered["outcome"], &recovered["node"]), (&json!("recovered"), &json!(survivor)));
    assert_eq!((&recovered["removed"], &recovered["index"]), (&json!(lost), &json!(last + 1)));
    let term = recovered["term"].as_u64().unwrap();
    assert!(surveys.iter().all(|survey| survey["term"].as_u64().unwrap() < term), "{surveys:?}");
    assert_eq!(trio.done(&recover)[0]["outcome"], json!("already so"));

    trio.serve(survivor);
    trio.done(&["status", "--wait", "60"]);
    for (cid, bytes) in &blocks {
        let got = trio.run(&["get", cid, "--consistency", "linearizable"]);
        assert_eq!((got.code, &got.stdout), (0, bytes), "{}", got.stderr);
    }

    for expected in [4, 5] {
        let (node, token) = trio.invite();
        assert_eq!(node, expected, "ids are never given twice");
        trio.done(&["join", "--token", &token, "--data", &format!("blockraft-data/node-{node}")]);
        trio.serve(node);
        trio.done(&["members", "promote", &node.to_string(), "--timeout", "60"]);
    }
    trio.done(&["members", "save"]);
    let voters: Vec<_> = trio.done(&["members", "list"]).iter().map(|member| member["node"].clone()).collect();
    assert_eq!(voters, [json!(survivor), json!(4), json!(5)]);

    // One of the lost nodes comes back.
    trio.serve(lost[0]);
    let (code, said) = trio.end(lost[0]);
    assert_eq!(code, Some(1), "the two that were lost could be a majority: {said}");
    assert!(said.contains(&format!("says that node {} was removed from the cluster", lost[0])), "{said}");

    // The new nodes have all blocks, without the survivor.
    trio.kill(survivor);
    for (cid, bytes) in &blocks {
        let got = trio.run(&["get", cid, "--timeout", "60"]);
        assert_eq!((got.code, &got.stdout), (0, bytes), "{}", got.stderr);
    }
}

#[test]
fn a_node_that_has_lost_nobody_is_not_recovered() {
    let mut node = SingleNode::start();
    node.put(b"as before");
    node.kill();
    let recover =
        |words: &[&str]| run_in(node.dir(), &[&["recover", "--data", "blockraft-data/node-1"], words].concat(), b"");
    let looked = recover(&["--json"]);
    assert_eq!((looked.code, looked.objects().len()), (0, 1), "{}", looked.stderr);
    let refused = recover(&["--accept-data-loss"]);
    assert_eq!(refused.code, 1);
    assert!(refused.stderr.contains("it isn't needed"), "{}", refused.stderr);
    let refused = recover(&["--lost", "2", "--accept-data-loss"]);
    assert_eq!(refused.code, 1, "a node that it has never heard of leaves it a quorum");
    assert_eq!(recover(&["--json"]).stdout, looked.stdout, "nothing was changed");
}

/// The database of the log goes back in time, while the watermark beside it and the catalog stay.
#[test]
fn a_single_node_whose_log_lost_its_end_names_the_way_out_and_goes_on() {
    let mut node = SingleNode::start();
    let before = node.put(b"before");
    assert!(node.terminate().success());
    let log = node.dir().join("blockraft-data/node-1/log");
    let copy = |from: &str, to: &str| {
        let copied = Command::new("cp").current_dir(&log).args(["-a", from, to]).status().unwrap();
        assert!(copied.success());
    };
    copy("db", "older");
    node.start_again();
    let after = node.put(b"after");
    // After an orderly stop, the catalog has entries that the log will have lost.
    assert!(node.terminate().success());
    fs::remove_dir_all(log.join("db")).unwrap();
    copy("older", "db");

    let refused = node.run(&["serve"]);
    assert_eq!(refused.code, 1, "{}", refused.stderr);
    assert!(refused.stderr.contains("see `blockraft recover --help`"), "{}", refused.stderr);
    let recover = ["recover", "--data", "blockraft-data/node-1", "--accept-data-loss", "--json"];
    let recovered = node.run(&recover);
    assert_eq!(recovered.code, 0, "{}", recovered.stderr);
    assert_eq!(recovered.objects()[0]["outcome"], json!("recovered"));
    assert_eq!(node.run(&recover).code, 1, "nothing calls for it any more");
    node.start_again();
    for (cid, bytes) in [(before, b"before".as_slice()), (after, b"after")] {
        let got = node.run(&["get", &cid]);
        assert_eq!((got.code, got.stdout.as_slice()), (0, bytes), "{}", got.stderr);
    }
}

/// Without its watermark the log can't be trusted, and no other node has a copy.
#[test]
fn a_single_node_with_a_damaged_watermark_names_the_way_out_and_keeps_all() {
    let mut node = SingleNode::start();
    let blocks = [b"in the log".to_vec(), vec![7; 20_000]].map(|bytes| (node.put(&bytes), bytes));
    node.kill();
    let data = node.dir().join("blockraft-data/node-1");
    fs::write(data.join("log/watermark-00000000"), [0; 8_192]).unwrap();
    let refused = node.run(&["serve"]);
    assert_eq!(refused.code, 1, "{}", refused.stderr);
    assert!(refused.stderr.contains("see `blockraft recover --help`"), "{}", refused.stderr);

    let recover = ["recover", "--data", "blockraft-data/node-1", "--json"];
    for _ in 0..2 {
        let looked = node.run(&recover);
        assert_eq!(looked.code, 0, "{}", looked.stderr);
        assert!(looked.objects()[0]["lost_tail"].is_u64());
    }
    let recovered = node.run(&[&recover[..], &["--accept-data-loss"]].concat());
    assert_eq!(recovered.code, 0, "{}", recovered.stderr);
    assert_eq!(recovered.objects()[0]["outcome"], json!("recovered"));
    assert!(
        data.join("log.damaged-1").is_dir()
            && !data.join("log.salvaging").exists()
            && !data.join("log.recovered").exists()
    );
    // The state after a recovery whose process was killed before the last step.
    fs::rename(data.join("log"), data.join("log.recovered")).unwrap();
    node.start_again();
    for (cid, bytes) in blocks {
        let got = node.run(&["get", &cid]);
        assert_eq!((got.code, got.stdout), (0, bytes), "{}", got.stderr);
    }
}

#[test]
fn a_short_log_with_a_newer_catalog_is_further_than_a_whole_log() {
    let mut node = SingleNode::start();
    let dir = node.dir().to_owned();
    let data = "blockraft-data/node-1";
    let db = "blockraft-data/node-1/log/db";
    for (from, to) in [(db, "oldest-db"), (data, "whole")] {
        node.put(to.as_bytes());
        assert!(node.terminate().success());
        assert!(Command::new("cp").current_dir(&dir).args(["-a", from, to]).status().unwrap().success());
        node.start_again();
    }
    node.put(b"only in the newest catalog");
    assert!(node.terminate().success());
    fs::remove_dir_all(dir.join(db)).unwrap();
    fs::rename(dir.join("oldest-db"), dir.join(db)).unwrap();

    let compared = node.run(&["recover", "--data", data, "--data", "whole", "--json"]);
    assert_eq!(compared.code, 0, "{}", compared.stderr);
    let [short, whole] = compared.objects().try_into().unwrap();
    assert!(short["last_index"].as_u64() < whole["last_index"].as_u64(), "{short} {whole}");
    assert_eq!((&short["furthest"], &whole["furthest"]), (&json!(true), &json!(false)));
}

#[test]
fn a_single_node_with_a_flipped_byte_beside_the_record_of_its_log_keeps_its_blocks() {
    let mut node = SingleNode::start();
    let blocks = [b"in the log".to_vec(), vec![7; 20_000]].map(|bytes| (node.put(&bytes), bytes));
    assert!(node.terminate().success());
    // Opening the log moves all entries into a table file.
    assert_eq!(node.run(&["recover", "--data", "blockraft-data/node-1"]).code, 0);
    let files = fs::read_dir(node.dir().join("blockraft-data/node-1/log/db")).unwrap();
    let files = files.map(|file| file.unwrap().path());
    let table = files.filter(|path| path.extension().is_some_and(|ending| ending == "sst")).max().unwrap();
    let mut content = fs::read(&table).unwrap();
    // The key of the group's record, and RocksDB's tag for a value.
    let record = content.windows(6).position(|bytes| bytes == [b'g', 0, 0, 0, 0, 1]).unwrap();
    content[record] ^= 1;
    fs::write(&table, content).unwrap();

    let recovered = node.run(&["recover", "--data", "blockraft-data/node-1", "--accept-data-loss"]);
    assert_eq!(recovered.code, 0, "{}", recovered.stderr);
    node.start_again();
    for (cid, bytes) in blocks {
        let got = node.run(&["get", &cid]);
        assert_eq!((got.code, got.stdout), (0, bytes), "{}", got.stderr);
    }
    node.put(b"after");
}

#[test]
fn a_recovered_node_fences_the_old_majority_only_from_its_configured_address() {
    let mut trio = Trio::start();
    let recover =
        |trio: &Trio, data: &str| trio.done(&["recover", "--data", data, "--lost", "2,3", "--accept-data-loss"]);

    // A rehearsal on a copy, which knows the addresses of the real members.
    trio.back_up(1);
    recover(&trio, "copy-of-node-1");
    trio.serve_with(9, 1, &["--listen", &free_addresses(1).remove(0)]);
    trio.line_with(9, " serving node=");
    trio.put(b"during the rehearsal");
    trio.stop(9);
    for node in 1..=3 {
        let traces = trio.traces(node);
        assert!(!traces.contains("as_removed") && !traces.contains("Superseded"), "{traces}");
        assert!(!trio.dir().join(format!("blockraft-data/node-{node}/fenced")).exists());
    }

    trio.stop(1);
    recover(&trio, "blockraft-data/node-1");
    trio.serve(1);
    for node in [2, 3] {
        trio.line_with(node, "fenced_as_removed");
        assert_eq!(trio.http(node).request("GET /ready", None).status, 503);
    }
    // The fence outlasts the recovered node, and a restart.
    trio.stop(1);
    for node in [2, 3] {
        trio.kill(node);
        trio.serve(node);
        trio.line_with(node, " serving node=");
    }
    let put = trio.run_with(&["put", "--node", "2", "--timeout", "1"], b"never acknowledged");
    assert_ne!(put.code, 0, "{}", put.stderr);
    let status = trio.run(&["status"]);
    let said = format!("{}{}", status.text(), status.stderr);
    assert!(said.contains("--lift-fence") && !said.contains("members remove"), "{said}");

    let lift = ["recover", "--lift-fence", "--data", "blockraft-data/node-2", "--data", "blockraft-data/node-3"];
    assert!(trio.run(&lift).stderr.contains("is in use by another process"));
    // Both still run, and end without an error.
    (2..=3).for_each(|node| trio.stop(node));
    let compared = trio.run(&["recover", "--data", "blockraft-data/node-2"]);
    assert!(compared.code == 0 && compared.stderr.contains("node 2 is fenced: node 1 "), "{}", compared.stderr);
    let split = trio.run(&["recover", "--data", "blockraft-data/node-2", "--lost", "3", "--accept-data-loss"]);
    assert!(split.stderr.contains("node 1 has reported this node as removed"), "{}", split.stderr);
    for outcome in ["lifted", "already so"] {
        let outcomes: Vec<_> = trio.done(&lift).iter().map(|line| line["outcome"].clone()).collect();
        assert_eq!(outcomes, [json!(outcome), json!(outcome)]);
    }
    for node in [2, 3] {
        trio.serve(node);
        trio.line_with(node, " serving node=");
    }
    let put = trio.run_with(&["put", "--node", "2", "--timeout", "60"], b"after the undo");
    assert_eq!(put.code, 0, "{}", put.stderr);

    // A reboot starts the recovered node on its old disk.
    let advises_wiping = |trio: &Trio| {
        let status = trio.run(&["status"]);
        format!("{}{}", status.text(), status.stderr).contains("recovery of node 1 was undone, so never run it")
    };
    trio.wait_until("the advice for the stopped node", advises_wiping);
    trio.serve(1);
    for node in [2, 3] {
        trio.line_with(node, "refused_by_peer_as_removed");
    }
    trio.wait_until("the advice for the running node", advises_wiping);
    trio.line_with(1, "fenced_as_undone_recovery");
    assert!(trio.dir().join("blockraft-data/node-1/fenced").exists());
    assert_eq!(trio.http(1).request("GET /ready", None).status, 503);
    let put = trio.run_with(&["put", "--node", "2", "--timeout", "60"], b"after the reboot");
    assert_eq!(put.code, 0, "{}", put.stderr);
    assert!([2, 3].iter().all(|node| !trio.traces(*node).contains("fenced_as_removed")));
}
