//! Tests the server with real restic.
#![cfg(test)]
#![cfg(unix)]

mod group;

use std::env;
use std::fs::{self, File};
use std::io::Write;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::process::Command;

use rand::{Rng, SeedableRng};
use rand_xoshiro::SplitMix64;
use serde_json::Value;
use xtask::live::daemon::Daemon;
use xtask::live::wait;
use xtask::process::{capture, outcome};

use crate::group::{Group, TIMEOUT};

#[test]
fn restic_restores_its_backup_after_a_failover_and_a_prune_frees_the_space() {
    capture(Command::new("restic").arg("version")).expect("this test needs restic: apt-get install restic");
    let scratch = tempfile::tempdir().unwrap();
    let files = scratch.path().join("files");
    capture(Command::new("cp").arg("-R").arg(concat!(env!("CARGO_MANIFEST_DIR"), "/../../crates")).arg(&files))
        .unwrap();
    write_random_file(&files.join("large"));
    let mut group = Group::create();
    let addresses = group.addresses.clone();
    let restic = |member: usize, arguments: &str| {
        let mut restic = Command::new("restic");
        restic.current_dir(&scratch).env_clear().env("PATH", env::var_os("PATH").unwrap());
        restic.env("RESTIC_PASSWORD", "test").env("RESTIC_REPOSITORY", format!("rest:http://{}/", addresses[member]));
        restic.arg("--no-cache").args(arguments.split(' '));
        restic
    };
    let run = |member: usize, arguments: &str| {
        let (status, output, errors) = outcome(&mut restic(member, arguments), TIMEOUT).unwrap();
        println!("$ restic {arguments}\n{output}{errors}");
        status.success()
    };
    assert!(run(0, "init"));

    let follower = (leader(&group) + 1) % 3;
    let log = scratch.path().join("backup.log");
    let mut backup = Daemon::start(&mut restic(follower, "backup files"), &log).unwrap();
    backup.until(|_| packs(&group, follower).pop()).unwrap();
    let killed = leader(&group);
    assert_ne!(killed, follower, "restic's own member has become the leader");
    group.processes[killed].kill();
    assert!(backup.ended().is_none(), "the backup ended before the leader was killed");
    let status = backup.end(TIMEOUT).expect("the backup ends");
    println!("$ restic backup files\n{}", fs::read_to_string(&log).unwrap());
    assert!(status.success());

    // The old leader catches up, and serves the backup that it has mostly missed.
    group.processes[killed] = group.start(killed, &["open"]);
    wait::for_listener(TIMEOUT, addresses[killed]).unwrap();
    assert!(run(killed, "restore latest --target first"));
    compare(&files, &scratch.path().join("first/files")).unwrap();
    let store_mib = |member: usize| allocated_bytes(&group.data(member).join(STORE_DIRECTORY)) >> 20;
    let all_hold_it = || (0..3).all(|member| store_mib(member) >= LARGE_MIB).then_some(());
    wait::until(TIMEOUT, all_hold_it).expect("every member stores the large file");
    let before = [0, 1, 2].map(store_mib);

    fs::remove_file(files.join("large")).unwrap();
    assert!(run(follower, "backup files"));
    assert!(run(killed, "forget --keep-last 1 --prune"));
    let all_shrank = || (0..3).all(|member| store_mib(member) < LARGE_MIB / 2).then_some(());
    let shrank = wait::until(TIMEOUT, all_shrank);
    println!("the block stores had {before:?} MiB, and have {:?} MiB", [0, 1, 2].map(store_mib));
    assert!(shrank.is_some(), "the space of the pruned data didn't come back");
    assert!(run(follower, "check --read-data"));
    assert!(run(killed, "restore latest --target second"));
    compare(&files, &scratch.path().join("second/files")).unwrap();

    // The negative controls.
    assert!(compare(&files, &scratch.path().join("first/files")).is_err());
    let pack = packs(&group, follower).pop().unwrap();
    assert_eq!(group.send(follower, &format!("DELETE /data/{}", pack["name"].as_str().unwrap()), b"").status, 200);
    assert!(!run(follower, "check"));
}

fn write_random_file(path: &Path) {
    let mut random = SplitMix64::seed_from_u64(1);
    let mut file = File::create(path).unwrap();
    let mut bytes = vec![0; 1 << 20];
    for _ in 0..LARGE_MIB {
        random.fill_bytes(&mut bytes);
        file.write_all(&bytes).unwrap();
    }
}

fn leader(group: &Group) -> usize {
    let leads = |member: &usize| group.send(*member, "GET /role", b"").text() == "Leader";
    wait::until(TIMEOUT, || (0..3).find(leads)).expect("a member leads")
}

/// Empty if the listing fails.
fn packs(group: &Group, member: usize) -> Vec<Value> {
    serde_json::from_slice(&group.send(member, "GET /data/", b"").body).unwrap_or_default()
}

fn compare(expected: &Path, found: &Path) -> Result<String, String> {
    let mut diff = Command::new("diff");
    capture(diff.args(["--recursive", "--brief", "--no-dereference"]).args([expected, found]))
        .map_err(|error| error.to_string())
}

/// The store deletes files meanwhile, so an entry may be gone when it is measured.
fn allocated_bytes(directory: &Path) -> u64 {
    let entries = fs::read_dir(directory).unwrap().map(Result::unwrap);
    let sizes = entries.filter_map(|entry| {
        let metadata = entry.metadata().ok()?;
        Some(if metadata.is_dir() { allocated_bytes(&entry.path()) } else { metadata.blocks() * 512 })
    });
    sizes.sum()
}

const STORE_DIRECTORY: &str = "store";
const LARGE_MIB: u64 = 160;
