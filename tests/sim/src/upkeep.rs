//! The workload for pins, owners, MFS, cluster settings, GC and the catalog alarm, on real nodes.

pub(crate) mod alarm;
pub(crate) mod checker;
pub(crate) mod client;
pub(crate) mod clocks;
pub(crate) mod library;
pub(crate) mod mfs;
pub(crate) mod plan;
pub(crate) mod setting_audit;
pub(crate) mod settings;
pub(crate) mod tenant;
pub(crate) mod user;
pub(crate) mod workload;
