//! No option and no argument is dropped without a line in the table.

use blockraft_blocks::{Block, Codec, HashCode};
use blockraft_files::dag::dag_pb::{PbLink, PbNode};
use blockraft_files::dag::unixfs::{UnixFs, UnixFsKind, UnixFsTime};

use crate::rpc::options::{COMMANDS, OptionSupportLevel};
use crate::rpc::query::RpcQuery;
use crate::rpc::tests::client::serve;
use crate::tests::fake_swarm::FakeSwarm;

#[tokio::test]
async fn every_line_of_the_table_holds() {
    let served = serve().await;
    let _swarm = FakeSwarm::attach(&served.node);
    for (command, signature) in &*COMMANDS {
        assert_ne!(served.post(command).await.status, 404, "{command}");
        if let Some(most) = signature.arguments_max {
            let surplus = served.post(&format!("{command}?{}", "arg=bafkqaaa&".repeat(most + 1))).await;
            assert!(surplus.failure().contains("too many arguments"), "{command}");
        }
        for rule in &signature.options {
            let option = format!("{}=1", rule.name);
            let seen = signature.admit(&RpcQuery::parse(&option)).map(|query| query.pairs().count()).ok();
            match rule.support {
                OptionSupportLevel::Honoured => assert_eq!(seen, Some(1), "{command}?{option}"),
                OptionSupportLevel::Inert | OptionSupportLevel::Ignored => {
                    assert_eq!(seen, Some(0), "{command}?{option}");
                }
                OptionSupportLevel::Refused(_) => {
                    let refusal = served.post(&format!("{command}?{option}")).await.failure();
                    assert!(refusal.contains(&format!("option {} is not supported", rule.name)), "{refusal}");
                }
            }
        }
    }
}

#[tokio::test]
async fn short_names_and_defaults_pass_and_contradictions_are_refused() {
    let served = serve().await;
    served.upload("add?n&t=false&max-hamt-fanout=256&to-files=&enc=json", &[("", b"x")]).await.json();
    assert_eq!(served.post("repo/stat").await.json()["NumObjects"], 0);
    let hello = "arg=bafkqabtimvwgy3yk";
    assert_eq!(served.post(&format!("cat?{hello}&{hello}&{hello}&o=9&l=5&encoding=text")).await.text(), "lo\nhe");
    for (command, words) in [
        ("add?nocopy", "nocopy"),
        ("add?pin=false&pin=true", "several values"),
        ("block/put?format=cbor&cid-codec=dag-pb", "different codecs"),
        ("refs?arg=bafkqaaa&edges&format=x", "edges"),
        ("id?arg=QmOther", "own id"),
    ] {
        assert!(served.post(command).await.failure().contains(words), "{command}");
    }
    let listed = served.upload("block/stat?arg=bafkqaaa", &[("stdin", b"bafkqaaa\r\n")]).await;
    assert!(listed.failure().contains("too many arguments"));
}

#[tokio::test]
async fn a_client_chooses_whether_cids_get_version_1() {
    let served = serve().await;
    for (rest, start) in [("true", "bafy"), ("true&cid-base=z", "z"), ("false&cid-base=base32", "Qm")] {
        let added = served.upload(&format!("add?upgrade-cidv0-in-output={rest}"), &[("", b"x")]).await.json();
        assert!(added["Hash"].as_str().unwrap().starts_with(start), "{rest}: {added}");
    }
}

#[tokio::test]
async fn listings_tell_names_modes_and_times() {
    let served = serve().await;
    let put = async |links, data: UnixFs| {
        let block = Block::hash(HashCode::Sha2_256, PbNode { links, data: Some(data.encode().into()) }.encode());
        served.node.put(block.clone()).await.unwrap();
        block.cid(Codec::DAG_PB)
    };
    let mut private = UnixFs::new(UnixFsKind::Directory);
    private.mode = Some(0o700);
    private.modified = Some(UnixFsTime { seconds: 60, nanoseconds: 0 });
    let inner = put(Vec::new(), private).await;
    let links = ["a", "b"].map(|name| PbLink { name: Some(name.into()), cid: inner.clone(), size: Some(0) });
    let root = put(links.to_vec(), UnixFs::new(UnixFsKind::Directory)).await;

    let refs = served.post(&format!("refs?arg={root}&format=%3Clinkname%3E")).await.lines();
    assert_eq!(refs.iter().map(|line| line["Ref"].as_str().unwrap()).collect::<Vec<_>>(), ["a", "b"]);
    let listing = served.post(&format!("ls?arg={root}&long")).await.json();
    let link = &listing["Objects"][0]["Links"][0];
    assert!(link["Mode"] == (1_u32 << 31) + 0o700 && link["ModTime"] == "1970-01-01T00:01:00Z", "{link}");
}

#[tokio::test]
async fn a_timeout_holds_behind_the_first_line() {
    let served = serve().await;
    let request = format!(
        "POST /api/v0/add?progress&timeout=300ms HTTP/1.1\r\nHost: 127.0.0.1\r\nConnection: close\r\n\
         Content-Length: 9999\r\nContent-Type: multipart/form-data; boundary=line\r\n\r\n\
         --line\r\nContent-Disposition: form-data; name=\"file\"\r\n\r\n{}",
        "x".repeat(1000)
    );
    assert!(served.exchange(request.as_bytes()).await.text().contains("context deadline exceeded"));
}

#[tokio::test]
async fn unknown_options_are_reported_and_dangerous_ones_are_refused() {
    let served = serve().await;
    let added = served.upload("add?pin=false&colour=red&quiet&fast-provide-wait&a%0Ab", &[("", b"x")]).await;
    assert!(added.head.contains(r"colour, fast-provide-wait, a\nb"), "{}", added.head);
    assert!(!served.post("cat?arg=bafkqaaa&stream-channels").await.head.to_lowercase().contains("blockraft-ignored"));
    for command in ["repo/gc?dry-run", "pin/rm?arg=bafkqaaa&owner=alice", "pin/rm?arg=bafkqaaa&name=a"] {
        assert!(served.post(command).await.failure().contains("not supported"), "{command}");
    }
    assert_eq!(served.post("repo/stat").await.json()["NumObjects"], 1);
}

#[tokio::test]
async fn the_command_tree_has_the_commands_of_the_table() {
    let tree = serve().await.post("commands").await.json();
    for command in COMMANDS.keys() {
        let found = command.split('/').try_fold(&tree, |parent, name| {
            parent["Subcommands"].as_array()?.iter().find(|child| child["Name"] == name)
        });
        assert!(found.is_some_and(|found| found["Options"][0]["Names"][0].is_string()), "{command}");
    }
}

#[tokio::test]
async fn a_bad_argument_does_not_stop_the_other_pins() {
    let served = serve().await;
    let stopped = served.post(&format!("pin/add?{}arg=bafkqaaa", "arg=bad&".repeat(16))).await.failure();
    assert!(stopped.starts_with("stopped after 16 failures"), "{stopped}");
    let failure = served.post("pin/add?arg=bad&arg=bafkqaaa").await.failure();
    assert!(failure.starts_with("1 of 2 arguments succeeded; failed: invalid path"), "{failure}");
    served.post("pin/ls?arg=bafkqaaa").await.json();
}

#[test]
fn an_option_without_its_parent_or_on_another_command_is_reported() {
    for (command, query, ignored) in [
        ("refs", "max-depth=2", Some("max-depth")),
        ("refs", "max-depth=2&r", None),
        ("refs", "max-depth=-1", None),
        ("get", "l=9&compress=false", Some("l")),
        ("add", "inline-limit=64", Some("inline-limit")),
        ("add", "inline-limit=32", None),
        ("add", "owner=ann&expires=1h", Some("owner, expires")),
        ("cat", "expire-in=1h", Some("expire-in")),
    ] {
        let sent = RpcQuery::parse(query);
        assert!(COMMANDS[command].admit(&sent).is_ok(), "{command}?{query}");
        assert_eq!(COMMANDS[command].ignored(&sent).as_deref(), ignored, "{command}?{query}");
    }
}

#[tokio::test]
async fn a_bad_path_stops_neither_a_streamed_listing_nor_the_removal_of_other_blocks() {
    let served = serve().await;
    let added = served.upload("add?pin=false", &[("top/", b""), ("top/inner", b"x")]).await.lines();
    let top = added[1]["Hash"].as_str().unwrap();
    let listed = served.post(&format!("ls?stream&arg=bad&arg={top}")).await;
    let text = listed.text() + &listed.trailers;
    assert!(text.contains("inner") && text.contains("1 of 2 arguments succeeded"), "{text}");

    assert_eq!(served.post("block/rm?arg=bad").await.status, 400);
    let lines = served.post(&format!("block/rm?arg=bad&arg={top}&arg={top}/inner")).await.lines();
    assert_eq!(Vec::from_iter(lines.iter().map(|line| line["Error"].is_string())), [true, false, false]);
    assert_eq!(served.post("repo/stat").await.json()["NumObjects"], 0);
}
