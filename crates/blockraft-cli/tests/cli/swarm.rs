//! Fetches, IPNS keys and names, between single nodes on loopback.

use std::fs;
use std::io::{BufRead, BufReader};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use blockraft_blocks::{Block, Codec, HashCode};

use crate::harness::{SingleNode, program, reserved_address};
use crate::trio::Trio;

/// A node that shares all its blocks, and its address.
fn origin() -> (SingleNode, String) {
    let node = SingleNode::start_with_settings("swarm_share = \"all\"\nswarm_listen = \"/ip4/127.0.0.1/tcp/0\"\n");
    let address = node.announced["swarm"]["addresses"][0].as_str().unwrap().to_owned();
    (node, address)
}

fn absent() -> String {
    Block::hash(HashCode::Sha2_256, "nobody has this").cid(Codec::RAW).to_string()
}

const FETCHING: &str = "swarm_fetch = true\nswarm_allow = \"127.0.0.0/8\"\n";

#[test]
fn a_stuck_root_delays_no_other_and_goes_on_after_an_interrupt() {
    let (origin, address) = origin();
    let node = SingleNode::start_with_settings(FETCHING);
    let absent = absent();
    let bytes: Vec<u8> = (0..300_000_u32).flat_map(u32::to_le_bytes).collect();
    fs::write(origin.dir().join("file"), &bytes).unwrap();
    let root = origin.run(&["add", "--quiet", "file"]).text().trim().to_owned();

    let mut command = program(node.dir());
    command.args(["pin", "add", "--origin", &address, "--name", "far", "--meta", "a=b", &absent, &root]);
    let mut adding = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let first = BufReader::new(adding.stdout.take().unwrap()).lines().next().unwrap().unwrap();
    assert_eq!(first, format!("{root}  pinned"));
    assert!(node.run(&["cat", &root]).stdout == bytes);
    assert_eq!(node.done(&["pin", "ls", &root])[0]["meta"]["a"], "b");

    let mut said = BufReader::new(adding.stderr.take().unwrap()).lines().map(Result::unwrap);
    assert!(said.any(|line| line.contains(&format!("block {absent} is missing; asked "))));
    assert!(Command::new("kill").args(["-INT", &adding.id().to_string()]).status().unwrap().success());
    assert!(said.any(|line| line.contains("continues") && line.contains("blockraft pin rm --name far CID")));
    assert!(!adding.wait().unwrap().success());
    let listed = node.run(&["pin", "ls", &absent]);
    assert!(listed.code == 3 && listed.stderr.contains("node 1 fetches"), "{}", listed.stderr);
    node.done(&["pin", "rm", &absent]);
    assert!(!node.run(&["pin", "ls", &absent]).stderr.contains("fetches"));
}

#[test]
fn a_failed_fetch_tells_its_reason() {
    let node = SingleNode::start_with_settings(&format!("{FETCHING}swarm_fetch_timeout_seconds = 1\n"));
    let absent = absent();
    let failed = node.run_with(&["pin", "add", "--fetch", "--direct"], absent.as_bytes());
    assert!(failed.code == 3 && failed.stderr.contains("no progress for 1 s"), "{}", failed.stderr);
    assert!(!failed.stderr.contains("continues"), "{}", failed.stderr);
    assert_eq!(node.run(&["pin", "ls"]).text().trim(), format!("{absent}  direct  incomplete"));
    assert!(node.run(&["pin", "ls", &absent]).stderr.contains("the fetch has failed"));

    let put = node.run_with(&["put", "--quiet", "--codec", "dag-json"], format!(r#"[{{"/":"{absent}"}}]"#).as_bytes());
    let root = put.text().trim();
    assert_eq!(node.run(&["pin", "add", "--fetch", root]).code, 3);
    let fetch = &node.done(&["pin", "ls", root])[0]["fetch"];
    assert!(fetch["failure"].is_string() && fetch["missing"] == absent.as_str(), "{fetch}");
    let wrong = node.run(&["pin", "add", "--origin", "/ip4/127.0.0.1/p2p/nobody", &absent]);
    assert!(wrong.code == 1 && wrong.stderr.contains("nobody"), "{}", wrong.stderr);
}

#[test]
fn a_node_without_a_swarm_names_the_settings() {
    let node = SingleNode::start();
    let absent = absent();
    for (arguments, code, said) in [
        (&["pin", "add", &absent][..], 3, "--fetch"),
        (&["pin", "add", "--fetch", &absent], 1, "swarm_fetch = true"),
        (&["pin", "add", "--origin", "localhost", &absent], 2, "peer id"),
        (&["pin", "add", "--origin", "/dns4/a.example/https", &absent], 1, "swarm_fetch = true"),
        (&["key", "gen", "site"], 1, "swarm_bootstrap"),
        (&["key", "export", "site", "--json"], 2, "--output"),
        (&["name", "resolve", "k51"], 1, "swarm_bootstrap"),
    ] {
        let run = node.run(arguments);
        assert!(run.code == code && run.stderr.contains(said), "{arguments:?}: {} {}", run.code, run.stderr);
    }
    assert_eq!(node.done(&["pin", "add", "--fetch", &node.put(b"present")])[0]["outcome"], "pinned");
    assert_eq!(node.done(&["pin", "ls"]).len(), 1);
}

#[test]
fn a_key_travels_in_files_that_only_their_owner_reads() {
    let node = SingleNode::start_with_settings(FETCHING);
    let id = node.done(&["key", "gen", "site"])[0]["id"].clone();
    assert_eq!(node.run(&["key", "gen", "site"]).code, 1);
    node.done(&["key", "export", "site", "--output", "named"]);
    let redirected = fs::File::create(node.dir().join("redirected")).unwrap();
    redirected.set_permissions(fs::Permissions::from_mode(0o644)).unwrap();
    assert!(program(node.dir()).args(["key", "export", "site"]).stdout(redirected).status().unwrap().success());
    for file in ["named", "redirected"] {
        assert_eq!(fs::metadata(node.dir().join(file)).unwrap().permissions().mode() & 0o777, 0o600);
        node.done(&["key", "rm", "site"]);
        assert_eq!(node.run(&["key", "export", "site"]).code, 3);
        assert_eq!(node.done(&["key", "import", "site", file])[0]["id"], id);
    }
    for no_key in ["", "-----BEGIN PRIVATE KEY-----", "other bytes"] {
        assert_eq!(node.run_with(&["key", "import", "other", "-"], no_key.as_bytes()).code, 1);
    }
    let names: Vec<_> = node.done(&["key", "list"]).into_iter().map(|key| key["name"].clone()).collect();
    assert_eq!(names, ["self", "site"]);
}

#[test]
fn only_an_encrypted_backup_has_the_keys_and_a_restore_brings_them_back_on_request() {
    let mut node = SingleNode::start_with_settings(FETCHING);
    let cid = node.put(b"site");
    let id = node.done(&["key", "gen", "site"])[0]["id"].as_str().unwrap().to_owned();
    node.done(&["ref", "set", "www", &cid]);
    node.done(&["name", "publish", "--key", "site", "--allow-offline", "www"]);
    let keys = node.done(&["key", "list"]);
    let backup =
        |node: &SingleNode, line: &str| node.run(&[&["backup"][..], &line.split(' ').collect::<Vec<_>>()[..]].concat());

    assert_eq!(node.done(&["backup", "create", "clear"])[0]["has_keys"], false);
    let refused = backup(&node, "restore clear --data none --address 127.0.0.1:0 --with-keys");
    assert!(refused.code == 1 && refused.stderr.contains("no peer or IPNS keys"), "{}", refused.stderr);
    assert!(!node.dir().join("none").exists());

    node.done(&["backup", "keygen", "backup.key"]);
    for line in ["create safe", "create safe", "prune safe --keep-last 1", "verify safe"] {
        let run = backup(&node, &format!("{line} --encryption-key backup.key"));
        assert!(run.code == 0 && !run.stderr.contains("lacks"), "{line}: {}", run.stderr);
    }
    let objects = fs::read_dir(node.dir().join("safe/catalogs")).unwrap().map(|entry| entry.unwrap().path());
    let objects: Vec<_> = objects.filter(|path| path.to_str().unwrap().ends_with("keys.age")).collect();
    assert_eq!(objects.len(), 1);
    let restore = format!("restore safe --encryption-key backup.key --address {} --data", reserved_address());
    assert_eq!(backup(&node, &format!("{restore} restored --with-keys")).code, 0);

    fs::remove_file(&objects[0]).unwrap();
    assert_eq!(backup(&node, "verify safe --encryption-key backup.key").code, 1);
    assert_eq!(backup(&node, &format!("{restore} damaged --with-keys")).code, 1);
    let unasked = backup(&node, &format!("{restore} unasked"));
    assert!(unasked.code == 0 && unasked.stderr.contains("--with-keys"), "{}", unasked.stderr);
    assert!(!node.dir().join("unasked/node-1/swarm").exists());

    node.kill();
    fs::write(node.dir().join("restored/blockraft.toml"), FETCHING).unwrap();
    node.start_again_with(&["--data", "restored"]);
    assert_eq!(node.done(&["key", "list", "--client", "restored/client"]), keys);
    assert_eq!(node.done(&["name", "resolve", &id, "--client", "restored/client"])[0]["path"], format!("/ipfs/{cid}"));
}

#[test]
fn create_verify_and_status_tell_that_a_backup_left_a_key_out() {
    let mut node = SingleNode::start_with_settings(FETCHING);
    let warns = || node.run(&["status"]).stderr.contains("the last backup lacks");
    node.done(&["key", "gen", "deleted"]);
    node.done(&["key", "rm", "deleted"]);
    assert_eq!(node.done(&["backup", "create", "clear"])[0]["missing_keys"], serde_json::json!([]));
    assert!(!warns());

    node.done(&["key", "gen", "site"]);
    let created = node.run(&["backup", "create", "clear", "--json"]);
    assert!(created.code == 0 && created.stderr.contains("lacks the IPNS key"), "{}", created.stderr);
    let backup = created.objects().remove(0);
    let keys = backup["missing_keys"].as_array().unwrap();
    assert!(matches!(&keys[..], [key] if key.as_str().unwrap().contains("\"site\"")), "{keys:?}");
    assert!(warns());
    assert_eq!(node.done(&["status"])[0]["backup_lacks_keys"], true);

    // Release 0.7.0 wrote no list.
    let id = backup["id"].as_str().unwrap();
    let manifest = node.dir().join("clear/manifests").join(id);
    let mut old =
        blockraft_server::backup::repository::BackupManifest::decode(id, &fs::read(&manifest).unwrap()).unwrap();
    old.missing_keys.clear();
    fs::write(&manifest, old.encode()).unwrap();
    let verified = node.run(&["backup", "verify", "clear", "--json"]);
    assert!(verified.code == 0 && verified.stderr.contains("lacks the IPNS key"), "{}", verified.stderr);
    assert_eq!(verified.objects().iter().find(|it| it["id"] == id).unwrap()["missing_keys"], backup["missing_keys"]);

    node.done(&["backup", "keygen", "backup.key"]);
    node.done(&["backup", "create", "safe", "--encryption-key", "backup.key"]);
    assert!(!warns());

    node.kill();
    node.start_again();
    let created = node.done(&["backup", "create", "safe", "--encryption-key", "backup.key"]).remove(0);
    assert!(created["missing_keys"][0].as_str().unwrap().contains("no member has its swarm"), "{created}");
}

#[test]
fn keys_and_a_peer_id_are_imported_from_a_backup_into_a_running_cluster() {
    let mut node = SingleNode::start_with_settings(FETCHING);
    let run = |node: &SingleNode, line: &str| {
        node.run(&line.split(' ').chain(["--json", "--encryption-key", "backup.key"]).collect::<Vec<_>>())
    };
    let listed = |node: &SingleNode, field: &str| -> Vec<_> {
        node.done(&["key", "list", "--client", "restored/client"]).iter().map(|key| key[field].clone()).collect()
    };
    let peer = node.done(&["key", "list"])[0]["id"].clone();
    let cid = node.put(b"site");
    let id = node.done(&["key", "gen", "site"])[0]["id"].clone();
    node.done(&["key", "gen", "spare"]);
    node.done(&["ref", "set", "www", &cid]);
    node.done(&["name", "publish", "--key", "site", "--allow-offline", "www"]);
    node.done(&["backup", "keygen", "backup.key"]);
    assert_eq!(run(&node, "backup create safe").code, 0);
    let restore = format!("backup restore safe --data restored --address {}", reserved_address());
    assert_eq!(run(&node, &restore).code, 0);
    node.kill();
    fs::write(node.dir().join("restored/blockraft.toml"), FETCHING).unwrap();
    node.start_again_with(&["--data", "restored"]);

    // The newest backup lacks the published key, so the one before stays.
    assert_eq!(run(&node, "backup create safe --client restored/client").code, 0);
    let pruned = run(&node, "backup prune safe --keep-last 1 --across-restores");
    assert!(pruned.objects()[0]["kept"] == 2 && pruned.stderr.contains("key import --backup"), "{}", pruned.stderr);

    let import = |more: &str| run(&node, &format!("key import --backup safe --client restored/client{more}"));
    assert_eq!(import(" unknown").code, 3);
    assert_eq!(import(" site").objects()[0]["id"], id);
    node.done(&["key", "rename", "site", "renamed", "--client", "restored/client"]);
    let all = import("");
    assert_eq!(all.code, 0, "{}", all.stderr);
    let mut names = listed(&node, "name");
    names.sort_by_key(ToString::to_string);
    assert_eq!(names, ["renamed", "self", "spare"]);
    let resolved = node.done(&["name", "resolve", id.as_str().unwrap(), "--client", "restored/client"]);
    assert_eq!(resolved[0]["path"], format!("/ipfs/{cid}"));

    assert_eq!(import(" former-node-1 --peer-id 1").code, 2, "both clusters have a node 1");
    let given = import(&format!(" {} --peer-id 1", peer.as_str().unwrap()));
    assert!(given.code == 0 && listed(&node, "id").contains(&peer), "{}", given.stderr);
}

/// Kubo 0.40.1 has made the keys, for this test alone.
#[test]
fn keys_and_peer_id_come_from_a_kubo_repository_and_replace_no_key() {
    let own = "CAESQJMHsQpH/cCdENULmnZymIqLLGBMIEacU0Hkg3D/CKfh3ALwB9EQd7WoJj87UJ4k0sZQyYfhmtIPkSlCxjS7AVU=";
    let blog = "MCAESQCmMXHqgbiIfLe/Jzgds7AbiRH0dTgf2HQv5Qdk1XQSUEtFe+1OOyZKaPpkSkSIVVM+YNVV4FChAmb+F3GXYMY4=";
    let node = SingleNode::start_with_settings(FETCHING);
    let peer_id = "12D3KooWQdCTev3PP9JCV3fnni4mJbzM4Q78P8amsaFb8ntisQvQ";
    let write = |path: &str, bytes: &[u8]| fs::write(node.dir().join(path), bytes).unwrap();
    fs::create_dir_all(node.dir().join("kubo/keystore")).unwrap();
    write("kubo/config", format!(r#"{{"Identity":{{"PrivKey":"{own}"}}}}"#).as_bytes());
    write("kubo/keystore/key_nv4saytmn5tq", &multibase::decode(blog).unwrap().1);
    let import = |options: &[&str], code, outcomes: [&str; 2]| {
        let run = node.run(&[&["import", "--json", "--keys", "kubo"], options].concat());
        let told: Vec<_> = run.objects().into_iter().map(|line| line["outcome"].clone()).collect();
        assert!(run.code == code && told == outcomes, "{options:?}: {} {}", run.text(), run.stderr);
    };
    let former = node.done(&["key", "list"])[0]["id"].clone();
    import(&["--peer-id", "1", "--dry-run"], 0, ["would be stored"; 2]);
    node.done(&["client", "issue", "guest", "--out", "guest"]);
    import(&["--peer-id", "1", "--dry-run", "--client", "guest"], 1, ["stays behind"; 2]);
    fs::create_dir_all(node.dir().join("broken/keystore")).unwrap();
    write("broken/config", b"{\n,}");
    write(&format!("broken/keystore/{}", "n".repeat(65)), &multibase::decode(blog).unwrap().1);
    let broken = node.run(&["import", "--keys", "broken", "--dry-run"]);
    for said in ["OTHER_NAME", "not valid JSON", "line 2"] {
        assert!(broken.code == 1 && broken.text().contains(said), "{}", broken.text());
    }
    node.done(&["key", "gen", "my blog"]);
    import(&["--peer-id", "2"], 1, ["stays behind"; 2]);
    node.done(&["key", "rm", "my blog"]);
    import(&[], 0, ["stored", "stays behind"]);
    import(&["--peer-id", "1"], 0, ["present", "stored"]);
    import(&["--peer-id", "1"], 0, ["present"; 2]);
    assert!(node.run(&["import", "--keys", "kubo", "--peer-id", "2"]).text().contains("node 1 has this peer id"));
    assert!(node.done(&["key", "list"]).iter().any(|key| key["id"] == former));

    let cid = node.put(b"site");
    node.done(&["ref", "set", "www", &cid]);
    node.done(&["name", "publish", "--key", "self", "--allow-offline", "--sequence", "5000", "www"]);
    assert_eq!(node.done(&["name", "resolve", peer_id])[0]["path"], format!("/ipfs/{cid}"));
}

/// The only peer keeps no records, so the name is published without one.
#[test]
fn a_published_name_resolves_and_keeps_its_key() {
    let (_peer, address) = origin();
    let node = SingleNode::start_with_settings(&format!("{FETCHING}swarm_bootstrap = \"{address}\"\n"));
    let cid = node.put(b"site");
    let id = node.done(&["key", "gen", "site"])[0]["id"].as_str().unwrap().to_owned();
    assert_eq!(node.run(&["name", "publish", "--key", "other", "www"]).code, 3);
    assert_eq!(node.run(&["name", "publish", "--key", "site", "www"]).code, 3);
    node.done(&["ref", "set", "www", &cid]);
    let published = node.run(&["name", "publish", "--key", "site", "--lifetime", "2d", "--ttl", "1m30s", "www"]);
    assert!(published.code == 4 && published.stderr.contains("is published"), "{}", published.stderr);
    assert_eq!(node.done(&["name", "resolve", &format!("/ipns/{id}/a")])[0]["path"], format!("/ipfs/{cid}/a"));
    assert!(node.run(&["key", "rm", "site"]).stderr.contains("unpublish"));
    assert_eq!(node.done(&["key", "rename", "site", "blog"])[0]["id"], id);
    assert_eq!(node.run(&["key", "rename", "site", "blog"]).code, 3);
    node.done(&["key", "rename", "blog", "site"]);
    node.done(&["ref", "set", "other", &cid]);
    assert!(!node.run(&["ref", "rm", "other"]).stderr.contains("warning"));
    let removed = node.run(&["ref", "rm", "www"]);
    assert_eq!((removed.code, removed.text().trim()), (0, "www  deleted"));
    assert!(removed.stderr.contains("`blockraft name unpublish --key site`"), "{}", removed.stderr);
    node.done(&["name", "unpublish", "--key", "site"]);
    node.done(&["ref", "set", "www", &cid]);
    assert!(!node.run(&["ref", "rm", "www"]).stderr.contains("warning"));
    node.done(&["key", "rm", "site"]);
}

/// Three members, of which the first `with_swarm` have a swarm.
fn trio_with_swarms(with_swarm: u64) -> Trio {
    let mut trio = Trio::start();
    let settings = fs::read_to_string(trio.dir().join("blockraft-data/node-1/blockraft.toml")).unwrap();
    fs::write(trio.dir().join("swarm.toml"), [FETCHING, &settings].concat()).unwrap();
    for node in 1..=with_swarm {
        trio.stop(node);
        trio.serve_with(node, node, &["--config", "swarm.toml"]);
    }
    trio.done(&["status", "--wait", "60"]);
    let own_keys = |trio: &Trio| trio.run(&["key", "list"]).text().lines().count() as u64;
    trio.wait_until("each member's own key", |trio| own_keys(trio) == with_swarm);
    trio
}

#[test]
fn key_changes_succeed_with_a_warning_while_a_member_is_down() {
    let mut trio = trio_with_swarms(3);
    trio.stop(3);
    trio.put(b"the other members have a leader");
    let holders = |name: &str| {
        let file = |node| trio.dir().join(format!("blockraft-data/node-{node}/swarm/keys/{name}"));
        (1..=3).filter(|node| file(*node).exists()).count()
    };
    let change = |arguments: &[&str]| {
        let run = trio.run(arguments);
        assert!(run.code == 0 && run.stderr.contains("warning: node 3"), "{arguments:?}: {}", run.stderr);
        [holders("old"), holders("new")]
    };
    assert_eq!(change(&["key", "gen", "old"]), [2, 0]);
    trio.done(&["key", "export", "old", "--output", "old.key"]);
    assert_eq!(change(&["key", "rename", "old", "new"]), [0, 2]);
    assert_eq!(change(&["key", "rm", "new"]), [0, 0]);
    assert_eq!(change(&["key", "import", "old", "old.key"]), [2, 0]);
    assert_eq!(trio.run(&["key", "copy"]).code, 1);
}

#[test]
fn a_member_without_a_swarm_does_not_count_as_a_copy_of_a_new_key() {
    let mut trio = trio_with_swarms(2);
    let run = trio.run(&["key", "gen", "twice"]);
    assert!(run.code == 0 && run.stderr.contains("until its swarm is enabled"), "{}", run.stderr);
    assert!(!run.stderr.contains("catches up"), "{}", run.stderr);

    trio.stop(2);
    trio.put(b"the other members have a leader");
    let run = trio.run(&["key", "gen", "once"]);
    assert!(run.code == 1 && run.text().ends_with("stored at node 1\n"), "{}{}", run.text(), run.stderr);
}

/// The files below `directory` that contain `bytes`.
fn files_with(directory: &Path, bytes: &[u8]) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in fs::read_dir(directory).unwrap().map(Result::unwrap) {
        let path = entry.path();
        let kind = entry.file_type().unwrap();
        if kind.is_dir() {
            found.extend(files_with(&path, bytes));
        } else if kind.is_file() && fs::read(&path).unwrap().windows(bytes.len()).any(|window| window == bytes) {
            found.push(path);
        }
    }
    found
}

#[test]
fn a_key_of_the_kubo_rpc_reaches_all_members_but_no_log_and_stays_deleted() {
    let mut trio = trio_with_swarms(3);
    let data = trio.dir().join("blockraft-data");
    let file = |node: u64, name: &str| data.join(format!("node-{node}/swarm/keys/{name}"));
    let holders = |name: &str| (1..=3).filter(|node| file(*node, name).exists()).count();
    for name in ["kept", "deleted"] {
        trio.http(1).rpc(&format!("key/gen?arg={name}")).done();
        assert!(holders(name) >= 2);
        trio.wait_until("all members have the key", |_| holders(name) == 3);
    }

    trio.stop(3);
    trio.http(1).rpc("key/rm?arg=deleted").done();
    assert!(file(3, "deleted").exists());
    fs::remove_file(file(3, "kept")).unwrap();
    trio.serve_with(3, 3, &["--config", "swarm.toml"]);
    trio.wait_until("node 3 has caught up", |_| (holders("kept"), holders("deleted")) == (3, 0));

    (1..=3).for_each(|node| trio.kill(node));
    // The secret half of an Ed25519 key follows four bytes of protobuf.
    let mut found = files_with(&data, &fs::read(file(1, "kept")).unwrap()[4..36]);
    found.sort();
    assert_eq!(found, [1, 2, 3].map(|node| file(node, "kept")));
    assert!(!files_with(&data, b"blockraft/key/").is_empty(), "the search can't read the log");
}

#[test]
fn the_removal_of_the_only_holder_is_refused_and_a_lost_key_degrades_the_verdict() {
    let trio = trio_with_swarms(1);
    let cid = trio.put(b"site");
    let id = trio.done(&["key", "gen", "site"])[0]["id"].as_str().unwrap().to_owned();
    trio.done(&["ref", "set", "www", &cid]);
    trio.done(&["name", "publish", "--key", "site", "--allow-offline", "www"]);
    fs::rename(trio.dir().join("blockraft-data/node-1/swarm/keys/site"), trio.dir().join("site.key")).unwrap();
    trio.wait_until("the verdict names the lost key", |trio| {
        let status = trio.run(&["status", "--check"]);
        let said = [status.text(), &status.stderr].concat();
        status.code != 0 && said.contains(&id) && said.contains("key import")
    });
    trio.done(&["key", "import", "site", "site.key"]);
    trio.done(&["status", "--check", "--wait", "60"]);

    let refused = trio.run(&["members", "remove", "1"]);
    assert!(refused.code == 1 && refused.stderr.contains("the last copy of the key"), "{}", refused.stderr);
    let removed = trio.run(&["members", "remove", "1", "--accept-data-loss"]);
    assert!(removed.stderr.contains(&format!("only node 1 has the key of {id}")), "{}", removed.stderr);
}

#[test]
fn the_only_copy_of_a_key_is_guarded_and_its_last_backup_stays_until_the_key_is_given_up() {
    let mut trio = trio_with_swarms(1);
    let id = trio.done(&["key", "gen", "site"])[0]["id"].as_str().unwrap().to_owned();
    let names_key = |trio: &Trio, arguments: &[&str]| {
        let run = trio.run(arguments);
        run.code != 0 && [run.text(), &run.stderr].concat().contains(&id)
    };
    trio.wait_until("can-stop names the key", |trio| names_key(trio, &["members", "can-stop", "1"]));
    trio.done(&["backup", "keygen", "backup.key"]);
    let kept_backups = |trio: &Trio| {
        trio.done(&["backup", "create", "safe", "--encryption-key", "backup.key"]);
        trio.done(&["backup", "prune", "safe", "--keep-last", "1", "--encryption-key", "backup.key"])[0]["kept"].clone()
    };
    assert_eq!(kept_backups(&trio), 1);

    fs::remove_file(trio.dir().join("blockraft-data/node-1/swarm/keys/site")).unwrap();
    trio.wait_until("the verdict names the key", |trio| names_key(trio, &["status", "--check"]));
    assert!(trio.run(&["key", "list"]).text().contains(&format!("{id}  (no key)")));
    assert!(names_key(&trio, &["key", "gen", "site"]));
    assert_eq!(kept_backups(&trio), 2);

    trio.stop(3);
    let refused = trio.run(&["key", "rm", &id]);
    assert!(refused.code == 1 && refused.stderr.contains("node 3 may still have the key"), "{}", refused.stderr);
    trio.serve_with(3, 3, &[]);
    trio.wait_until("the key is given up", |trio| trio.run(&["key", "rm", &id]).code == 0);
    trio.done(&["status", "--check", "--wait", "60"]);
    assert_eq!(kept_backups(&trio), 1);
    trio.done(&["key", "gen", "site"]);
}
