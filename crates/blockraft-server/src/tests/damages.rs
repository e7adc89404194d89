//! Seeded single damages over all files of one member of three, while no client reads.
//!
//! `FULL_SIZE_TESTS=20 cargo test -p blockraft-server --lib single_damages -- --nocapture` runs 180 cases, and prints a
//! table. A seed fixes the part and the kind of damage; the files differ from run to run.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use blockraft_blocks::{Block, BlockStore, HashCode};
use blockraft_blocks_segment::{OpenFileLimits, Options};
use blockraft_test_inputs::rounds;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use tokio::time::timeout;

use super::stored_cluster::{BLOCKS, COMPACTING, StoredCluster, TEST_TIMEOUT, blocks, files, serves_all, stop, until};
use crate::parts::segments::{MissingSegments, open_segments};
use crate::repair_advice::advice_for;
use crate::{ErrorKind, Server, ServerError};

#[tokio::test]
async fn single_damages_heal_or_name_a_fix() {
    let intact = intact_cluster().await;
    let mut table = BTreeMap::new();
    for seed in 0..rounds(9, 9) {
        *table.entry(case(&intact, seed).await).or_insert(0) += 1;
    }
    for ((part, outcome), count) in &table {
        println!("{count:4}  {part:?}: {outcome:?}");
    }
    let may_refuse = |part: &Part| matches!(part, Part::Log | Part::Watermark | Part::SmallFiles);
    table.retain(|(part, outcome), _| {
        !(*outcome == Outcome::Serves || *outcome == Outcome::GivesAdvice && may_refuse(part))
    });
    assert!(table.is_empty(), "{table:?}");
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Part {
    Segments,
    Index,
    Catalog,
    Log,
    Watermark,
    SmallFiles,
}

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Outcome {
    /// The node serves every block alone.
    Serves,
    GivesAdvice,
    Failed(String),
}

/// Half of the blocks are in a sealed segment of node 3, and the log names only the other half.
async fn intact_cluster() -> StoredCluster {
    let cluster = StoredCluster::formed(3);
    cluster.fill(&[1, 2, 3], &blocks()[..60], COMPACTING).await;
    let small = Options { segment_bytes_max: 64 << 10, reserve_bytes: 0, ..Options::default() };
    let store =
        open_segments(&cluster.dir(3).join("blocks"), small, OpenFileLimits::default(), MissingSegments::Refuse)
            .unwrap();
    store.put(Block::hash(HashCode::Sha2_256, "seals the first segment")).await.unwrap();
    store.close().await.unwrap();
    drop(store);
    cluster.fill(&[1, 2, 3], &blocks(), &[]).await;
    cluster
}

async fn case(intact: &StoredCluster, seed: usize) -> (Part, Outcome) {
    let cluster = intact.copy();
    let part = PARTS[seed % PARTS.len()];
    let damage = damage(&cluster.dir(3), part, seed);
    let (peers, third) = tokio::join!(cluster.serve_all(&[1, 2], &[]), timeout(TEST_TIMEOUT, heal(&cluster)));
    until(|| peers[0].node().status().catalog.blocks == u64::from(BLOCKS)).await;
    assert!(serves_all(&peers[0]).await, "{damage}: a block is lost");
    stop(peers).await;
    let outcome = match third {
        Ok(Ok(third)) => match (serves_all(&third).await, third.shutdown().await) {
            (true, Ok(())) => Outcome::Serves,
            other => Outcome::Failed(format!("alone: {other:?}")),
        },
        Ok(Err(error)) => {
            let error = error.into_anyhow();
            advice_for(&error).map_or_else(|| Outcome::Failed(format!("{error:#}")), |_| Outcome::GivesAdvice)
        }
        Err(_) => Outcome::Failed("not healed in time".to_owned()),
    };
    println!("seed {seed}: {damage}: {outcome:?}");
    (part, outcome)
}

/// Runs node 3 as `blockraft serve` does, until the node is whole.
async fn heal(cluster: &StoredCluster) -> Result<Server, ServerError> {
    loop {
        let server = cluster.serve(3, &[("scrub_period_seconds", 1)]).await?;
        let scrubbed = async {
            until(|| server.node().scrub_status().checked >= u64::from(BLOCKS)).await;
            cluster.healed(&server).await;
        };
        let is_whole = tokio::select! {
            () = scrubbed => true,
            () = server.stopped() => false,
        };
        if is_whole {
            return Ok(server);
        }
        server
            .shutdown()
            .await
            .or_else(|error| if error.kind() == ErrorKind::CatalogDamaged { Ok(()) } else { Err(error) })?;
    }
}

/// Damages one file of `part`, and describes the damage.
fn damage(dir: &Path, part: Part, seed: usize) -> String {
    let mut random = StdRng::seed_from_u64(seed as u64);
    let name = |path: &Path| path.strip_prefix(dir).unwrap().display().to_string();
    let is_candidate = |path: &PathBuf| part_of(&name(path)) == Some(part) && fs::metadata(path).unwrap().len() > 0;
    let candidates: Vec<PathBuf> = files(dir).into_iter().filter(is_candidate).collect();
    let path = &candidates[random.random_range(0..candidates.len())];
    let mut bytes = fs::read(path).unwrap();
    // Zeros at the end are reserved space.
    let at = random.random_range(0..=bytes.iter().rposition(|byte| *byte != 0).unwrap_or(0));
    bytes[at] ^= 1_u8 << random.random_range(0..8_u8);
    let (done, what) = match (seed + seed / PARTS.len()) % 3 {
        0 => (fs::write(path, &bytes), format!("flipped at {at}")),
        1 => (fs::write(path, &bytes[..at]), format!("cut at {at}")),
        _ => (fs::remove_file(path), "removed".to_owned()),
    };
    done.unwrap();
    format!("{} {what}", name(path))
}

/// `None` for the operator's settings, and for the reports that RocksDB never reads.
fn part_of(name: &str) -> Option<Part> {
    let dirs = [
        ("blocks/index/", Part::Index),
        ("blocks/", Part::Segments),
        ("catalog/", Part::Catalog),
        ("log/watermark", Part::Watermark),
        ("log/", Part::Log),
    ];
    let part = dirs.iter().find(|(prefix, _)| name.starts_with(*prefix)).map_or(Part::SmallFiles, |(_, part)| *part);
    ["/LOG", "/OPTIONS", "blockraft.toml"].iter().all(|other| !name.contains(*other)).then_some(part)
}

const PARTS: [Part; 6] = [Part::Segments, Part::Index, Part::Catalog, Part::Log, Part::Watermark, Part::SmallFiles];
