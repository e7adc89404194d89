//! A pin of Kubo or of IPFS Cluster.

use std::collections::BTreeMap;

use blockraft_blocks::Cid;
use blockraft_catalog::{Label, Notes, PIN_REQUEST_NOTE};
use blockraft_client::{PinExtent, PinOptions};
use serde::{Deserialize, Serialize};

use crate::exit::causes;

/// A pin to migrate. Kubo's `pin/ls` output supplies only the first three fields.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct ForeignPin {
    /// The root CID as the source wrote it. It may use a hash function that blockraft doesn't support.
    pub(crate) cid: String,
    #[serde(rename = "Type")]
    pub(crate) kind: ForeignPinKind,
    /// The pin's name; empty if it has none.
    #[serde(default)]
    pub(crate) name: String,
    #[serde(default)]
    pub(crate) meta: BTreeMap<String, String>,
    /// The creation time, in milliseconds since 1970, like `expires`.
    pub(crate) created: Option<u64>,
    pub(crate) expires: Option<u64>,
    /// The pin's line number in the pinset file; `None` for a pin listed by Kubo.
    pub(crate) line: Option<u64>,
    /// Why the pin's line in the pinset file couldn't be parsed, if it couldn't.
    pub(crate) flaw: Option<String>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum ForeignPinKind {
    Direct,
    /// One shard of a DAG that IPFS Cluster has split into several pins. The DAG's root has a separate pin.
    Shard,
    #[default]
    #[serde(other)]
    Recursive,
}

impl ForeignPin {
    pub(crate) fn extent(&self) -> PinExtent {
        if self.kind == ForeignPinKind::Direct { PinExtent::Direct } else { PinExtent::Recursive }
    }

    /// Whether the pin has expired, or is a shard. `now` is the cluster's time, in milliseconds since 1970.
    pub(crate) fn is_needless(&self, now: u64) -> bool {
        self.kind == ForeignPinKind::Shard || self.expires.is_some_and(|expires| expires <= now)
    }

    /// Returns the root and options with which to add this pin, or the reason why the cluster would refuse it.
    pub(crate) fn request(&self) -> Result<(Cid, PinOptions), String> {
        if let Some(flaw) = &self.flaw {
            return Err(flaw.clone());
        }
        let root = self.cid.parse::<Cid>().map_err(|error| causes(&error))?;
        Label::new(&self.name).map_err(|_| "a pin name is limited to 255 bytes; shorten it, and try again")?;
        let notes = self.meta.iter().map(|(key, value)| Label::new(key).ok().zip(Label::new(value).ok()));
        notes.collect::<Option<_>>().and_then(|notes| Notes::new(notes).ok()).ok_or(
            "metadata has at most 8 keys, 255 bytes per key or value, and 1,024 bytes in all; shorten it, and repeat",
        )?;
        let options = PinOptions::new(self.extent());
        let options = match self.line {
            None => options.named(&self.name),
            // Give an unnamed pin a placeholder name: the `/pins` API omits pins without a name, but lists this
            // placeholder as unnamed.
            Some(_) if self.name.is_empty() && self.kind == ForeignPinKind::Recursive => {
                options.named(PIN_REQUEST_NOTE).exact_cid()
            }
            Some(_) => options.named(&self.name).exact_cid(),
        };
        Ok((root, self.meta.iter().fold(options, |options, (key, value)| options.with_meta(key, value))))
    }

    /// The pin's description in messages.
    pub(crate) fn title(&self) -> String {
        match self.line {
            None => self.cid.clone(),
            Some(line) if self.cid.is_empty() => format!("line {line}"),
            Some(line) => format!("line {line}: {}", self.cid),
        }
    }
}
