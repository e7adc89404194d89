//! The requests of a pinning service, memory and restarts of a lone node, among few and many pins.

use std::io::{BufReader, Write as _};
use std::net::SocketAddr;
use std::ops::Range;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use xtask::live::members::Members;
use xtask::live::reply::{FORM, Reply, connect, file_form, request_head};
use xtask::live::wait;

use crate::bench::process_table::{await_idle, cpu_seconds, resident_mib_max};
use crate::bench::row::Row;
use crate::bench::samples::Samples;
use crate::bench::stage::Stage;
use crate::cluster::model::graph::Graph;
use crate::cluster::model::judge;

/// Each pin has a name and a block of its own.
pub(crate) fn measure(stage: &Stage, many: u64) -> Result<Vec<Row>> {
    let mut cluster = Members::open_each(&stage.programs, &stage.folder().join("pins"), 1, |_| String::new())?;
    cluster.leader(PATIENCE)?;
    let (api, cid) = (cluster.api_address(0)?, Graph::leaf("file 0").root.to_string());
    let (by_cid, order) = (format!("GET /pins?cid={cid}"), json!({ "cid": cid, "name": "pin-0" }).to_string());
    // The order is the first of the pins.
    fill(api, &(0..1), |_| "pin=false".to_owned())?;
    ask(api, "POST /pins", &order, None)?;
    let (mut rows, mut limits) = (Vec::new(), [None; 7]);
    for numbers in [1..FEW, FEW..many] {
        let (size, begun) = (numbers.end, Instant::now());
        let name = |what: &str| format!("{size} pins: {what}");
        fill(api, &numbers, |number| format!("pin-name=pin-{number}"))?;
        rows.push(Row::new(name("filling"), (size - numbers.start) as f64 / begun.elapsed().as_secs_f64(), "pins/s"));
        await_idle(&[process(&cluster)?], stage.folder())?;
        let jobs = [
            ("newest ten", "GET /pins", "", Some(size)),
            ("by name", "GET /pins?name=pin-7", "", Some(1)),
            ("by CID", &by_cid, "", Some(1)),
            ("unfinished", "GET /pins?status=queued,pinning,failed", "", Some(0)),
            ("repeated order", "POST /pins", &order, None),
            ("repo/stat", "POST /api/v0/repo/stat", "", None),
            ("metrics", "GET /metrics", "", None),
        ];
        for ((job, request, body, count), limit) in jobs.into_iter().zip(&mut limits) {
            let times = (0..ROUNDS).map(|_| ask(api, request, body, count)).collect::<Result<Samples>>()?;
            let row = Row::of(name(job), &times, "ms").context("nothing was measured")?;
            // Many pins may take three times as long as few, plus 5 ms.
            rows.push(limit.replace(row.value.mul_add(30.0, 50.0).floor() / 10.0).into_iter().fold(row, Row::within));
        }
        rows.push(Row::new(name("peak memory"), resident_mib_max(process(&cluster)?)?, "MiB"));
        cluster.kill(0);
        let begun = Instant::now();
        cluster.start(0)?;
        wait::until(PATIENCE, || ask(api, "GET /ready", "", None).ok()).context("the node doesn't start")?;
        ask(api, "GET /pins", "", Some(size))?;
        let row = Row::new(name("from a start after SIGKILL to the first list"), begun.elapsed().as_secs_f64(), "s");
        rows.push(Row { cpu_ms_per_node: Some(cpu_seconds(process(&cluster)?)? * 1e3), ..row });
        rows.push(Row::new(name("peak memory of that start"), resident_mib_max(process(&cluster)?)?, "MiB"));
    }
    stage.clear(cluster)?;
    Ok(rows)
}

/// Adds a small file for each number: one command stores and pins such a file. The connections stay open, since the
/// machine would run out of ports.
fn fill(api: SocketAddr, numbers: &Range<u64>, option: fn(u64) -> String) -> Result<()> {
    let add_share = |client: &usize| {
        let mut link = BufReader::new(connect(api, PATIENCE)?);
        for number in numbers.clone().skip(*client).step_by(CLIENTS) {
            let body = file_form(format!("file {number}").as_bytes());
            let request = format!("POST /api/v0/add?cid-version=1&{} | {FORM}", option(number));
            let head = request_head(api, &request, body.len()).replace("Connection: close\r\n", "");
            link.get_mut().write_all(&[head.into_bytes(), body].concat())?;
            let reply = Reply::next(&mut link)?;
            ensure!(reply.status == 200, "add: {}", reply.text());
            if (number + 1).is_multiple_of(100_000) {
                eprintln!("{} pins", number + 1);
            }
        }
        Ok(())
    };
    judge::each(&Vec::from_iter(0..CLIENTS), add_share).map(drop)
}

/// The milliseconds of a request, whose answer must have this `count`.
fn ask(api: SocketAddr, request: &str, body: &str, count: Option<u64>) -> Result<f64> {
    let begun = Instant::now();
    let reply = Reply::send(api, request, body.as_bytes(), PATIENCE)?;
    let (time, text) = (begun.elapsed(), reply.text());
    let told = serde_json::from_str::<Value>(&text).unwrap_or_default()["count"].as_u64();
    ensure!(reply.status < 300 && told == count, "{request}, for {count:?} pins: {} {text:.300}", reply.status);
    Ok(time.as_secs_f64() * 1e3)
}

fn process(cluster: &Members) -> Result<u32> {
    cluster.ids().pop().flatten().context("the node doesn't run")
}

pub(crate) const FEW: u64 = 2_000;
const ROUNDS: usize = 9;
/// Below a node's limit for one address.
const CLIENTS: usize = 56;
const PATIENCE: Duration = Duration::from_secs(300);
