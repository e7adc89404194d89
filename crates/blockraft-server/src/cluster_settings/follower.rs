//! Puts the cluster's settings in force at a member.
//!
//! The member also keeps them in a file. After a crash or a rebuild, its catalog is older until a leader is back.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use blockraft_blocks::{HashCode, Multihash};
use blockraft_http::{ActiveDenylist, Hosts};
use blockraft_member::settings_records::{Head, SHORT_VALUE_BYTES_MAX, Stored, VALUE_BYTES_MAX};
use blockraft_node::settings_gate::{SETTINGS, SettingsWatch};
use blockraft_node::{ColdPolicy, Consistency, Node, ReadError};
use blockraft_types::LogIndex;
use tokio::sync::{mpsc, watch};
use tokio::task::{spawn_blocking, yield_now};
use tokio::time::{Instant, timeout};
use tracing::{info, warn};

use crate::cluster_settings::kept::{Kept, LongDenylist, PLACEHOLDER};
use crate::cluster_settings::list_file::{FILE_RULE, Layout, ListFile, index_key};
use crate::cluster_settings::reporter::{Listeners, Reporter};
use crate::cluster_settings::sites::keep_sites;
use crate::settings::shared::{DENYLIST, SHARE, Shared, Values, is_denylist};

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
    /// The known value of each denylist in force, possibly an earlier one.
    lists: Values,
    /// When to read a denylist again whose blocks were unavailable. Requests wait until it is read.
    retry_at: Option<Instant>,
    /// Whether the member's copies may be older than the known values.
    is_unsaved: bool,
    /// Whether a change was obeyed without reading the other values.
    is_check_due: bool,
    in_force: Shared,
    denylist: ActiveDenylist,
    hosts: watch::Sender<Arc<Hosts>>,
    unusable: watch::Sender<BTreeSet<String>>,
    listeners: watch::Sender<Listeners>,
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
            lists: Values::new(),
            retry_at: None,
            is_unsaved: false,
            is_check_due: false,
            in_force: Shared { cold: known.cold(), collection: node.collection_policy(), ..Shared::default() },
            known,
            denylist,
            hosts: watch::Sender::default(),
            unusable: watch::Sender::default(),
            listeners: watch::Sender::default(),
        };
        follower.look().await;
        if follower.read.is_none() {
            follower.obey(Kept::clone(&follower.known.kept), BTreeMap::new(), BTreeMap::new()).await;
        }
        follower
    }

    pub(crate) fn hosts(&self) -> watch::Receiver<Arc<Hosts>> {
        self.hosts.subscribe()
    }

    /// To be set once the member serves HTTP.
    pub(crate) fn listeners(&self) -> watch::Sender<Listeners> {
        self.listeners.clone()
    }

    /// Runs until the future is dropped.
    pub(crate) async fn run(mut self) {
        let (node, denylist) = (self.node.clone(), self.denylist.clone());
        let (own, unusable) = (self.known.own.unusual(), self.unusable.subscribe());
        let reporter =
            Reporter { node, own, denylist, unusable, hosts: self.hosts(), listeners: self.listeners.subscribe() };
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
        if self.read != Some(found.changed.0) || self.retry_at.is_some_and(|time| time <= Instant::now()) {
            let (mut values, mut problems, mut read) = (Values::new(), BTreeMap::new(), BTreeMap::new());
            let (mut long, mut retry_at) = (BTreeMap::new(), None);
            // In reverse, a list's index comes before the list.
            for (name, reference) in found.all.iter().rev() {
                let key = name.as_str().trim_start_matches(SETTINGS);
                let text = match reference.target.record::<Head>().map(|head| head.value) {
                    Ok(None) => continue,
                    Ok(Some(runs)) => {
                        let text = if self.runs.get(key) == Some(&runs) {
                            self.is_check_due = true;
                            self.known.kept.values.get(key).cloned()
                        } else {
                            match self.text(key, &runs).await? {
                                Some(value) if is_long_denylist(key, &value) => {
                                    let index = values.get(&index_key(key)).map_or("", String::as_str);
                                    let loaded = self.load_denylist(key, &value, index, &mut long).await;
                                    loaded.unwrap_or_else(|error| {
                                        problems.insert(key.to_owned(), format!("has an unavailable block: {error}"));
                                        retry_at = Some(Instant::now() + RETRY_DELAY);
                                        None
                                    })
                                }
                                text => text,
                            }
                        };
                        read.extend(text.is_some().then(|| (key.to_owned(), runs)));
                        text
                    }
                    Err(_) => None,
                };
                if text.is_none() && !problems.contains_key(key) {
                    problems.insert(key.to_owned(), "is damaged, or of a later release: set it again".to_owned());
                }
                let text = text.or_else(|| self.known.kept.values.get(key).cloned());
                values.extend(text.map(|text| (key.to_owned(), text)));
            }
            // A later change has removed the parts.
            if !problems.is_empty() && self.watch.look()?.changed != found.changed {
                return Ok(());
            }
            (self.read, self.runs, self.retry_at) = (Some(found.changed.0), read, retry_at);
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

    /// A member that has no version of one of the cluster's denylists serves nothing, rather than everything.
    fn admit_requests(&self, applied: LogIndex) {
        // At the start, this is reached before the kept list is read.
        let unusable = self.unusable.borrow();
        let mut needed = self.known.kept.values.keys().chain(unusable.iter()).filter(|key| key.starts_with(DENYLIST));
        if self.retry_at.is_none() && needed.all(|key| self.lists.contains_key(key)) {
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

    /// Adds a long list's rules to `long`, unless they are in force. Returns the value to keep; `None` for damage.
    async fn load_denylist(
        &self,
        key: &str,
        value: &str,
        index: &str,
        long: &mut BTreeMap<String, LongDenylist>,
    ) -> Result<Option<String>, ReadError> {
        let placeholder = format!("{PLACEHOLDER}{}", Multihash::of(HashCode::Sha2_256, value.as_bytes()));
        let mut list = None;
        if !self.is_unsaved && self.known.kept.values.get(key) == Some(&placeholder) {
            if self.read.is_some() && self.lists.get(key) == Some(&placeholder) {
                return Ok(Some(placeholder));
            }
            // The member's copy has no checksum, so it only stands in for blocks that are unavailable, as in a bucket.
            let block_time = self.node.adaptive_timeout(BLOCK_TIME_WITH_COPY, 1);
            list = self.read_denylist(key, value, index, block_time).await.ok().flatten();
            if list.is_none() {
                let (kept, dir, name) = (Arc::clone(&self.known.kept), self.known.data_dir.clone(), key.to_owned());
                let rules = spawn_blocking(move || kept.denylist(&dir, &name)).await.ok().and_then(Result::ok);
                list = rules.map(|rules| LongDenylist { rules, staged: None });
            }
        }
        if list.is_none() {
            list = self.read_denylist(key, value, index, Duration::MAX).await?;
        }
        let Some(list) = list else { return Ok(None) };
        long.insert(key.to_owned(), list);
        Ok(Some(placeholder))
    }

    /// `None` if the list is damaged, or a block takes longer than `block_time`.
    async fn read_denylist(
        &self,
        key: &str,
        value: &str,
        index: &str,
        block_time: Duration,
    ) -> Result<Option<LongDenylist>, ReadError> {
        let Some(layout) = Layout::of(value, index) else { return Ok(None) };
        let ((sender, mut pages), dir, name) = (mpsc::channel(PAGES_MAX), self.known.data_dir.clone(), key.to_owned());
        let parsed =
            spawn_blocking(move || LongDenylist::read(&dir, &name, core::iter::from_fn(|| pages.blocking_recv())));
        let (is_whole, parsed) = tokio::join!(Box::pin(self.send_list(layout, sender, block_time)), parsed);
        Ok(if is_whole? { parsed.ok().flatten() } else { None })
    }

    /// Sends the text of a list, and returns whether it has all its blocks.
    async fn send_list(
        &self,
        layout: Layout<'_>,
        pages: mpsc::Sender<Vec<u8>>,
        block_time: Duration,
    ) -> Result<bool, ReadError> {
        for page in layout.before.as_bytes().chunks(PAGE_BYTES) {
            let _unless_unwanted = pages.send(page.to_vec()).await;
        }
        for chunk in layout.chunks {
            let read = timeout(block_time, self.node.get(chunk, Consistency::Local)).await.ok().transpose()?;
            let Some(block) = read.and_then(|read| read.value) else { return Ok(false) };
            let _unless_unwanted = pages.send(ListFile::text_of(&block).to_vec()).await;
        }
        if !layout.after.is_empty() {
            let _unless_unwanted = pages.send(format!("\n{}", layout.after).into_bytes()).await;
        }
        Ok(true)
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

    async fn obey(&mut self, kept: Kept, long: BTreeMap<String, LongDenylist>, mut problems: BTreeMap<String, String>) {
        let (before, dir) = (Arc::clone(&self.known.kept), self.known.data_dir.clone());
        let (denylist, mut lists, is_unsaved) = (self.denylist.clone(), self.lists.clone(), self.is_unsaved);
        let work = spawn_blocking(move || {
            let (mut parsed, mut staged, mut invalid) = (BTreeMap::new(), BTreeMap::new(), BTreeMap::new());
            for (key, list) in long {
                staged.extend(list.staged.map(|file| (key.clone(), file)));
                parsed.insert(key, list.rules);
            }
            let is_changed = is_unsaved || kept != *before || !staged.is_empty();
            let written = if is_changed { kept.write(&dir, &before, staged) } else { Ok(()) };
            for (key, value) in kept.values.iter().filter(|(key, _)| key.starts_with(DENYLIST)) {
                if lists.get(key) == Some(value) {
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
        (self.lists, self.is_unsaved) = (lists, written.is_err());
        if let Err(error) = written {
            warn!(error = format!("{error:#}"), "cluster_settings_not_kept");
            // The next change then reads and writes the lists again.
            self.runs.retain(|key, _| !is_denylist(key));
        }
        problems.extend(invalid);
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
            // A retry repeats no warning.
            if before.changed != kept.changed || !self.unusable.borrow().contains(key) {
                warn!(key, problem, "cluster_setting_unusable");
            }
        }
        self.unusable.send_replace(problems.into_keys().collect());
    }
}

fn is_long_denylist(key: &str, value: &str) -> bool {
    is_denylist(key) && (SHORT_VALUE_BYTES_MAX < value.len() || value.contains(FILE_RULE))
}

fn length(runs: &[Stored]) -> usize {
    runs.iter().map(|run| run.bytes).fold(0, usize::saturating_add)
}

/// How far reading a value may be ahead of parsing it.
const PAGES_MAX: usize = 4;

const PAGE_BYTES: usize = 1 << 20;

/// How long a member waits for a block of a list before it uses its own copy.
const BLOCK_TIME_WITH_COPY: Duration = Duration::from_secs(5);

const RETRY_DELAY: Duration = Duration::from_secs(2);

const PATIENCE: Duration = Duration::from_secs(1);
