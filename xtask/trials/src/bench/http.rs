//! Gets over the gateway: beside the native client, and beside connections that only occupy a node.

use std::ffi::OsString;
use std::net::SocketAddr;

use anyhow::{Context, Result, bail, ensure};
use xtask::live::event::{Event, value_of};
use xtask::live::load::{Next, Run};
use xtask::live::members::{API, GATEWAY};

use crate::bench::kind::Kind;
use crate::bench::pairs::{Pairs, order};
use crate::bench::process_table::{forget_resident_bytes_max, resident_mib_max};
use crate::bench::row::Row;
use crate::bench::stage::{LOAD_TIME_MAX, PutLoad, START_TIME_MAX, Stage};

/// Measures gets from all nodes, and then from the first node while a crowd occupies the node.
pub(crate) fn measure(stage: &mut Stage, seconds: u64, repeats: u32, connections: u32) -> Result<Vec<Row>> {
    let members = stage.serve_http("")?;
    let gateways = (0..members.count()).map(|place| members.http(GATEWAY, place)).collect::<Result<Vec<_>>>()?;
    let program = stage.programs.load.clone();
    let mut failed = 0.0;
    // Without gateways, the native client gets the blocks.
    let mut get = |gateways: &[SocketAddr]| -> Result<f64> {
        let mut target: Vec<OsString> = vec!["--cluster".into(), members.folder().into()];
        target.extend(gateways.iter().map(|address| OsString::from(format!("--gateway={address}"))));
        let load = PutLoad { block_bytes: 256 << 10, clients: 16, seconds: Some(seconds), bytes_max: None };
        let events = stage.run_on(&target, Kind::Get, load)?.finish(LOAD_TIME_MAX)?;
        failed += value_of(&events, "puts without acknowledgement")?;
        value_of(&events, "payload throughput")
    };
    eprintln!("gets over the gateway and by the native client");
    let mut gets = Pairs::default();
    for round in 0..repeats {
        let mut pair = [0.0; 2];
        for side in order(round) {
            pair[side] = if side == 0 { get(&gateways)? } else { get(&[])? };
            ensure!(0.0 < pair[side], "no get was answered");
        }
        gets.0.push(pair);
    }
    let mut rows = gets.rows("gets of 256 KiB, 16 at once", ["gateway", "native"], "MB/s");
    let node = members.ids().into_iter().flatten().next().context("no node runs")?;
    let (api, gateway, senders) = (members.http(API, 0)?, gateways[0], connections.div_ceil(20));
    for (name, manner, address, count) in [
        ("idle connections", "idle", gateway, connections),
        ("slow bodies", "slow-body", api, senders),
        ("giant headers", "giant-header", gateway, senders),
    ] {
        eprintln!("gets beside {count} {name}");
        let (mut gets, mut memory) = (Pairs::default(), Pairs::default());
        for _ in 0..repeats {
            forget_resident_bytes_max(node)?;
            let (alone, alone_mib) = (get(&[gateway])?, resident_mib_max(node)?);
            forget_resident_bytes_max(node)?;
            let arguments = format!("{manner} --address {address} --connections {count}");
            let crowd = Run::start(&program, "crowd", arguments.split(' '))?;
            if !matches!(crowd.next(LOAD_TIME_MAX), Next::Event(Event::Started { .. })) {
                crowd.finish(START_TIME_MAX)?;
                bail!("the {name} did not begin");
            }
            gets.0.push([get(&[gateway])?, alone]);
            memory.0.push([resident_mib_max(node)?, alone_mib]);
        }
        rows.extend(gets.rows(&format!("gets from a gateway, {count} {name}"), ["with", "without"], "MB/s"));
        rows.extend(memory.rows(&format!("peak memory of the node, {count} {name}"), ["with", "without"], "MiB"));
    }
    rows.push(Row::new("failed gets", failed, "gets").within(0.0));
    stage.clear(members)?;
    Ok(rows)
}
