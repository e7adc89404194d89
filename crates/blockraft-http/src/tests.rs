//! Servers over a lone node in memory, asked through real sockets.

mod access;
mod client;
mod content;
mod crowd;
mod denylist;
mod denylist_lines;
mod hosts;
mod machine;
mod monitoring;
mod operations;
mod outage;
mod page;
mod patience;
mod pinning;
mod pinning_input;
mod position;
mod proxies;
mod quota;
mod redirects;
mod routing;
mod secure;
mod site;
mod subdomains;
mod tls;
mod trustless;
mod web_sites;
