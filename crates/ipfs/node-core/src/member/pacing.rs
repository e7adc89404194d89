//! Policies that accept a short delay or a longer path in exchange for less work. The caller passes in the time.
//!
//! Under load, writes share syncs anyway, so a node inlines only smaller blocks. Unless round trips are long, it also
//! groups concurrent small writes into *rounds*, which share their transfers and log entries.
//!
//! The module is public only for the node and the simulator, and may change in any release.

pub mod inlining;
pub mod notices;
pub mod rounds;
