//! Applies the cluster-wide settings on a member.
//!
//! The member also caches them in a file, because after a crash or a rebuild its catalog can be outdated until there is
//! a leader again.
//!
//! A long denylist is [loaded](super::list_load) concurrently with the other changes. Its appended rules apply at once.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use blockraft_catalog::settings_records::{SHORT_VALUE_BYTES_MAX, SettingChunkId, SettingHeadRecord, VALUE_BYTES_MAX};
use blockraft_http::{ActiveDenylist, VirtualHosts};
use blockraft_node::internal::{SETTINGS, SettingsWatch};
use blockraft_node::{Consistency, Node, ReadError, TieringPolicy};
use blockraft_protocol::client::SettingStatus;
use blockraft_types::LogIndex;
use tokio::sync::{Notify, mpsc, watch};
use tokio::task::{spawn_blocking, yield_now};
use tokio::time::{Instant, timeout};
use tracing::{info, warn};

use crate::cluster_settings::cache::{LongDenylist, SettingsCache};
use crate::cluster_settings::list_file::{FILE_RULE, index_key};
use crate::cluster_settings::list_load::{DAMAGED, DenylistLoadInput, PAGES_MAX, interim_key};
use crate::cluster_settings::reporter::{ListenerProblems, SettingsReporter};
use crate::cluster_settings::sites::keep_sites;
use crate::settings::shared::{ClusterValues, DENYLIST, EffectiveSettings, SHARE, is_denylist};

/// A member's local settings, and its cached copy of the cluster-wide settings.
pub(crate) struct KnownSettings {
    own: EffectiveSettings,
    data_dir: PathBuf,
    kept: Arc<SettingsCache>,
}

pub(crate) struct SettingsFollower {
    node: Node,
    watch: SettingsWatch,
    known: KnownSettings,
    /// The log index of the last settings change that was read from the catalog.
    read: Option<u64>,
    /// For each setting, the ids of the catalog chunks from which its cached value was read. Chunks are immutable, so
    /// the same ids mean the same value.
    runs: BTreeMap<String, Vec<SettingChunkId>>,
    /// For each denylist, the value that is currently enforced. It may be older than the cluster's value.
    lists: ClusterValues,
    /// For each long denylist that was copied from the cluster to the data directory, the placeholder that identifies
    /// the copied version.
    copied: ClusterValues,
    /// The long denylists whose latest version hasn't been loaded yet.
    pending: BTreeMap<String, PendingDenylist>,
    /// The error message for each value that couldn't be read from the catalog.
    unreadable: BTreeMap<String, String>,
    /// Whether the member has caught up since it last had no leader. Only then does a command that changes a denylist
    /// wait for this member to load it.
    is_current: bool,
    /// Whether the last write of the cache files failed, so that they may be older than the values in memory.
    is_unsaved: bool,
    /// Whether the last update reused cached values of unchanged settings, whose stored chunks therefore still need an
    /// integrity check.
    is_check_due: bool,
    in_force: EffectiveSettings,
    denylist: ActiveDenylist,
    hosts: watch::Sender<Arc<VirtualHosts>>,
    unusable: watch::Sender<BTreeSet<String>>,
    listeners: watch::Sender<ListenerProblems>,
}

#[derive(Clone)]
struct PendingDenylist {
    load: Arc<DenylistLoadInput>,
    /// Whether requests are held back until the next attempt to load this denylist has finished.
    holds_requests: bool,
    /// When to make the next attempt to load the denylist.
    due: Instant,
    /// Why the last attempt to load the denylist failed.
    problem: Option<String>,
}

impl KnownSettings {
    /// Reads the cached settings. Blocks the thread on file I/O.
    pub(crate) fn read(data_dir: &Path, own: EffectiveSettings) -> Self {
        Self { own, data_dir: data_dir.to_owned(), kept: Arc::new(SettingsCache::read(data_dir)) }
    }

    /// The tiering policy to start the node with, from its local settings and the cached cluster-wide ones.
    pub(crate) fn cold(&self) -> TieringPolicy {
        self.own.under(&self.kept.values).0.cold
    }
}

impl SettingsFollower {
    /// Creates the follower, and applies the initial settings: those in the local catalog, or the cached ones if the
    /// catalog is outdated or unreadable.
    pub(crate) async fn start(node: &Node, known: KnownSettings, denylist: ActiveDenylist) -> Self {
        let mut follower = Self {
            node: node.clone(),
            watch: SettingsWatch::new(node.clone()),
            read: None,
            runs: BTreeMap::new(),
            lists: ClusterValues::new(),
            copied: ClusterValues::new(),
            pending: BTreeMap::new(),
            unreadable: BTreeMap::new(),
            is_current: false,
            is_unsaved: false,
            is_check_due: false,
            in_force: EffectiveSettings { cold: known.cold(), gc: node.gc_policy(), ..EffectiveSettings::default() },
            known,
            denylist,
            hosts: watch::Sender::default(),
            unusable: watch::Sender::default(),
            listeners: watch::Sender::default(),
        };
        follower.look().await;
        if follower.read.is_none() {
            follower.apply_settings(SettingsCache::clone(&follower.known.kept), None).await;
        }
        let loads: Vec<_> = follower.pending.values().map(|pending| Arc::clone(&pending.load)).collect();
        for load in loads {
            Box::pin(follower.load(&load)).await;
        }
        follower
    }

    pub(crate) fn hosts(&self) -> watch::Receiver<Arc<VirtualHosts>> {
        self.hosts.subscribe()
    }

    /// Returns the sender through which the server reports problems of its HTTP listeners, once they have started.
    pub(crate) fn listeners(&self) -> watch::Sender<ListenerProblems> {
        self.listeners.clone()
    }

    /// Applies changes of the cluster-wide settings, and reports this member's own settings and sites, until the future
    /// is dropped.
    pub(crate) async fn run(mut self) {
        let node = self.node.clone();
        let denylist = self.denylist.clone();
        let own = self.known.own.unusual();
        let unusable = self.unusable.subscribe();
        let reporter = SettingsReporter {
            node,
            own,
            denylist,
            unusable,
            hosts: self.hosts(),
            listeners: self.listeners.subscribe(),
        };
        tokio::join!(reporter.run(), keep_sites(self.node.clone(), self.hosts()), self.follow());
    }

    async fn follow(&mut self) {
        loop {
            let next = self.pending.values().filter(|it| it.due <= Instant::now()).min_by_key(|it| it.due);
            if let Some(load) = next.map(|pending| Arc::clone(&pending.load)) {
                Box::pin(self.load(&load)).await;
            } else {
                self.watch.due().await;
                self.look().await;
            }
        }
    }

    /// Makes one attempt to load and activate a long denylist, and keeps applying other settings changes meanwhile.
    async fn load(&mut self, load: &DenylistLoadInput) {
        let node = self.node.clone();
        let dir = self.known.data_dir.clone();
        let begun = Instant::now();
        let key = &load.key;
        // Prefer the denylist's blocks to the copy cached in the data directory, which has no checksum. But if that
        // copy is available as a fallback, limit the wait for the blocks, which may be in an unreachable bucket.
        let has_unread_copy = self.known.kept.values.contains_key(key)
            && !self.lists.contains_key(key)
            && self.pending.get(key).is_some_and(|pending| pending.problem.is_none());
        let block_time = if has_unread_copy { node.adaptive_timeout(BLOCK_TIME_WITH_COPY, 1) } else { Duration::MAX };
        let done = Notify::new();
        let loading = async {
            let loaded = load.run(&node, &dir, block_time).await;
            done.notify_one();
            loaded
        };
        let (loaded, ()) = tokio::join!(loading, Box::pin(self.follow_until(&done)));
        Box::pin(self.finish_load(load, loaded, begun.elapsed())).await;
        let key = key.clone();
        let _removed = spawn_blocking(move || LongDenylist::discard(&dir, &key)).await;
        self.look().await;
    }

    /// Applies settings changes until `done` is notified. Checks once more at the end, because a newer change may have
    /// deleted the blocks of the list being loaded.
    async fn follow_until(&mut self, done: &Notify) {
        let mut is_done = false;
        while !is_done {
            is_done = tokio::select! {
                biased;
                () = done.notified() => true,
                () = self.watch.due() => false,
            };
            self.look().await;
        }
    }

    async fn finish_load(&mut self, load: &DenylistLoadInput, loaded: Result<LongDenylist, String>, took: Duration) {
        let key = &load.key;
        // Accept the loaded version if the latest one differs only by appended rules. Otherwise frequent appends could
        // keep the list from ever loading.
        let Some(mut pending) = self.pending.get(key).filter(|it| it.load.value.starts_with(&load.value)).cloned()
        else {
            return;
        };
        let mut kept = SettingsCache::clone(&self.known.kept);
        let is_latest = pending.load.placeholder == load.placeholder;
        pending.holds_requests &= !is_latest;
        pending.problem = loaded.as_ref().err().cloned();
        if is_latest {
            // Delay the next attempt to load the denylist in proportion to the duration of this one, because an attempt
            // may parse most of the list before it fails.
            pending.due = Instant::now() + took.saturating_mul(4).clamp(RETRY_DELAY_MIN, RETRY_DELAY_MAX);
        }
        // A denylist stops being pending only when its latest version has loaded. Until then, that version's appended
        // rules are enforced in addition to the older version.
        if loaded.is_ok() && is_latest {
            self.pending.remove(key);
            kept.values.remove(&interim_key(key));
        } else {
            self.pending.insert(key.clone(), pending.clone());
        }
        if loaded.is_ok() {
            kept.values.insert(key.clone(), load.placeholder.clone());
            self.copied.insert(key.clone(), load.placeholder.clone());
        }
        self.apply_settings(kept, loaded.ok().map(|list| (key.clone(), list))).await;
        if !self.lists.contains_key(key) {
            // Neither the denylist's blocks nor its copy in the data directory gave a usable list, so no version is in
            // force. Keep it pending, so that the load is retried.
            self.pending.insert(key.clone(), pending);
        }
    }

    async fn look(&mut self) {
        // Ignore a failure to read the settings: the node is stopping or its disk is failing, which is reported
        // elsewhere. Requests that need current settings wait until a later read succeeds.
        let _tried_again = Box::pin(self.try_look()).await;
    }

    async fn has_caught_up(&self) -> bool {
        let confirming =
            timeout(self.node.adaptive_timeout(WAIT_TIMEOUT, 1), self.node.count(Consistency::Linearizable));
        self.node.current_leader().is_some() && matches!(confirming.await, Ok(Ok(_)))
    }

    async fn try_look(&mut self) -> Result<(), ReadError> {
        self.is_current &= self.node.current_leader().is_some();
        let is_current = self.is_current || self.has_caught_up().await;
        let mut found = self.watch.look()?;
        if found.changed.0 < self.known.kept.changed {
            // The catalog's settings are older than the cache. Trust them only after catching up with a leader: the
            // newer change may really be gone, as after a forced recovery.
            if !self.has_caught_up().await {
                self.admit_requests(found.applied);
                return Ok(());
            }
            found = self.watch.look()?;
        }
        if self.read != Some(found.changed.0) {
            let mut values = ClusterValues::new();
            let mut problems = BTreeMap::new();
            let mut read = BTreeMap::new();
            let mut pending = BTreeMap::<String, PendingDenylist>::new();
            // Iterate in reverse key order, so that a denylist's block index is read before the list that needs it.
            for (name, reference) in found.all.iter().rev() {
                let key = name.as_str().trim_start_matches(SETTINGS);
                let text = match reference.target.record::<SettingHeadRecord>().map(|head| head.value) {
                    Ok(None) => continue,
                    Ok(Some(runs)) if self.runs.get(key) == Some(&runs) => {
                        self.is_check_due = true;
                        pending.extend(self.pending.get(key).map(|list| (key.to_owned(), list.clone())));
                        read.insert(key.to_owned(), runs);
                        None
                    }
                    Ok(Some(runs)) => {
                        let text = self.text(key, &runs).await?;
                        read.extend(text.is_some().then(|| (key.to_owned(), runs)));
                        match text {
                            Some(value) if is_long_denylist(key, &value) => {
                                let index = values.get(&index_key(key)).map_or("", String::as_str);
                                let list = self.pending_for(DenylistLoadInput::new(key, value, index));
                                pending.extend(list.map(|list| (key.to_owned(), list)));
                                None
                            }
                            text => text,
                        }
                    }
                    Err(_) => None,
                };
                let earlier = self.known.kept.values.get(&interim_key(key)).map_or("", String::as_str);
                let mut interim = pending.get(key).map(|list| list.load.interim_rules(earlier));
                if !read.contains_key(key) {
                    problems.insert(key.to_owned(), DAMAGED.to_owned());
                    interim = Some(earlier.to_owned());
                }
                values.extend(interim.filter(|rules| !rules.is_empty()).map(|rules| (interim_key(key), rules)));
                let text = text.or_else(|| self.known.kept.values.get(key).cloned());
                values.extend(text.map(|text| (key.to_owned(), text)));
            }
            // A value may seem damaged only because a newer change has removed its chunks. In that case, start over on
            // the next pass.
            if !problems.is_empty() && self.watch.look()?.changed != found.changed {
                return Ok(());
            }
            self.read = Some(found.changed.0);
            self.runs = read;
            self.pending = pending;
            self.unreadable = problems;
            self.apply_settings(SettingsCache { changed: found.changed.0, values }, None).await;
        } else if core::mem::take(&mut self.is_check_due) {
            // The settings haven't changed, so no request is waiting for them. Use the time to check that their values
            // in the catalog are still readable, as a new member would need them. If one is damaged, the loop's next
            // pass rereads the settings and reports it.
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
        self.is_current = is_current;
        self.admit_requests(found.applied);
        Ok(())
    }

    /// Returns the pending load for this version of a denylist, or `None` if that version is already in force.
    fn pending_for(&self, load: DenylistLoadInput) -> Option<PendingDenylist> {
        let key = &load.key;
        if [&self.lists, &self.copied, &self.known.kept.values].iter().all(|it| it.get(key) == Some(&load.placeholder))
        {
            return None;
        }
        let earlier = self.pending.get(key);
        // Decide whether requests must wait until this denylist is loaded. Among other cases, they must if it is stored
        // inline in the catalog: the command that changes such a list doesn't wait for the load, and its appended rules
        // can't be applied separately.
        let holds_requests = !self.is_current
            || !load.value.contains(FILE_RULE)
            || earlier.is_some_and(|it| it.holds_requests)
            || self.unusable.borrow().contains(key) && !self.lists.contains_key(key);
        let problem = earlier.filter(|it| load.value.starts_with(&it.load.value)).and_then(|it| it.problem.clone());
        Some(PendingDenylist { load: Arc::new(load), holds_requests, due: Instant::now(), problem })
    }

    /// Reports the status of each setting, and lets requests proceed once the required denylists are loaded. A member
    /// that has no version of one of the cluster's denylists serves nothing, rather than everything.
    fn admit_requests(&self, applied: LogIndex) {
        let unusable = self.unusable.borrow();
        let loading = self.pending.keys().map(|key| (key.as_str(), SettingStatus::Loading));
        let failing = unusable.iter().map(|key| (key.as_str(), SettingStatus::Unusable));
        self.watch.report(LogIndex(self.read.unwrap_or_default()), loading.chain(failing));
        // Requests may proceed only once every denylist in the settings cache is loaded. Checking only the lists that
        // failed isn't enough: at startup, this runs before any list has been read.
        let mut needed = self.known.kept.values.keys().chain(unusable.iter()).filter(|key| key.starts_with(DENYLIST));
        if !needed.all(|key| self.lists.contains_key(key)) {
            self.watch.obeyed(LogIndex::ZERO);
        } else if !self.pending.values().any(|pending| pending.holds_requests) {
            self.watch.obeyed(applied);
        }
    }

    async fn text(&self, key: &str, runs: &[SettingChunkId]) -> Result<Option<String>, ReadError> {
        let (sender, mut pages) = mpsc::channel::<Vec<u8>>(PAGES_MAX);
        let mut bytes = Vec::new();
        let collect = async {
            while let Some(page) = pages.recv().await {
                bytes.extend(page);
            }
        };
        let is_whole = tokio::join!(self.send_pages(key, runs, sender), collect).0?;
        Ok(String::from_utf8(bytes).ok().filter(|_| is_whole))
    }

    /// Streams a setting's value from the catalog to `pages`. Returns false if it is too large, or a part is missing or
    /// damaged.
    async fn send_pages(
        &self,
        key: &str,
        runs: &[SettingChunkId],
        pages: mpsc::Sender<Vec<u8>>,
    ) -> Result<bool, ReadError> {
        if length(runs) > VALUE_BYTES_MAX {
            return Ok(false);
        }
        for run in runs {
            let mut sent = 0;
            let mut after = None;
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

    async fn apply_settings(&mut self, kept: SettingsCache, long: Option<(String, LongDenylist)>) {
        let mut problems = self.unreadable.clone();
        let mut untried = BTreeSet::new();
        for (key, pending) in &self.pending {
            problems.extend(pending.problem.clone().map(|problem| (key.clone(), problem)));
            untried.extend(pending.problem.is_none().then(|| key.clone()));
        }
        let before = Arc::clone(&self.known.kept);
        let dir = self.known.data_dir.clone();
        let denylist = self.denylist.clone();
        let mut lists = self.lists.clone();
        let is_unsaved = self.is_unsaved;
        let work = spawn_blocking(move || {
            let mut parsed = BTreeMap::new();
            let mut staged = BTreeMap::new();
            let mut invalid = BTreeMap::new();
            if let Some((key, list)) = long {
                staged.insert(key.clone(), list.staged);
                parsed.insert(key, list.rules);
            }
            let is_changed = is_unsaved || kept != *before || !staged.is_empty();
            let written = if is_changed { kept.write(&dir, &before, staged) } else { Ok(()) };
            for (key, value) in kept.values.iter().filter(|(key, _)| key.starts_with(DENYLIST)) {
                if !parsed.contains_key(key) && (lists.get(key) == Some(value) || untried.contains(key)) {
                    continue;
                }
                match parsed.remove(key).map_or_else(|| kept.denylist(&dir, key), Ok) {
                    Ok(rules) => {
                        denylist.replace_named(key, Some(rules));
                        lists.insert(key.clone(), value.clone());
                    }
                    Err(problem) => drop(invalid.insert(key.clone(), problem)),
                }
            }
            for key in lists.keys().filter(|key| !kept.values.contains_key(*key)) {
                denylist.replace_named(key, None);
            }
            lists.retain(|key, _| kept.values.contains_key(key));
            (Arc::new(kept), written, lists, invalid)
        });
        let (kept, written, lists, invalid) = work.await.unwrap_or_else(|error| {
            let invalid = [(DENYLIST.to_owned(), error.to_string())].into();
            (Arc::clone(&self.known.kept), Ok(()), self.lists.clone(), invalid)
        });
        self.is_unsaved = written.is_err();
        self.lists = lists;
        if let Err(error) = written {
            warn!(error = format!("{error:#}"), "cluster_settings_not_kept");
            // Saving the settings cache failed. Forget which denylists were read and saved, so that the next settings
            // change reads them and tries to save them again.
            self.runs.retain(|key, _| !is_denylist(key));
            self.copied.clear();
        }
        problems.extend(invalid);
        let before = core::mem::replace(&mut self.known.kept, Arc::clone(&kept));
        let keys: BTreeSet<&String> = before.values.keys().chain(kept.values.keys()).collect();
        for key in keys.into_iter().filter(|key| before.values.get(*key) != kept.values.get(*key)) {
            info!(key, index = kept.changed, is_set = kept.values.contains_key(key), "cluster_setting_changed");
        }
        let (shared, unusable) = self.known.own.under(&kept.values);
        problems.extend(unusable);
        // Set the GC and tiering policies only when their settings change, so as not to overwrite a policy that the
        // application has set on the node.
        if shared.gc != self.in_force.gc {
            self.node.set_gc_policy(shared.gc);
        }
        if shared.cold != self.in_force.cold {
            self.node.set_cold_policy(shared.cold);
        }
        self.watch.share(shared.sharing.filter(|_| kept.values.contains_key(SHARE)));
        self.hosts.send_replace(Arc::new(shared.hosts.clone()));
        self.in_force = shared;
        for (key, problem) in &problems {
            // Warn once per settings change, not on every retry.
            if before.changed != kept.changed || !self.unusable.borrow().contains(key) {
                warn!(key, problem, "cluster_setting_unusable");
            }
        }
        self.unusable.send_replace(problems.into_keys().collect());
    }
}

fn is_long_denylist(key: &str, value: &str) -> bool {
    is_denylist(key) && (value.len() > SHORT_VALUE_BYTES_MAX || value.contains(FILE_RULE))
}

fn length(runs: &[SettingChunkId]) -> usize {
    runs.iter().map(|run| run.bytes).fold(0, usize::saturating_add)
}

/// How long a member waits for a block of a large denylist before it falls back to the copy of the list in its data
/// directory.
const BLOCK_TIME_WITH_COPY: Duration = Duration::from_secs(5);

const RETRY_DELAY_MIN: Duration = Duration::from_secs(2);

const RETRY_DELAY_MAX: Duration = Duration::from_secs(30);

const WAIT_TIMEOUT: Duration = Duration::from_secs(1);
