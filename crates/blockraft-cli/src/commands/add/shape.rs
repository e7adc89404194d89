//! The options of `blockraft add` that affect the CIDs. Their names are those of `ipfs add`.

use blockraft_blocks::HashCode;
use blockraft_blocks::cid::CidVersion;
use blockraft_blocks::limits::BLOCK_BYTES_MAX;
use blockraft_files::TreeOptions;
use blockraft_files::dag::metadata::Metadata;
use blockraft_files::dag::profile::{LeafFormat, UnixFsProfile};
use blockraft_files::dag::unixfs::UnixFsTime;
use blockraft_files::dag::unixfs_options::{DagLayout, UnixFsOptions, UnixFsOptionsError};
use blockraft_input::{date, size, value};
use clap::{Args, ValueEnum, value_parser};

use crate::exit::CommandError;
use crate::value_parsers;

#[derive(Debug, Args)]
pub(super) struct DagLayoutArguments {
    /// How files become blocks; equal files have equal CIDs only with the same profile and options
    #[arg(long, value_enum, ignore_case = true, default_value = "kubo-v1")]
    profile: UnixFsProfileName,
    /// As for `ipfs add`: 1 is the profile kubo-v1, and 0 is unixfs-v0-2015
    #[arg(long, value_name = "VERSION", value_parser = value_parser!(u8).range(0..=1), conflicts_with = "profile")]
    cid_version: Option<u8>,
    /// The hash function: sha2-256, sha2-512, sha3-256, blake3 or blake2b-256
    #[arg(long, default_value = "sha2-256", value_parser = value_parsers::word::<HashCode>, help_heading = HEADING)]
    hash: HashCode,
    /// Where files are cut: size-BYTES; or by content, so that versions of a file share blocks: buzhash, rabin, rabin-AVG
    /// or rabin-MIN-AVG-MAX
    #[arg(short = 's', long, value_parser = value_parsers::word::<String>, help_heading = HEADING)]
    chunker: Option<String>,
    /// Build trickle trees, which have the first bytes close to the root
    #[arg(short, long, help_heading = HEADING)]
    trickle: bool,
    /// Store file data in raw blocks; the default depends on the profile
    #[arg(long, value_name = "BOOL", value_parser = value::flag, num_args = 0..=1, require_equals = true, default_missing_value = "true", help_heading = HEADING)]
    raw_leaves: Option<bool>,
    /// Inline small blocks into their CIDs
    #[arg(long, help_heading = HEADING)]
    inline: bool,
    /// The longest block for --inline: 32 by default, and at most 128
    #[arg(long, value_name = "BYTES", value_parser = size::parse, requires = "inline", help_heading = HEADING)]
    inline_limit: Option<u64>,
    /// The maximum number of links per node of a file's DAG
    #[arg(long, value_name = "LINKS", help_heading = HEADING)]
    max_file_links: Option<u64>,
    /// Shard directories with more entries than this
    #[arg(long, value_name = "LINKS", help_heading = HEADING)]
    max_directory_links: Option<u64>,
    /// The buckets per block of a sharded directory: a power of two from 8 to 1024, by default 256
    #[arg(long, value_name = "BUCKETS", help_heading = HEADING)]
    max_hamt_fanout: Option<u64>,
    /// Store the mode of each file and directory
    #[arg(long, help_heading = HEADING)]
    pub(super) preserve_mode: bool,
    /// Store the modification time of each file, directory and link
    #[arg(long, help_heading = HEADING)]
    pub(super) preserve_mtime: bool,
    /// Store this mode for all files and directories, such as 0755
    #[arg(long, value_parser = parse_mode, conflicts_with = "preserve_mode", help_heading = HEADING)]
    mode: Option<u32>,
    /// Store this modification time for all files, directories and links: seconds since 1970, or a date in UTC such as 2030-01-31
    #[arg(long, value_name = "TIME", allow_negative_numbers = true, value_parser = parse_time, conflicts_with = "preserve_mtime", help_heading = HEADING)]
    mtime: Option<(i64, u32)>,
    /// The nanoseconds after --mtime
    #[arg(long, value_name = "NANOSECONDS", value_parser = value_parser!(u32).range(..1_000_000_000), requires = "mtime", help_heading = HEADING)]
    mtime_nsecs: Option<u32>,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum UnixFsProfileName {
    /// `ipfs add --cid-version=1`: chunks of 256 KiB
    #[value(name = "kubo-v1")]
    KuboV1,
    /// `ipfs add` with CIDs of the form Qm…
    #[value(name = "unixfs-v0-2015")]
    UnixfsV0,
    /// The profile of IPIP-499: chunks of 1 MiB
    #[value(name = "unixfs-v1-2025")]
    UnixfsV1,
}

impl DagLayoutArguments {
    pub(super) fn options(&self) -> Result<TreeOptions, CommandError> {
        let mut recipe = self.recipe().map_err(|error| CommandError::usage(error.to_string()))?;
        if recipe.profile.cid_version == CidVersion::V0 && self.hash != HashCode::Sha2_256 {
            return Err(CommandError::usage("a CIDv0 is always sha2-256").hint("use --cid-version 1"));
        }
        if matches!((self.mtime, self.mtime_nsecs), (Some((_, 1..)), Some(_))) {
            return Err(CommandError::usage("--mtime already has a fractional part").hint("leave --mtime-nsecs out"));
        }
        let modified =
            self.mtime.map(|(seconds, part)| UnixFsTime { seconds, nanoseconds: self.mtime_nsecs.unwrap_or(part) });
        let metadata = Metadata::new(self.mode, modified);
        let has_metadata = self.preserve_mode || self.preserve_mtime || !metadata.is_empty();
        recipe.profile.leaves = match (self.raw_leaves, has_metadata) {
            (Some(true), true) => {
                return Err(
                    CommandError::usage("raw leaves can't hold a mode or a time").hint("leave --raw-leaves out")
                );
            }
            (Some(true), false) => LeafFormat::Raw,
            (Some(false), _) | (None, true) => LeafFormat::DagPb,
            (None, false) => recipe.profile.leaves,
        };
        let options = TreeOptions::with_unixfs_options(recipe).metadata(metadata);
        Ok(options.preserve_mode(self.preserve_mode).preserve_time(self.preserve_mtime))
    }

    fn recipe(&self) -> Result<UnixFsOptions, UnixFsOptionsError> {
        let mut recipe = UnixFsOptions::from(match self.profile {
            _ if self.cid_version == Some(0) => UnixFsProfile::UNIXFS_V0_2015,
            UnixFsProfileName::KuboV1 => UnixFsProfile::KUBO_CID_V1,
            UnixFsProfileName::UnixfsV0 => UnixFsProfile::UNIXFS_V0_2015,
            UnixFsProfileName::UnixfsV1 => UnixFsProfile::UNIXFS_V1_2025,
        });
        recipe.hash = self.hash;
        recipe.layout = if self.trickle { DagLayout::Trickle } else { DagLayout::Balanced };
        // Allow chunks up to the largest supported block size. Nodes with a lower limit will refuse such blocks.
        recipe.set_chunker(self.chunker.as_deref().unwrap_or_default(), BLOCK_BYTES_MAX as usize)?;
        if let Some(links) = self.max_file_links {
            recipe.set_file_links(links)?;
        }
        if self.inline {
            recipe.set_inline(self.inline_limit)?;
        }
        recipe.set_directory_links(self.max_directory_links.unwrap_or(0));
        recipe.set_shard_fanout(self.max_hamt_fanout.unwrap_or(0))?;
        Ok(recipe)
    }
}

/// Parses an octal file mode, which needs a leading zero and must not exceed `0777`. This is stricter than Kubo, which
/// reads `755` as a decimal number and drops the bits above `0777`; users intend neither.
fn parse_mode(text: &str) -> Result<u32, &'static str> {
    let digits = text.strip_prefix("0o").or(text.strip_prefix('0'));
    let mode = digits.and_then(|digits| u32::from_str_radix(digits, 8).ok());
    mode.filter(|mode| (1..=0o777).contains(mode)).ok_or("a mode is octal with a leading zero, from 0001 to 0777")
}

fn parse_time(text: &str) -> Result<(i64, u32), String> {
    match value::clean(text).parse().map(|seconds| (seconds, 0)).or_else(|_| date::parse(text)) {
        Ok((0, _)) => Err("for `ipfs add`, 0 means no time: leave the option out, or use 1".to_owned()),
        time => time.map_err(|error| format!("{error}, or seconds since 1970, as from `date +%s`")),
    }
}

const HEADING: &str = "Options that change the CIDs";
