//! The course of the load: workers, collections and phases.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use blockraft_client::{Client, ClientConfig, GraphError, UnpinOptions};
use blockraft_history::report::Event;
use futures::future::{join_all, try_join_all};
use tokio::time::{sleep, timeout};

use crate::files::operation::{Action, Phase, Pin, Selection, Spelling};
use crate::files::site::{Site, SiteOptions};
use crate::files::tree::Tree;
use crate::files::worker::{Crew, Worker};
use crate::files::{judge, native};

/// The options of a load of files.
#[derive(Clone, Debug, clap::Args)]
pub struct FilesOptions {
    #[command(flatten)]
    site: SiteOptions,
    /// Concurrent clients; half of the clients use HTTP
    #[arg(long, default_value_t = 16, value_parser = clap::value_parser!(u16).range(2..=256))]
    clients: u16,
    /// How long the load goes on after the last event `started`
    #[arg(long, default_value_t = 60)]
    seconds: u32,
    /// The nodes run an older release, and will be upgraded after a first event `started`
    #[arg(long)]
    upgrade: bool,
}

/// Runs the load on a new cluster. The event `started` says that faults may begin.
///
/// # Errors
/// The cluster can't be reached at the start or isn't upgraded in time, or the history can't be written.
pub async fn run(config: ClientConfig, options: FilesOptions) -> Result<()> {
    let phase = if options.upgrade { Phase::BesideOld } else { Phase::Calm };
    let (site, crew) = (&Site::open(config, options.site.clone(), phase)?, &Crew::default());
    let (admin, count) = (&site.connect(0).await?, usize::from(options.clients));
    let clients = try_join_all((0..count / 2).map(|place| site.connect(place))).await?;
    if !options.upgrade {
        // Nodes of an older release get the whole load, and are judged by the same rules.
        enable(admin, |error| matches!(error, GraphError::TooOld { .. })).await?;
    }
    let workers = join_all((0..count).map(|number| Worker::new(site, crew, number, clients.get(number)).run()));
    let course = async {
        let led = lead(site, crew, admin, &options).await;
        crew.is_over.store(true, Ordering::Relaxed);
        led
    };
    let (led, ..) = tokio::join!(course, workers, collect(site, crew, admin));
    // Closing waits only a moment for the ends of imports, so the cluster has to be back first.
    let _is_back = native::stored(admin).await;
    join_all(clients.iter().chain([admin]).map(Client::close)).await;
    site.history.save()?;
    led
}

async fn lead(site: &Site, crew: &Crew, admin: &Client, options: &FilesOptions) -> Result<()> {
    if options.upgrade {
        exercise(site, crew, Phase::BesideOld).await;
        Event::Started { bytes: 0 }.tell();
        enable(admin, |_| false).await?;
        let _quiet = crew.busy.write().await;
        site.count(&Action::EndOldImports, end_old_imports(admin)).await;
        *site.history.phase.lock() = Phase::Calm;
    }
    unpin_one_spelling(site).await;
    exercise(site, crew, Phase::Calm).await;
    // The import of a killed node keeps all younger blocks for half a minute or more. With such imports from the first
    // fault on, collection would never meet a fault.
    crew.avoids_node_imports.store(true, Ordering::Relaxed);
    drop(crew.busy.write().await);
    *site.history.phase.lock() = Phase::Faults;
    Event::Started { bytes: 0 }.tell();
    let half = Duration::from_secs(options.seconds.into()) / 2;
    sleep(half).await;
    crew.avoids_node_imports.store(false, Ordering::Relaxed);
    sleep(half).await;
    exercise(site, crew, Phase::Faults).await;
    Ok(())
}

/// A sequence that the workers of a short run may never draw undisturbed.
async fn unpin_one_spelling(site: &Site) {
    let pin = |spelling| Pin { tree: LONE_TREE, spelling, name: String::new() };
    let selection = |spelling| Selection { spelling: Some(spelling), ..Selection::all(LONE_TREE) };
    let actions = [
        Action::Add(pin(Spelling::V0)),
        Action::Pin(pin(Spelling::V1)),
        Action::Unpin(selection(Spelling::V1)),
        Action::Look(selection(Spelling::V0)),
    ];
    for (action, rpc) in actions.iter().zip(site.rpcs.iter().cycle()) {
        site.over_http(rpc, action).await;
    }
}

/// Waits until the phase has met every situation, however slow the machine is. The verdict reports a lack.
async fn exercise(site: &Site, crew: &Crew, phase: Phase) {
    let end = Instant::now() + EXERCISE_TIME_MAX;
    while Instant::now() < end {
        sleep(ROUND).await;
        // A history without the requests under way can't be judged.
        let _quiet = crew.busy.write().await;
        let history = site.history.operations.lock();
        if judge::lacks(&history, phase).is_empty() || judge::is_violated(&history) {
            return;
        }
    }
}

/// Waits until the cluster takes the commands of release 0.2.0, or answers with a final error.
async fn enable(client: &Client, is_final: impl Fn(&GraphError) -> bool) -> Result<()> {
    let (root, options) = (Tree::new(0, 0).cid(Spelling::V0), UnpinOptions::default().named("unused").exact_cid());
    let end = Instant::now() + UPGRADE_TIME_MAX;
    loop {
        match client.pin_set().remove(&root, &options).await {
            Ok(_) => return Ok(()),
            Err(error) if is_final(&error) => return Ok(()),
            Err(error) if end < Instant::now() => return Err(error).context("the cluster refuses the new commands"),
            Err(_) => sleep(ROUND).await,
        }
    }
}

/// Before 0.2.0, a restart can leave an import open for ten minutes. No other import is ever ended by hand.
async fn end_old_imports(admin: &Client) -> Result<usize> {
    let imports = admin.imports().await?;
    for import in &imports {
        match admin.end_import(import.id).await {
            Ok(()) | Err(GraphError::ImportExpired) => {}
            Err(error) => return Err(error.into()),
        }
    }
    Ok(imports.len())
}

/// Gives collection its chances, and counts the blocks that go. Collection waits while any pin is filling.
async fn collect(site: &Site, crew: &Crew, admin: &Client) {
    let mut known = BTreeSet::new();
    for round in (0..8).cycle().take_while(|_| !crew.is_over.load(Ordering::Relaxed)) {
        sleep(ROUND).await;
        // A request to a paused node must not stop all workers for long.
        let patience = if *site.history.phase.lock() == Phase::Faults { QUIET_TIME } else { EXERCISE_TIME_MAX };
        let quiet = if round % 2 == 1 { timeout(patience, crew.busy.write()).await.ok() } else { None };
        let collected = async {
            known.extend(native::stored(admin).await?);
            match round {
                // Garbage grows old for the continuous collection.
                6 => {}
                7 => sleep(QUIET_TIME).await,
                _ => sweep(admin).await,
            }
            let stored = native::stored(admin).await?;
            let gone = known.difference(&stored).count();
            known = stored;
            Ok(gone)
        };
        site.count(&Action::CountCollected, collected).await;
        drop(quiet);
    }
}

/// Requests a collection, which pins and faults often cut short.
async fn sweep(admin: &Client) {
    let mut after = None;
    while let Some(next) = admin.sweep(after).await.ok().and_then(|page| page.next) {
        after = Some(next);
    }
}

/// Far beyond the trees of the workers.
const LONE_TREE: u64 = 1 << 32;

const ROUND: Duration = Duration::from_millis(700);

/// A little more than the period of the continuous collection.
const QUIET_TIME: Duration = Duration::from_millis(1_100);

const EXERCISE_TIME_MAX: Duration = Duration::from_secs(90);
const UPGRADE_TIME_MAX: Duration = Duration::from_secs(240);
