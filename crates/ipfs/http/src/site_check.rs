//! Checks a stored root before it is deployed as a site. The check of `_redirects` runs the gateway's own code.

use std::collections::BTreeSet;

use blockraft_blocks::{Cid, Codec};
use blockraft_files::{BlockAccess, Content, open};

use crate::gateway::error::GatewayError;
use crate::gateway::fallback::SiteFiles;
use crate::gateway::redirects::{RedirectRules, RedirectTarget, redirects_problems};

/// Whether `root` is a symbolic link, whose text a site would serve. False if the root can't be read.
pub async fn is_symbolic_link<A: BlockAccess>(access: &A, root: &Cid) -> bool {
    root.codec() == Codec::DAG_PB && matches!(Box::pin(open(access, root)).await, Ok(Content::Symlink { .. }))
}

/// A few warnings about the file `_redirects` in `root` and its targets, each of which begins with the file's name.
pub async fn redirects_warnings<A: BlockAccess + Clone>(access: &A, root: &Cid) -> Vec<String> {
    let site = SiteFiles::new(access, root.clone());
    let mut problems = Vec::new();
    let unchecked = Box::pin(check(&site, &mut problems)).await.err();
    let shown = problems.iter().take(SHOWN_MAX);
    let mut warnings: Vec<String> = shown.map(|problem| format!("{RULES} would break a site: {problem}")).collect();
    warnings.extend((problems.len() > SHOWN_MAX).then(|| format!("{RULES} has {} wrong lines in all", problems.len())));
    warnings.extend(unchecked.map(|cause| format!("{RULES} wasn't checked completely: {cause}")));
    warnings
}

/// Checks the site's `_redirects` file, and appends its findings to `problems`. An error says why the check ended
/// early.
async fn check<A: BlockAccess + Clone>(site: &SiteFiles<'_, A>, problems: &mut Vec<String>) -> Result<(), String> {
    let text = match site.rules().await {
        Ok(text) => text.unwrap_or_default(),
        Err(refusal) => {
            problems.push(problem(refusal)?);
            return Ok(());
        }
    };
    problems.extend(redirects_problems(text.as_bytes()));
    let Ok(rules) = RedirectRules::parse(&text) else { return Ok(()) };
    let mut checked = BTreeSet::new();
    for (line, destination) in rules.fixed_destinations() {
        if !checked.insert((destination.to.clone(), destination.status.as_u16())) {
            continue;
        }
        if checked.len() > TARGETS_MAX {
            return Err(format!("it has more than {TARGETS_MAX} targets"));
        }
        if let Err(refusal) = visit(site, &rules, &destination).await {
            problems.push(format!("line {line}: {}", problem(refusal)?));
        }
    }
    Ok(())
}

/// Fails if the gateway can't serve a destination, or would redirect to it endlessly.
async fn visit<A: BlockAccess + Clone>(
    site: &SiteFiles<'_, A>,
    rules: &RedirectRules<'_>,
    destination: &RedirectTarget,
) -> Result<(), GatewayError> {
    let path = site.page(destination).await?;
    let Err(mut refusal) = site.open(&path).await else { return Ok(()) };
    if destination.status.is_redirection() && refusal.is_about_a_name() {
        // The rule redirects to a missing path. That is a loop only if the same rule then matches that path, rather
        // than an earlier rule.
        if rules.apply(&path.names).ok().flatten().as_ref() != Some(destination) {
            return Ok(());
        }
        refusal.text = format!("{} redirects to itself: {}", destination.to, refusal.text);
    }
    Err(refusal)
}

/// The message of a gateway error: `Ok` if it describes a problem of the site, otherwise `Err`.
fn problem(refusal: GatewayError) -> Result<String, String> {
    if refusal.is_about_a_block() { Err(refusal.text) } else { Ok(refusal.text) }
}

const RULES: &str = "_redirects";
const SHOWN_MAX: usize = 10;

/// The maximum number of rule targets that are checked. Each costs a few block reads.
const TARGETS_MAX: usize = 256;
