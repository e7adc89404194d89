//! A scenario in which owners with small quotas upload beside a slow upload, while nodes are killed and shut down.

use core::time::Duration;
use std::rc::Rc;

use blockraft_node::internal::UploadKind;
use blockraft_node::internal::simulation::TaskHandle;
use blockraft_node::{Node, OwnerUpdate};
use blockraft_node_core::keeper::KeeperCatalog;
use futures::FutureExt;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep};

use crate::coverage::CoveragePoint;
use crate::fault::Fault;
use crate::invariant::Invariant;
use crate::scenario::cluster::{Cluster, POLL_INTERVAL};
use crate::scenario::server::Server;
use crate::scenario::tenant::{Ending, Plan, Tenant};

/// Returns `None` after a violation.
pub(super) async fn play(cluster: &mut Cluster) -> Option<()> {
    cluster.import_lease = Some(IMPORT_LEASE);
    cluster.heal().await?;
    let tenants = ["slow", "alice", "bob", "carol"].map(|name| Tenant::new(name, &cluster.record));
    for (node_index, tenant) in cluster.node_indices().cycle().zip(&tenants) {
        let is_created = async || create_owner(cluster, node_index, tenant).await;
        cluster.expect(Invariant::Progress, "an owner can't be created", is_created).await?;
    }
    let [slow, busy @ ..] = &tenants;

    // Its import delays the deletion of all newer garbage.
    let slow_node_index = cluster.any_node_index();
    let (resume, resumed) = oneshot::channel::<()>();
    let plan = Plan { kind: UploadKind::Unpinned, blocks: 2, ending: Ending::Finished };
    let slow_upload = spawn(cluster, slow_node_index, |node| Rc::clone(slow).upload(node, plan, resumed.map(drop)));
    for _ in 0..SLOW_ROUNDS {
        round(cluster, busy, Some(slow_node_index)).await?;
    }
    drop(resume);
    join(slow_upload).await;
    for _ in 0..LATER_ROUNDS {
        round(cluster, busy, None).await?;
    }
    check(cluster, &tenants).await
}

async fn create_owner(cluster: &Cluster, node_index: usize, tenant: &Tenant) -> bool {
    let (owner, mut update) = (tenant.owner.clone(), OwnerUpdate::default());
    update.quota = Some(Some(tenant.quota()));
    let create = async move |_: &Server, node: &Node| node.set_owner(None, owner, update).await.is_ok();
    cluster.on(node_index, create).await == Some(true)
}

/// Each tenant sends a request. Sometimes the node of one is interrupted, unless it is the `spared` one.
async fn round(cluster: &mut Cluster, tenants: &[Rc<Tenant>], spared: Option<usize>) -> Option<()> {
    let node_indices = Vec::from_iter(tenants.iter().map(|_| cluster.any_node_index()));
    let mut requests = Vec::new();
    for (tenant, node_index) in tenants.iter().zip(&node_indices) {
        tenant.is_amid_upload.set(false);
        requests.extend(spawn(cluster, *node_index, |node| Rc::clone(tenant).act(node)));
    }
    let exposed =
        Vec::from_iter(tenants.iter().zip(node_indices).filter(|(_, node_index)| Some(*node_index) != spared));
    if let Some((_, first)) = exposed.first()
        && cluster.permille(250)
    {
        // Usually the fault comes early if an upload has stored blocks and waits for its client.
        let deadline = Instant::now() + cluster.millis(0, 600);
        let is_aimed = cluster.permille(700);
        let waiting =
            || exposed.iter().find(|(tenant, _)| tenant.is_amid_upload.get()).map(|(_, node_index)| *node_index);
        while Instant::now() < deadline && !(is_aimed && waiting().is_some()) {
            sleep(Duration::from_millis(10)).await;
        }
        let victim = waiting().unwrap_or(*first);
        let is_clean = cluster.permille(500);
        let mark = if is_clean { CoveragePoint::ShutDownAmidUpload } else { CoveragePoint::KilledAmidUpload };
        cluster.record.borrow_mut().coverage.extend(waiting().map(|_| mark));
        cluster.record.borrow_mut().strike(Fault::InterruptedUploads, victim);
        if is_clean {
            cluster.on(victim, async |server, node| server.shut_down(node).await).await;
            // Some requests learn of the shutdown before the process exits.
            sleep(cluster.millis(0, 300)).await;
        }
        cluster.stop(victim);
        cluster.disks[victim].blocks.reopen();
        sleep(cluster.millis(0, 1_000)).await;
        cluster.heal().await?;
    }
    join(requests).await;
    cluster.record.borrow().violation.is_none().then_some(())
}

/// Starts a request in the process of a member, if its node runs.
fn spawn<F>(cluster: &Cluster, node_index: usize, request: impl FnOnce(Node) -> F) -> Option<TaskHandle<Option<()>>>
where
    F: Future<Output = Option<()>> + 'static,
{
    let server = cluster.servers[node_index].as_ref()?;
    Some(server.process.spawn(request(server.node.get()?.clone())))
}

async fn join(requests: impl IntoIterator<Item = TaskHandle<Option<()>>>) {
    for request in requests {
        let _ends_with_its_process = request.await;
    }
}

/// Each owner must come to pay for its acknowledged blocks and no others, and these must be readable.
async fn check(cluster: &mut Cluster, tenants: &[Rc<Tenant>]) -> Option<()> {
    let mut settled = settle(cluster, tenants, 2 * IMPORT_LEASE).await;
    if settled.is_err() {
        // Some refunds are left to the keeper. Its sweep may come early only now that no put is under way.
        cluster.keeper_wait_max = Duration::from_secs(2);
        cluster.node_indices().for_each(|node_index| cluster.stop(node_index));
        cluster.heal().await?;
        settled = settle(cluster, tenants, 5 * IMPORT_LEASE).await;
    }
    if let Err(what) = settled.and_then(|()| each_catalog(cluster, recount)) {
        cluster.record.borrow_mut().violate(Invariant::UsageIsTrue, what);
        return None;
    }
    let mut names = Vec::new();
    for tenant in tenants {
        names.extend(tenant.acknowledged.borrow().iter().map(|block| *block.multihash()));
    }
    let what = "a block of an acknowledged upload can't be read";
    cluster.expect(Invariant::NothingLost, what, async || cluster.serves(&mut names).await).await
}

/// Waits until all refunds are done, and every catalog has the expected usages.
async fn settle(cluster: &Cluster, tenants: &[Rc<Tenant>], time_max: Duration) -> Result<(), String> {
    let deadline = Instant::now() + time_max;
    loop {
        let settled = each_catalog(cluster, |rows| compare_usage(rows, tenants));
        if settled.is_ok() || Instant::now() >= deadline {
            return settled;
        }
        sleep(POLL_INTERVAL).await;
    }
}

fn each_catalog(cluster: &Cluster, check: impl Fn(&KeeperCatalog) -> anyhow::Result<()>) -> Result<(), String> {
    cluster.node_indices().try_for_each(|node_index| {
        let rows = cluster.servers[node_index].as_ref().and_then(|server| server.rows.get());
        let rows = rows.ok_or_else(|| format!("node {} doesn't run", node_index + 1))?;
        check(rows).map_err(|error| format!("node {}: {error}", node_index + 1))
    })
}

fn compare_usage(rows: &KeeperCatalog, tenants: &[Rc<Tenant>]) -> anyhow::Result<()> {
    let imports = rows.imports()?;
    anyhow::ensure!(imports.value.is_empty(), "an import stays open");
    let abandoned = rows.abandoned_uploads(None, imports.position.index)?;
    anyhow::ensure!(abandoned.is_empty(), "abandoned uploads stay charged: {abandoned:?}");
    for tenant in tenants {
        let owner = &tenant.owner;
        let expected = tenant.usage();
        let used = rows.owner(owner)?.value.map_or(0, |record| record.usage.bytes());
        anyhow::ensure!(*expected.start() <= used, "{owner} pays too little: {used} bytes, not {expected:?}");
        anyhow::ensure!(used <= *expected.end(), "{owner} pays too much: {used} bytes, not {expected:?}");
    }
    Ok(())
}

fn recount(rows: &KeeperCatalog) -> anyhow::Result<()> {
    let recount = rows.export()?.recount(&|| true)?;
    let underflows = rows.underflows();
    anyhow::ensure!(recount.faults + underflows == 0, "{recount:?}, and {underflows} underflows");
    Ok(())
}

const IMPORT_LEASE: Duration = Duration::from_secs(8);

/// Enough for more than two quotas of garbage.
const SLOW_ROUNDS: usize = 10;

const LATER_ROUNDS: usize = 5;
