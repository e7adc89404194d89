//! Detects denylist rules that can never match. They aren't refused, because earlier releases accepted them.

use blockraft_blocks::Cid;
use bytes::Bytes;

use crate::denylist::line::RuleLine;
use crate::denylist::subject::{RuleSubject, is_empty_content};
use crate::hosts::host_name;

/// Why the rule of a valid line can never match, if so.
pub(super) fn advice(
    line: RuleLine<'_>,
    is_below_denial: impl Fn(&RuleSubject, &[Bytes]) -> bool,
) -> Option<&'static str> {
    if line.is_ignored {
        return Some(
            "write an exception with one !, without empty, . or .. segments, and with %2B for + and %25 for %",
        );
    }
    if let Some(below) = line.item.strip_prefix("/ipns/") {
        let (name, path) = below.split_once('/').unwrap_or((below, ""));
        if line.is_exception && line.readings(path).is_none() {
            return Some("write an exception with * only at the end, and with %3F for ? and %23 for #");
        }
        let RuleSubject::Domain(domain) = RuleSubject::of_name(name) else { return None };
        // Warn unless the name is a valid DNSLink domain, which may contain underscores. A name without a dot is
        // usually a mistake: an IPNS key's label, or a truncated key.
        let is_valid = domain.contains('.') && host_name(&domain.replace('_', "-")).is_ok();
        return (!is_valid).then_some(NAME_ADVICE);
    }
    let below = line.item.strip_prefix("/ipfs/")?;
    let (cid, path) = below.split_once('/').unwrap_or((below, ""));
    let Ok(cid) = cid.parse::<Cid>() else { return Some("the cluster stores no block with that hash function") };
    if !line.is_exception {
        return is_empty_content(&cid).then_some("empty files and directories are always served");
    }
    let (path, _) = line.readings(path)?.pop()?;
    let names = path.split(|byte| *byte == b'/').filter(|name| !name.is_empty());
    let names: Vec<Bytes> = names.map(Bytes::copy_from_slice).collect();
    is_below_denial(&RuleSubject::of_cid(&cid), &names)
        .then_some("a directory above the exception is denied; deny DIRECTORY/* and add an exception for DIRECTORY too")
}

const NAME_ADVICE: &str =
    "/ipns/ needs a domain in ASCII without port or *, or a key's complete id as in `blockraft key list`";
