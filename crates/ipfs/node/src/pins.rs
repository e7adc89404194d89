//! Pins and references. Only these modules and `node/pins.rs` distinguish immediate pins from gradual pins.

pub(crate) mod attempt;
pub(crate) mod dag;
pub(crate) mod editing;
pub(crate) mod gradual_pins;
pub(crate) mod inline_roots;
pub(crate) mod keeper;
pub(crate) mod leaf;
pub(crate) mod lifetimes;
pub(crate) mod linking;
pub(crate) mod listing;
pub(crate) mod options;
pub(crate) mod pin_info;
pub(crate) mod pin_request;
pub(crate) mod pin_requests;
pub(crate) mod pin_set;
pub(crate) mod references;
pub(crate) mod replacing;
pub(crate) mod request_lifecycle;
pub(crate) mod scope;
pub(crate) mod search;
pub(crate) mod wall_clock;
