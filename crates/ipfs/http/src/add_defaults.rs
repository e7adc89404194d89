//! The defaults of the RPC's `add`, under the names of Kubo's `Import` section.

use blockraft_blocks::HashCode;
use blockraft_blocks::cid::CidVersion;
use blockraft_blocks::limits::BLOCK_BYTES_MAX;
use blockraft_files::dag::profile::{DirectorySizeMethod, UnixFsProfile};
use blockraft_files::dag::unixfs_options::{DagLayout, UnixFsOptions};
use blockraft_input::{size, value};
use thiserror::Error;

/// The options that `add` uses when a request omits them. By default they match a fresh Kubo installation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AddDefaults {
    /// The default UnixFS options. The CID version and the leaf format aren't taken from here, because they depend on
    /// other options unless they are set explicitly.
    pub(crate) recipe: UnixFsOptions,
    pub(crate) cid_version: Option<CidVersion>,
    pub(crate) raw_leaves: Option<bool>,
}

/// A setting that Kubo's `Import` section doesn't have, or a value that isn't supported.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("{setting:?}: {reason}")]
pub struct ParseAddDefaultsError {
    setting: String,
    reason: String,
}

impl AddDefaults {
    /// Reads settings such as `CidVersion=1`, and the names of Kubo's profiles. Later items override earlier ones.
    ///
    /// # Errors
    ///
    /// [`ParseAddDefaultsError`] names the first wrong item.
    pub fn parse<'a>(settings: impl IntoIterator<Item = &'a str>) -> Result<Self, ParseAddDefaultsError> {
        let mut defaults = Self::default();
        let mut shards_by_size = true;
        let error = |setting: &str, reason| ParseAddDefaultsError { setting: setting.to_owned(), reason };
        for setting in settings {
            let lower = setting.to_lowercase();
            let (key, text) = lower.split_once('=').unwrap_or((&lower, ""));
            let key = key.trim().trim_start_matches("import.");
            let text = text.trim().trim_matches('"');
            defaults.set(key, text, &mut shards_by_size).map_err(|reason| error(setting, reason.to_string()))?;
        }
        if !shards_by_size {
            defaults.recipe.profile.directory_bytes_max = usize::MAX;
        }
        if defaults.cid_version == Some(CidVersion::V0) && defaults.recipe.hash != HashCode::Sha2_256 {
            return Err(error("CidVersion=0", "a CIDv0 is always sha2-256: use CidVersion=1".to_owned()));
        }
        Ok(defaults)
    }

    fn set(&mut self, key: &str, text: &str, shards_by_size: &mut bool) -> Result<(), Box<dyn std::error::Error>> {
        let recipe = &mut self.recipe;
        let number = || text.parse::<u64>().map_err(|_| "the value must be a whole number");
        match (key, text) {
            ("unixfs-v0-2015", "") => {
                *self = Self::of(UnixFsProfile::UNIXFS_V0_2015);
                *shards_by_size = true;
            }
            ("unixfs-v1-2025", "") => {
                *self = Self::of(UnixFsProfile::UNIXFS_V1_2025);
                *shards_by_size = true;
            }
            (_, "") => return Err(KEYS.into()),
            ("cidversion", "0") => self.cid_version = Some(CidVersion::V0),
            ("cidversion", "1") => self.cid_version = Some(CidVersion::V1),
            ("cidversion", _) => return Err("the value must be 0 or 1".into()),
            ("unixfsrawleaves", _) => self.raw_leaves = Some(value::flag(text)?),
            ("hashfunction", _) => recipe.hash = text.parse()?,
            ("unixfschunker", _) => recipe.set_chunker(text, BLOCK_BYTES_MAX as usize)?,
            ("unixfsdaglayout", "balanced") => recipe.layout = DagLayout::Balanced,
            ("unixfsdaglayout", "trickle") => recipe.layout = DagLayout::Trickle,
            ("unixfsdaglayout", _) => return Err("the value must be balanced or trickle".into()),
            ("unixfsfilemaxlinks", _) => recipe.set_file_links(number()?)?,
            ("unixfsdirectorymaxlinks", _) => recipe.set_directory_links(number()?),
            ("unixfshamtdirectorymaxfanout", _) => recipe.set_shard_fanout(number()?)?,
            ("unixfshamtdirectorysizethreshold", _) => {
                // As in Kubo, a threshold of 0 means that a directory is never sharded because of its size.
                let bytes = usize::try_from(size::parse(text)?).ok().filter(|bytes| *bytes > 0);
                recipe.profile.directory_bytes_max = bytes.unwrap_or(usize::MAX);
            }
            ("unixfshamtdirectorysizeestimation", _) => {
                (recipe.profile.directory_measure, *shards_by_size) = match text {
                    "links" => (DirectorySizeMethod::NamesAndCids, true),
                    "block" => (DirectorySizeMethod::Block, true),
                    "disabled" => (DirectorySizeMethod::NamesAndCids, false),
                    _ => return Err("the value must be links, block or disabled".into()),
                };
            }
            _ => return Err(KEYS.into()),
        }
        Ok(())
    }

    fn of(profile: UnixFsProfile) -> Self {
        let version = profile.cid_version;
        Self { recipe: profile.into(), cid_version: Some(version), raw_leaves: Some(version == CidVersion::V1) }
    }
}

impl Default for AddDefaults {
    fn default() -> Self {
        Self { recipe: UnixFsProfile::UNIXFS_V0_2015.into(), cid_version: None, raw_leaves: None }
    }
}

const KEYS: &str = "write unixfs-v1-2025, unixfs-v0-2015, or KEY=VALUE with CidVersion, HashFunction or a key that \
                    begins with UnixFS, as `ipfs config Import` prints them";
