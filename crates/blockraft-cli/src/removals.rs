//! Tells the user which pins a command has removed.
//!
//! The cluster's responses don't name removed pins, so the pins are read before and after the change. A failed read
//! never fails the command.

use std::collections::BTreeMap;

use blockraft_blocks::Cid;
use blockraft_catalog::VERSION_PINS;
use blockraft_catalog::reference::HISTORY_MAX;
use blockraft_client::{Client, Consistency, NamedPin};
use blockraft_input::escape::escaped;
use blockraft_input::shell::{quoted, word};
use blockraft_protocol::client::PinSearch;

use crate::commands::pin::outcome::extent_name;
use crate::output::{Output, OutputFormat};

/// The pins that a change may remove. Empty with `--json`, which prints no remarks.
#[derive(Debug, Default)]
pub(crate) struct PinRemovals {
    before: BTreeMap<Cid, Vec<NamedPin>>,
    is_partial: bool,
}

impl PinRemovals {
    /// Reads the pins of a root. Pins that still wait for their root block protect nothing, and are left out.
    pub(crate) async fn of_root(client: &Client, root: &Cid, output: &Output) -> Self {
        if output.format() != OutputFormat::Text {
            return Self::default();
        }
        let pins = pins_of(client, root).await;
        Self { is_partial: pins.is_none(), before: pins.map(|pins| (root.clone(), pins)).into_iter().collect() }
    }

    /// Reads the complete pins that keep the versions of the reference `name`.
    pub(crate) async fn of_versions(client: &Client, name: &str, output: &Output) -> Self {
        let mut found = Self::default();
        found.is_partial = output.format() == OutputFormat::Text && found.add_versions(client, name).await.is_none();
        found
    }

    /// Tells the user which of the pins read before the change no longer exist.
    pub(crate) async fn report(mut self, client: &Client, output: &Output) {
        for (root, before) in self.before {
            let Some(mut left) = pins_of(client, &root).await else {
                self.is_partial = true;
                break;
            };
            for NamedPin { extent, name, .. } in before {
                // Match remaining pins to earlier pins one to one, because several owners can have pins with the same
                // name.
                if let Some(index) = left.iter().position(|pin| pin.extent == extent && pin.name == name) {
                    left.swap_remove(index);
                    continue;
                }
                let pin = match name.as_str() {
                    "" => format!("unnamed {} pin", extent_name(extent)),
                    name if name.contains('/') => format!("{} pin {}", extent_name(extent), quoted(name)),
                    name => format!("{} pin {}", extent_name(extent), word(name)),
                };
                output.remark(escaped(format_args!("Removed the {pin} of {root}.")));
            }
        }
        if self.is_partial {
            output.remark("Not all affected pins could be checked; `blockraft pin ls --long` lists those that remain.");
        }
    }

    async fn add_versions(&mut self, client: &Client, name: &str) -> Option<()> {
        let most = usize::from(client.kept_versions(name).await.ok()?.in_force);
        let mut search = PinSearch::default();
        search.text = format!("{VERSION_PINS}{name}");
        // Find the pins of the reference's kept versions through its history first. The history usually lists all
        // versions, which avoids a search through all pins.
        let reference = if most == 0 { None } else { client.reference(name, Consistency::Linearizable).await.ok()? };
        let Some(reference) = reference else { return Some(()) };
        for setting in [&reference.current].into_iter().chain(&reference.history) {
            let mut pins = pins_of(client, &setting.target).await?;
            pins.retain(|pin| pin.is_complete && pin.name == search.text);
            self.before.extend(pins.first().map(|pin| pin.root.clone()).zip(Some(pins)));
            if self.before.len() >= most {
                return Some(());
            }
        }
        if reference.history.len() < HISTORY_MAX {
            return Some(());
        }
        self.before.clear();
        for _ in 0..PAGES_MAX {
            if self.before.len() >= most {
                return Some(());
            }
            let page = client.pin_set().search(&search).await.ok()?;
            for row in page.pins.into_iter().filter(|row| row.is_complete && row.reference.as_deref() == Some(name)) {
                let pin = NamedPin { root: row.cid.clone(), extent: row.extent, name: row.name, is_complete: true };
                self.before.entry(row.cid).or_default().push(pin);
            }
            search.after = page.next;
            if search.after.is_none() {
                return Some(());
            }
        }
        None
    }
}

/// All pins that cover a block; `None` if they can't be read, or are too many.
pub(crate) async fn covering(client: &Client, block: &Cid) -> Option<Vec<NamedPin>> {
    let mut pins = Vec::new();
    let mut after = None;
    for _ in 0..PAGES_MAX {
        let page = client.pin_set().covering(block, after).await.ok()?;
        pins.extend(page.pins.into_iter().map(|found| found.pin));
        after = page.next;
        if after.is_none() {
            return Some(pins);
        }
    }
    None
}

/// Whether two CIDs differ at most in their version.
pub(crate) fn is_same_root(one: &Cid, other: &Cid) -> bool {
    one == other || (one.multihash().is_some() && one.multihash() == other.multihash() && one.codec() == other.codec())
}

async fn pins_of(client: &Client, root: &Cid) -> Option<Vec<NamedPin>> {
    let mut pins = covering(client, root).await?;
    pins.retain(|pin| is_same_root(&pin.root, root));
    Some(pins)
}

/// The maximum number of pages of pins to read. Limits the time and memory spent on telling the user which pins were
/// removed.
const PAGES_MAX: usize = 100;
