//! Operates the service as real processes, over QUIC and on disk.

#[path = "../v0/command.rs"]
mod old;

use std::fs;

use job_queue::command::Command;
use serde_json::json;

use crate::group::{CURRENT, Group, Member, OLD, wait_until};

#[test]
fn a_rolling_upgrade_enables_the_new_command_only_after_the_last_member() {
    let old_decodes = |command| postcard::from_bytes::<old::OldCommand>(&postcard::to_vec(&command).unwrap()).is_ok();
    assert!(old_decodes(Command::Expire { now_ms: 1 }));
    assert!(!old_decodes(Command::Cancel { id: 1 }));

    let group = Group::new();
    let mut members = group.start_three(OLD);
    assert_eq!(members[0].submit("first", "cancel me"), 1);
    for (index, id) in (1..=3).enumerate() {
        let assert_refused = |upgraded: &[Member]| {
            for member in upgraded {
                assert_eq!(member.call("DELETE /jobs/1", Some("cancel"), "").0, 501);
            }
        };
        assert_refused(&members[..index]);
        members[index].stop();
        // A member that is down may return with the old program.
        assert_refused(&members[..index]);
        assert_eq!(members[(index + 1) % 3].submit(&format!("without {id}"), "work"), id + 1);
        members[index] = group.start(CURRENT, id, &[1, 2, 3], &[]);
        assert_eq!(members[index].ok("GET /jobs/1", "")["payload"], "cancel me");
    }

    wait_until("version 1", || (members[0].ok("GET /admin/status", "")["group_version"] == 1).then_some(()));
    assert_eq!(members[0].call("DELETE /jobs/1", Some("cancel"), "").0, 204);
    for member in &members {
        assert_eq!(member.submit("first", "cancel me"), 1, "request ids survive the upgrade");
        assert_eq!(member.call("GET /jobs/1", None, "").0, 404);
    }
    members[0].wait_for_three_equal_replicas();
}

#[test]
fn metrics_count_a_submitted_job() {
    let group = Group::new();
    let one = group.start(CURRENT, 1, &[1], &["--bootstrap"]);
    one.submit("first", "work");
    let page = one.ok("GET /metrics", "");
    for line in [
        r#"blockraft_requests_total{kind="write",outcome="ok"} 1"#,
        r#"blockraft_role{role="leader"} 1"#,
        "# TYPE blockraft_apply_seconds histogram",
    ] {
        assert!(page.as_str().unwrap().lines().any(|found| found == line), "no {line} in {page}");
    }
}

/// An application with a database writes snapshots only for backups and for other members.
#[test]
fn a_full_disk_during_a_snapshot_stops_no_member() {
    let group = Group::new();
    let one = group.start(CURRENT, 1, &[1], &["--bootstrap"]);
    let payload = "x".repeat(100 << 10);
    for id in 1..=16 {
        assert_eq!(one.submit(&id.to_string(), &payload), id);
    }
    one.ok("POST /admin/snapshot", "");
    wait_until("log compaction", || one.ok("GET /admin/status", "")["raft"]["log_size"].as_u64().filter(|&n| n < 16));

    let two = group.start(CURRENT, 2, &[1, 2], &[]);
    let three = group.start(CURRENT, 3, &[1, 2, 3], &[]);
    one.add(&two);
    // Enough for an empty database and log, but not for the snapshot.
    three.limit_files(Some(1 << 20));
    one.ok("PUT /admin/learners/3", &three.address);
    let warning = three.wait_for_log("snapshot_transfer_failed");
    assert!(warning.contains("File too large"), "{warning}");
    assert_eq!(two.submit("meanwhile", "work"), 17);

    three.limit_files(None);
    assert_eq!(three.ok("GET /jobs/1", "")["payload"], payload);
    one.add(&three);
    assert_eq!(three.submit("meanwhile", "work"), 17);
    one.wait_for_three_equal_replicas();
    for mut member in [one, two, three] {
        member.stop();
    }
}

#[test]
fn one_survivor_recovers_and_grows_back_to_three() {
    let group = Group::new();
    let [one, two, three] = group.start_three(CURRENT);
    for id in 1..=20 {
        assert_eq!(one.submit(&id.to_string(), "work"), id);
    }
    let leased = two.ok("POST /leases?lease_ms=3600000", "");
    let job = format!("/jobs/{}", leased["id"]);
    // Forced recovery keeps only what the survivor has received.
    assert_eq!(three.ok(&format!("GET {job}"), ""), leased);
    drop((one, two, three));

    let mut three = group.start(CURRENT, 3, &[3], &["--force-recovery", "1,2"]);
    assert_eq!(three.voters(), json!([3]));
    assert_eq!(three.submit("alone", "work"), 21);
    let [four, five] = [4, 5].map(|id| group.start(CURRENT, id, &[3, 4, 5], &[]));
    three.add(&four);
    three.add(&five);
    assert_eq!(five.voters(), json!([3, 4, 5]));
    four.wait_for_three_equal_replicas();

    three.stop();
    for id in 1..=20 {
        assert_eq!(four.ok(&format!("GET /jobs/{id}"), "")["payload"], "work");
    }
    assert_eq!(five.submit("7", "work"), 7, "request ids survive");
    assert_eq!(five.call(&format!("POST {job}/complete/1"), Some("done"), "").0, 204, "leases survive");
}

#[test]
fn after_a_failover_leases_expire_and_a_waiting_worker_gets_the_job() {
    let group = Group::new();
    let mut members = Vec::from(group.start_three(CURRENT));
    assert_eq!(members[0].call("POST /leases?lease_ms=1&wait_ms=1", None, "").0, 204);
    assert_eq!(members[0].ok("GET /admin/peers", "").as_array().unwrap().len(), 2);
    let leader = wait_until("a leader", || members[0].ok("GET /admin/status", "")["raft"]["leader"].as_u64());
    members.retain(|member| member.id != leader);

    members[0].submit("first", "work");
    let [first, second] = [0, 1]
        .map(|index| members[index].ok("POST /leases?lease_ms=100&wait_ms=60000", "")["attempt"].as_u64().unwrap());
    assert!(first < second);
    assert_eq!(members[0].call(&format!("POST /jobs/1/complete/{first}"), None, "").0, 409);
}

#[test]
fn a_backup_fails_cleanly_on_a_full_disk_and_the_next_one_restores() {
    let group = Group::new();
    let mut old = group.start(CURRENT, 1, &[1], &["--bootstrap"]);
    old.submit("first", "work");

    // An idle single member writes nothing else.
    old.limit_files(Some(16));
    let (status, error) = old.call("POST /admin/backup", None, "");
    old.limit_files(None);
    assert!(status == 500 && error.to_string().contains("File too large"), "{status} {error}");
    assert_eq!(fs::read_dir(old.data.join("backups")).unwrap().count(), 0);
    let backup = old.ok("POST /admin/backup", "");
    old.stop();

    let new_group = Group::new();
    let new = new_group.start(CURRENT, 1, &[1], &["--restore", backup["path"].as_str().unwrap()]);
    assert_eq!(new.ok("GET /jobs/1", "")["payload"], "work");
    assert_eq!(new.submit("first", "work"), 1);
    assert_eq!(new.submit("second", "work"), 2);
}

#[test]
fn wrong_requests_are_refused() {
    let group = Group::new();
    let member = group.start(CURRENT, 1, &[1], &["--bootstrap"]);
    member.submit("used", "work");
    for (request, key, status) in [
        ("POST /jobs", Some("used"), 422),
        ("POST /jobs", Some(""), 400),
        ("POST /jobs/1/complete/0", None, 409),
        ("DELETE /jobs/2", None, 404),
        ("POST /leases", None, 400),
        ("POST /leases?lease_ms=1&wait=1", None, 400),
        ("POST /leases?lease_ms=1&wait_ms=60001", None, 400),
        ("POST /leases?lease_ms=1", Some("key"), 400),
        ("PUT /admin/members/2", None, 400),
    ] {
        assert_eq!(member.call(request, key, "").0, status, "{request}");
    }
}
