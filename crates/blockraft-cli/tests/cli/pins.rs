use std::fs;

use blockraft_blocks::Cid;
use serde_json::json;

use crate::harness::SingleNode;

/// The CIDs of "leaf" and of a dag-json block that links there.
fn dag(node: &SingleNode) -> (String, String) {
    let leaf = node.run_with(&["put", "--quiet"], b"leaf").text().trim().to_owned();
    let root = format!(r#"{{"leaf":{{"/":"{leaf}"}}}}"#);
    let root = node.run_with(&["put", "--quiet", "--codec", "dag-json"], root.as_bytes()).text().trim().to_owned();
    (leaf, root)
}

#[test]
fn a_pin_keeps_a_dag_until_the_pin_is_removed() {
    let node = SingleNode::start();
    let (leaf, root) = dag(&node);
    node.run_with(&["put"], b"unpinned");

    let pinned = node.run(&["pin", "add", &root]);
    assert_eq!((pinned.code, pinned.text()), (0, format!("{root}  pinned\n").as_str()), "{}", pinned.stderr);
    assert_eq!(node.run(&["pin", "add", &root]).text(), format!("{root}  already pinned\n"));
    assert_eq!(node.run(&["pin", "ls"]).text(), format!("{root}  recursive\n"));
    let held = node.run(&["rm", &leaf]);
    assert_eq!(held.code, 1);
    assert!(held.stderr.contains("a pin holds the block"), "{}", held.stderr);

    let counted = node.run(&["gc"]);
    assert_eq!(counted.text(), "without a pin: 1  8 B\n");
    assert!(counted.stderr.contains("gc --remove"), "{}", counted.stderr);
    assert!(counted.stderr.contains("Continuous collection is off."), "{}", counted.stderr);
    assert_eq!(node.run(&["gc", "--remove"]).text(), "removed: 1  8 B\n");
    assert_eq!(node.run(&["has", &leaf, &root]).code, 0);

    let unpinned = node.run(&["pin", "rm", "--json", &root]);
    let expected = json!({ "cid": root, "type": "recursive", "outcome": "unpinned", "error": null });
    assert_eq!(unpinned.objects(), [expected]);
    assert_eq!(node.run(&["gc", "--remove", "--json"]).objects()[0]["blocks"], 2);
    assert_eq!(node.run(&["has", &leaf]).code, 3);
}

#[test]
fn the_long_list_has_sizes_times_and_filters() {
    let node = SingleNode::start();
    let (leaf, _) = dag(&node);
    assert_eq!(node.run(&["owner", "set", "ann", "--quota", "1MiB"]).code, 0);
    node.run(&["pin", "add", "--name", "Photos", &leaf]);
    node.run(&["pin", "add", "--name", "notes", "--owner", "ann", &leaf]);
    let listed = node.run(&["pin", "ls", "--long", "--json"]).objects();
    let facts = listed.iter().map(|pin| json!([pin["name"], pin["owner"], pin["bytes"], pin["created"].is_u64()]));
    assert_eq!(Vec::from_iter(facts), [json!(["notes", "ann", 4, true]), json!(["Photos", null, 4, true])]);
    let table = node.run(&["pin", "ls", "--long", "--search", "pHOT"]);
    let last_words = table.text().lines().filter_map(|line| line.split(' ').next_back());
    assert_eq!(Vec::from_iter(last_words), ["NAME", "Photos"]);
    assert_eq!(node.run(&["pin", "ls", "--owner", "ann"]).text(), format!("{leaf}  recursive  notes\n"));
    let stuck = node.run(&["pin", "ls", "--stuck"]);
    assert_eq!((stuck.code, stuck.text()), (0, ""));
    assert_eq!(node.run(&["pin", "ls", "--long", &leaf]).code, 2);
}

#[test]
fn added_files_are_pinned_unless_told_otherwise() {
    let node = SingleNode::start();
    fs::create_dir(node.dir().join("folder")).unwrap();
    fs::write(node.dir().join("folder/long"), vec![7; 600_000]).unwrap();
    let root = node.run(&["add", "--quiet", "folder"]).text().trim().to_owned();
    node.run_with(&["add", "--no-pin"], b"passing by");
    assert_eq!(node.run(&["pin", "ls"]).text(), format!("{root}  recursive\n"));
    assert_eq!(node.run(&["gc", "--remove"]).text(), "removed: 1  10 B\n");

    let exported = node.run(&["export", &root]);
    node.run(&["pin", "rm", &root]);
    assert_eq!(node.run(&["gc", "--remove", "--json"]).objects()[0]["blocks"], 4);
    let imported = node.run_with(&["import"], &exported.stdout);
    assert_eq!((imported.code, node.run(&["pin", "ls", "--quiet"]).text()), (0, format!("{root}\n").as_str()));
}

#[test]
fn pins_with_names_hold_a_dag_until_the_last_is_gone() {
    let node = SingleNode::start();
    let (leaf, root) = dag(&node);
    for name in ["backup of May", "site"] {
        let pinned = node.run(&["pin", "add", "--name", name, &root]);
        assert_eq!((pinned.code, pinned.text()), (0, format!("{root}  pinned\n").as_str()), "{}", pinned.stderr);
    }
    assert_eq!(node.run(&["pin", "add", "--name", "site", &root]).text(), format!("{root}  already pinned\n"));
    node.run(&["pin", "add", "--direct", &leaf]);
    let all = format!("{leaf}  direct\n{root}  recursive  backup of May\n{root}  recursive  site\n");
    assert_eq!(node.run(&["pin", "ls"]).text(), all);
    let found = node.run(&["pin", "ls", "--name", "back", "--json"]).objects();
    assert_eq!(found, [json!({ "cid": root, "type": "recursive", "name": "backup of May", "complete": true })]);

    assert_eq!(node.run(&["pin", "rm", "--name", "site", &root]).text(), format!("{root}  unpinned\n"));
    assert_eq!(node.run(&["pin", "rm", "--name", "site", &root]).text(), format!("{root}  not pinned\n"));
    assert_eq!(node.run(&["gc", "--json"]).objects()[0]["blocks"], 0);
    assert_eq!(node.run(&["pin", "rm", &root]).text(), format!("{root}  unpinned\n"));
    assert_eq!(node.run(&["pin", "ls"]).text(), format!("{leaf}  direct\n"));
    assert_eq!(node.run(&["gc", "--json"]).objects()[0]["blocks"], 1);
    assert_eq!(node.run(&["pin", "add", "--name", "", &root]).code, 2);
}

#[test]
fn a_node_removes_old_blocks_by_itself_if_its_settings_say_so() {
    let mut node = SingleNode::start();
    let (leaf, root) = dag(&node);
    node.run(&["pin", "add", &root]);
    let unpinned = node.put(b"unpinned");
    assert!(node.terminate().success());
    let settings = "collect = \"continuous\"\ncollect_after_seconds = 0\n";
    fs::write(node.dir().join("blockraft-data/blockraft.toml"), settings).unwrap();
    node.start_again();
    let begun = std::time::Instant::now();
    while node.run(&["has", &unpinned]).code != 3 {
        assert!(begun.elapsed().as_secs() < 60, "the block is still there");
    }
    assert_eq!(node.run(&["has", &leaf, &root]).code, 0);
    let counted = &node.run(&["gc", "--json"]).objects()[0];
    assert_eq!((&counted["blocks"], &counted["continuous"]), (&json!(0), &json!(true)));
}

#[test]
fn a_pin_names_what_is_absent() {
    let node = SingleNode::start();
    let (leaf, root) = dag(&node);
    node.run(&["rm", &leaf]);
    let refused = node.run(&["pin", "add", &root]);
    assert_eq!(refused.code, 3);
    assert!(refused.stderr.contains(&leaf), "{}", refused.stderr);
    assert_eq!(node.run(&["pin", "ls"]).text(), "");
}

#[test]
fn a_missing_file_takes_no_pin_from_the_files_before() {
    let node = SingleNode::start();
    let root = node.run_with(&["add", "--quiet", "--no-pin"], b"kept").text().trim().to_owned();
    let exported = node.run(&["export", &root]);
    fs::write(node.dir().join("good.car"), exported.stdout).unwrap();
    let imported = node.run(&["import", "good.car", "missing.car"]);
    assert_eq!(imported.code, 1, "{}", imported.stderr);
    assert_eq!(node.run(&["pin", "ls", "--quiet"]).text(), format!("{root}\n"));
}

#[test]
fn an_import_continues_after_a_bad_car_and_leaves_the_reference() {
    let node = SingleNode::start();
    let root = node.put(b"kept");
    fs::write(node.dir().join("good.car"), node.run(&["export", &root]).stdout).unwrap();
    fs::write(node.dir().join("bad.car"), [b'x'; 50]).unwrap();
    let imported = node.run(&["import", "--ref", "site", "bad.car", "missing.car", "good.car"]);
    let names_both = ["bad.car", "missing.car"].iter().all(|file| imported.stderr.contains(file));
    assert!(imported.code == 1 && names_both, "{}", imported.stderr);
    assert_eq!(node.run(&["pin", "ls", "--quiet"]).text(), format!("{root}\n"));
    assert_eq!(node.run(&["ref", "ls"]).text(), "");
}

#[test]
fn a_car_without_roots_is_stored_and_named() {
    let node = SingleNode::start();
    // The header {"roots": [], "version": 1} in DAG-CBOR, and no block.
    let car = b"\x11\xa2eroots\x80gversion\x01";
    let imported = node.run_with(&["import"], car);
    assert_eq!(imported.code, 1, "{}", imported.stderr);
    assert!(imported.stderr.contains("names no root"), "{}", imported.stderr);
    assert_eq!(node.run_with(&["import", "--no-pin"], car).code, 0);
}

#[test]
fn an_absent_block_leaves_the_file_behind_a_link_as_it_was() {
    let node = SingleNode::start();
    let (leaf, _) = dag(&node);
    fs::write(node.dir().join("target"), "older and longer").unwrap();
    std::os::unix::fs::symlink("target", node.dir().join("link")).unwrap();
    let absent = "bafkreigh2akiscaildcqabsyg3dfr6chu3fgpregiymsck7e7aqa4s52zy";
    assert_eq!(node.run(&["get", absent, "--output", "link", "--force"]).code, 3);
    assert_eq!(fs::read(node.dir().join("target")).unwrap(), b"older and longer");
    assert_eq!(node.run(&["get", &leaf, "--output", "link", "--force"]).code, 0);
    assert_eq!(fs::read(node.dir().join("link")).unwrap(), b"leaf");
}

/// An identity CID of a dag-cbor value that is a link to `below`.
fn inline_above(below: &str) -> String {
    let below = below.parse::<Cid>().unwrap().to_bytes();
    let length = u8::try_from(below.len()).unwrap();
    let mut bytes = vec![1, 0x71, 0, length + 5, 0xd8, 42, 0x58, length + 1, 0];
    bytes.extend(below);
    Cid::from_bytes(&bytes).unwrap().to_string()
}

#[test]
fn a_pin_keeps_the_blocks_below_identity_cids() {
    let node = SingleNode::start();
    let (leaf, _) = dag(&node);
    let root = format!(r#"[{{"/":"{}"}}]"#, inline_above(&inline_above(&leaf)));
    let root = node.run_with(&["put", "--quiet", "--codec", "dag-json"], root.as_bytes()).text().trim().to_owned();
    assert_eq!(node.run(&["pin", "add", &root]).code, 0);
    assert_eq!(node.run(&["gc", "--remove"]).code, 0);
    assert_eq!(node.run(&["has", &leaf]).code, 0);
}

#[test]
fn a_reference_to_an_identity_root_keeps_the_blocks_below() {
    let node = SingleNode::start();
    let (leaf, _) = dag(&node);
    let root = inline_above(&inline_above(&leaf));
    node.done(&["ref", "set", "www", &root]);
    node.done(&["gc", "--remove"]);
    assert_eq!(node.run(&["has", &leaf]).code, 0);
    node.done(&["pin", "rm", "--nameless", &root]);
    node.done(&["gc", "--remove"]);
    assert_eq!(node.run(&["has", &leaf]).code, 0);
    assert_eq!(node.run(&["pin", "ls", &root]).text(), format!("{root}  recursive  blockraft/ref/www\n"));
    assert_eq!(node.run(&["pin", "add", "bafkqaaa"]).text(), "bafkqaaa  pinned\n");
}

#[test]
fn a_direct_pin_is_removed_without_a_flag() {
    let node = SingleNode::start();
    let (leaf, _) = dag(&node);
    node.run(&["pin", "add", "--direct", &leaf]);
    let expected = json!({ "cid": leaf, "type": "direct", "outcome": "unpinned", "error": null });
    assert_eq!(node.run(&["pin", "rm", "--json", &leaf]).objects(), [expected]);
    assert_eq!(node.run(&["pin", "ls"]).text(), "");
}

#[test]
fn pins_and_references_take_paths() {
    let node = SingleNode::start();
    let (leaf, _) = dag(&node);
    fs::create_dir(node.dir().join("folder")).unwrap();
    fs::write(node.dir().join("folder/sub"), "leaf").unwrap();
    let path = format!("{}/sub", node.run(&["add", "--quiet", "--no-pin", "folder"]).text().trim());
    assert_eq!(node.run(&["pin", "add", &path]).text(), format!("{leaf}  pinned\n"));
    assert_eq!(node.run(&["ref", "set", "site", &path]).text(), format!("{leaf}  site  set, pinned\n"));
    node.done(&["ref", "rm", "site"]);
    assert_eq!(node.run(&["pin", "rm", &path]).text(), format!("{leaf}  unpinned\n"));
    assert_eq!(node.run(&["pin", "ls"]).text(), "");
}

#[test]
fn the_pins_of_a_block_are_listed_with_root_and_metadata() {
    let node = SingleNode::start();
    let (leaf, root) = dag(&node);
    assert_eq!(node.run(&["pin", "ls", &leaf]).code, 3);
    let add = |meta: &str| node.run(&["pin", "add", "--name", "site", "--meta", meta, &root]).code;
    assert_eq!(["by=me", "by=me", "by=you", "blockraft.order=1", "by"].map(add), [0, 0, 1, 1, 2]);
    assert_eq!(node.run(&["pin", "ls", &root]).text(), format!("{root}  recursive  site  by=me\n"));
    node.run(&["pin", "rm", &root]);
    node.run(&["pin", "add", &root]);
    assert_eq!(node.run(&["pin", "ls", &leaf]).text(), format!("{leaf}  indirect through {root}\n"));
}

#[test]
fn a_failed_add_holds_up_no_gc() {
    let node = SingleNode::start();
    for dir in ["a", "b"].map(|name| node.dir().join(name)) {
        fs::create_dir(&dir).unwrap();
        fs::write(dir.join("same"), "").unwrap();
    }
    assert_eq!(node.run(&["add", "--wrap-with-directory", "a/same", "b/same"]).code, 2);
    let stray = node.run_with(&["put", "--quiet"], b"stray");
    assert_eq!(node.run(&["gc", "--remove"]).code, 0);
    assert_eq!(node.run(&["has", stray.text().trim()]).code, 3);
}

#[test]
fn stray_characters_of_a_name_from_http_show_in_listings_and_stay_in_json() {
    let (node, http) = SingleNode::start_with_http();
    let cid = node.put(b"site");
    http.rpc(&format!("pin/add?arg={cid}&name=%20si%E2%80%8Bte%20%0D%0A")).done();
    for listing in [node.run(&["pin", "ls"]), node.run(&["pin", "ls", &cid])] {
        assert!(listing.text().contains(r"  \u{20}si\u{200b}te\u{20}\r\n"), "{}", listing.text());
    }
    assert_eq!(node.done(&["pin", "ls"])[0]["name"], " si\u{200b}te \r\n");
}
