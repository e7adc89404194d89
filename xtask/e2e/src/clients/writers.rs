//! Three writers on three nodes change one MFS directory, while nodes are killed and blocks are collected continuously.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use xtask::live::members::{Members, NODES};
use xtask::live::programs::Programs;
use xtask::live::wait;

use crate::clients::rpc::Rpc;
use crate::cluster::files::GC_SETTINGS;
use crate::cluster::rng::SeededRng;

/// The outcomes reported to a writer. A name or an offset with an unknown outcome is never used again, and isn't
/// checked.
#[derive(Debug, Default)]
struct WriterOutcomes {
    /// The bytes of each of the writer's files; `None` after a removal or a move.
    files: BTreeMap<String, Option<Vec<u8>>>,
    /// The positions of the writer's marks in the file that all writers share.
    marks: Vec<usize>,
    acknowledged: usize,
    failed: usize,
}

/// With `control`, an acknowledged file is removed behind the back of its writer.
pub(crate) fn check(programs: &Programs, dir: &Path, time: Duration, control: bool) -> Result<()> {
    let mut members = Members::open(programs, dir, GC_SETTINGS)?;
    let nodes = (0..NODES).map(|index| members.api_address(index).map(Rpc)).collect::<Result<Vec<_>>>()?;
    let is_over = AtomicBool::new(false);
    let (kills, outcomes) = thread::scope(|scope| {
        let is_over = &is_over;
        let writers: Vec<_> =
            (0..NODES).zip(nodes.clone()).map(|(own, node)| scope.spawn(move || write(node, own, is_over))).collect();
        let kills = kill(&mut members, &nodes, time);
        is_over.store(true, Ordering::Relaxed);
        (
            kills,
            writers
                .into_iter()
                .map(|writer| writer.join().ok().context("a writer panicked"))
                .collect::<Result<Vec<_>>>(),
        )
    });
    let (kills, collected) = kills?;
    let outcomes = outcomes?;
    members.recover()?;
    if control && let Some((name, _)) = outcomes[0].files.iter().find(|(_, bytes)| bytes.is_some()) {
        nodes[0].call(&format!("files/rm?arg={DIRECTORY}/{name}"), &[])?;
    }
    // An open import of a killed node spares younger blocks, so this garbage collection may find little.
    let _refused_meanwhile = nodes[0].ask("repo/gc?silent=true", &[])?;
    for (own, outcomes) in outcomes.iter().enumerate() {
        check_outcomes(nodes[(own + 1) % NODES], outcomes)
            .with_context(|| format!("the changes through node {}", own + 1))?;
    }
    let counts: Vec<_> =
        outcomes.iter().map(|outcomes| format!("{} ({} failed)", outcomes.acknowledged, outcomes.failed)).collect();
    println!("no change of a mutable folder was lost in {kills} kills; acknowledged: {}", counts.join(", "));
    println!("of the unpinned blocks put before each kill, {collected} were collected while the writers went on");
    let fallen = members.fallen();
    ensure!(fallen.is_empty(), "{}", fallen.join("\n"));
    Ok(())
}

/// Kills the leader and a follower by turns. Returns the number of kills, and of the loose blocks from between the kills
/// that were collected.
fn kill(members: &mut Members, nodes: &[Rpc], time: Duration) -> Result<(usize, usize)> {
    let put_loose = |node: Rpc, text: String| {
        let put = node.json("block/put", &[(String::new(), text.into_bytes())])?;
        put["Key"].as_str().map(str::to_owned).context("block/put told no CID")
    };
    // A look-up of the block itself would renew the block for the writers' imports.
    let is_gone = |node: Rpc, cid: &str| {
        node.call("refs/local", &[]).is_ok_and(|all| !String::from_utf8_lossy(&all).contains(cid))
    };
    let first = put_loose(nodes[0], "before the kills".to_owned())?;
    ensure!(!is_gone(nodes[0], &first), "the listing lacks a new block");
    wait::until(GC_TIME_MAX, || is_gone(nodes[0], &first).then_some(()))
        .context("nothing is collected beside the writers")?;
    let begun = Instant::now();
    let mut rng = SeededRng::new(0);
    let mut loose = Vec::new();
    while begun.elapsed() < time || loose.len() < 2 {
        wait::pause(Duration::from_millis(1_500 + rng.below(1_000)));
        let cast = members.cast()?;
        let victim = if loose.len() % 2 == 0 { cast.leader } else { cast.own };
        loose.push(put_loose(nodes[cast.leader], format!("before kill {}", loose.len()))?);
        members.kill(victim);
        wait::pause(Duration::from_millis(rng.below(3_000)));
        members.start_all()?;
        // The import of a killed node would spare all younger blocks. The imports of running changes end too.
        members.blockraft(["imports", "end", "--all"])?;
    }
    let leader = nodes[members.cast()?.leader];
    Ok((loose.len(), loose.iter().filter(|cid| is_gone(leader, cid)).count()))
}

fn write(node: Rpc, own: usize, is_over: &AtomicBool) -> WriterOutcomes {
    let mut outcomes = WriterOutcomes::default();
    let mut rng = SeededRng::new(own as u64);
    for round in (0_usize..).take_while(|_| !is_over.load(Ordering::Relaxed)) {
        let name = format!("{own}-{round}");
        let index = round * NODES + own;
        let old = outcomes.files.iter().rev().find_map(|(name, bytes)| Some((name.clone(), bytes.clone()?)));
        let bytes = name.repeat(if rng.below(20) == 0 { 100_000 } else { 10 }).into_bytes();
        let create = "create=true&parents=true";
        let (command, upload, after) = match (rng.below(6), old) {
            (0, Some((old, _))) => (format!("rm?arg={DIRECTORY}/{old}"), None, vec![(old, None)]),
            (1, Some((old, bytes))) => (
                format!("mv?arg={DIRECTORY}/{old}&arg={DIRECTORY}/{name}"),
                None,
                vec![(old, None), (name, Some(bytes))],
            ),
            (2, _) => (format!("write?arg={DIRECTORY}/{MARKS}&offset={index}&{create}"), Some(vec![MARK]), Vec::new()),
            _ => (format!("write?arg={DIRECTORY}/{name}&{create}"), Some(bytes.clone()), vec![(name, Some(bytes))]),
        };
        let upload = Vec::from_iter(upload.map(|bytes| (String::new(), bytes)));
        if let Ok(Ok(_)) = node.ask(&format!("files/{command}"), &upload) {
            outcomes.marks.extend(after.is_empty().then_some(index));
            outcomes.files.extend(after);
            outcomes.acknowledged += 1;
        } else {
            outcomes.files.retain(|name, _| after.iter().all(|(changed, _)| changed != name));
            outcomes.failed += 1;
            wait::pause(Duration::from_millis(200));
        }
    }
    outcomes
}

fn check_outcomes(node: Rpc, outcomes: &WriterOutcomes) -> Result<()> {
    ensure!(outcomes.acknowledged >= ACKNOWLEDGED_MIN, "only {} changes were acknowledged", outcomes.acknowledged);
    let listed = BTreeMap::from_iter(node.entries(DIRECTORY)?);
    for (name, bytes) in &outcomes.files {
        ensure!(listed.contains_key(name) == bytes.is_some(), "a change of {name} was lost");
        if let Some(bytes) = bytes {
            ensure!(node.call(&format!("files/read?arg={DIRECTORY}/{name}"), &[])? == *bytes, "{name} has other bytes");
        }
    }
    if !outcomes.marks.is_empty() {
        let marks = node.call(&format!("files/read?arg={DIRECTORY}/{MARKS}"), &[])?;
        let lost: Vec<_> = outcomes.marks.iter().filter(|index| marks.get(**index) != Some(&MARK)).collect();
        ensure!(lost.is_empty(), "the writes at the offsets {lost:?} were lost");
    }
    Ok(())
}

const DIRECTORY: &str = "/shared";
const MARKS: &str = "marks";
const MARK: u8 = b'x';

const GC_TIME_MAX: Duration = Duration::from_secs(60);

/// A writer with fewer changes has starved.
const ACKNOWLEDGED_MIN: usize = 10;
