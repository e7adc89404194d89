//! Puts the cluster's settings in force at a member.
//!
//! The member also keeps them in a file. After a crash or a rebuild, its catalog is older until a leader is back.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use blockraft_http::{ActiveDenylist, Hosts};
use blockraft_member::settings_records::{Head, SHORT_VALUE_BYTES_MAX, Stored, VALUE_BYTES_MAX};
use blockraft_node::settings_gate::{SETTINGS, SettingsWatch};
use blockraft_node::{ColdPolicy, Consistency, Node, ReadError};
use blockraft_types::LogIndex;
use tokio::sync::{mpsc, watch};
use tokio::task::{spawn_blocking, yield_now};
use tokio::time::timeout;
use tracing::{info, warn};

use crate::cluster_settings::kept::{Kept, LongDenylist, PLACEHOLDER};
use crate::cluster_settings::reporter::Reporter;
use crate::cluster_settings::sites::keep_sites;
use crate::settings::shared::{DENYLIST, SHARE, Shared, Values};

/// A member's own settings, and the last known ones of the cluster.
pub(crate) struct Known {
    own: Shared,
    data_dir: PathBuf,
    kept: Arc<Kept>,
}

pub(crate) struct Follower {
    node: Node,
    watch: SettingsWatch,
    known: Known,
    /// The index of the last change that was read from the catalog.
    read: Option<u64>,
    /// The runs from which the known values were read. A run never changes.
    runs: BTreeMap<String, Vec<Stored>>,
    /// Whether the known denylist is in force.
    has_denylist: bool,
    /// Whether any list of the cluster is in force, possibly an earlier one.
    has_some_denylist: bool,
    /// Whether a change was obeyed without reading the other values.
    is_check_due: bool,
    in_force: Shared,
    denylist: ActiveDenylist,
    hosts: watch::Sender<Arc<Hosts>>,
    unusable: watch::Sender<BTreeSet<String>>,
    lacks_gateway: watch::Sender<bool>,
}

impl Known {
    /// Blocks on the file.
    pub(crate) fn read(data_dir: &Path, own: Shared) -> Self {
        Self { own, data_dir: data_dir.to_owned(), kept: Arc::new(Kept::read(data_dir)) }
    }

    /// The policy to start the node with.
    pub(crate) fn cold(&self) -> ColdPolicy {
        self.own.under(&self.kept.values).0.cold
    }
}

impl Follower {
    /// Puts in force what the member knows by itself.
    pub(crate) async fn start(node: &Node, known: Known, denylist: ActiveDenylist) -> Self {
        let mut follower = Self {
            node: node.clone(),
            watch: SettingsWatch::new(node.clone()),
            read: None,
            runs: BTreeMap::new(),
            has_denylist: false,
            has_some_denylist: false,
            is_check_due: false,
            in_force: Shared { cold: known.cold(), collection: node.collection_policy(), ..Shared::default() },
            known,
            denylist,
            hosts: watch::Sender::default(),
            unusable: watch::Sender::default(),
            lacks_gateway: watch::Sender::default(),
        };
        follower.look().await;
        if follower.read.is_none() {
            follower.obey(Kept::clone(&follower.known.kept), None, BTreeMap::new()).await;
        }
        follower
    }

    pub(crate) fn hosts(&self) -> watch::Receiver<Arc<Hosts>> {
        self.hosts.subscribe()
    }

    /// To be set once the member has started without a gateway.
    pub(crate) fn lacks_gateway(&self) -> watch::Sender<bool> {
        self.lacks_gateway.clone()
    }

    /// Runs until the future is dropped.
    pub(crate) async fn run(mut self) {
        let (node, denylist) = (self.node.clone(), self.denylist.clone());
        let (own, unusable) = (self.known.own.unusual(), self.unusable.subscribe());
        let reporter = Reporter {
            node,
            own,
            denylist,
            unusable,
            hosts: self.hosts(),
            lacks_gateway: self.lacks_gateway.subscribe(),
        };
        tokio::join!(reporter.run(), keep_sites(self.node.clone(), self.hosts()), self.follow());
    }

    async fn follow(&mut self) {
        loop {
            self.watch.due().await;
            self.look().await;
        }
    }

    async fn look(&mut self) {
        // The node is stopping, or its disk fails, which is reported elsewhere. Requests wait meanwhile.
        let _tried_again = self.try_look().await;
    }

    async fn try_look(&mut self) -> Result<(), ReadError> {
        let mut found = self.watch.look()?;
        if found.changed.0 < self.known.kept.changed {
            // Only a leader can tell that the change is really gone, as after a forced recovery.
            let confirming =
                timeout(self.node.adaptive_timeout(PATIENCE, 1), self.node.count(Consistency::Linearizable));
            if self.node.current_leader().is_none() || !matches!(confirming.await, Ok(Ok(_))) {
                self.admit_requests(found.applied);
                return Ok(());
            }
            found = self.watch.look()?;
        }
        if self.read != Some(found.changed.0) {
            let (mut values, mut problems, mut read) = (Values::new(), BTreeMap::new(), BTreeMap::new());
            let mut long = None;
            for (name, reference) in &found.all {
                let key = name.as_str().trim_start_matches(SETTINGS);
                let text = match reference.target.record::<Head>().map(|head| head.value) {
                    Ok(None) => continue,
                    Ok(Some(runs)) => {
                        let text = if self.runs.get(key) == Some(&runs) {
                            self.is_check_due = true;
                            self.known.kept.values.get(key).cloned()
                        } else if key == DENYLIST && SHORT_VALUE_BYTES_MAX < length(&runs) {
                            long = self.long_denylist(&runs).await?;
                            long.is_some().then(|| format!("{PLACEHOLDER}{runs:?}"))
                        } else {
                            self.text(key, &runs).await?
                        };
                        read.extend(text.is_some().then(|| (key.to_owned(), runs)));
                        text
                    }
                    Err(_) => None,
                };
                if text.is_none() {
                    problems.insert(key.to_owned(), "is damaged, or of a later release: set it again".to_owned());
                }
                let text = text.or_else(|| self.known.kept.values.get(key).cloned());
                values.extend(text.map(|text| (key.to_owned(), text)));
            }
            // A later change has removed the parts.
            if !problems.is_empty() && self.watch.look()?.changed != found.changed {
                return Ok(());
            }
            (self.read, self.runs) = (Some(found.changed.0), read);
            self.obey(Kept { changed: found.changed.0, values }, long, problems).await;
        } else if core::mem::take(&mut self.is_check_due) {
            // No request waits now. The next look reports a damaged value, which a new member couldn't read.
            for (key, runs) in core::mem::take(&mut self.runs) {
                let (pages, unread) = mpsc::channel(1);
                drop(unread);
                if self.send_pages(&key, &runs, pages).await? {
                    self.runs.insert(key, runs);
                } else {
                    self.read = None;
                }
            }
        }
        self.admit_requests(found.applied);
        Ok(())
    }

    /// A member that has no version of the cluster's denylist serves nothing, rather than everything.
    fn admit_requests(&self, applied: LogIndex) {
        // At the start, this is reached before the kept list is read.
        let is_needed = self.known.kept.values.contains_key(DENYLIST) || self.unusable.borrow().contains(DENYLIST);
        if self.has_some_denylist || !is_needed {
            self.watch.obeyed(applied);
        }
    }

    async fn text(&self, key: &str, runs: &[Stored]) -> Result<Option<String>, ReadError> {
        let ((sender, mut pages), mut bytes) = (mpsc::channel::<Vec<u8>>(PAGES_MAX), Vec::new());
        let collect = async {
            while let Some(page) = pages.recv().await {
                bytes.extend(page);
            }
        };
        let is_whole = tokio::join!(self.send_pages(key, runs, sender), collect).0?;
        Ok(String::from_utf8(bytes).ok().filter(|_| is_whole))
    }

    async fn long_denylist(&self, runs: &[Stored]) -> Result<Option<LongDenylist>, ReadError> {
        let ((sender, mut pages), dir) = (mpsc::channel(PAGES_MAX), self.known.data_dir.clone());
        let parsed = spawn_blocking(move || LongDenylist::read(&dir, core::iter::from_fn(|| pages.blocking_recv())));
        let (is_whole, parsed) = tokio::join!(self.send_pages(DENYLIST, runs, sender), parsed);
        Ok(if is_whole? { parsed.ok().flatten() } else { None })
    }

    /// Sends the bytes of a value, and returns whether it has all its parts.
    async fn send_pages(&self, key: &str, runs: &[Stored], pages: mpsc::Sender<Vec<u8>>) -> Result<bool, ReadError> {
        if VALUE_BYTES_MAX < length(runs) {
            return Ok(false);
        }
        for run in runs {
            let (mut sent, mut after) = (0, None);
            loop {
                let page = self.node.references(run.prefix(key), after, usize::MAX, Consistency::Local).await?.value;
                let parts: Result<Vec<Vec<u8>>, _> =
                    page.references.iter().map(|(_, part)| part.target.record()).collect();
                let Ok(bytes) = parts.map(|parts| parts.concat()) else { return Ok(false) };
                (sent, after) = (sent + bytes.len(), page.next);
                let _unless_unwanted = pages.send(bytes).await;
                if after.is_none() || run.bytes < sent {
                    break;
                }
                yield_now().await;
            }
            if sent != run.bytes {
                return Ok(false);
            }
        }
        Ok(true)
    }

    async fn obey(&mut self, kept: Kept, long: Option<LongDenylist>, mut problems: BTreeMap<String, String>) {
        let (before, dir) = (Arc::clone(&self.known.kept), self.known.data_dir.clone());
        let (denylist, has_denylist) = (self.denylist.clone(), self.has_denylist);
        let work = spawn_blocking(move || {
            let (rules, staged) = long.map(|long| (long.rules, long.staged)).unzip();
            let written = if kept != *before || staged.is_some() { kept.write(&dir, staged) } else { Ok(()) };
            let is_parsed = has_denylist && before.values.get(DENYLIST) == kept.values.get(DENYLIST);
            let rules = rules.map(Ok).or_else(|| (!is_parsed).then(|| kept.denylist(&dir)));
            let parsed = rules.map_or(Ok(()), |rules| rules.map(|rules| denylist.replace_of_cluster(rules)));
            (Arc::new(kept), written, parsed)
        });
        let (kept, written, parsed) =
            work.await.unwrap_or_else(|error| (Arc::clone(&self.known.kept), Ok(()), Err(error.to_string())));
        if let Err(error) = written {
            warn!(error = format!("{error:#}"), "cluster_settings_not_kept");
            // The next change then reads and writes the list again.
            self.runs.remove(DENYLIST);
        }
        self.has_denylist = parsed.is_ok();
        match parsed {
            Ok(()) => self.has_some_denylist = kept.values.contains_key(DENYLIST),
            Err(problem) => drop(problems.insert(DENYLIST.to_owned(), problem)),
        }
        let before = core::mem::replace(&mut self.known.kept, Arc::clone(&kept));
        let keys: BTreeSet<&String> = before.values.keys().chain(kept.values.keys()).collect();
        for key in keys.into_iter().filter(|key| before.values.get(*key) != kept.values.get(*key)) {
            info!(key, index = kept.changed, is_set = kept.values.contains_key(key), "cluster_setting_changed");
        }
        let (shared, unusable) = self.known.own.under(&kept.values);
        problems.extend(unusable);
        // A policy that the program has given its node stays until the settings change it.
        if shared.collection != self.in_force.collection {
            self.node.set_collection_policy(shared.collection);
        }
        if shared.cold != self.in_force.cold {
            self.node.set_cold_policy(shared.cold);
        }
        self.watch.share(shared.sharing.filter(|_| kept.values.contains_key(SHARE)));
        self.hosts.send_replace(Arc::new(shared.hosts.clone()));
        self.in_force = shared;
        for (key, problem) in &problems {
            warn!(key, problem, "cluster_setting_unusable");
        }
        self.unusable.send_replace(problems.into_keys().collect());
    }
}

fn length(runs: &[Stored]) -> usize {
    runs.iter().map(|run| run.bytes).fold(0, usize::saturating_add)
}

/// How far reading a value may be ahead of parsing it.
const PAGES_MAX: usize = 4;

const PATIENCE: Duration = Duration::from_secs(1);
