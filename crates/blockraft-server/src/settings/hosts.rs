//! The settings `http_subdomain_hosts` and `http_sites`.

use blockraft_http::Hosts;
use toml::Value;

/// The hosts that the two values name, or a text that says what to correct.
pub(crate) fn hosts(domains: Option<Value>, sites: Option<Value>) -> Result<Hosts, String> {
    let mut hosts = Hosts::default();
    let domains: Option<Vec<String>> = domains.map(Value::try_into).transpose().map_err(|_| DOMAINS)?;
    for domain in domains.unwrap_or_default() {
        hosts.add_domain(&domain).map_err(|error| format!("http_subdomain_hosts: {error}"))?;
    }
    let sites: Option<toml::Table> = sites.map(Value::try_into).transpose().map_err(|_| SITES)?;
    for (host, reference) in sites.unwrap_or_default() {
        // All settings but two have an underscore, which no host name has.
        if host == "listen" || host == "collect" || (host.contains('_') && !host.contains('.')) {
            return Err(format!("{host} is no host name: move the setting above the line [http_sites]"));
        }
        hosts.add_site(&host, reference.as_str().ok_or(SITES)?).map_err(|error| format!("http_sites: {error}"))?;
    }
    Ok(hosts)
}

const DOMAINS: &str = "write a list of names: http_subdomain_hosts = [\"example.org\"]";
const SITES: &str = "write host names and references in quotes: http_sites = { \"www.example.org\" = \"www\" }";
