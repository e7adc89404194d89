//! Reads and replaces the cluster's denylists, which may be [stored as files](super::list_file).

use std::collections::BTreeMap;

use blockraft_blocks::{Block, Multihash};
use blockraft_catalog::ReferenceTarget;
use blockraft_catalog::settings_records::{DENYLIST_PIN, SETTINGS, SHORT_VALUE_BYTES_MAX, SettingHeadRecord};
use blockraft_client::{
    Client, Consistency, DagError, PinExtent, PinOptions, PutError, UnknownOutcomePolicy, UnpinExtentFilter,
    UnpinOptions,
};
use blockraft_node_core::member::settings_store::SettingValue;
use tracing::debug;

use crate::cluster_settings::in_force::until_in_force;
use crate::cluster_settings::list_file::{DenylistBlockFile, DenylistTextLayout, FILE_RULE, appended, index_key};
use crate::cluster_settings::values::{ClusterSettingError, listed, read, remove, text, write};
use crate::settings::shared::{DENYLIST, NAMED_DENYLISTS_MAX, is_denylist};

/// The keys of the cluster's named denylists, such as `http_denylist.badbits`.
///
/// # Errors
/// A request failed.
pub async fn named_denylists(client: &Client) -> Result<Vec<String>, DagError> {
    Ok(names(client).await?.into_iter().filter_map(|(key, is_set)| is_set.then_some(key)).collect())
}

/// The blocks in which large denylists are stored, each with the setting key of its list.
///
/// # Errors
/// See [`ClusterSettingError`].
pub async fn denylist_blocks(client: &Client) -> Result<BTreeMap<Multihash, String>, ClusterSettingError> {
    let mut keys = named_denylists(client).await?;
    let mut blocks = BTreeMap::new();
    keys.push(DENYLIST.to_owned());
    for key in keys {
        for file in DenylistBlockFile::all_in(&read_index(client, &key).await?.1) {
            blocks.extend(file.chunks.iter().chain(file.root.multihash()).map(|name| (*name, key.clone())));
        }
    }
    Ok(blocks)
}

/// The rules that were appended to a large denylist. Unlike the rest of the list, they are in no block.
///
/// # Errors
/// See [`ClusterSettingError`].
pub async fn appended_rules(client: &Client, key: &str) -> Result<String, ClusterSettingError> {
    Ok(appended(&text(&read(client, key).await?, key)?).to_owned())
}

/// Lists the key of every named denylist that ever existed, and whether it is currently set.
async fn names(client: &Client) -> Result<Vec<(String, bool)>, DagError> {
    let heads = listed(client, &format!("{SETTINGS}{DENYLIST}."), Consistency::Linearizable).await?;
    let named = heads.into_iter().filter_map(|head| {
        let key = head.name.strip_prefix(SETTINGS).filter(|key| is_denylist(key))?.to_owned();
        let is_unset =
            ReferenceTarget(head.current.target).record::<SettingHeadRecord>().is_ok_and(|head| head.value.is_none());
        Some((key, !is_unset))
    });
    Ok(named.collect())
}

/// Returns the full text of a denylist, including the part that is stored in blocks.
pub(super) async fn list_text(client: &Client, key: &str, found: &SettingValue) -> Result<String, ClusterSettingError> {
    let value = text(found, key)?;
    if !value.contains(FILE_RULE) {
        return Ok(value);
    }
    if let Some(list) = read_file(client, key, &value).await? {
        return Ok(list);
    }
    // The denylist's blocks are missing. That is either damage, or a concurrent change that replaced the list and
    // deleted its old blocks. Reread the setting to tell which.
    let is_unchanged = read(client, key).await?.record == found.record;
    Err(if is_unchanged {
        ClusterSettingError::Foreign(key.to_owned())
    } else {
        ClusterSettingError::Overtaken(key.to_owned())
    })
}

async fn read_file(client: &Client, key: &str, value: &str) -> Result<Option<String>, ClusterSettingError> {
    let (_, index) = read_index(client, key).await?;
    let Some(DenylistTextLayout { before, chunks, after }) = DenylistTextLayout::of(value, &index) else {
        return Ok(None);
    };
    let mut bytes = before.as_bytes().to_vec();
    for chunk in chunks {
        let block = client.get(chunk, Consistency::Linearizable).await.map_err(|error| block_failure(key, error))?;
        let Some(block) = block else { return Ok(None) };
        bytes.extend_from_slice(DenylistBlockFile::text_of(&block));
    }
    if !after.is_empty() && !bytes.ends_with(b"\n") {
        bytes.push(b'\n');
    }
    bytes.extend_from_slice(after.as_bytes());
    Ok(String::from_utf8(bytes).ok())
}

/// Writes a denylist's value to the catalog only. This stores no block, so it works with full disks and without the
/// bucket.
pub(super) async fn append_in_catalog(
    client: &Client,
    key: &str,
    found: SettingValue,
    value: &str,
) -> Result<(), ClusterSettingError> {
    if key != DENYLIST && found.claim.value.is_none() {
        check_new_name(client, key).await?;
    }
    write(client, key, found, value).await
}

/// Replaces a denylist, and waits until the members apply it. Fails if the stored value is no longer `found`.
pub(super) async fn replace_list(
    client: &Client,
    key: &str,
    found: SettingValue,
    list: &str,
) -> Result<(), ClusterSettingError> {
    if key != DENYLIST && found.claim.value.is_none() {
        check_new_name(client, key).await?;
    }
    // The index lists the denylist's files in the block store. All of them can be deleted after this change: each
    // belongs to a version that the change replaces, or to a concurrent write that it aborts.
    let (found_index, index) = read_index(client, key).await?;
    let older = DenylistBlockFile::all_in(&index);
    if list.len() <= INLINE_BYTES_MAX {
        write(client, key, found, list).await?;
        delete_files(client, key, &older).await;
        return Ok(());
    }
    let (file, blocks) = DenylistBlockFile::split(list, rand::random());
    let index = index + &file.index_entry();
    if index.len() > SHORT_VALUE_BYTES_MAX {
        let problem = format!("too many old files of {key} couldn't be deleted: check the cluster, and unset the list");
        return Err(ClusterSettingError::Invalid(problem));
    }
    write(client, &index_key(key), found_index, &index).await?;
    let (written, unused) = match upload(client, key, &file, blocks).await {
        Ok(true) => match write(client, key, found, &file.value()).await {
            Ok(()) => (Ok(()), older),
            Err(error @ ClusterSettingError::Overtaken(_)) => (Err(error), vec![file]),
            // Don't delete the uploaded denylist file after this error: the write of the setting may have succeeded,
            // and the setting then refers to the file.
            Err(error) => return Err(error),
        },
        Ok(false) => match write(client, key, found, list).await {
            Ok(()) => (Ok(()), [older, vec![file]].concat()),
            Err(error) => (Err(error), vec![file]),
        },
        Err(error) => (Err(error), vec![file]),
    };
    delete_files(client, key, &unused).await;
    written?;
    until_in_force(client, key).await
}

/// Removes a list. Returns whether it was set.
pub(super) async fn remove_list(client: &Client, key: &str) -> Result<bool, ClusterSettingError> {
    let (_, index) = read_index(client, key).await?;
    let existed = remove(client, key).await?;
    if existed {
        delete_files(client, key, &DenylistBlockFile::all_in(&index)).await;
    }
    Ok(existed)
}

async fn check_new_name(client: &Client, key: &str) -> Result<(), ClusterSettingError> {
    let mut others = names(client).await?;
    others.retain(|(other, _)| other != key);
    let problem = if others.iter().filter(|(_, is_set)| *is_set).count() >= NAMED_DENYLISTS_MAX {
        format!("a cluster holds at most {NAMED_DENYLISTS_MAX} named denylists: merge some, or unset one")
    } else if others.len() >= NAMES_MAX {
        format!("this cluster has used {NAMES_MAX} denylist names, which is the limit: reuse an earlier name")
    } else {
        return Ok(());
    };
    Err(ClusterSettingError::Invalid(problem))
}

/// Stores and pins the blocks of a denylist file. Returns false if they exceed the cluster's `block_bytes_max`.
async fn upload(
    client: &Client,
    key: &str,
    file: &DenylistBlockFile,
    blocks: Vec<Block>,
) -> Result<bool, ClusterSettingError> {
    let import = client.open_import().await?;
    let failed = client.put_many(blocks, UnknownOutcomePolicy::default()).await.into_iter().find_map(Result::err);
    let stored = match failed {
        None => {
            let pins = client.pin_set();
            let options = PinOptions::new(PinExtent::Recursive).named(DENYLIST_PIN);
            pins.add(&file.root, &options).await.map(|_| true).map_err(ClusterSettingError::from)
        }
        Some(PutError::BlockTooLong { .. }) => Ok(false),
        Some(error) => Err(block_failure(key, error)),
    };
    let _expires_otherwise = import.end().await;
    stored
}

/// Reads the index of a denylist's files. A damaged index is treated as empty, so that the list can still be replaced.
async fn read_index(client: &Client, key: &str) -> Result<(SettingValue, String), ClusterSettingError> {
    let found = read(client, &index_key(key)).await?;
    let index = found.texts.as_ref().map(|texts| texts.concat()).unwrap_or_default();
    Ok((found, index))
}

/// Unpins and deletes old files of a denylist. Errors are only logged, since the list's next change deletes any files
/// that remain.
async fn delete_files(client: &Client, key: &str, files: &[DenylistBlockFile]) {
    if let Err(error) = try_delete_files(client, key, files).await {
        debug!(key, %error, "old_setting_not_removed");
    }
}

async fn try_delete_files(client: &Client, key: &str, files: &[DenylistBlockFile]) -> Result<(), ClusterSettingError> {
    let pins = client.pin_set();
    let options = UnpinOptions::new(UnpinExtentFilter::Only(PinExtent::Recursive)).named(DENYLIST_PIN);
    let mut deleted = Vec::new();
    for file in files {
        pins.remove(&file.root, &options).await?;
        let mut blocks = file.chunks.clone();
        blocks.extend(file.root.multihash().copied());
        if client.delete_many(&blocks).await.iter().all(Result::is_ok) {
            deleted.push(file.clone());
        }
    }
    let (found, index) = read_index(client, key).await?;
    let left: String = DenylistBlockFile::all_in(&index)
        .iter()
        .filter(|file| !deleted.contains(file))
        .map(DenylistBlockFile::index_entry)
        .collect();
    if left == index && found.texts.is_some() { Ok(()) } else { write(client, &index_key(key), found, &left).await }
}

fn block_failure(key: &str, error: impl Into<anyhow::Error>) -> ClusterSettingError {
    ClusterSettingError::Block { key: key.to_owned(), problem: format!("{:#}", error.into()) }
}

/// The maximum size of a denylist, or of one batch of appended rules, that is stored directly in the catalog, where it
/// depends on no pin and no bucket.
pub(super) const INLINE_BYTES_MAX: usize = 32 << 10;

/// The maximum number of denylist names that a cluster can ever use. A removed list leaves a reference behind, and
/// members read the references of all settings as one page.
const NAMES_MAX: usize = 256;

const _: () = assert!(3 * NAMES_MAX <= blockraft_blocks::store::LIST_LIMIT_MAX);
