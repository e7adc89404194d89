//! The checks of a stored root, for those who deploy it. That of `_redirects` runs the gateway's code.

use std::collections::BTreeSet;

use blockraft_blocks::{Cid, Codec};
use blockraft_files::{BlockAccess, Content, open};

use crate::gateway::fallback::SiteFiles;
use crate::gateway::redirects::{RedirectTarget, RedirectRules, redirects_mistakes};
use crate::gateway::error::GatewayError;

/// Whether `root` is a symbolic link, whose text a site would serve. False if the root can't be read.
pub async fn is_symbolic_link<A: BlockAccess>(access: &A, root: &Cid) -> bool {
    root.codec() == Codec::DAG_PB && matches!(Box::pin(open(access, root)).await, Ok(Content::Symlink { .. }))
}

/// A few warnings about the file `_redirects` in `root` and its targets, each of which begins with the file's name.
pub async fn redirects_warnings<A: BlockAccess + Clone>(access: &A, root: &Cid) -> Vec<String> {
    let (site, mut mistakes) = (SiteFiles::new(access, root.clone()), Vec::new());
    let unchecked = Box::pin(check(&site, &mut mistakes)).await.err();
    let shown = mistakes.iter().take(SHOWN_MAX);
    let mut warnings: Vec<String> = shown.map(|mistake| format!("{RULES} would break a site: {mistake}")).collect();
    warnings.extend((SHOWN_MAX < mistakes.len()).then(|| format!("{RULES} has {} wrong lines in all", mistakes.len())));
    warnings.extend(unchecked.map(|cause| format!("{RULES} wasn't checked completely: {cause}")));
    warnings
}

/// Adds to `mistakes`. The error says why the check ended early.
async fn check<A: BlockAccess + Clone>(site: &SiteFiles<'_, A>, mistakes: &mut Vec<String>) -> Result<(), String> {
    let text = match site.rules().await {
        Ok(text) => text.unwrap_or_default(),
        Err(refusal) => {
            mistakes.push(mistake(refusal)?);
            return Ok(());
        }
    };
    mistakes.extend(redirects_mistakes(text.as_bytes()));
    let Ok(rules) = RedirectRules::parse(&text) else { return Ok(()) };
    let mut checked = BTreeSet::new();
    for (line, destination) in rules.fixed_destinations() {
        if !checked.insert((destination.to.clone(), destination.status.as_u16())) {
            continue;
        }
        if TARGETS_MAX < checked.len() {
            return Err(format!("it has more than {TARGETS_MAX} targets"));
        }
        if let Err(refusal) = visit(site, &rules, &destination).await {
            mistakes.push(format!("line {line}: {}", mistake(refusal)?));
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
        // An earlier rule may handle the missing target.
        if rules.apply(&path.names).ok().flatten().as_ref() != Some(destination) {
            return Ok(());
        }
        refusal.text = format!("{} redirects to itself: {}", destination.to, refusal.text);
    }
    Err(refusal)
}

/// The text of a refusal; as the error if it says nothing about the site.
fn mistake(refusal: GatewayError) -> Result<String, String> {
    if refusal.is_about_a_block() { Err(refusal.text) } else { Ok(refusal.text) }
}

const RULES: &str = "_redirects";
const SHOWN_MAX: usize = 10;

/// Each target costs a few block reads.
const TARGETS_MAX: usize = 256;
