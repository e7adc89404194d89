//! The objects of a run's bucket, in S3 or in a directory, accessed without the code under test.

use std::collections::BTreeSet;
use std::fs;

use anyhow::Result;

use crate::cluster::model::run_state::RunState;
use crate::s3::objects::Objects;
use crate::s3::server::BUCKET;

/// The keys of all objects.
pub(crate) fn list(run_state: &RunState) -> Result<BTreeSet<String>> {
    let target = run_state.bucket();
    if let Some(server) = run_state.tenant.bucket {
        return Ok(Objects(server).list(target.trim_start_matches(&format!("s3://{BUCKET}/")))?.into_keys().collect());
    }
    let mut keys = BTreeSet::new();
    let mut directories = vec![target];
    while let Some(directory) = directories.pop() {
        for entry in fs::read_dir(directory)? {
            let path = entry?.path();
            let key = path.to_string_lossy().into_owned();
            if path.is_dir() {
                directories.push(key);
            } else {
                keys.insert(key);
            }
        }
    }
    Ok(keys)
}

/// A pack that contains `bytes`, and is not among the `known` objects.
pub(crate) fn new_pack_with(run_state: &RunState, known: &BTreeSet<String>, bytes: &[u8]) -> Option<String> {
    let read = |key: &str| match run_state.tenant.bucket {
        Some(server) => Objects(server).download(key).output().map(|output| output.stdout),
        None => fs::read(key),
    };
    let mut packs = (&list(run_state).ok()? - known).into_iter().filter(|key| key.contains("/packs/"));
    packs.find(|key| read(key).is_ok_and(|pack| pack.windows(bytes.len()).any(|part| part == bytes)))
}

pub(crate) fn delete(run_state: &RunState, key: &str) -> Result<()> {
    println!("{:>9}  delete {key}", "");
    match run_state.tenant.bucket {
        Some(server) => Objects(server).delete(key),
        None => Ok(fs::remove_file(key)?),
    }
}
