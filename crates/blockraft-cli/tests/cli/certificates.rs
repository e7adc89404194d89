//! Certificates are renewed while the cluster runs, and after they have ended.

use std::fs;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant, SystemTime};

use blockraft_client::ClientConfig;
use blockraft_server::certificates::CaDirectory;
use blockraft_server::data_dir::NodeFile;
use blockraft_transport_quic::pki::authority::CertificateValidity;
use blockraft_transport_quic::{Authority, Subject};
use serde_json::{Value, json};

use crate::harness::{SingleNode, run_in};
use crate::trio::Trio;

fn renew(trio: &Trio, node: u64) -> Value {
    let data = format!("blockraft-data/node-{node}");
    trio.done(&["members", "renew", "--data", &data]).remove(0)
}

/// The number of days until the certificate of each node ends.
fn days(trio: &Trio) -> Vec<i64> {
    trio.done(&["status"]).iter().filter_map(|node| node["certificate_days"].as_i64()).collect()
}

/// Puts one block after the other as `client`, each in a new process, and returns the number of puts.
fn put_until(done: &AtomicBool, dir: &Path, client: &str) -> u64 {
    let mut puts = 0_u64;
    while !done.load(Ordering::Relaxed) {
        let put = run_in(dir, &["put", "--quiet", "--client", client], &puts.to_le_bytes());
        assert_eq!(put.code, 0, "put {puts} of {client}: {}", put.stderr);
        puts += 1;
    }
    puts
}

/// Tells other threads to end when dropped, even if the test fails.
struct Ending<'a>([&'a AtomicBool; 2]);

impl Drop for Ending<'_> {
    fn drop(&mut self) {
        self.0.iter().for_each(|told| told.store(true, Ordering::Relaxed));
    }
}

/// Restarts a node and waits until all members are connected.
fn restart(trio: &mut Trio, node: u64) {
    trio.kill(node);
    trio.serve(node);
    let connected = |trio: &Trio| {
        let nodes = trio.done(&["status"]);
        nodes.iter().filter(|node| node["reaches"].as_array().is_some_and(|others| others.len() == 2)).count() == 3
    };
    trio.wait_until("connecting all members", connected);
}

#[test]
fn all_certificates_are_replaced_while_puts_go_on() {
    let trio = Trio::start();
    let before = days(&trio);
    assert_eq!(before.len(), 3);
    let done = AtomicBool::new(false);
    thread::scope(|scope| {
        let puts = scope.spawn(|| put_until(&done, trio.dir(), "blockraft-data/client"));
        for node in 1..=3 {
            assert_eq!(renew(&trio, node)["node"], json!(node));
        }
        trio.done(&["client", "renew"]);
        let all_shown = |trio: &Trio| days(trio).iter().zip(&before).filter(|(now, then)| now > then).count() == 3;
        trio.wait_until("showing new certificates", all_shown);
        done.store(true, Ordering::Relaxed);
        assert!(puts.join().unwrap() > 0);
    });
}

#[test]
fn a_node_that_may_renews_its_certificate_by_itself() {
    let mut node = SingleNode::start();
    assert!(node.terminate().success());
    let cluster = node.dir().join("blockraft-data");
    let data = cluster.join("node-1");
    let authority = CaDirectory::open(&cluster).unwrap();
    let NodeFile { cluster, node: id, incarnation, .. } = NodeFile::read(&data).unwrap();
    let subject = Subject::Node { cluster, node: id, incarnation };
    let credentials = authority.authority().issue_for(&subject, CertificateValidity::starting_now(100)).unwrap();
    fs::write(data.join("node.pem"), &credentials.certificate_pem).unwrap();
    fs::write(data.join("node.key"), &credentials.key_pem).unwrap();
    fs::write(data.join("blockraft.toml"), "renew_from = \"..\"\n").unwrap();
    node.start_again();
    let begun = Instant::now();
    let days = |node: &SingleNode| node.run(&["status", "--json"]).objects()[0]["certificate_days"].as_i64().unwrap();
    while days(&node) <= 100 {
        assert!(begun.elapsed() < Duration::from_secs(60), "it shows the old one");
        thread::park_timeout(Duration::from_millis(100));
    }

    assert_eq!(node.run(&["authority", "renew"]).code, 0);
    assert!(node.terminate().success());
    node.start_again();
    while fs::read_to_string(data.join("ca.pem")).unwrap().matches("BEGIN").count() < 2 {
        assert!(begun.elapsed() < Duration::from_secs(60), "it doesn't notice the new authority");
        thread::park_timeout(Duration::from_millis(100));
    }
}

/// The client `idle` is never renewed, like a client that keeps running, or an older program that knows no successors.
#[test]
fn a_successor_takes_the_place_of_the_authority_while_puts_go_on() {
    let mut trio = Trio::start();
    let dir = trio.dir().to_owned();
    let renewed = "blockraft-data/client";
    let idle = "idle";
    ClientConfig::load(&dir.join(renewed)).unwrap().save(&dir.join(idle)).unwrap();
    let before = days(&trio);
    let retired = AtomicBool::new(false);
    let done = AtomicBool::new(false);
    let still_needed_by = |trio: &Trio, who: &str| {
        let refused = trio.run(&["authority", "retire"]);
        assert_eq!(refused.code, 1, "{}", refused.stderr);
        assert!(refused.stderr.contains(who), "{}", refused.stderr);
    };
    thread::scope(|scope| {
        let _ending = Ending([&retired, &done]);
        let of_renewed = scope.spawn(|| put_until(&done, &dir, renewed));
        let of_idle = scope.spawn(|| put_until(&retired, &dir, idle));

        trio.done(&["authority", "renew"]);
        still_needed_by(&trio, "admin");
        trio.done(&["client", "renew"]);
        still_needed_by(&trio, "node 1");
        renew(&trio, 1);
        restart(&mut trio, 1);
        still_needed_by(&trio, "node 2");
        (2..=3).for_each(|node| drop(renew(&trio, node)));
        let all_shown = |trio: &Trio| days(trio).iter().zip(&before).filter(|(now, then)| now > then).count() == 3;
        trio.wait_until("showing certificates of the successor", all_shown);
        retired.store(true, Ordering::Relaxed);
        assert!(of_idle.join().unwrap() > 0);

        assert_eq!(trio.done(&["authority", "retire"]), [json!({ "outcome": "changed" })]);
        assert_eq!(trio.done(&["authority", "retire"]), [json!({ "outcome": "already so" })]);
        renew(&trio, 1);
        restart(&mut trio, 1);
        (2..=3).for_each(|node| drop(renew(&trio, node)));
        trio.done(&["client", "renew"]);
        let old_is_refused = |trio: &Trio| trio.run(&["status", "--client", idle]).code == 5;
        trio.wait_until("refusing certificates of the old authority", old_is_refused);
        done.store(true, Ordering::Relaxed);
        assert!(of_renewed.join().unwrap() > 0);
    });
}

#[test]
fn the_end_of_an_authority_is_announced_until_it_has_a_successor() {
    let mut node = SingleNode::start();
    assert!(node.terminate().success());
    let dir = node.dir().join("blockraft-data");
    let NodeFile { cluster, node: id, incarnation, .. } = NodeFile::read(&dir.join("node-1")).unwrap();
    let authority = Authority::generate_for(cluster, CertificateValidity::starting_now(80)).unwrap();
    fs::write(dir.join("ca.pem"), authority.certificate_pem()).unwrap();
    fs::write(dir.join("ca.key"), authority.key_pem()).unwrap();
    for (subject, holder, name) in [
        (Subject::Node { cluster, node: id, incarnation }, "node-1", "node"),
        (Subject::Client { cluster, name: "admin".parse().unwrap() }, "client", "client"),
    ] {
        let credentials = authority.issue_for(&subject, CertificateValidity::starting_now(80)).unwrap();
        let write = |file: &str, text: &str| fs::write(dir.join(holder).join(file), text).unwrap();
        write("ca.pem", &credentials.authority_pem);
        write(&format!("{name}.key"), &credentials.key_pem);
        write(&format!("{name}.pem"), &credentials.certificate_pem);
    }
    node.start_again();
    let advice = "blockraft authority renew";
    let status = node.run(&["status"]);
    for warning in [advice, "node 1: its certificate ends in ", "this client: its certificate ends in "] {
        assert!(status.stderr.contains(warning), "{}", status.stderr);
    }

    for arguments in
        [&["authority", "renew"][..], &["members", "renew", "--data", "blockraft-data/node-1"], &["client", "renew"]]
    {
        let run = node.run(arguments);
        assert_eq!(run.code, 0, "{arguments:?}: {}", run.stderr);
    }
    let status = node.run(&["status"]);
    // The node presents its new certificate a moment later.
    assert!(status.code == 0 && !status.stderr.contains(advice), "{}", status.stderr);
    assert!(node.terminate().success());
    let traces = node.traces();
    for warning in [advice, "authority_ends_soon", "certificate_ends_soon"] {
        assert!(traces.contains(warning), "{traces}");
    }
}

/// As on a machine whose clock is behind.
#[test]
fn a_node_tells_that_its_certificate_is_not_valid_yet() {
    let mut node = SingleNode::start();
    assert!(node.terminate().success());
    let dir = node.dir().join("blockraft-data");
    let NodeFile { cluster, node: id, incarnation, .. } = NodeFile::read(&dir.join("node-1")).unwrap();
    let in_days = |days: u64| SystemTime::now() + Duration::from_secs(days * 86_400);
    let authority = CaDirectory::open(&dir).unwrap();
    let validity = CertificateValidity { from: in_days(10), until: in_days(1_000) };
    let early = authority.authority().issue_for(&Subject::Node { cluster, node: id, incarnation }, validity).unwrap();
    fs::write(dir.join("node-1/node.pem"), &early.certificate_pem).unwrap();
    fs::write(dir.join("node-1/node.key"), &early.key_pem).unwrap();
    node.start_again();
    assert_eq!(node.run(&["status"]).code, 5, "clients refuse the certificate");
    assert!(node.terminate().success());
    let traces = node.traces();
    assert!(traces.contains("certificate_not_valid_yet"), "{traces}");
}

#[test]
fn a_cluster_whose_certificates_have_all_ended_is_brought_back_by_new_ones() {
    let mut trio = Trio::start();
    let cid = trio.put(b"before");
    (1..=3).for_each(|node| trio.kill(node));
    let cluster = trio.dir().join("blockraft-data");
    let authority = CaDirectory::open(&cluster).unwrap();
    let ago = |days: u64| SystemTime::now() - Duration::from_secs(days * 86_400);
    let ended = |subject: &Subject| {
        authority.authority().issue_for(subject, CertificateValidity { from: ago(2_000), until: ago(200) }).unwrap()
    };
    for node in 1..=3 {
        let data = cluster.join(format!("node-{node}"));
        let NodeFile { cluster, node, incarnation, .. } = NodeFile::read(&data).unwrap();
        let credentials = ended(&Subject::Node { cluster, node, incarnation });
        fs::write(data.join("node.pem"), &credentials.certificate_pem).unwrap();
        fs::write(data.join("node.key"), &credentials.key_pem).unwrap();
    }
    let client = cluster.join("client");
    let credentials = ended(&ClientConfig::load(&client).unwrap().credentials.subject().unwrap());
    fs::write(client.join("client.pem"), &credentials.certificate_pem).unwrap();
    fs::write(client.join("client.key"), &credentials.key_pem).unwrap();

    (1..=3).for_each(|node| trio.serve(node));
    let refused = trio.run(&["status"]);
    assert_eq!(refused.code, 5, "{}", refused.stderr);
    assert!(refused.stderr.contains("the certificate expired 200 days ago"), "{}", refused.stderr);
    assert!(refused.stderr.contains("blockraft client renew"), "{}", refused.stderr);
    assert!(trio.run(&["client", "list"]).text().contains("admin: its certificate ended 200 days ago"));
    trio.done(&["client", "renew"]);
    let names_the_way_out = |trio: &Trio| {
        let refused = trio.run(&["status"]);
        assert_eq!(refused.code, 5, "{}", refused.stderr);
        refused.stderr.contains("blockraft members renew")
    };
    trio.wait_until("meeting nodes whose certificates have ended", names_the_way_out);

    (1..=3).for_each(|node| drop(renew(&trio, node)));
    trio.done(&["status", "--wait", "60"]);
    let got = trio.run(&["get", &cid]);
    assert_eq!((got.code, got.stdout.as_slice()), (0, b"before".as_slice()), "{}", got.stderr);
}

/// As after one start with a clock that was six years ahead.
#[test]
fn a_node_that_may_replaces_a_certificate_from_the_future() {
    let mut node = SingleNode::start();
    assert!(node.terminate().success());
    let dir = node.dir().join("blockraft-data");
    let NodeFile { cluster, node: id, incarnation, .. } = NodeFile::read(&dir.join("node-1")).unwrap();
    let in_days = |days: u64| SystemTime::now() + Duration::from_secs(days * 86_400);
    let authority = CaDirectory::open(&dir).unwrap();
    let validity = CertificateValidity { from: in_days(2_200), until: in_days(4_000) };
    let early = authority.authority().issue_for(&Subject::Node { cluster, node: id, incarnation }, validity).unwrap();
    fs::write(dir.join("node-1/node.pem"), &early.certificate_pem).unwrap();
    fs::write(dir.join("node-1/node.key"), &early.key_pem).unwrap();
    fs::write(dir.join("node-1/blockraft.toml"), "renew_from = \"..\"\n").unwrap();
    node.start_again();
    let begun = Instant::now();
    while node.run(&["status"]).code != 0 {
        assert!(begun.elapsed() < Duration::from_secs(60), "the node keeps the early certificate");
        thread::park_timeout(Duration::from_millis(100));
    }
}

#[test]
fn a_running_node_takes_the_certificate_of_its_own_token_only() {
    let mut trio = Trio::start();
    let before = days(&trio);
    trio.done(&["members", "renew", "3", "--out", "3.token"]);
    let token = trio.dir().join("3.token");
    let from_windows = format!("\u{feff}{}", fs::read_to_string(&token).unwrap().replace('\n', "\r\n"));
    fs::write(&token, from_windows).unwrap();
    let refused = trio.run(&["members", "renew", "--data", "blockraft-data/node-2", "--token", "3.token"]);
    assert!(refused.code == 1 && refused.stderr.contains("/node/3/"), "{}", refused.stderr);
    trio.done(&["members", "renew", "--data", "blockraft-data/node-3", "--token", "3.token"]);
    trio.wait_until("showing the new certificate", |trio| days(trio).get(2) > before.get(2));

    let (node, invitation) = trio.invite();
    let data = "blockraft-data/node-4";
    trio.done(&["join", "--token", &invitation, "--data", data]);
    assert_eq!(trio.run(&["members", "renew", "--data", data, "--token", &invitation]).code, 1);
    let incarnation = NodeFile::read(&trio.dir().join(data)).unwrap().incarnation.to_string();
    trio.done(&["members", "renew", "4", "--incarnation", &incarnation, "--out", "named.token"]);
    trio.done(&["members", "renew", "--data", data, "--token", "named.token"]);
    trio.serve(node);
    trio.wait_until("asking node 4", |trio| trio.run(&["members", "renew", "4", "--out", "asked.token"]).code == 0);
    trio.done(&["members", "renew", "--data", data, "--token", "asked.token"]);

    for half in [&[][..], &["3"], &["--out", "x"], &["--token", "x"], &["3", "--out", "x", "--data", data]] {
        assert_eq!(trio.run(&[&["members", "renew"][..], half].concat()).code, 2, "{half:?}");
    }
}

#[test]
fn a_cluster_whose_authority_has_ended_works_and_gets_a_successor() {
    let mut node = SingleNode::start();
    let cid = node.put(b"before");
    assert!(node.terminate().success());
    let dir = node.dir().join("blockraft-data");
    let cluster = NodeFile::read(&dir.join("node-1")).unwrap().cluster;
    let ago = |days: u64| SystemTime::now() - Duration::from_secs(days * 86_400);
    let authority =
        Authority::generate_for(cluster, CertificateValidity { from: ago(4_000), until: ago(350) }).unwrap();
    fs::write(dir.join("ca.pem"), authority.certificate_pem()).unwrap();
    fs::write(dir.join("ca.key"), authority.key_pem()).unwrap();
    for next in ["renew", "retire"] {
        assert_eq!(node.run(&["members", "renew", "--data", "blockraft-data/node-1"]).code, 0);
        assert_eq!(node.run(&["client", "renew"]).code, 0);
        node.start_again();
        assert_eq!(node.run(&["get", &cid]).text(), "before");
        let changed = node.run(&["authority", next]);
        assert_eq!(changed.code, 0, "{next}: {}", changed.stderr);
        assert!(node.terminate().success());
    }
}

#[test]
fn a_client_of_another_authority_is_told_to_get_a_current_directory() {
    let node = SingleNode::start();
    let other = SingleNode::start();
    let file = other.dir().join("blockraft-data/client/client.toml");
    let [from, to] = [&other, &node].map(|node| node.announced["address"].as_str().unwrap());
    fs::write(&file, fs::read_to_string(&file).unwrap().replace(from, to)).unwrap();
    let status = other.run(&["status"]);
    assert!(status.stderr.contains("copy a current client directory"), "{}", status.stderr);
}
