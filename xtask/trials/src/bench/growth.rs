//! The cost of puts against the size of the store.

use anyhow::Result;
use xtask::live::members::{Lifetime, Members};

use crate::bench::compare::nodes::Nodes;
use crate::bench::process_table::{await_idle, cpu_seconds, resident_mib_max};
use crate::bench::row::Row;
use crate::bench::stage::{FILL_BYTES, START_TIME_MAX, Stage};

/// Fills a lone node of each release with `blocks`, a tenth at a time and in turn.
pub(crate) fn measure(stage: &mut Stage, releases: &[Nodes], blocks: u64) -> Result<Vec<Row>> {
    let mut nodes = Vec::new();
    for (place, release) in releases.iter().enumerate() {
        let folder = stage.folder().join(format!("growth-{place}"));
        let mut node = Members::form_on(stage.network, &release.programs, &folder, 1, Lifetime::Ours)?;
        node.elect(START_TIME_MAX)?;
        nodes.push((&release.name, node, None));
    }
    let (step, mut rows) = (blocks / 10, Vec::new());
    for tenth in 0..10 {
        let work = format!("put {FILL_BYTES} B into a node with {} blocks", tenth * step);
        eprintln!("{work}");
        for (name, node, first) in &mut nodes {
            let ids: Vec<u32> = node.ids().into_iter().flatten().collect();
            let before = cpu_seconds(ids[0])?;
            let rate = stage.fill(&["--cluster".into(), node.folder().into()], step, CLIENTS)?;
            await_idle(&ids, stage.folder())?;
            let row = Row::new(format!("{work}, {name}"), rate, "blocks/s");
            rows.push(if tenth % 9 == 0 { row.drawn(&work, name) } else { row });
            let micros = (cpu_seconds(ids[0])? - before) * 1e6 / step as f64;
            rows.push(Row::new(format!("{work}, {name}: processor time"), micros, "µs"));
            let ratio = *first.get_or_insert(rate) / rate;
            if tenth == 9 {
                rows.push(Row::new(format!("time of the last tenth / the first, {name}"), ratio, "times"));
                rows.push(Row::new(format!("peak memory, {name}"), resident_mib_max(ids[0])?, "MiB"));
            }
        }
    }
    nodes.into_iter().try_for_each(|(_, node, _)| stage.clear(node))?;
    Ok(rows)
}

const CLIENTS: u32 = 1_024;
