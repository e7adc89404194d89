//! Pins as clients of Kubo set and see them: `pin/add`, `pin/ls`, `pin/rm`, `pin/update` and `pin/verify`.
//!
//! A pin may have several names here, and Kubo's clients expect one: listings show a name that marks the pin for
//! sharing, or else the newest.

use std::collections::BTreeSet;
use std::time::Duration;

use axum::response::Response;
use blockraft_blocks::Cid;
use blockraft_catalog::{DagNodeId, Label, PIN_REQUEST_NOTE, PinRoot};
use blockraft_files::internal::{CidMap, LinkStack};
use blockraft_node::swarm::SHARED_PREFIX;
use blockraft_node::{
    Node, PinError, PinExtent, PinInfo, PinOptions, PinSet, ReadError, UnpinExtentFilter, UnpinOptions,
};
use serde_json::{Value, json};
use tokio::task::coop::consume_budget;
use tokio::time::sleep;

use crate::rpc::batch_failures::BatchFailures;
use crate::rpc::call::{RpcCall, json};
use crate::rpc::cid_text::{CidOutputFormat, cid_of};
use crate::rpc::error::RpcError;
use crate::rpc::follow::block_at;
use crate::rpc::link_walk::{LinkWalk, RepeatedLinkPolicy, key_of};
use crate::rpc::output::{RpcOutput, StreamFormat};
use crate::rpc::pin_adder::PinAdder;
use crate::rpc::pins;
use crate::rpc::pins_by_cid::{PinsByCid, whole_dags};
use crate::rpc::query::RpcQuery;

pub(crate) async fn add(call: RpcCall) -> Result<Response, RpcError> {
    let text = call.cid_text()?;
    let access = call.access();
    let set = call.pins()?;
    let extent = if call.query.flag("recursive", true)? { PinExtent::Recursive } else { PinExtent::Direct };
    let options = pins::options(extent, call.query.text("name"))?;
    let paths = call.query.some_arguments()?;
    let progress = call.query.flag("progress", false)?;
    let adder = PinAdder::of(&call)?;
    let expires = call.expiry()?;
    let may_renew = expires.is_some() && options.name.is_empty() && extent == PinExtent::Recursive;
    call.stream(StreamFormat::Lines, |output| async move {
        let mut pinned = Vec::new();
        let mut blocks = 0_u64;
        let mut failures = BatchFailures::of(paths.len());
        for path in paths {
            let Some(cid) = failures.note(&path, block_at(&access, &path).await)? else { continue };
            let adding = async {
                if may_renew && Box::pin(renew_unnamed_request(&adder, &set, &cid, &options)).await? {
                    return Ok(());
                }
                Box::pin(add_or_rename(&adder, &set, expires, &cid, &options)).await
            };
            let watch = async {
                loop {
                    sleep(PROGRESS_PERIOD).await;
                    let held = held_blocks(&set, &cid, &options).await;
                    output.try_send_line(&json!({ "Progress": blocks + held }));
                }
            };
            let added = tokio::select! {
                added = adding => added,
                never = watch, if progress => never,
            };
            let Some(()) = failures.note(&path, added)? else { continue };
            if progress {
                blocks += held_blocks(&set, &cid, &options).await;
            }
            pinned.push(text.text(&cid));
        }
        failures.finish()?;
        if progress {
            return output.line(&json!({ "Pins": pinned, "Progress": blocks })).await;
        }
        output.line(&json!({ "Pins": pinned })).await
    })
    .await
}

/// Sets a pin. As in Kubo, a new name replaces the caller's `public/` names of this CID, which ends their sharing.
///
/// Pins with other names remain, because other programs may rely on them.
async fn add_or_rename(
    adder: &PinAdder,
    set: &PinSet,
    expires: Option<u64>,
    cid: &Cid,
    options: &PinOptions,
) -> Result<(), RpcError> {
    let mut renamed = if options.name.is_empty() { Vec::new() } else { own_pins(set, cid).await? };
    renamed.retain(|pin| is_marked(pin) && pin.name.as_str() != options.name && pin.extent <= options.extent);
    if renamed.is_empty() {
        return adder.add(cid, options).await;
    }
    // Use the latest of the old and new expiry times, so that renaming never shortens a pin's life.
    let expires = expires.and_then(|asked| renamed.iter().try_fold(asked, |last, pin| Some(last.max(pin.expires?))));
    adder.clone().expiring(expires).add(cid, options).await?;
    for PinInfo { name, extent, .. } in renamed {
        let mut old = UnpinOptions::new(UnpinExtentFilter::Only(extent)).named(name).exact_cid();
        if extent == PinExtent::Recursive {
            // Remove the old pin only if the CID stays pinned: a concurrent rename may have removed the new pin.
            old = old.if_pinned(cid.clone());
        }
        set.clone().expiring(expires).remove(cid, &old).await?;
    }
    Ok(())
}

/// Renews the caller's unnamed Pinning Service API pin of `cid`, if there is one and it expires. Returns `true` if no
/// other pin needs to be added.
async fn renew_unnamed_request(
    adder: &PinAdder,
    set: &PinSet,
    cid: &Cid,
    options: &PinOptions,
) -> Result<bool, RpcError> {
    let own = own_pins(set, cid).await?;
    if !own.iter().any(|pin| pin.name.as_str() == PIN_REQUEST_NOTE && pin.expires.is_some()) {
        return Ok(false);
    }
    adder.add(cid, &options.clone().named(PIN_REQUEST_NOTE)).await?;
    // The renewal is enough only for an owner that has no ordinary unnamed pin of the CID. A caller without an owner
    // still needs its own pin: the renewed one may be another user's, who can delete it.
    Ok(set.owner().is_some() && !own.iter().any(|pin| pin.name.as_str().is_empty()))
}

/// Returns the pins of `cid` that belong to the caller's owner. For a caller without an owner, these are the pins
/// without one.
async fn own_pins(set: &PinSet, cid: &Cid) -> Result<Vec<PinInfo>, RpcError> {
    Ok(set.of(cid).await?.into_iter().filter(|pin| pin.owner.as_ref() == set.owner()).collect())
}

/// The number of blocks that a pin holds so far; 0 if unknown.
async fn held_blocks(set: &PinSet, cid: &Cid, options: &PinOptions) -> u64 {
    let pins = set.of(cid).await.unwrap_or_default();
    let own = pins.iter().rfind(|pin| pin.extent == options.extent && pin.name.as_str() == options.name);
    own.and_then(|pin| pin.progress).map_or(0, |progress| progress.blocks)
}

pub(crate) async fn rm(call: RpcCall) -> Result<Response, RpcError> {
    let text = call.cid_text()?;
    let access = call.access();
    let set = call.pins()?;
    let extents = if call.query.flag("recursive", true)? {
        UnpinExtentFilter::Both
    } else {
        UnpinExtentFilter::DirectUnlessRecursive
    };
    let mut roots = Vec::new();
    for path in call.query.some_arguments()? {
        roots.push(block_at(&access, &path).await?);
    }
    // Check that all roots can be unpinned before removing any pin, because an error response can't list the pins that
    // were already removed. The first root is checked by its own removal.
    for cid in roots.iter().skip(1) {
        check_removable(call.node(), &set, cid, extents).await?;
    }
    let options = UnpinOptions::new(extents).exact_cid();
    let mut seen = BTreeSet::new();
    for cid in &roots {
        let is_repeated = !seen.insert(PinRoot::for_cid(cid).dag_node());
        match set.remove(cid, &options).await.map(|response| response.value) {
            Ok(Some(_)) => {}
            Ok(None) | Err(PinError::Kept) if is_repeated => {}
            Ok(None) => return Err(not_pinned()),
            Err(PinError::PinnedRecursively) => return Err(pinned_recursively(cid)),
            Err(error) => return Err(error.into()),
        }
        call.record.end_object("done");
    }
    Ok(json(&json!({ "Pins": Vec::from_iter(roots.iter().map(|cid| text.text(cid))) })))
}

/// Fails if the catalog would now refuse to unpin `cid`.
async fn check_removable(node: &Node, set: &PinSet, cid: &Cid, extents: UnpinExtentFilter) -> Result<(), RpcError> {
    let pins = own_pins(set, cid).await?;
    let mut widest = None;
    for pin in &pins {
        if let Some(name) = pin.name.kept_reference().and_then(|name| Label::new(name).ok())
            && let Some(retention) = node.retention(name).await?.value
            && pin.id.is_some_and(|id| retention.pins.contains(&id))
        {
            continue;
        }
        widest = widest.max(Some(pin.extent));
    }
    match widest {
        None if pins.is_empty() => Err(not_pinned()),
        None => Err(PinError::Kept.into()),
        Some(PinExtent::Recursive) if extents == UnpinExtentFilter::DirectUnlessRecursive => {
            Err(pinned_recursively(cid))
        }
        Some(_) => Ok(()),
    }
}

/// The error for a CID that isn't pinned. IPFS Cluster and other clients match on this exact text.
fn not_pinned() -> RpcError {
    RpcError::new("not pinned or pinned indirectly")
}

fn pinned_recursively(cid: &Cid) -> RpcError {
    RpcError::new(format!("{cid} is pinned recursively"))
}

pub(crate) async fn update(call: RpcCall) -> Result<Response, RpcError> {
    let text = call.cid_text()?;
    let access = call.access();
    let set = call.pins()?;
    let paths = call.query.some_arguments()?;
    let unpins = call.query.flag("unpin", true)?;
    let [old, new] = paths.as_slice() else { return Err(RpcError::bad_request("an old and a new root are required")) };
    let old = block_at(&access, old).await?;
    let new = block_at(&access, new).await?;
    let mut before = own_pins(&set, &old).await?;
    before.retain(|pin| pin.name.kept_reference().is_none());
    if !before.iter().any(PinInfo::keeps_dag) {
        return Err(RpcError::new("'from' cid was not recursively pinned already"));
    }
    before.retain(|pin| pin.extent == PinExtent::Recursive);
    let asked = call.expiry()?;
    for pin in &mut before {
        pin.expires = asked.or(pin.expires);
        let options = pins::options(PinExtent::Recursive, Some(pin.name.as_str()))?;
        PinAdder::of(&call)?.expiring(pin.expires).add(&new, &options).await?;
    }
    if unpins && old != new {
        // Remove only the pins that were copied to the new root. A pin added meanwhile under another name stays.
        for PinInfo { name, expires, .. } in before {
            let moved = UnpinOptions::new(UnpinExtentFilter::Only(PinExtent::Recursive)).named(name).exact_cid();
            match set.clone().expiring(expires).remove(&old, &moved.if_pinned(new.clone())).await {
                // Both CIDs identify the same DAG node, so the old pin is also the new one, and stays.
                Err(PinError::NoSuccessor) if dag_node_of(&old) == dag_node_of(&new) => {}
                removed => removed.map(drop)?,
            }
        }
    }
    Ok(json(&json!({ "Pins": [text.text(&old), text.text(&new)] })))
}

/// Checks that each block of each recursive pin is in the catalog, and not known to be lost. `repo/verify` reads the bytes.
pub(crate) async fn verify(call: RpcCall) -> Result<Response, RpcError> {
    let text = call.cid_text()?;
    let node = call.node().clone();
    let set = call.pins()?;
    let verbose = call.query.flag("verbose", false)?;
    let quiet = call.query.flag("quiet", false)?;
    call.stream(StreamFormat::Lines, |output| async move {
        let mut pins = PinsByCid::new(&set);
        while let Some(page) = pins.next_page().await? {
            for root in whole_dags(page) {
                let missing = node.missing_below(dag_node_of(&root)).await?;
                if missing.is_empty() && !verbose {
                    continue;
                }
                let lost = if missing.is_empty() { Vec::new() } else { node.unrepairable_blocks() };
                let bad = missing.iter().map(|missing| {
                    let cid = cid_of(&missing.dag_node);
                    let multihash = missing.dag_node.multihash;
                    let failure = if lost.contains(&multihash) {
                        RpcError::from(ReadError::NoCopy { multihash })
                    } else {
                        RpcError::absent(&cid)
                    };
                    json!({ "Cid": text.text(&cid), "Err": failure.message() })
                });
                let bad: Vec<Value> = if quiet { Vec::new() } else { bad.collect() };
                output.line(&json!({ "Cid": text.text(&root), "Ok": missing.is_empty(), "BadNodes": bad })).await?;
            }
        }
        if node.scrub_status().unrepairable >= LOST_LISTED_MAX {
            return Err(RpcError::new(
                "the node's list of lost blocks is full, so more pins may be broken: run `blockraft scrub`",
            ));
        }
        Ok(())
    })
    .await
}

pub(crate) async fn ls(call: RpcCall) -> Result<Response, RpcError> {
    let part = call.query.text("name").unwrap_or_default().to_owned();
    let names = match part.as_str() {
        "" if !call.query.flag("names", false)? => PinNameOptions::Hidden,
        _ => PinNameOptions::Containing(part),
    };
    let node = call.node().clone();
    let text = call.cid_text()?;
    let listing = PinLister { node, set: call.pins()?, text, wanted: PinTypeFilter::of(&call.query)?, names };
    let line_each = call.query.flag("stream", false)?;
    let mut cids = Vec::new();
    for path in call.query.arguments() {
        cids.push(block_at(&call.access(), path).await?);
    }
    call.stream(StreamFormat::Lines, |output| async move {
        let mut lines = PinListWriter { output, line_each, is_first: true };
        if cids.is_empty() {
            listing.all(&mut lines).await?;
        }
        // Look up all arguments first, because an error can't be reported once part of the JSON value has been sent.
        let mut rows = Vec::new();
        for cid in &cids {
            rows.extend(listing.of(cid).await?.map(|row| (cid, row)));
        }
        for (cid, PinListRow { kind, name }) in rows {
            lines.pin(&listing.text.text(cid), &kind, &name).await?;
        }
        lines.end().await;
        Ok(())
    })
    .await
}

/// The option `type`.
#[derive(Clone, Copy, PartialEq, Eq)]
enum PinTypeFilter {
    All,
    Direct,
    Recursive,
    Indirect,
}

/// The options `names` and `name`.
enum PinNameOptions {
    /// Names aren't listed.
    Hidden,
    /// Only pins with names that contain this text are listed; all pins, if the text is empty.
    Containing(String),
}

struct PinLister {
    node: Node,
    set: PinSet,
    text: CidOutputFormat,
    wanted: PinTypeFilter,
    names: PinNameOptions,
}

/// The entry for one CID in the output of `pin/ls`.
struct PinListRow {
    kind: String,
    name: String,
}

impl PinNameOptions {
    fn take(&self, name: &str) -> bool {
        match self {
            Self::Hidden => true,
            Self::Containing(part) => name.contains(part.as_str()),
        }
    }

    const fn are_told(&self) -> bool {
        matches!(self, Self::Containing(_))
    }
}

impl PinTypeFilter {
    fn of(query: &RpcQuery) -> Result<Self, RpcError> {
        match query.text("type") {
            None | Some("" | "all") => Ok(Self::All),
            Some("direct") => Ok(Self::Direct),
            Some("recursive") => Ok(Self::Recursive),
            Some("indirect") => Ok(Self::Indirect),
            Some(other) => Err(RpcError::bad_request(format!(
                "invalid type '{other}', must be one of {{direct, indirect, recursive, all}}"
            ))),
        }
    }

    fn takes(self, extent: PinExtent) -> bool {
        match extent {
            PinExtent::Direct => matches!(self, Self::All | Self::Direct),
            PinExtent::Recursive => matches!(self, Self::All | Self::Recursive),
        }
    }
}

impl PinLister {
    async fn all(&self, lines: &mut PinListWriter) -> Result<(), RpcError> {
        let mut roots = LinkStack::default();
        let mut told = CidMap::new(self.node.memory_budget());
        // Indirect pins have no names, so search for them only if the name filter accepts an empty name.
        let finds_indirect = matches!(self.wanted, PinTypeFilter::All | PinTypeFilter::Indirect) && self.names.take("");
        let mut pins = PinsByCid::new(&self.set);
        while let Some(page) = pins.next_page().await? {
            for (root, pins) in &page {
                let row = self.row(pins);
                // Remember the root, so that it isn't listed again as an indirect pin.
                if finds_indirect && (row.is_some() || pins.iter().any(|pin| pin.is_complete)) {
                    told.add(&key_of(root))?;
                    if pins.iter().any(PinInfo::keeps_dag) {
                        roots.push(root, &[], 0)?;
                    }
                }
                if let Some(PinListRow { kind, name }) = row {
                    lines.pin(&self.text.text(root), &kind, &name).await?;
                }
            }
        }
        let mut walk = LinkWalk::new(self.node.clone(), RepeatedLinkPolicy::Skipped, u64::MAX);
        // Move the roots onto the walk's stack. This reverses their order, so the first root is walked first.
        while let Some((root, ..)) = roots.pop()? {
            walk.begin(&root)?;
            consume_budget().await;
        }
        while let Some(found) = walk.next().await? {
            if told.get(&key_of(&found.cid))?.is_none() {
                lines.pin(&self.text.text(&found.cid), "indirect", "").await?;
            }
        }
        Ok(())
    }

    /// Builds the output entry for the pins of one CID. If names are listed, it includes an incomplete pin that is
    /// marked for sharing, since that already shares its blocks.
    fn row(&self, pins: &[PinInfo]) -> Option<PinListRow> {
        let wanted = pins.iter().filter(|pin| self.wanted.takes(pin.extent) && self.names.take(pin.name.as_str()));
        let listed = wanted.filter(|pin| pin.is_complete || (is_marked(pin) && self.names.are_told()));
        let extent = listed.clone().filter(|pin| pin.is_complete).map(|pin| pin.extent).max();
        // List incomplete pins only for the type `all`: clients that ask for one type assume that every listed pin is
        // complete.
        if extent.is_none() && self.wanted != PinTypeFilter::All {
            return None;
        }
        // Choose the name to show. Among equally ranked pins, `max_by_key` returns the last, which is the newest.
        let named = listed.max_by_key(|pin| (is_marked(pin), pin.extent, !pin.name.as_str().is_empty()))?;
        let name = if self.names.are_told() { named.name.as_str() } else { "" };
        Some(PinListRow { kind: extent.map_or("incomplete", name_of).to_owned(), name: name.to_owned() })
    }

    /// Returns how the block `cid` is pinned; `None` if its pins don't match the name filter.
    async fn of(&self, cid: &Cid) -> Result<Option<PinListRow>, RpcError> {
        let own = self.set.of(cid).await?;
        if own.iter().any(|pin| pin.is_complete && self.wanted.takes(pin.extent)) {
            return Ok(self.row(&own));
        }
        let not_pinned = || {
            let mark = own.iter().rfind(|pin| is_marked(pin) && !pin.is_complete);
            let mark = mark.map(|pin| format!(", but the incomplete pin {} marks its blocks for sharing", pin.name));
            RpcError::new(format!("path '/ipfs/{cid}' is not pinned{}", mark.unwrap_or_default()))
        };
        // As in Kubo, the root of a direct pin may also be reported as pinned indirectly, but the root of a recursive
        // pin never is.
        if matches!(self.wanted, PinTypeFilter::Direct | PinTypeFilter::Recursive) || own.iter().any(PinInfo::keeps_dag)
        {
            return Err(not_pinned());
        }
        // As in Kubo, a pin of the same block under the other CID version isn't an indirect pin.
        let is_above = |root: &Cid, extent| extent == PinExtent::Recursive && dag_node_of(root) != dag_node_of(cid);
        let root = pins::root_above(&self.node, &self.set, cid, is_above).await?.ok_or_else(not_pinned)?;
        let name = self.row(&own).map(|row| row.name).unwrap_or_default();
        Ok(self
            .names
            .take(&name)
            .then(|| PinListRow { kind: format!("indirect through {}", self.text.text(&root)), name }))
    }
}

fn is_marked(pin: &PinInfo) -> bool {
    pin.name.as_str().starts_with(SHARED_PREFIX)
}

/// Pins as lines, or as one JSON value that is written piece by piece.
struct PinListWriter {
    output: RpcOutput,
    line_each: bool,
    is_first: bool,
}

impl PinListWriter {
    async fn pin(&mut self, cid: &str, kind: &str, name: &str) -> Result<(), RpcError> {
        if self.line_each {
            let line = match name {
                "" => json!({ "Cid": cid, "Type": kind }),
                _ => json!({ "Cid": cid, "Type": kind, "Name": name }),
            };
            return self.output.line(&line).await;
        }
        let before = if self.is_first { r#"{"Keys":{"# } else { "," };
        self.is_first = false;
        self.output.text(format!("{before}{}:{}", json!(cid), json!({ "Type": kind, "Name": name }))).await;
        Ok(())
    }

    async fn end(&self) {
        if !self.line_each {
            self.output.text(if self.is_first { "{\"Keys\":{}}\n" } else { "}}\n" }).await;
        }
    }
}

/// The DAG node that a pin of `cid` holds.
fn dag_node_of(cid: &Cid) -> DagNodeId {
    PinRoot::for_cid(cid).dag_node()
}

pub(crate) const fn name_of(extent: PinExtent) -> &'static str {
    match extent {
        PinExtent::Direct => "direct",
        PinExtent::Recursive => "recursive",
    }
}

/// The maximum number of blocks that [`Node::unrepairable_blocks`] returns.
const LOST_LISTED_MAX: usize = 1_024;

/// The time between two lines about the progress of a pin.
const PROGRESS_PERIOD: Duration = Duration::from_millis(500);
