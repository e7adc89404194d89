//! Puts the cluster's settings in force at a member.
//!
//! The member also keeps them in a file. After a crash or a rebuild, its catalog is older until a leader is back.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use blockraft_http::{ActiveDenylist, Hosts};
use blockraft_member::settings_records::{Head, Stored, VALUE_BYTES_MAX};
use blockraft_node::settings_gate::{SETTINGS, SettingsWatch};
use blockraft_node::{ColdPolicy, Consistency, Node, ReadError};
use blockraft_types::LogIndex;
use tokio::sync::watch;
use tokio::task::{spawn_blocking, yield_now};
use tokio::time::timeout;
use tracing::{info, warn};

use crate::cluster_settings::kept::Kept;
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
            follower.obey(Kept::clone(&follower.known.kept), BTreeMap::new()).await;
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
            let confirming = timeout(PATIENCE, self.node.count(Consistency::Linearizable));
            if self.node.current_leader().is_none() || !matches!(confirming.await, Ok(Ok(_))) {
                self.admit_requests(found.applied);
                return Ok(());
            }
            found = self.watch.look()?;
        }
        if self.read != Some(found.changed.0) {
            let (mut values, mut problems, mut read) = (Values::new(), BTreeMap::new(), BTreeMap::new());
            for (name, reference) in &found.all {
                let key = name.as_str().trim_start_matches(SETTINGS);
                let text = match reference.target.record::<Head>().map(|head| head.value) {
                    Ok(None) => continue,
                    Ok(Some(runs)) => {
                        let text = if self.runs.get(key) == Some(&runs) {
                            self.is_check_due = true;
                            self.known.kept.values.get(key).cloned()
                        } else {
                            self.text(key, runs.clone()).await?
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
            self.obey(Kept { changed: found.changed.0, values }, problems).await;
        } else if core::mem::take(&mut self.is_check_due) {
            // No request waits now. The next look reports a damaged value, which a new member couldn't read.
            for (key, runs) in core::mem::take(&mut self.runs) {
                match self.text(&key, runs.clone()).await? {
                    Some(_) => drop(self.runs.insert(key, runs)),
                    None => self.read = None,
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

    /// `None` if a part is missing. Holds one page of parts at a time.
    async fn text(&self, key: &str, runs: Vec<Stored>) -> Result<Option<String>, ReadError> {
        let length = runs.iter().map(|run| run.bytes).fold(0, usize::saturating_add);
        if VALUE_BYTES_MAX < length {
            return Ok(None);
        }
        let mut bytes = Vec::with_capacity(length);
        for run in runs {
            let (end, mut after) = (bytes.len() + run.bytes, None);
            loop {
                let page = self.node.references(run.prefix(key), after, usize::MAX, Consistency::Local).await?.value;
                for (_, part) in page.references {
                    let Ok(part) = part.target.record::<Vec<u8>>() else { return Ok(None) };
                    bytes.extend(part);
                }
                after = page.next;
                if after.is_none() || end < bytes.len() {
                    break;
                }
                yield_now().await;
            }
            if bytes.len() != end {
                return Ok(None);
            }
        }
        Ok(String::from_utf8(bytes).ok())
    }

    async fn obey(&mut self, mut kept: Kept, mut problems: BTreeMap<String, String>) {
        let (before, dir) = (Arc::clone(&self.known.kept), self.known.data_dir.clone());
        let (denylist, has_denylist) = (self.denylist.clone(), self.has_denylist);
        let work = spawn_blocking(move || {
            let long = kept.take_long_denylist();
            let written = if kept != *before || long.is_some() { kept.write(&dir, long.as_deref()) } else { Ok(()) };
            let parsed = if has_denylist && before.values.get(DENYLIST) == kept.values.get(DENYLIST) {
                Ok(())
            } else {
                kept.denylist(&dir, long.as_deref()).map(|list| denylist.replace_of_cluster(list))
            };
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

const PATIENCE: Duration = Duration::from_secs(1);
