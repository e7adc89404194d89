//! The time of one change in a mutable folder of 100,000 files, beside a folder of 1,000.

use std::fs;
use std::time::Instant;

use anyhow::Result;
use xtask::live::members::Members;

use crate::bench::row::Row;
use crate::bench::samples::Samples;
use crate::bench::stage::Stage;
use crate::clients::rpc::Rpc;

/// Each size has a cluster of its own. The changes go through a follower, to both clusters by turns.
pub(crate) fn measure(stage: &Stage) -> Result<Vec<Row>> {
    let mut clusters = Vec::new();
    for files in SIZES {
        let mut cluster = Members::open(&stage.programs, &stage.folder().join(format!("folder-{files}")), "")?;
        let follower = cluster.cast()?.own;
        let node = Rpc(cluster.api_address(follower)?);
        let upload = (0..files).map(|file| (format!("folder/file-{file}.txt"), file.to_string().into_bytes()));
        node.hash("add?pin=false&to-files=/", &upload.collect::<Vec<_>>())?;
        clusters.push((cluster, node, [(); 3].map(|()| Samples::default())));
    }
    for round in 0..ROUNDS {
        for (_, node, times) in &mut clusters {
            let upload = [(String::new(), format!("round {round}").into_bytes())];
            let changes = [
                (format!("files/write?arg=/folder/new-{round}&create=true"), upload.as_slice()),
                (format!("files/write?arg=/folder/file-{round}.txt&truncate=true"), upload.as_slice()),
                (format!("files/rm?arg=/folder/new-{round}"), &[]),
            ];
            for ((command, files), times) in changes.into_iter().zip(times) {
                let begun = Instant::now();
                node.call(&command, files)?;
                times.push(begun.elapsed().as_secs_f64() * 1e3);
            }
        }
    }
    let mut rows = Vec::new();
    for (place, change) in ["a new file", "a rewritten file", "a removal"].into_iter().enumerate() {
        let row =
            |size: usize| Row::of(format!("{change} among {} files", SIZES[size]), &clusters[size].2[place], "ms");
        if let (Some(few), Some(many)) = (row(0), row(1)) {
            let ratio = Row::new(format!("{change}, many / few"), many.value / few.value, "").within(RATIO_MAX);
            rows.extend([few, many, ratio]);
        }
    }
    drop(clusters);
    SIZES.iter().try_for_each(|files| fs::remove_dir_all(stage.folder().join(format!("folder-{files}"))))?;
    Ok(rows)
}

const SIZES: [usize; 2] = [1_000, 100_000];
const ROUNDS: usize = 100;
const RATIO_MAX: f64 = 2.0;
