//! Servers over a lone node in memory, asked through real sockets.

mod access;
mod api_origins;
mod audit;
mod bucket;
pub(crate) mod client;
mod cold_reads;
mod cold_site;
mod console;
mod content;
mod crowd;
mod denylist;
mod denylist_lines;
mod directory_cache;
pub(crate) mod fake_swarm;
mod fetching;
mod hosts;
mod machine;
mod manual;
mod monitoring;
pub(crate) mod mutated;
mod operations;
mod outage;
mod owner_table;
mod owners;
mod page;
mod patience;
mod pin_rows;
mod pinning;
mod pinning_input;
mod position;
mod proxies;
mod quota;
mod redirects;
mod routing;
pub(crate) mod secure;
#[path = "../../../tests/src/settle.rs"]
#[allow(dead_code, unreachable_pub, reason = "shared with the cluster tests")]
mod settle;
pub(crate) mod site;
mod stale_tokens;
mod subdomains;
mod swarm;
mod tls;
mod trustless;
mod visibility;
mod web_sites;
