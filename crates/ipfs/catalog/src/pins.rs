//! Pins: their records, rules, steps and listings.
//!
//! The catalog and the node keep these rules for every front end:
//!
//! - Requests with the same tenant, root, CID version, mode and name share one pin. A request that reuses a pin never
//!   makes it expire sooner.
//! - A failed request removes its pin only if the pin is incomplete and no pinning service request is waiting for it.
//! - A replaced pin is released only while its replacement is complete. Requesting the old pin again cancels the
//!   replacement.
//! - Publishing moves a reference only if the target has a complete pin.
//! - Deleting a pinned block has no effect.
//!
//! A pin is built and released by a series of commands, each of which covers a limited number of blocks, so it can be
//! of any size. The catalog can't parse any codec. When a pin lacks links, the node reads the blocks and proposes their
//! links in batches.

pub(crate) mod claims;
pub mod gradual;
pub mod gradual_pin;
pub mod label;
pub mod notes;
pub mod pin;
pub mod pin_changes;
pub mod pin_id;
pub mod pin_reader;
mod pin_write;
pub mod root_reader;
mod succession;
mod updating;

pub(crate) mod pin_root;
pub(crate) mod pin_rules;
pub(crate) mod pin_store;
pub(crate) mod totals;
