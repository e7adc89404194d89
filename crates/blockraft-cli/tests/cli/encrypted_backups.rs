//! Encrypted backups in a directory.

use std::collections::{BTreeMap, HashSet};
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use blockraft_blocks::{HashCode, Multihash};

use crate::harness::{SingleNode, program, reserved_address};

fn files(directory: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut found = BTreeMap::new();
    for entry in fs::read_dir(directory).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            found.extend(files(&path));
        } else {
            found.insert(path.clone(), fs::read(path).unwrap());
        }
    }
    found
}

#[test]
fn an_encrypted_target_reveals_nothing_and_needs_its_key() {
    let node = SingleNode::start();
    let content = "the confidential minutes";
    let pin_name = "board-meeting";
    let token_name = "build-robot";
    let cid = node.put(content.as_bytes());
    node.done(&["pin", "add", &cid, "--name", pin_name]);
    node.done(&["token", "add", token_name, "--scope", "read"]);
    node.done(&["backup", "keygen", "key"]);
    node.done(&["backup", "keygen", "other"]);
    let key_file = node.dir().join("key");
    let key = fs::read_to_string(&key_file).unwrap();
    assert_eq!(fs::metadata(&key_file).unwrap().permissions().mode() & 0o777, 0o600);
    assert_eq!((node.run(&["backup", "keygen", "key"]).code, fs::read_to_string(&key_file).unwrap()), (1, key.clone()));
    node.done(&["backup", "create", "clear"]);
    node.done(&["backup", "create", "safe", "--encryption-key", "key"]);

    let clear = files(&node.dir().join("clear"));
    let encrypted = files(&node.dir().join("safe"));
    let hash = Multihash::of(HashCode::Sha2_256, content.as_bytes());
    for secret in [content.as_bytes(), pin_name.as_bytes(), token_name.as_bytes(), hash.digest()] {
        let holds = |bytes: &Vec<u8>| bytes.windows(secret.len()).any(|window| window == secret);
        assert_eq!((clear.values().any(holds), encrypted.values().any(holds)), (true, false));
    }
    // This covers the rest of the catalog, such as the token's hash.
    let parts: HashSet<&[u8]> = clear.values().flat_map(|bytes| bytes.windows(16)).collect();
    assert!(!encrypted.values().flat_map(|bytes| bytes.windows(16)).any(|part| parts.contains(part)));

    let commands: [&[&str]; 5] =
        [&["create"], &["ls"], &["verify", "--repair"], &["prune", "--keep-last", "1"], &["restore", "--data", "new"]];
    let cases: [(&[&str], &str); 3] = [
        (&["safe"], "no key was given"),
        (&["safe", "--encryption-key", "other"], "a different key"),
        (&["clear", "--encryption-key", "key"], "holds unencrypted data"),
    ];
    for command in commands {
        for (arguments, reason) in cases {
            let run = node.run(&[&["backup"], command, arguments].concat());
            assert!(run.code == 1 && run.stderr.contains(reason), "{command:?} {arguments:?}: {}", run.stderr);
        }
    }
    assert_eq!((files(&node.dir().join("clear")), files(&node.dir().join("safe"))), (clear, encrypted));
    assert!(!node.dir().join("new").exists());
    let secret = key.lines().last().unwrap();
    let pasted = node.run(&["backup", "ls", "safe", "--encryption-key", secret]);
    assert!(pasted.code == 2 && !pasted.stderr.contains(secret));

    let mut verify = program(node.dir());
    verify.args(["backup", "verify", "safe"]).env("BLOCKRAFT_BACKUP_KEY_FILE", "key");
    assert!(verify.output().unwrap().status.success());
    node.done(&["pin", "rm", &cid]);
    node.done(&["gc", "--remove"]);
    node.done(&["backup", "restore", "safe", "--root", &cid, "--encryption-key", "key"]);
    assert_eq!(node.run(&["cat", &cid]).text(), content);
}

#[test]
fn backups_say_whether_they_are_encrypted_and_a_guessed_variable_is_named() {
    let node = SingleNode::start();
    node.done(&["backup", "keygen", "key"]);
    let mut create = program(node.dir());
    let guessed = create.args(["backup", "create", "clear"]).env("BLOCKRAFT_ENCRYPTION_KEY", "key").output().unwrap();
    let said = String::from_utf8(guessed.stderr).unwrap();
    assert!(guessed.status.success() && said.contains("warning: this new location is not encrypted"), "{said}");
    assert!(
        said.contains("BLOCKRAFT_ENCRYPTION_KEY doesn't match any setting; did you mean BLOCKRAFT_BACKUP_KEY_FILE?"),
        "{said}"
    );

    let targets: [(&[&str], bool, &str); 2] =
        [(&["clear"], false, "is not encrypted."), (&["safe", "--encryption-key", "key"], true, "is encrypted.")];
    for command in ["create", "ls", "verify"] {
        for (target, is_encrypted, remark) in targets {
            let line = [&["backup", command][..], target].concat();
            let said = node.run(&line).stderr;
            assert!(said.contains(remark) && !said.contains("new location"), "{line:?}: {said}");
            assert_eq!(node.done(&line)[0]["encrypted"], is_encrypted);
        }
    }
}

#[test]
fn a_key_file_may_be_piped_or_have_several_keys_and_is_never_quoted() {
    let node = SingleNode::start();
    let [old, new] = [(); 2].map(|()| node.run(&["backup", "keygen", "-"]).text().to_owned());
    assert!(!node.dir().join("-").exists());
    let piped = |command: &str, target: &str, keys: &str| {
        let run = node.run_with(&["backup", command, target, "--encryption-key", "/dev/stdin"], keys.as_bytes());
        assert!(!run.stderr.contains("accessible by others"), "{}", run.stderr);
        run.code
    };
    let both = format!("{old}{new}");
    assert_eq!(
        [piped("create", "first", &old), piped("create", "first", &both), piped("create", "second", &both)],
        [0; 3]
    );
    assert_eq!(
        [piped("verify", "first", &old), piped("verify", "second", &new), piped("ls", "second", &old)],
        [0, 0, 1]
    );

    let file = node.dir().join("key");
    fs::write(&file, &old).unwrap();
    for (mode, warnings) in [(0o644, 1), (0o600, 0)] {
        fs::set_permissions(&file, fs::Permissions::from_mode(mode)).unwrap();
        let run = node.run(&["backup", "ls", "first", "--encryption-key", "key"]);
        assert_eq!((run.code, run.stderr.matches("accessible by others").count()), (0, warnings), "{}", run.stderr);
    }
    let said = node.run(&["config", "set", "http_denylist", "key"]).stderr;
    assert!(said.contains("line 2 of the denylist") && !said.contains("AGE-SECRET-KEY"), "{said}");
}

#[test]
fn the_status_of_a_restored_cluster_tells_whether_its_own_backup_lacks_keys() {
    let settings = "swarm_fetch = true\nswarm_allow = \"127.0.0.0/8\"\n";
    let mut node = SingleNode::start_with_settings(settings);
    node.done(&["key", "gen", "site"]);
    node.done(&["backup", "keygen", "key"]);
    let address = reserved_address();
    // Each dump has the cluster's record of the backup before it.
    for line in [
        "backup create clear",
        "backup create safe --encryption-key key",
        &format!("backup restore clear --address {address} --data keyless"),
        &format!("backup restore safe --address {address} --data complete --encryption-key key --with-keys"),
    ] {
        node.done(&line.split(' ').collect::<Vec<_>>());
    }

    for (data, lacks_keys) in [("keyless", true), ("complete", false)] {
        node.kill();
        fs::write(node.dir().join(data).join("blockraft.toml"), settings).unwrap();
        node.start_again_with(&["--data", data]);
        let status = node.done(&["status", "--wait", "60", "--client", &format!("{data}/client")]).remove(0);
        assert_eq!(status["backup_lacks_keys"] == true, lacks_keys, "{data}: {status}");
    }
}
