//! Issued clients and members' names outlive the volume that first held them.

use std::fs;

use serde_json::{Value, json};

use crate::deployment::Deployment;
use crate::harness::{TEST_TIMEOUT, wait_until};

fn started() -> Deployment {
    let mut deployment = Deployment::compose();
    (0..3).for_each(|number| deployment.start(number));
    deployment.until_healthy();
    deployment
}

/// The number of keys of a client in a volume's copy of the cluster's records.
fn copied_keys(deployment: &Deployment, number: u64, name: &str) -> usize {
    let copy = fs::read_to_string(deployment.volume(number).join("issued/cluster.txt")).unwrap_or_default();
    copy.lines().filter(|line| line.split(' ').next() == Some(name)).count()
}

#[test]
fn a_name_issued_on_two_members_is_listed_and_revoked_after_all_volumes_were_replaced() {
    let mut deployment = started();
    // A stopped member can't learn that the name is taken. Its volume is then like one of release 0.5.0.
    deployment.kill(2);
    deployment.done(0, "client issue laptop --ca volume-0 --out first");
    let pending = deployment.exec(0, "client issue laptop --ca volume-2 --out second");
    assert!(pending.code == 0 && pending.stderr.contains("only this volume has a record"), "{}", pending.stderr);
    deployment.start(2);
    wait_until("replicating both keys", TEST_TIMEOUT, || copied_keys(&deployment, 1, "laptop") == 2);
    let taken = deployment.exec(1, "client issue laptop --ca volume-1 --out third");
    assert!(taken.code == 1 && taken.stderr.contains("laptop already"), "{}", taken.stderr);

    for number in 0..3 {
        deployment.wipe(number);
        deployment.start(number);
        deployment.line_with(number, "waiting_for_admission");
        deployment.done((number + 1) % 3, &format!("members admit node-{} --timeout 60", number + 1));
        wait_until("copying the records", TEST_TIMEOUT, || copied_keys(&deployment, number, "laptop") == 2);
    }
    let listed = deployment.done(0, "client list --ca volume-0");
    assert_eq!(listed.iter().map(|client| client["name"].clone()).collect::<Value>(), json!(["admin", "laptop"]));
    assert_eq!(listed[1]["signer"], "authority");

    // The members' addresses are the same, but their ids have changed.
    for client in ["first", "second"] {
        let members = deployment.volume(0).join("client/client.toml");
        fs::copy(members, deployment.path(client).join("client.toml")).unwrap();
        deployment.done(0, &format!("ls --client {client}"));
    }
    // No volume is needed.
    assert_eq!(deployment.done(1, "lost-key add laptop").len(), 2);
    for client in ["first", "second"] {
        let is_refused = || deployment.exec(0, &format!("ls --client {client}")).stderr.contains("reported as lost");
        wait_until("refusing the client", TEST_TIMEOUT, is_refused);
    }
    let list = "client list --ca volume-1";
    let revoked = || deployment.done(1, list).iter().map(|client| client["revoked"].clone()).collect::<Value>();
    wait_until("marking the client", TEST_TIMEOUT, || revoked() == json!([null, true]));
    assert!(deployment.exec(1, list).text().ends_with(" (revoked)\n"));
    deployment.done(1, "client issue laptop --ca volume-1 --out third");
    assert_eq!(revoked(), json!([null, null]));
}

#[test]
fn revoking_admin_on_one_member_covers_anothers_earlier_key_and_spares_the_current_keys() {
    let deployment = started();
    deployment.done(2, "client renew --client volume-2/client --ca volume-2");
    // Until the earlier key is recorded, the command finds only its own.
    wait_until("revoking the earlier key", TEST_TIMEOUT, || {
        deployment.exec(0, "lost-key add admin --ca volume-0").code == 0
    });
    assert_eq!(deployment.done(0, "lost-key ls").len(), 1);
    // Each member's client still works, and finds no other key to revoke.
    for number in 0..3 {
        let own = deployment.exec(number, &format!("lost-key add admin --ca volume-{number} --json"));
        assert_eq!(
            own.objects().iter().map(|key| key["outcome"].clone()).collect::<Value>(),
            json!(["already refused"])
        );
    }
    let forced = deployment.done(0, "lost-key add admin --ca volume-0 --force");
    let outcomes: Value = forced.iter().map(|key| key["outcome"].clone()).collect();
    assert_eq!(outcomes, json!(["already refused", "refused"]));
}

#[test]
fn a_revocation_says_which_keys_it_may_miss() {
    let deployment = started();
    deployment.done(0, "client issue laptop --ca volume-0 --out laptop");
    wait_until("replicating the key", TEST_TIMEOUT, || copied_keys(&deployment, 1, "laptop") == 1);
    // A directory in place of the file can't be read, even by root.
    fs::create_dir(deployment.volume(1).join("issued/laptop.pem")).unwrap();
    let unreadable = deployment.exec(1, "lost-key add laptop --ca volume-1");
    assert!(unreadable.code != 0 && unreadable.stderr.contains("laptop.pem"), "{}", unreadable.stderr);

    // Without `admin` credentials, a member doesn't replicate its client records.
    fs::remove_file(deployment.volume(2).join("client/client.pem")).unwrap();
    let warns = || deployment.exec(0, "lost-key add laptop").stderr.contains("node 3 hasn't replicated its client");
    wait_until("warning of the member", TEST_TIMEOUT, warns);
}

#[test]
fn messages_name_a_member_that_is_down_and_that_no_list_has() {
    let mut deployment = started();
    let is_named = || deployment.exec(0, "members can-stop 3").text().contains("works without node-3 (node 3)");
    wait_until("recording the names", TEST_TIMEOUT, is_named);

    (0..3).for_each(|number| deployment.kill(number));
    for number in 0..2 {
        deployment.set(number, "BLOCKRAFT_MEMBERS", "node-1=node-1:4001,node-2=node-2:4001");
        deployment.start(number);
    }
    let is_named = || deployment.exec(0, "status").stderr.contains("degraded: node-3 (node 3) does not respond");
    wait_until("naming the member", TEST_TIMEOUT, is_named);
    let refused = deployment.exec(0, "members can-stop node-1").text().to_owned();
    assert!(refused.starts_with("no: keep node-1 (node 1) running"), "{refused}");
    assert!(refused.contains("node-3 (node 3) does not respond"), "{refused}");
    let listed = deployment.exec(0, "members list").text().to_owned();
    assert!(listed.lines().last().unwrap().ends_with("  unreachable  named node-3"), "{listed}");
    let reachable: Value = deployment.done(0, "members list").iter().map(|it| it["reachable"].clone()).collect();
    assert_eq!(reachable, json!([true, true, false]));
}
