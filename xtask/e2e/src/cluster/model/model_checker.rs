//! The checker of a healed cluster, and of the nodes that are restored from it.

use std::collections::BTreeSet;
use std::ops::Range;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow, ensure};
use cid::Cid;
use xtask::live::ports::free_address;
use xtask::live::wait;

use crate::cluster::control::Control;
use crate::cluster::model::dag::{Dag, raw};
use crate::cluster::model::endpoint::{Endpoint, Unavailable, unless};
use crate::cluster::model::history::{self, Facts, History};
use crate::cluster::model::pin;
use crate::cluster::model::run_state::{REFUSED_OWNER, RunState};
use crate::s3::tenant::Tenant;

/// Checks all nodes, and returns a summary.
pub(crate) fn cluster(run_state: &RunState) -> Result<String> {
    let at = &run_state.any()?;
    facts(run_state, at, None)?;
    let incomplete = run_state.remove_open_pins(at)?;
    ensure!(incomplete.is_empty(), "no request explains these incomplete pins: {incomplete:?}");
    refunds(run_state, at)?;
    at.cli("imports end --all")?;
    for history in &mut run_state.records().histories {
        history.keys().iter().filter(|key| key.starts_with("block ")).for_each(|key| history.allow_without(key));
    }
    let found = collect(run_state, at)?;
    if run_state.control == Some(Control::KeptGarbage) {
        at.store(&Dag::leaf("garbage"))?;
    }
    each(&run_state.endpoints(), |at| node(run_state, at, &found).with_context(|| format!("node {}", at.node)))?;
    replicas(at, run_state.endpoints().len())?;
    each(&run_state.features, |feature| (feature.check)(run_state, &found).context(feature.name))?;
    Ok(format!(
        "{} facts and exactly {} blocks at every node, with equal digests and correct holds",
        found.len(),
        at.stored()?.len()
    ))
}

/// Refused and interrupted uploads must be refunded without GC, which would remove their charges anyway.
fn refunds(run_state: &RunState, at: &Endpoint) -> Result<()> {
    // That feature also ends the imports of stopped nodes, which leaves their refunds to a sweep minutes later.
    if run_state.collects() || !run_state.records().owners.keys().any(|name| name.starts_with(REFUSED_OWNER)) {
        return Ok(());
    }
    let end = Instant::now() + REFUND_TIME_MAX;
    loop {
        let mut charged = at.cli("owner ls")?;
        charged.retain(|it| it["name"].as_str().is_some_and(|name| name.starts_with(REFUSED_OWNER)) && it["used"] != 0);
        if charged.is_empty() {
            return Ok(());
        }
        ensure!(Instant::now() < end, "failed uploads stay charged: {charged:?}");
        wait::pause(Duration::from_secs(1));
    }
}

/// The node must have exactly the `expected` facts, and exactly the blocks that these reach.
pub(crate) fn node(run_state: &RunState, at: &Endpoint, expected: &Facts) -> Result<()> {
    let found = facts(run_state, at, None)?;
    let differing: Vec<_> =
        found.keys().chain(expected.keys()).filter(|key| found.get(*key) != expected.get(*key)).collect();
    ensure!(differing.is_empty(), "the nodes differ in {differing:?}");
    read(run_state, at, &found)?;
    let garbage = garbage(run_state, at, &found)?;
    ensure!(garbage.is_empty(), "{GARBAGE}: {}", some(&garbage));
    Ok(())
}

/// The facts at a node, if the model allows them now, or for a moment within `time`.
pub(crate) fn facts(run_state: &RunState, at: &Endpoint, time: Option<&Range<Instant>>) -> Result<Facts> {
    let keys = run_state.records().histories.iter().flat_map(History::keys).collect();
    let facts = run_state.observe(at, &keys)?;
    let objections = history::objections(&run_state.records().histories, &facts, time);
    let shown = &objections[..objections.len().min(EXAMPLES_MAX)];
    ensure!(shown.is_empty(), "wrong facts ({}): {}", objections.len(), shown.join("\n    "));
    Ok(facts)
}

/// Reads every byte below the pins.
pub(crate) fn read(run_state: &RunState, at: &Endpoint, facts: &Facts) -> Result<()> {
    for [root, kind, _] in facts.keys().filter_map(|key| pin::parts(key)) {
        let found = match kind {
            "direct" => [Dag::leaf(at.read(&format!("block/get?arg={root}"))?).root].into(),
            _ => at.export(&root.parse()?)?,
        };
        ensure!(found == covered(run_state, root, kind)?, "wrong blocks below {root}");
    }
    Ok(())
}

/// Restores a single node into the directory `name`, and checks it. `source` has the arguments that choose the backup.
pub(crate) fn restored(
    run_state: &RunState,
    name: &str,
    source: &[&str],
    check: impl FnOnce(&Endpoint) -> Result<()>,
) -> Result<()> {
    restore(run_state, name, source)?;
    serve(run_state, name, check)
}

/// The first half of [`restored`].
pub(crate) fn restore(run_state: &RunState, name: &str, source: &[&str]) -> Result<()> {
    let address = free_address()?;
    run_state
        .any()?
        .run(&format!("backup restore --with-tokens --data ../{name} --address {address}"), source)
        .map(drop)
}

/// The second half of [`restored`].
pub(crate) fn serve(run_state: &RunState, name: &str, check: impl FnOnce(&Endpoint) -> Result<()>) -> Result<()> {
    let dir = run_state.dir.join(name);
    let api = free_address()?;
    let tenant = Tenant { client: dir.join("client"), ..run_state.tenant.clone() };
    let at = Endpoint { node: 1, api, tenant };
    let log = run_state.dir.join(format!("logs/{name}.log"));
    // The backup may have tokens, and the checks send none.
    let mut daemon = at.tenant.serve(&dir, &format!("http_api = \"{api}\"\nhttp_insecure = true\n"), log)?;
    daemon.until(|_| at.ready().ok())?;
    check(&at).and_then(|()| replicas(&at, 1)).context(name.to_owned())
}

/// Works on all items at once.
pub(crate) fn each<T: Sync, R: Send>(items: &[T], work: impl Fn(&T) -> Result<R> + Sync) -> Result<Vec<R>> {
    thread::scope(|scope| {
        let threads: Vec<_> = items.iter().map(|item| scope.spawn(|| work(item))).collect();
        threads.into_iter().map(|thread| thread.join().map_err(|_| anyhow!("a thread panicked"))?).collect()
    })
}

/// Like [`each`], but an error that a fault can explain doesn't hide one that no fault can.
pub(crate) fn each_of_race<T: Sync>(clients: &[T], work: impl Fn(&T) -> Result<()> + Sync) -> Result<()> {
    let errors = each(clients, |client| Ok(work(client).err()))?;
    errors.into_iter().flatten().min_by_key(anyhow::Error::is::<Unavailable>).map_or(Ok(()), Err)
}

/// Waits until the garbage is gone, and late effects have ended. Continuous garbage collection gets no help.
fn collect(run_state: &RunState, at: &Endpoint) -> Result<Facts> {
    let end = Instant::now() + GC_TIME_MAX;
    let mut before = Facts::new();
    loop {
        if !run_state.collects() {
            unless(PAUSED, at.rpc("repo/gc"))?;
        }
        let left = garbage(run_state, at, &before);
        let found = facts(run_state, at, None)?;
        if found == before {
            let left = left?;
            if left.is_empty() {
                return Ok(found);
            }
            ensure!(Instant::now() < end, "{GARBAGE}: {}", some(&left));
            wait::pause(Duration::from_secs(1));
        } else {
            ensure!(Instant::now() < end, "the facts go on changing without requests");
        }
        before = found;
    }
}

/// The stored blocks that nothing reaches. A reachable block that isn't stored is an error.
fn garbage(run_state: &RunState, at: &Endpoint, facts: &Facts) -> Result<BTreeSet<Cid>> {
    let mut reachable = BTreeSet::new();
    for [root, kind, _] in facts.keys().filter_map(|key| pin::parts(key)) {
        reachable.extend(covered(run_state, root, kind)?);
    }
    for feature in &run_state.features {
        reachable.extend((feature.keeps)(at)?);
    }
    at.catch_up()?;
    let stored = at.stored()?;
    ensure!(reachable.is_subset(&stored), "lost: {}", some(&(&reachable - &stored)));
    Ok(&stored - &reachable)
}

fn covered(run_state: &RunState, root: &str, kind: &str) -> Result<BTreeSet<Cid>> {
    let root = root.parse()?;
    if kind == "direct" {
        return Ok([raw(&root)].into());
    }
    run_state.records().dags.get(&root).cloned().with_context(|| format!("no client made {root}"))
}

/// Has the cluster check its copies, compare its catalogs and recount its holds.
fn replicas(at: &Endpoint, count: usize) -> Result<()> {
    let members = at.run("scrub --holds", &[])?;
    let intact = members.iter().filter(|told| told["catalog"]["state"] == "equal" && told["catalog"]["faults"] == 0);
    ensure!(intact.count() == count, "expected {count} equal catalogs without faults: {members:?}");
    Ok(())
}

fn some(blocks: &BTreeSet<Cid>) -> String {
    let names: Vec<String> = blocks.iter().take(EXAMPLES_MAX).map(Cid::to_string).collect();
    format!("{} blocks, such as {}", blocks.len(), names.join(", "))
}

const GARBAGE: &str = "garbage stays";
/// How `repo/gc` says that garbage collection waits.
pub(crate) const PAUSED: &[&str] = &["being pinned", "being imported or pinned", "an import is open"];

const EXAMPLES_MAX: usize = 3;
const GC_TIME_MAX: Duration = Duration::from_secs(90);

/// Three times the lease of a node's import.
const REFUND_TIME_MAX: Duration = Duration::from_secs(90);
