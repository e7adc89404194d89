use std::os::unix::fs::symlink;
use std::time::UNIX_EPOCH;

use serde_json::json;

use crate::harness::SingleNode;

#[test]
fn a_reference_stays_while_its_cid_changes() {
    let node = SingleNode::start();
    let one = node.put(b"one");
    let two = node.put(b"two");
    let absent = node.run(&["ref", "get", "site"]);
    assert_eq!((absent.code, absent.text()), (3, ""), "{}", absent.stderr);

    assert_eq!(node.run(&["ref", "set", "site", &one]).text(), format!("{one}  site  set, pinned\n"));
    assert_eq!(node.run(&["ref", "set", "site", &one]).text(), format!("{one}  site  unchanged, pinned\n"));
    let moved = node.run(&["ref", "set", "site", &format!("ipfs://{two}"), "--json"]);
    let expected = json!({ "name": "site", "cid": two, "before": one, "outcome": "moved", "pinned": true });
    assert_eq!(moved.objects(), [expected], "{}", moved.stderr);
    assert_eq!(node.run(&["ref", "get", "site"]).text(), format!("{two}\n"));
    assert_eq!(node.run(&["ref", "log", "site"]).text(), format!("{two}\n{one}\n"));
    assert_eq!(node.run(&["ref", "ls"]).text(), format!("{two}  site\n"));
    assert_eq!(node.run(&["ref", "ls", "other"]).text(), "");
    assert_eq!(node.run(&["gc", "--json"]).objects()[0]["blocks"], 0);

    assert_eq!(node.run(&["ref", "rm", "site"]).text(), "site  deleted\n");
    let again = node.run(&["ref", "rm", "site"]);
    assert_eq!((again.code, again.text()), (3, "site  absent\n"));
    assert_eq!(node.run(&["has", &one, &two]).code, 0);
}

#[test]
fn a_reference_keeps_its_content_without_any_other_pin() {
    let (node, http) = SingleNode::start_with_http();
    let [release, next, unpinned, deployed] = ["one", "two", "three", "four"].map(|text| node.put(text.as_bytes()));
    for (name, cid) in [("stable", &release), ("beta", &release), ("beta", &next)] {
        node.done(&["ref", "set", name, cid]);
    }
    node.done(&["ref", "set", "--no-pin", "nightly", &unpinned]);
    assert_eq!(http.request(&format!("PUT /references/www?cid={deployed}"), None).status, 200);
    node.done(&["pin", "rm", "--nameless", &release, &deployed]);
    for cid in [&release, &unpinned, &deployed] {
        assert_eq!(node.run(&["rm", cid]).code, 1, "{cid}");
        assert_ne!(http.rpc(&format!("pin/rm?arg={cid}")).status, 200, "{cid}");
    }
    node.done(&["gc", "--remove"]);
    node.done(&["has", &release, &next, &unpinned, &deployed]);

    node.done(&["ref", "rm", "stable"]);
    node.done(&["gc", "--remove"]);
    assert_eq!(node.run(&["has", &release]).code, 3);
}

#[test]
fn a_reference_that_isnt_as_expected_stays() {
    let node = SingleNode::start();
    let one = node.put(b"one");
    let two = node.put(b"two");
    let missing = node.run(&["ref", "set", "site", &two, "--expect", &one]);
    assert_eq!(missing.code, 1);
    assert!(missing.stderr.contains("doesn't exist"), "{}", missing.stderr);
    assert_eq!(node.run(&["ref", "set", "site", &one, "--new"]).code, 0);
    let exists = node.run(&["ref", "set", "site", &two, "--new"]);
    assert_eq!(exists.code, 1);
    assert!(exists.stderr.contains(&one), "{}", exists.stderr);
    assert_eq!(node.run(&["ref", "get", "site"]).text(), format!("{one}\n"));
    assert_eq!(node.run(&["ref", "set", "site", &two, "--expect", &one]).code, 0);
}

#[test]
fn a_reference_to_absent_blocks_needs_a_word() {
    let node = SingleNode::start();
    let absent = "bafkreifjjcie6lypi6ny7amxnfftagclbuxndqonfipmb64f2km2devei4";
    let refused = node.run(&["ref", "set", "site", absent]);
    assert_eq!(refused.code, 3);
    assert!(refused.stderr.contains("--no-pin"), "{}", refused.stderr);
    assert_eq!(node.run(&["ref", "get", "site"]).code, 3);
    let set = node.run(&["ref", "set", "site", absent, "--no-pin"]);
    assert_eq!((set.code, set.text()), (0, format!("{absent}  site  set\n").as_str()), "{}", set.stderr);
}

#[test]
fn the_names_of_the_program_belong_to_it() {
    let node = SingleNode::start();
    let cid = node.put(b"one");
    for refused in [node.run(&["ref", "set", "blockraft/root", &cid]), node.run(&["ref", "rm", "blockraft/root"])] {
        assert_eq!(refused.code, 2);
        assert!(refused.stderr.contains("are reserved"), "{}", refused.stderr);
    }
    assert_eq!(node.run(&["ref", "set", &"n".repeat(256), &cid]).code, 2);
}

#[test]
fn an_upload_for_a_reference_warns_of_what_would_break_a_site() {
    let node = SingleNode::start();
    std::fs::create_dir(node.dir().join("s")).unwrap();
    symlink("s", node.dir().join("current")).unwrap();
    let wrong = "/a /b 301!\n/c /d\ne /f\n";
    for (rules, arguments, warnings) in [
        ("/a /b", "--ref www current/", &[][..]),
        (wrong, "--ref www --quiet s", &["s/_redirects would break a site: line 1", "line 3"]),
        (wrong, "--ref www --json -w s/_redirects", &["line 1", "line 3"]),
        (wrong, "--ref www -w s", &[]),
        (wrong, "s", &[]),
    ] {
        std::fs::write(node.dir().join("s/_redirects"), rules).unwrap();
        let run = node.run(&["add"].into_iter().chain(arguments.split(' ')).collect::<Vec<_>>());
        let said = &run.stderr;
        assert_eq!((run.code, said.matches("warning: ").count()), (0, warnings.len()), "{arguments}: {said}");
        assert!(warnings.iter().all(|warning| said.contains(warning)), "{arguments}: {said}");
    }
}

#[test]
fn a_reference_gets_what_is_added_and_imported() {
    let node = SingleNode::start();
    std::fs::write(node.dir().join("a"), "one").unwrap();
    std::fs::write(node.dir().join("b"), "two").unwrap();
    let one = node.run(&["add", "--quiet", "--ref", "site", "a"]);
    assert_eq!((one.code, one.text()), (0, node.run(&["ref", "get", "site"]).text()), "{}", one.stderr);
    // No import is left open.
    assert_eq!(node.run(&["gc", "--remove"]).text(), "removed: 0  0 B\n");
    assert_eq!(node.run(&["add", "--ref", "site", "a", "b"]).code, 2);
    let both = node.run(&["add", "--quiet", "--ref", "site", "--wrap-with-directory", "a", "b"]);
    assert_eq!((both.code, both.text()), (0, node.run(&["ref", "get", "site"]).text()), "{}", both.stderr);

    let exported = node.run(&["export", both.text().trim()]);
    let imported = node.run_with(&["import", "--ref", "copy"], &exported.stdout);
    assert_eq!(imported.code, 0, "{}", imported.stderr);
    assert_eq!(node.run(&["ref", "get", "copy"]).text(), both.text());
    assert_eq!(node.run(&["ref", "log", "site"]).text(), format!("{}{}", both.text(), one.text()));
}

#[test]
fn each_change_has_a_time_that_is_deleted_with_the_reference() {
    let (node, http) = SingleNode::start_with_http();
    let now = || UNIX_EPOCH.elapsed().unwrap().as_secs();
    let began = now();
    let one = node.put(b"one");
    let two = node.put(b"two");
    node.done(&["ref", "set", "--no-pin", "site", &one]);
    node.done(&["ref", "set", "site", &two]);
    assert_eq!(http.request(&format!("PUT /references/site?cid={one}"), None).status, 200);
    let log = node.done(&["ref", "log", "site"]);
    let long = node.run(&["ref", "log", "site", "--long"]);
    assert_eq!((log.len(), long.text().lines().count()), (3, 3));
    for (entry, line) in log.iter().zip(long.text().lines()) {
        assert!((began..=now()).contains(&entry["time"].as_u64().unwrap()), "{entry}");
        let (cid, date) = line.split_once("  ").unwrap();
        assert!(entry["cid"] == cid && entry["time"] == blockraft_input::date::parse(date).unwrap().0, "{line}");
    }

    let [times] = node.done(&["ref", "ls", "blockraft/ref-time/"]).try_into().unwrap();
    let untimed = node.run(&["ref", "log", "--long", times["name"].as_str().unwrap()]);
    assert_eq!(untimed.text().matches("  -\n").count(), 3);
    node.done(&["ref", "rm", "site"]);
    assert!(node.done(&["ref", "ls", "blockraft/ref-time/"]).is_empty());
}

#[test]
fn no_front_end_moves_a_reference_to_a_symbolic_link() {
    let (node, http) = SingleNode::start_with_http();
    symlink("release", node.dir().join("current")).unwrap();
    let added = node.run(&["add", "--quiet", "current"]);
    let link = added.text().trim();
    let car = node.run(&["export", link]).stdout;
    for refused in [
        node.run(&["ref", "set", "www", link]),
        node.run(&["ref", "set", "www", link, "--no-pin"]),
        node.run_with(&["import", "--ref", "www"], &car),
    ] {
        assert!(refused.code == 2 && refused.stderr.contains("is a symbolic link"), "{}", refused.stderr);
    }
    let reply = http.request(&format!("PUT /references/www?cid={link}"), None);
    assert!(reply.status == 400 && reply.text().contains("is a symbolic link"), "{}", reply.text());
    assert_eq!(node.run(&["ref", "get", "www"]).code, 3);
}
