//! Imports that break off: by a cut file, a killed leader or a killed command.

use std::fs;
use std::io::Write;
use std::process::Stdio;

use blockraft_blocks::{Block, Codec, HashCode};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use crate::harness::{SingleNode, program, run_in};
use crate::trio::Trio;

#[test]
fn a_cut_car_file_leaves_no_root_and_the_whole_file_completes_the_dag() {
    let node = SingleNode::start();
    let bytes: Vec<u8> = (0..700_000_u32).flat_map(u32::to_le_bytes).collect();
    let added = node.run_with(&["add", "--quiet", "--no-pin"], &bytes);
    assert_eq!(added.code, 0, "{}", added.stderr);
    let root = added.text().trim();
    let car = node.run(&["export", root]).stdout;
    assert_eq!(node.run(&["gc", "--remove"]).code, 0);

    let file = node.dir().join("file.car");
    fs::write(&file, &car[..car.len() / 2]).unwrap();
    let cut = node.run(&["import", "file.car"]);
    assert!(cut.code == 1 && cut.stderr.contains("the file ends inside of a section"), "{}", cut.stderr);
    assert_eq!(node.run(&["has", root]).code, 3);

    fs::write(&file, &car).unwrap();
    let whole = node.run(&["import", "file.car"]);
    assert_eq!((whole.code, whole.text()), (0, format!("{root}  file.car\n").as_str()), "{}", whole.stderr);
    assert!(!whole.stderr.contains(" 0 already present"), "the first half is there: {}", whole.stderr);
    assert!(node.run(&["cat", root]).stdout == bytes);
    assert!(node.run(&["export", root]).stdout == car);
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Victim {
    Leader,
    Command,
    Both,
    /// Behind the end of the file, while the root is put and pinned.
    BothAtTheEnd,
}

#[test]
fn kills_during_an_import_leave_all_or_nothing_and_the_same_command_resumes() {
    let source = SingleNode::start();
    let mut trio = Trio::start();
    for (seed, victim) in [(1_u32, Victim::Leader), (2, Victim::Command), (3, Victim::Both), (4, Victim::BothAtTheEnd)]
    {
        let bytes: Vec<u8> = (0..900_000_u32).flat_map(|number| (number + (seed << 24)).to_le_bytes()).collect();
        let root = source.run_with(&["add", "--quiet"], &bytes).text().trim().to_owned();
        let car = source.run(&["export", &root]).stdout;
        let first_leaf = Block::hash(HashCode::Sha2_256, bytes[..1 << 18].to_vec()).cid(Codec::RAW).to_string();
        let offset: usize = StdRng::seed_from_u64(u64::from(seed)).random_range(START_BYTES..car.len());
        let offset = if victim == Victim::BothAtTheEnd { car.len() } else { offset };
        let case = format!("{victim:?} at byte {offset}");
        let name = format!("site-{seed}");
        let arguments = ["import", "--json", "--ref", name.as_str()];

        let mut command = program(trio.dir());
        command.args(arguments).stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null());
        let mut importing = command.spawn().unwrap();
        importing.stdin.as_mut().unwrap().write_all(&car[..START_BYTES]).unwrap();
        trio.wait_until("the first put", |trio| trio.run(&["has", &first_leaf]).code == 0);
        let leader = trio.leader();
        importing.stdin.as_mut().unwrap().write_all(&car[START_BYTES..offset]).unwrap();
        if victim == Victim::BothAtTheEnd {
            drop(importing.stdin.take());
        }
        if victim != Victim::Command {
            trio.kill(leader);
        }
        if victim == Victim::Leader {
            let _may_have_failed = importing.stdin.take().unwrap().write_all(&car[offset..]);
        } else {
            importing.kill().unwrap();
        }
        let has_succeeded = importing.wait().unwrap().success();
        if victim != Victim::Command {
            trio.serve(leader);
            trio.done(&["status", "--wait", "60"]);
        }

        // From the last step of an import to the first, since a step may still be under way.
        let is_named = trio.run(&["ref", "get", &name]).code == 0;
        let is_pinned = trio.run(&["pin", "ls", "--quiet"]).text().contains(&root);
        let found = trio.run(&["has", &root]);
        if found.code == 0 {
            assert!(trio.run(&["export", &root]).stdout == car, "{case}: a root without its graph");
        } else {
            assert_eq!((found.code, is_named, is_pinned), (3, false, false), "{case}: {}", found.stderr);
        }
        assert!(is_named || !has_succeeded, "{case}: success without the reference");

        let resumed = run_in(trio.dir(), &arguments, &car);
        assert_eq!(resumed.code, 0, "{case}: {}", resumed.stderr);
        let sums = resumed.objects().remove(0);
        assert!(sums["created"].as_u64().unwrap() < sums["blocks"].as_u64().unwrap(), "{case}: {sums}");
        assert_eq!(trio.run(&["ref", "get", &name]).text().trim(), root, "{case}");
        assert!(trio.run(&["cat", &root]).stdout == bytes, "{case}");
    }
}

/// An import reads so much before its first put.
const START_BYTES: usize = 1 << 20;
