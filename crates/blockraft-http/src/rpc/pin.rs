//! Pins as clients of Kubo set and see them: `pin/add`, `pin/ls`, `pin/rm`, `pin/update` and `pin/verify`.
//!
//! A pin may have several names here, and Kubo's clients expect one: listings give the newest.

use std::collections::BTreeSet;

use axum::response::Response;
use blockraft_blocks::Cid;
use blockraft_catalog::{Completeness, PinMode, Vertex};
use blockraft_node::{Consistency, Node};
use serde_json::{Value, json};

use crate::rpc::call::{Call, json};
use crate::rpc::cid_text::{CidText, cid_of};
use crate::rpc::descent::{Descent, Repeats};
use crate::rpc::failure::Failure;
use crate::rpc::follow::block_at;
use crate::rpc::kept_pins::{KeptPin, KeptPins, recursive_roots};
use crate::rpc::output::{Form, Output};
use crate::rpc::pins::{self, Kept};
use crate::rpc::query::Query;

pub(crate) async fn add(call: Call) -> Result<Response, Failure> {
    let (text, access) = (call.cid_text()?, call.access());
    let mode = if call.query.flag("recursive", true)? { PinMode::Recursive } else { PinMode::Direct };
    let name = pins::label(call.query.text("name"))?;
    let (paths, progress) = (call.query.some_arguments()?, call.query.flag("progress", false)?);
    call.stream(Form::Lines, |output| async move {
        let (mut pinned, mut blocks) = (Vec::new(), 0_u64);
        for path in paths {
            let cid = block_at(&access, &path).await?;
            let watch = |held: u64| {
                if progress {
                    output.line_if_room(&json!({ "Progress": blocks + held }));
                }
            };
            pins::pin_as(&access.node, &cid, mode, &name, watch).await?;
            if progress {
                blocks += pins::kept_blocks(&access.node, &cid, mode, &name).await.unwrap_or(0);
            }
            pinned.push(text.text(&cid));
        }
        if progress {
            return output.line(&json!({ "Pins": pinned, "Progress": blocks })).await;
        }
        output.line(&json!({ "Pins": pinned })).await
    })
    .await
}

pub(crate) async fn rm(call: Call) -> Result<Response, Failure> {
    let (text, access) = (call.cid_text()?, call.access());
    let recursive = call.query.flag("recursive", true)?;
    let mut removed = Vec::new();
    for path in call.query.some_arguments()? {
        let cid = block_at(&access, &path).await?;
        let not_pinned = || Failure::new(format!("{cid}: not pinned or pinned indirectly"));
        let vertex = Vertex::of(&cid).ok_or_else(not_pinned)?;
        let modes = pins::modes(&access.node, &vertex, pins::SET).await?;
        if !recursive && modes.contains(&PinMode::Recursive) {
            return Err(Failure::new(format!("{cid} is pinned recursively")));
        }
        let mut was_pinned = false;
        for mode in modes {
            was_pinned |= pins::unpin(&access.node, vertex, mode).await?;
        }
        if !was_pinned {
            return Err(not_pinned());
        }
        removed.push(text.text(&cid));
    }
    Ok(json(&json!({ "Pins": removed })))
}

pub(crate) async fn update(call: Call) -> Result<Response, Failure> {
    let (text, access) = (call.cid_text()?, call.access());
    let paths = call.query.some_arguments()?;
    let [old, new] = paths.as_slice() else { return Err(Failure::bad_request("an old and a new root are required")) };
    let (old, new) = (block_at(&access, old).await?, block_at(&access, new).await?);
    let vertex = Vertex::of(&old);
    let modes = match &vertex {
        Some(vertex) => pins::modes(&access.node, vertex, pins::KEPT).await?,
        None => Vec::new(),
    };
    let Some(vertex) = vertex.filter(|_| modes.contains(&PinMode::Recursive)) else {
        return Err(Failure::new("'from' cid was not recursively pinned already"));
    };
    for name in pins::recursive_names(&access.node, &vertex).await? {
        pins::pin_as(&access.node, &new, PinMode::Recursive, &name, |_| {}).await?;
    }
    if call.query.flag("unpin", true)? && Vertex::of(&new) != Some(vertex) {
        pins::unpin(&access.node, vertex, PinMode::Recursive).await?;
    }
    Ok(json(&json!({ "Pins": [text.text(&old), text.text(&new)] })))
}

/// Looks whether all blocks of each recursive pin are in the catalog. `repo/verify` reads the bytes.
pub(crate) async fn verify(call: Call) -> Result<Response, Failure> {
    let (text, node) = (call.cid_text()?, call.node().clone());
    let (verbose, quiet) = (call.query.flag("verbose", false)?, call.query.flag("quiet", false)?);
    call.stream(Form::Lines, |output| async move {
        for root in recursive_roots(&node).await? {
            let missing = match node.reach(root, Consistency::default()).await?.value {
                Completeness::Complete { .. } | Completeness::TooLarge => Vec::new(),
                Completeness::Incomplete { missing } => missing,
            };
            if missing.is_empty() && !verbose {
                continue;
            }
            let bad = missing.iter().map(|missing| {
                let cid = cid_of(&missing.vertex);
                json!({ "Cid": text.text(&cid), "Err": Failure::absent(&cid).message() })
            });
            let bad: Vec<Value> = if quiet { Vec::new() } else { bad.collect() };
            output.line(&json!({ "Cid": text.of_vertex(&root), "Ok": missing.is_empty(), "BadNodes": bad })).await?;
        }
        Ok(())
    })
    .await
}

pub(crate) async fn ls(call: Call) -> Result<Response, Failure> {
    let part = call.query.text("name").unwrap_or_default().to_owned();
    let names = match part.as_str() {
        "" if !call.query.flag("names", false)? => Names::Hidden,
        _ => Names::Containing(part),
    };
    let (node, text) = (call.node().clone(), call.cid_text()?);
    let listing = Listing { node, text, wanted: Wanted::of(&call.query)?, names };
    let line_each = call.query.flag("stream", false)?;
    let mut cids = Vec::new();
    for path in call.query.arguments() {
        cids.push(block_at(&call.access(), path).await?);
    }
    call.stream(Form::Lines, |output| async move {
        let mut lines = Lines { output, line_each, is_first: true };
        if cids.is_empty() {
            listing.all(&mut lines).await?;
        }
        for cid in &cids {
            let (kind, name) = listing.kind(cid).await?;
            if listing.names.take(&name) {
                lines.pin(&listing.text.text(cid), &kind, &name).await?;
            }
        }
        lines.end().await;
        Ok(())
    })
    .await
}

/// The option `type`.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Wanted {
    All,
    Direct,
    Recursive,
    Indirect,
}

/// The options `names` and `name`.
enum Names {
    /// Names aren't told.
    Hidden,
    /// Only pins with names that contain this text are told; all pins, if the text is empty.
    Containing(String),
}

struct Listing {
    node: Node,
    text: CidText,
    wanted: Wanted,
    names: Names,
}

impl Names {
    fn take(&self, name: &str) -> bool {
        match self {
            Self::Hidden => true,
            Self::Containing(part) => name.contains(part.as_str()),
        }
    }

    fn told(&self, name: String) -> String {
        match self {
            Self::Hidden => String::new(),
            Self::Containing(_) => name,
        }
    }
}

impl Wanted {
    fn of(query: &Query) -> Result<Self, Failure> {
        match query.text("type") {
            None | Some("" | "all") => Ok(Self::All),
            Some("direct") => Ok(Self::Direct),
            Some("recursive") => Ok(Self::Recursive),
            Some("indirect") => Ok(Self::Indirect),
            Some(other) => Err(Failure::bad_request(format!(
                "invalid type '{other}', must be one of {{direct, indirect, recursive, all}}"
            ))),
        }
    }

    fn takes(self, mode: PinMode) -> bool {
        match mode {
            PinMode::Direct => matches!(self, Self::All | Self::Direct),
            PinMode::Recursive => matches!(self, Self::All | Self::Recursive),
        }
    }
}

impl Listing {
    async fn all(&self, lines: &mut Lines) -> Result<(), Failure> {
        let (mut roots, mut told) = (Vec::new(), BTreeSet::new());
        // Blocks below a root have no names.
        let finds_indirect = matches!(self.wanted, Wanted::All | Wanted::Indirect) && self.names.take("");
        let mut pins = KeptPins::new(self.node.clone());
        while let Some(page) = pins.next_page().await? {
            for KeptPin { root, mode, name, is_outranked } in page {
                if finds_indirect {
                    // A CID has one type in a listing of all types.
                    if is_outranked {
                        continue;
                    }
                    told.insert(root);
                    roots.extend((mode == PinMode::Recursive).then(|| cid_of(&root)));
                }
                if self.wanted.takes(mode) && self.names.take(&name) {
                    lines.pin(&self.text.of_vertex(&root), name_of(mode), &self.names.told(name)).await?;
                }
            }
            if PINS_MAX < told.len() {
                return Err(Failure::new(format!("more than {PINS_MAX} pins; ask for type=recursive")));
            }
        }
        let mut descent = Descent::new(self.node.clone(), roots, Repeats::Skipped, u64::MAX);
        while let Some(found) = descent.next().await? {
            if Vertex::of(&found.cid).is_some_and(|vertex| !told.contains(&vertex)) {
                lines.pin(&self.text.text(&found.cid), "indirect", "").await?;
            }
        }
        Ok(())
    }

    /// How a block is pinned, and the name of the pin.
    async fn kind(&self, cid: &Cid) -> Result<(String, String), Failure> {
        let not_pinned = || Failure::new(format!("path '/ipfs/{cid}' is not pinned"));
        let vertex = Vertex::of(cid).ok_or_else(not_pinned)?;
        if matches!(self.wanted, Wanted::Direct | Wanted::Recursive) {
            let modes = pins::modes(&self.node, &vertex, pins::KEPT).await?;
            let mode = modes.into_iter().find(|mode| self.wanted.takes(*mode)).ok_or_else(not_pinned)?;
            return Ok((name_of(mode).to_owned(), self.name(&vertex, mode).await?));
        }
        match pins::kept(&self.node, &vertex).await? {
            Some(Kept::Pinned(mode)) if self.wanted == Wanted::All => {
                Ok((name_of(mode).to_owned(), self.name(&vertex, mode).await?))
            }
            Some(Kept::Through(root)) => {
                Ok((format!("indirect through {}", self.text.of_vertex(&root)), String::new()))
            }
            Some(Kept::Pinned(_)) | None => Err(not_pinned()),
        }
    }

    async fn name(&self, vertex: &Vertex, mode: PinMode) -> Result<String, Failure> {
        match self.names {
            Names::Hidden => Ok(String::new()),
            Names::Containing(_) => pins::name(&self.node, vertex, mode).await,
        }
    }
}

/// Pins as lines, or as one JSON value that is written piece by piece.
struct Lines {
    output: Output,
    line_each: bool,
    is_first: bool,
}

impl Lines {
    async fn pin(&mut self, cid: &str, kind: &str, name: &str) -> Result<(), Failure> {
        if self.line_each {
            return self.output.line(&json!({ "Cid": cid, "Type": kind, "Name": name })).await;
        }
        let before = if self.is_first { r#"{"Keys":{"# } else { "," };
        self.is_first = false;
        self.output.bytes(format!("{before}{}:{}", json!(cid), json!({ "Type": kind, "Name": name }))).await;
        Ok(())
    }

    async fn end(&self) {
        if !self.line_each {
            self.output.bytes(if self.is_first { "{\"Keys\":{}}\n" } else { "}}\n" }).await;
        }
    }
}

const fn name_of(mode: PinMode) -> &'static str {
    match mode {
        PinMode::Direct => "direct",
        PinMode::Recursive => "recursive",
    }
}

/// The most pins that a listing of indirect ones remembers.
const PINS_MAX: usize = 1 << 20;
