//! A slow downlink, a slow uplink, and an outage in a restore. The cases mostly wait, so they run at once.

use std::fs::{self, File};
use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use xtask::live::{number_format, wait};
use xtask::process;

use crate::proxy::{Direction, Outage, Proxy};
use crate::s3::content::{BLOCK_BYTES, Content};
use crate::s3::server::{BUCKET, Server};
use crate::s3::single_node::{LOCAL_MIB_MIN, SingleNode};
use crate::s3::tenant::target;

/// A backup with one file, which each case restores over a link of its own.
struct Backup {
    target: String,
    root: String,
    file: Vec<u8>,
}

type Case = fn(&Backup, &SingleNode, &Proxy) -> Result<()>;

pub(crate) fn check(program: &Path, server: &Server, dir: &Path) -> Result<()> {
    let source = SingleNode::at(program, dir.join("source"), &server.proxy)?;
    let content = Content::new(0);
    source.init()?;
    let node = source.serve(None)?;
    let root = source.tenant.add(&content, 0..FILE_BYTES / BLOCK_BYTES)?;
    let backup = Backup { target: format!("s3://{BUCKET}/links"), root, file: content.bytes(&(0..FILE_BYTES)) };
    source.tenant.work(&format!("backup create {}", backup.target))?;
    drop(node);
    let play = |name: &str, case: Case| -> Result<()> {
        let proxy = Proxy::start(server.address())?;
        let begun = Instant::now();
        case(&backup, &SingleNode::at(program, dir.join(name.replace(' ', "-")), &proxy)?, &proxy)?;
        println!("ok: {name}, in {}", number_format::time(begun.elapsed()));
        Ok(())
    };
    thread::scope(|scope| {
        let threads = CASES.map(|(name, case)| scope.spawn(move || play(name, case).context(name)));
        threads.into_iter().try_for_each(|thread| thread.join().ok().context("a case panicked")?)
    })
}

fn slow_downlink(backup: &Backup, single_node: &SingleNode, proxy: &Proxy) -> Result<()> {
    process::capture(&mut single_node.restore(&format!("{} --bucket s3://{BUCKET}/downlink", backup.target)))?;
    let _node = single_node.serve(Some(LOCAL_MIB_MIN))?;
    let before = proxy.counts();
    proxy.limit(Direction::Down, BYTES_PER_SECOND);
    single_node.read(&backup.root, &backup.file)?;
    moved_once(proxy.counts().since(before).down)
}

fn slow_uplink(backup: &Backup, single_node: &SingleNode, proxy: &Proxy) -> Result<()> {
    process::capture(&mut single_node.restore(&backup.target))?;
    let _node = single_node.serve(None)?;
    proxy.limit(Direction::Up, BYTES_PER_SECOND);
    single_node.tenant.attach()?;
    single_node.tenant.work("bucket checkpoint")?;
    moved_once(proxy.counts().up)?;
    single_node.tenant.work(&format!("backup verify {}", target()))
}

fn outage(backup: &Backup, single_node: &SingleNode, proxy: &Proxy) -> Result<()> {
    if let Some(said) = restore_through_outage(&backup.target, single_node, proxy)? {
        bail!("the restore failed: {said}");
    }
    let _node = single_node.serve(None)?;
    single_node.read(&backup.root, &backup.file)
}

/// The control of [`outage`].
fn outage_without_retries(backup: &Backup, single_node: &SingleNode, proxy: &Proxy) -> Result<()> {
    let said = restore_through_outage(&format!("{} --retry-for 0", backup.target), single_node, proxy)?;
    ensure!(said.is_some(), "the restore didn't notice the outage");
    Ok(())
}

/// The outage begins within a pack, and lasts until the command ends or says that it waits. Returns the text of a failure.
fn restore_through_outage(arguments: &str, single_node: &SingleNode, proxy: &Proxy) -> Result<Option<String>> {
    let log = single_node.tenant.client.parent().context("the client folder has no parent")?.with_extension("err");
    let said = || fs::read_to_string(&log).unwrap_or_default();
    proxy.fail_after(FILE_BYTES / 2, Outage::Busy);
    let mut restore = single_node.restore(arguments).stderr(File::create(&log)?).spawn()?;
    wait::until(TIME_MAX, || {
        (said().contains("Trying again") || !matches!(restore.try_wait(), Ok(None))).then_some(())
    });
    proxy.repair();
    let status = process::wait(restore, TIME_MAX)?;
    ensure!(proxy.counts().failed > 0, "no request met the outage: {}", said());
    Ok((!status.success()).then(said))
}

/// A transfer that is given up and repeated costs more.
fn moved_once(bytes: u64) -> Result<()> {
    ensure!((FILE_BYTES..FILE_BYTES * 5 / 4).contains(&bytes), "{bytes} bytes moved for a file of {FILE_BYTES}");
    Ok(())
}

const CASES: [(&str, Case); 4] = [
    ("a cold read over a slow downlink", slow_downlink),
    ("a checkpoint over a slow uplink", slow_uplink),
    ("a restore outlasts an outage", outage),
    ("a restore without retries fails in an outage", outage_without_retries),
];

const FILE_BYTES: u64 = 2 << 20;
/// The file takes 16 s, which is longer than a node waits for a silent bucket.
const BYTES_PER_SECOND: u64 = 128 << 10;
const TIME_MAX: Duration = Duration::from_secs(120);
