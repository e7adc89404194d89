//! The check of a stored folder's `_redirects`, for those who deploy the folder.

use blockraft_blocks::{Cid, Codec};
use blockraft_files::{BlockAccess, Content, ResolvePathError, cat, open, resolve};
use blockraft_graph::path::ContentPath;
use bytes::Bytes;
use futures::TryStreamExt;

use crate::gateway::redirects::{REDIRECTS_BYTES_MAX, redirects_mistakes};
use crate::rpc::failure::Failure;

/// A few warnings about the file `_redirects` in `root`, each of which begins with the file's name.
pub async fn redirects_warnings<A: BlockAccess + Clone>(access: &A, root: &Cid) -> Vec<String> {
    let mistakes = match mistakes(access, root).await {
        Ok(mistakes) => mistakes,
        Err(failure) => return vec![format!("{RULES} wasn't checked: {}", failure.message())],
    };
    let rest = (SHOWN_MAX < mistakes.len()).then(|| format!("{RULES} has {} wrong lines in all", mistakes.len()));
    mistakes
        .iter()
        .take(SHOWN_MAX)
        .map(|mistake| format!("{RULES} would break a site: {mistake}"))
        .chain(rest)
        .collect()
}

async fn mistakes<A: BlockAccess + Clone>(access: &A, root: &Cid) -> Result<Vec<String>, Failure> {
    if root.codec() != Codec::DAG_PB {
        return Ok(Vec::new());
    }
    let rules = match resolve(access, ContentPath { root: root.clone(), names: vec![RULES.into()] }).await {
        Err(ResolvePathError::Path(_)) => return Ok(Vec::new()),
        found => found?,
    };
    if !matches!(open(access, &rules).await?, Content::File { .. }) {
        return Ok(vec!["put a plain file in its place".to_owned()]);
    }
    let pieces: Vec<Bytes> = cat(access.clone(), rules, 0..REDIRECTS_BYTES_MAX + 1).try_collect().await?;
    Ok(redirects_mistakes(&pieces.concat()))
}

const RULES: &str = "_redirects";
const SHOWN_MAX: usize = 10;
