//! MFS: all clients change the same two directories, through all nodes.

use anyhow::Result;

use crate::cluster::control::Control;
use crate::cluster::model::dag::Dag;
use crate::cluster::model::endpoint::{Endpoint, first, text};
use crate::cluster::model::history::{Facts, Keys};
use crate::cluster::model::model_checker;
use crate::cluster::model::run_state::{Case, Fact, Feature};

pub(crate) const FEATURE: Feature = Feature {
    name: "mfs",
    prepare,
    scripts: &[written, linked, written_at_once],
    key: "file",
    observe,
    keeps: |at| at.export(&text(&first(at.rpc("files/stat?arg=/")?)["Hash"]).parse()?),
    ..Feature::EMPTY
};

fn prepare(case: &mut Case<'_>) -> Result<()> {
    for dir in DIRECTORIES {
        case.ask("files/mkdir", |at| at.rpc(&format!("files/mkdir?arg={dir}&parents=true")))?;
    }
    create(case, "/a/oldest", b"the oldest file")?;
    if case.run_state.control == Some(Control::LostFile) {
        case.ask("the control", |at| at.rpc("files/rm?arg=/a/oldest"))?;
    }
    Ok(())
}

fn written(case: &mut Case<'_>) -> Result<()> {
    let [path, other] = paths(case);
    let mut bytes = case.name.repeat([1, 1, 100, 40_000][case.rng.below(4) as usize]).into_bytes();
    create(case, &path, &bytes)?;
    let offset = case.rng.below(bytes.len() as u64 + 1) as usize;
    bytes.resize(bytes.len().max(offset + 5), 0);
    bytes[offset..offset + 5].copy_from_slice(b"patch");
    let write = format!("files/write?arg={path}&offset={offset}");
    case.change(&write, &[&file(&path, &bytes)], |at| at.upload(&write, b"patch"))?;
    call(case, &format!("files/mv?arg={path}&arg={other}"), &[&file(&other, &bytes)])?;
    call(case, &format!("files/rm?arg={other}"), &[])
}

/// Files whose blocks are also below pins.
fn linked(case: &mut Case<'_>) -> Result<()> {
    let [path, other] = paths(case);
    let [one, two] = [case.shared_number(), case.shared_number()].map(Dag::shared_leaf);
    let added = file(&path, one.bytes());
    let copied = file(&other, two.bytes());
    let add = format!("add?pin=false&cid-version=1&to-files={path}");
    case.change(&add, &[&added], |at| at.upload(&add, one.bytes()))?;
    let copy = format!("files/cp?arg=/ipfs/{}&arg={other}", two.root);
    case.change_with(&two, &copy, &[&added, &copied], |at| at.rpc(&copy))?;
    call(case, &format!("files/rm?arg={path}"), &[&copied])?;
    call(case, &format!("files/rm?arg={other}"), &[])
}

/// Concurrent writes at different offsets of one file all take effect.
fn written_at_once(case: &mut Case<'_>) -> Result<()> {
    let [path, _] = paths(case);
    create(case, &path, b"000")?;
    (1..8).for_each(|bits| case.allow(&[&file(&path, format!("{bits:03b}").as_bytes())]));
    let writers = [(0, case.endpoint()?), (1, case.endpoint()?), (2, case.endpoint()?)];
    case.change("files/write, three at once", &[&file(&path, b"111")], |_| {
        model_checker::each(&writers, |(offset, at)| {
            at.upload(&format!("files/write?arg={path}&offset={offset}"), b"1")
        })
    })
    .map(drop)
}

fn create(case: &mut Case<'_>, path: &str, bytes: &[u8]) -> Result<()> {
    let write = format!("files/write?arg={path}&create=true");
    case.change(&write, &[&file(path, bytes)], |at| at.upload(&write, bytes)).map(drop)
}

fn call(case: &mut Case<'_>, command: &str, state: &[&Fact]) -> Result<()> {
    case.change(command, state, |at| at.rpc(command)).map(drop)
}

/// MFS reads are linearizable, so the node isn't asked to catch up.
fn observe(at: &Endpoint, keys: &Keys) -> Result<Facts> {
    let mut facts = Facts::new();
    for dir in DIRECTORIES {
        let listing = first(at.rpc(&format!("files/ls?arg={dir}"))?);
        for entry in listing["Entries"].as_array().into_iter().flatten() {
            let path = format!("{dir}/{}", text(&entry["Name"]));
            let is_wanted = keys.contains(&format!("file {path}"));
            let bytes = if is_wanted { at.read(&format!("files/read?arg={path}"))? } else { Vec::new() };
            facts.extend([file(&path, &bytes)]);
        }
    }
    Ok(facts)
}

fn paths(case: &Case<'_>) -> [String; 2] {
    DIRECTORIES.map(|dir| format!("{dir}/{}", case.name))
}

fn file(path: &str, bytes: &[u8]) -> Fact {
    let value = if bytes.len() < 32 { bytes.escape_ascii().to_string() } else { Dag::leaf(bytes).root.to_string() };
    (format!("file {path}"), value)
}

const DIRECTORIES: [&str; 2] = ["/a", "/b/c"];
