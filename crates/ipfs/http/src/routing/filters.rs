//! The address and protocol filters of a delegated routing request.

/// Whether the filters in `query` accept a multiaddress with the protocol names `parts`, and the transfer protocol
/// `protocol`.
pub(crate) fn passes(query: &str, parts: &[&str], protocol: &str) -> bool {
    form_urlencoded::parse(query.as_bytes()).all(|(name, filter)| match &*name {
        "filter-addrs" => takes(&filter, parts),
        "filter-protocols" => takes(&filter, &[protocol]),
        _ => true,
    })
}

fn takes(filter: &str, known: &[&str]) -> bool {
    // The specification compares names case-insensitively, and an empty filter matches everything.
    let filter = filter.to_ascii_lowercase();
    let (unwanted, wanted): (Vec<&str>, Vec<&str>) =
        filter.split(',').map(str::trim).filter(|name| !name.is_empty()).partition(|name| name.starts_with('!'));
    let is_unwanted = unwanted.iter().any(|name| known.contains(&name.trim_start_matches('!')));
    let is_wanted = wanted.is_empty() || wanted.iter().any(|name| known.contains(name));
    is_wanted && !is_unwanted
}

#[cfg(test)]
mod tests {
    use blockraft_test_inputs::check_parser;

    use super::passes;

    #[test]
    fn filters_ignore_case_and_empty_names() {
        for (filter, is_passed) in [("", true), ("TCP", true), ("!TCP", false), ("!udp,", true), ("udp,", false)] {
            assert_eq!(passes(&format!("filter-addrs={filter}"), &["ip4", "tcp"], "any"), is_passed, "{filter}");
        }
    }

    #[test]
    fn mutated_provider_filters_ignore_case_and_obey_an_exclusion() {
        check_parser(&["tcp,!udp", "!ip6,%20IP4,", "ip4&filter-protocols=unknown,transport-bitswap"], |bytes| {
            let filter = String::from_utf8_lossy(bytes);
            let passes = |start| passes(&format!("filter-addrs={start}{filter}"), &["ip4", "tcp"], "transport-bitswap");
            assert!(!passes("!tcp,") && passes("TCP,") == passes("tcp,"));
            passes("")
        });
    }
}
