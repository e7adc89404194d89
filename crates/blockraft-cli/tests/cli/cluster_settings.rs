//! The settings that a cluster holds, at members that were down, wiped or restored.

use std::fs;

use serde_json::json;

use crate::deployment::Deployment;
use crate::harness::{SingleNode, TEST_TIMEOUT, shell, wait_until};
use crate::http_client::HttpClient;
use crate::trio::{Trio, free_addresses};

/// The response status from a container's gateway, once the gateway is listening.
fn status(deployment: &Deployment, number: u64, host: &str, path: &str) -> u16 {
    let gateway = HttpClient::from_traces(&deployment.line_with(number, "serving_http api=\"gateway\"")).unwrap();
    let gateway = HttpClient::at(([127, 0, 0, 1], gateway.address.port()).into());
    gateway.request(&format!("GET {path} | Host: {host}"), None).status
}

#[test]
fn a_member_that_was_away_or_wiped_obeys_from_its_first_response_on_and_without_a_quorum() {
    let mut deployment = Deployment::compose();
    (0..3).for_each(|number| deployment.set(number, "BLOCKRAFT_HTTP_PUBLIC_READS", "true"));
    fs::create_dir(deployment.volume(0)).unwrap();
    fs::write(deployment.volume(0).join("blockraft.toml"), "collect_after_seconds = 77\n").unwrap();
    (0..3).for_each(|number| deployment.start(number));
    deployment.until_healthy();
    let [denied, page] = ["denied", "page"].map(|text| deployment.put(0, text, 30).text().trim().to_owned());
    deployment.done(0, &format!("ref set www {page}"));
    let denied = format!("/ipfs/{denied}");
    let responses = |of: &Deployment| [status(of, 2, "127.0.0.1", &denied), status(of, 2, "www.example.org", "/")];
    assert_eq!(responses(&deployment), [200, 404]);
    deployment.done(0, "config set http_sites other.example.org=www");

    deployment.stop(2);
    fs::write(deployment.volume(0).with_file_name("denied.txt"), &denied).unwrap();
    deployment.done(0, "config set http_denylist denied.txt");
    deployment.done(0, "config set http_sites www.example.org=www");
    deployment.start(2);
    assert_eq!(responses(&deployment), [410, 200], "after an absence");

    deployment.wipe(2);
    deployment.start(2);
    let waiting = deployment.line_with(2, "waiting_for_admission");
    let admit = waiting.rsplit('`').nth(1).unwrap().strip_prefix("blockraft ").unwrap();
    std::thread::scope(|scope| {
        scope.spawn(|| deployment.done(2, admit));
        assert_eq!(responses(&deployment), [410, 200], "during the admission");
    });

    let differs = || deployment.exec(0, "status").stderr.contains("differ in collect_after_seconds (node 1 | node 2");
    wait_until("status names the member", TEST_TIMEOUT, differs);

    (0..3).for_each(|number| deployment.stop(number));
    deployment.start(2);
    assert_eq!(responses(&deployment), [410, 200], "without a quorum");
}

#[test]
fn values_are_set_listed_restored_and_unset() {
    let mut node = SingleNode::start();
    assert_eq!(node.run(&["config", "get", "collect"]).code, 3);
    assert_eq!(node.run(&["config", "set", "collect", "sometimes"]).code, 2);
    assert_eq!(node.run_with(&["config", "set", "http_denylist", "-"], b"/ipfs/bafkqaaa").code, 0);
    assert_eq!(node.run_with(&["config", "set", "http_denylist", "-"], b"").code, 2);
    assert_eq!(node.run(&["config", "get", "http_denylist"]).text(), "/ipfs/bafkqaaa\n");
    assert_eq!(node.run_with(&["config", "set", "http_denylist", "-", "--append"], b"# more").code, 0);
    assert_eq!(node.run(&["config", "get", "http_denylist"]).text(), "/ipfs/bafkqaaa\n# more\n");
    assert_eq!(node.run(&["config", "set", "collect", "off", "--append"]).code, 2);
    node.done(&["config", "set", "collect_after_seconds", "1h30m"]);
    node.done(&["config", "unset", "http_denylist"]);
    assert_eq!(node.run(&["config", "unset", "http_denylist"]).code, 3);
    let listed = [json!({ "key": "collect_after_seconds", "value": "1h30m" })];
    assert_eq!(node.done(&["config", "ls"]), listed);

    node.done(&["backup", "create", "backups"]);
    node.terminate();
    fs::remove_dir_all(node.dir().join("blockraft-data")).unwrap();
    node.done(&["backup", "restore", "backups", "--data", "blockraft-data", "--address", &free_addresses(1)[0]]);
    node.start_again();
    assert_eq!(node.done(&["config", "ls"]), listed);
    node.done(&["config", "set", "collect_after_seconds", "2h"]);
    assert_eq!(node.run(&["config", "get", "collect_after_seconds"]).text(), "2h\n");
}

#[test]
fn sites_are_appended_and_dropped_hosts_are_named() {
    let node = SingleNode::start();
    let append = |sites| node.run(&["config", "set", "http_sites", sites, "--append"]).code;
    assert_eq!(["a.localhost=a", "b.localhost=b", "A.localhost=a"].map(append), [0; 3]);
    assert_eq!(["A.localhost=other", "c.localhost", ""].map(append), [2; 3]);
    assert_eq!(node.run(&["config", "get", "http_sites"]).text(), "a.localhost=a,b.localhost=b\n");
    let replaced = node.run(&["config", "set", "http_sites", "B.localhost=b"]);
    assert_eq!(replaced.text(), "http_sites  set\n");
    assert!(replaced.stderr.contains("no longer served: a.localhost. "), "{}", replaced.stderr);
}

#[test]
fn sites_are_added_and_removed_one_at_a_time() {
    let node = SingleNode::start();
    let site = |line: &str| node.run(&["site"].into_iter().chain(line.split(' ')).collect::<Vec<_>>());
    node.done(&["ref", "set", "a", &node.put(b"page")]);
    let first = site("add a.localhost a");
    let second = site("add b.localhost b");
    assert_eq!((first.text(), first.stderr.as_str()), ("a.localhost  added\n", ""));
    assert!(second.code == 0 && second.stderr.contains("doesn't exist yet"), "{}", second.stderr);
    for wrong in ["add a.localhost b", "add c.localhost c,d.localhost=d", "rm http://a.localhost"] {
        assert_eq!(site(wrong).code, 2, "{wrong}");
    }
    assert_eq!(site("ls").text(), "a.localhost  a\nb.localhost  b\n");
    assert_eq!(["rm B.localhost.", "rm b.localhost"].map(|line| site(line).code), [0, 3]);
    assert_eq!(site("ls").text(), "a.localhost  a\n");

    let is_served = || node.done(&["ref", "keep", "a"])[0]["site"] == true;
    wait_until("the site", TEST_TIMEOUT, is_served);
    assert_eq!(site("rm a.localhost").text(), "a.localhost  removed\n");
    wait_until("the end of the last site", TEST_TIMEOUT, || !is_served());
    assert_eq!(site("add a.localhost b").code, 0);
    assert_eq!(site("ls").text(), "a.localhost  b\n");
}

#[test]
fn adding_a_site_takes_no_site_of_a_single_node_offline() {
    let mut node = SingleNode::start();
    node.terminate();
    let settings = "http_gateway = '127.0.0.1:0'\nhttp_sites = { 'old.localhost' = 'old' }";
    fs::write(node.dir().join("blockraft-data/blockraft.toml"), settings).unwrap();
    node.start_again();
    wait_until("the node's report", TEST_TIMEOUT, || node.run(&["site", "rm", "absent.localhost"]).code == 2);
    let run = node.run(&["site", "add", "new.localhost", "new"]);
    assert!(run.code == 2 && run.stderr.contains("complete list"), "{}", run.stderr);
}

/// Runs `command` six times at once, with `$n` from 1 to 6. Each run must succeed.
#[track_caller]
fn run_concurrently(node: &SingleNode, command: &str) {
    let script =
        format!("for n in 1 2 3 4 5 6; do {command} & runs+=($!); done; for run in ${{runs[@]}}; do wait $run; done");
    let ran = shell(node.dir()).args(["-ec", &script]).output().unwrap();
    assert!(ran.status.success(), "{}", String::from_utf8_lossy(&ran.stderr));
}

#[test]
fn concurrent_changes_of_sites_all_take_effect() {
    let node = SingleNode::start();
    run_concurrently(&node, "blockraft site add $n.localhost www");
    let added: Vec<_> = (1..=6).map(|n| format!("{n}.localhost  www")).collect();
    assert_eq!(node.run(&["site", "ls"]).text().lines().collect::<Vec<_>>(), added);
    run_concurrently(&node, "blockraft site rm $n.localhost");
    assert_eq!(node.run(&["site", "ls"]).text(), "");
}

#[test]
fn concurrent_appends_to_a_denylist_all_take_effect_once() {
    let node = SingleNode::start();
    run_concurrently(&node, "blockraft config set http_denylist - --append <<< /ipfs/bafkqaaa/$n");
    let list = node.run(&["config", "get", "http_denylist"]);
    let mut rules: Vec<_> = list.text().lines().collect();
    rules.sort_unstable();
    assert_eq!(rules, (1..=6).map(|n| format!("/ipfs/bafkqaaa/{n}")).collect::<Vec<_>>());
}

#[test]
fn an_append_takes_no_site_of_a_settings_file_offline() {
    let mut trio = Trio::start();
    trio.stop(3);
    let settings = "http_gateway = '127.0.0.1:0'\nhttp_sites = { 'old.localhost' = 'old' }";
    fs::write(trio.dir().join("site.toml"), settings).unwrap();
    trio.serve_with(3, 3, &["--config", "site.toml"]);
    trio.wait_until("the member's report", |trio| trio.run(&["status"]).stderr.contains("differ in http_sites"));
    let run = trio.run(&["config", "set", "http_sites", "new.localhost=new", "--append"]);
    assert!(run.code == 2 && run.stderr.contains("complete list"), "{}", run.stderr);
}

#[test]
fn status_warns_of_sites_until_one_member_has_a_gateway() {
    let mut trio = Trio::start();
    let warns = |trio: &Trio| trio.run(&["status"]).stderr.contains("http_gateway");
    assert!(!warns(&trio));
    trio.done(&["config", "set", "http_sites", "www.localhost=www"]);
    trio.wait_until("the warning", warns);
    trio.stop(3);
    fs::write(trio.dir().join("gateway.toml"), "http_gateway = \"127.0.0.1:0\"\n").unwrap();
    trio.serve_with(3, 3, &["--config", "gateway.toml"]);
    trio.wait_until("the end of the warning", |trio| !warns(trio));
}

#[test]
fn lifted_takedowns_and_rules_that_never_match_are_reported() {
    let node = SingleNode::start();
    let set = |list: &str, options: &[&str]| {
        let run = node.run_with(&[&["config", "set", "http_denylist", "-"][..], options].concat(), list.as_bytes());
        assert_eq!(run.code, 0, "{}", run.stderr);
        run.stderr
    };
    let key = "/ipns/k51qzi5uqu5dhaja0bs0jqhll9eqi69tggqd731jdbpddsfp5t0eujlpmec4jy";
    assert_eq!(set(&format!("{key}\n{key}\n/ipns/a.test\n/ipns/b.test/x*\n!/ipns/c.test"), &[]), "");
    let said = set("/ipns/A.test\n/ipns/site", &[]);
    assert!(said.contains("takedowns lifted: 2,") && said.contains("line 2 can never match"), "{said}");
    assert!(said.contains("cover them. Use --append"), "{said}");
    let said = set(&format!("{}\n/ipns/blog/a.html", key.trim_end_matches('y')), &["--append"]);
    assert!(said.contains("line 1 and 1 more can never match") && !said.contains("lifted"), "{said}");

    let lifted = |count: usize| format!("warning: takedowns lifted: {count}, unless other rules cover them\n");
    let refresh = |list: &str| node.run_with(&["config", "set", "http_denylist.public", "-"], list.as_bytes()).stderr;
    assert_eq!(refresh("/ipns/a.test\n/ipns/b.test"), "");
    assert_eq!(refresh("/ipns/b.test"), lifted(1));
    for (key, code, said) in
        [("http_denylist.public", 0, lifted(1)), ("http_denylist", 0, lifted(4)), ("http_denylist", 3, String::new())]
    {
        let run = node.run(&["config", "unset", key]);
        assert_eq!((run.code, run.stderr), (code, said), "{key}");
    }
}

#[test]
fn a_restore_replaces_the_given_denylists_and_keeps_the_others() {
    let mut node = SingleNode::start();
    let large = format!("{}\n/ipns/public.test\n", "#".repeat(40_000));
    // Over 4 MiB in the catalog, as release 0.4.0 stores such a list.
    let newer = format!("{}\n/ipns/newer.test\n", "#".repeat(4 << 20));
    for (file, list) in
        [("large", large.as_str()), ("newer", newer.as_str()), ("own", "/ipns/own.test\n"), ("bad", "bad")]
    {
        fs::write(node.dir().join(file), list).unwrap();
    }
    node.done(&["config", "set", "http_denylist.public", "large"]);
    node.done(&["config", "set", "http_denylist", "large"]);
    node.done(&["backup", "create", "backups"]);
    node.terminate();
    fs::remove_dir_all(node.dir().join("blockraft-data")).unwrap();
    let addresses = free_addresses(1);
    let restore =
        ["backup", "restore", "backups", "--data", "blockraft-data", "--address", &addresses[0], "--denylist"];
    assert_ne!(node.run(&[&restore[..], &["bad"]].concat()).code, 0);
    assert!(!node.dir().join("blockraft-data").exists());
    node.done(&[&restore[..], &["newer", "--denylist", "legal=own"]].concat());
    node.start_again();
    let expected = [("", newer.as_str()), (".legal", "/ipns/own.test\n"), (".public", large.as_str())];
    let expected = expected.map(|(name, value)| json!({ "key": format!("http_denylist{name}"), "value": value }));
    assert!(node.done(&["config", "ls"]) == expected);
}
