//! Three members store files, lose their leader during the writes, take it back, and repair a deleted block.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Instant;

use anyhow::{Context, Result, ensure};
use blockraft_flatfs::Flatfs;
use blockraft_raft_blocks::{Cid, cid_of};
use cid::multibase::Base;

use crate::program::copies;
use crate::program::files::{Files, Piece};
use crate::program::group::{Group, IDS};
use crate::program::member::RAW;
use crate::program::screen::{self, ProgressBar};

/// Stores up to `bytes_max` bytes of the files below `source`, and returns the acknowledged blocks.
pub(crate) fn run(source: &Path, bytes_max: u64, out: &Path) -> Result<BTreeSet<Cid>> {
    let files = Files::list(source, bytes_max)?;
    let mut group = Group::create(out, source)?;

    screen::title("Three members replicate a block store over QUIC");
    for id in IDS {
        let process = group.start(&group.settings(id, &IDS))?;
        screen::event("started", &format!("member {id} at {}, as process {process}", group.address(id)));
    }
    let leader = find_leader(&mut group, 1)?;
    screen::event("elected", &format!("member {leader} leads"));

    screen::title(&format!("Real files: {}", source.display()));
    describe(&files);
    let mut client = Client { group, leader, acknowledged: BTreeSet::new(), progress: ProgressBar::new(files.bytes) };
    let killed = client.store_across_a_failover(&files)?;
    let Client { mut group, acknowledged, .. } = client;

    screen::title("The killed member comes back");
    let lacking = count_lacking(&group.store(killed), &acknowledged)?;
    screen::event("behind", &format!("its store lacks {}, or has them damaged", screen::count(lacking, "block")));
    let start = Instant::now();
    group.start(&group.settings(killed, &IDS))?;
    catch_up(&mut group, killed, &acknowledged)?;
    screen::event("caught up", &format!("member {killed} has restored them after {} ms", start.elapsed().as_millis()));

    screen::title("A member's disk loses a block");
    delete_and_repair(&mut group, killed, &acknowledged)?;

    screen::title("Every acknowledged block, read from every member's disk");
    IDS.into_iter().try_for_each(|id| catch_up(&mut group, id, &acknowledged))?;
    let stores = IDS.map(|id| group.store(id));
    drop(group);
    verify(&acknowledged, &stores)?;
    Ok(acknowledged)
}

pub(crate) fn verify(acknowledged: &BTreeSet<Cid>, stores: &[PathBuf]) -> Result<()> {
    copies::verify(acknowledged.iter().copied().map(Ok), stores, |_| false)
}

fn describe(files: &Files) {
    let rest = if files.is_cut_off { ", the size limit; --mib raises it" } else { "" };
    screen::event(
        "selected",
        &format!("{} with {}{rest}", screen::count(files.count, "file"), screen::size(files.bytes)),
    );
    if files.skipped > 0 {
        screen::event(
            "skipped",
            &format!("{} (symbolic links, special files or unreadable ones)", screen::count(files.skipped, "path")),
        );
    }
}

/// Puts blocks at the leader, and remembers those that were acknowledged.
struct Client {
    group: Group,
    leader: u64,
    acknowledged: BTreeSet<Cid>,
    progress: ProgressBar,
}

impl Client {
    /// Kills the leader while it handles the request with the middle byte, and returns its id.
    fn store_across_a_failover(&mut self, files: &Files) -> Result<u64> {
        let mut batches = files.pieces.chunks(files.pieces.len().div_ceil(BATCHES_MIN).min(BATCH_BLOCKS_MAX));
        let mut bytes = 0;
        let interrupted = loop {
            let batch = batches.next().context("there is nothing to store")?;
            bytes += length(batch);
            if files.bytes / 2 < bytes {
                break batch;
            }
            self.put(batch)?;
        };

        let killed = find_leader(&mut self.group, self.leader)?;
        self.send_put(killed, interrupted)?;
        self.group.kill(killed);
        let kill_time = Instant::now();
        let before = screen::count(self.acknowledged.len(), "block");
        screen::event("killed", &format!("member {killed}, the leader, during a write, with {before} acknowledged"));

        // The outcome of the interrupted request is unknown, and a put can safely be repeated.
        self.leader = find_leader(&mut self.group, if killed == 1 { 2 } else { 1 })?;
        self.put(interrupted)?;
        screen::event(
            "failover",
            &format!("member {} leads; writes paused for {} ms", self.leader, kill_time.elapsed().as_millis()),
        );
        batches.try_for_each(|batch| self.put(batch))?;
        screen::event("stored", &format!("{} acknowledged", screen::count(self.acknowledged.len(), "distinct block")));
        Ok(killed)
    }

    fn put(&mut self, batch: &[Piece]) -> Result<()> {
        let cids = self.send_put(self.leader, batch)?;
        self.group.receive(self.leader)?;
        self.acknowledged.extend(cids);
        self.progress.advance(length(batch));
        Ok(())
    }

    fn send_put(&mut self, member: u64, batch: &[Piece]) -> Result<Vec<Cid>> {
        let blocks = batch.iter().map(Piece::read).collect::<Result<Vec<_>>>()?;
        let lengths = Vec::from_iter(blocks.iter().map(|block| block.len().to_string()));
        let cids = Vec::from_iter(blocks.iter().map(|block| cid_of(RAW, block)));
        self.group.send(member, &format!("put {}", lengths.join(" ")), &blocks)?;
        Ok(cids)
    }
}

fn length(batch: &[Piece]) -> u64 {
    batch.iter().map(|piece| piece.length).sum()
}

fn find_leader(group: &mut Group, asked: u64) -> Result<u64> {
    Ok(group.ask(asked, "leader")?.parse()?)
}

/// The acknowledged blocks of which a stopped member's store has no intact copy.
fn count_lacking(store: &Path, acknowledged: &BTreeSet<Cid>) -> Result<usize> {
    let store = Flatfs::open_read_only(store)?;
    Ok(acknowledged.iter().filter(|cid| copies::intact_length(&store, **cid).is_none()).count())
}

fn catch_up(group: &mut Group, id: u64, acknowledged: &BTreeSet<Cid>) -> Result<()> {
    let listed: usize = group.ask(id, "catch-up")?.parse()?;
    ensure!(listed == acknowledged.len(), "member {id} lists {listed} of {} acknowledged blocks", acknowledged.len());
    Ok(())
}

/// Deletes a block's file without telling its member, and reads the block there.
fn delete_and_repair(group: &mut Group, id: u64, acknowledged: &BTreeSet<Cid>) -> Result<()> {
    let cid = acknowledged.first().context("no block was acknowledged")?;
    let file = block_file(&group.store(id), cid)?;
    fs::remove_file(&file).with_context(|| format!("can't delete {}", file.display()))?;
    screen::event("deleted", &format!("the file of {cid} at member {id}"));
    group.ask(id, &format!("get {cid}"))?;
    catch_up(group, id, acknowledged)?;
    ensure!(file.try_exists()?, "member {id} hasn't repaired {}", file.display());
    screen::event("repaired", &format!("a read at member {id} fetched the block from another member, and stored it"));
    Ok(())
}

/// A flatfs file is named after its multihash, and its directory after the next-to-last two characters of that name.
pub(crate) fn block_file(store: &Path, cid: &Cid) -> Result<PathBuf> {
    let name = Base::Base32Upper.encode(cid.hash().to_bytes());
    let shard =
        name.get(name.len().saturating_sub(3)..name.len().saturating_sub(1)).context("the name is too short")?;
    Ok(store.join(shard).join(format!("{name}.data")))
}

/// So that a small directory takes several requests too.
const BATCHES_MIN: usize = 16;
/// At most 16 MiB per request.
const BATCH_BLOCKS_MAX: usize = 64;
