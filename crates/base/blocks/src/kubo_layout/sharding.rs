//! Maps multihashes to the paths of their files.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use cid::Cid;

use crate::kubo_layout::names::{EXTENSION, OWNER, README, SHARDING, encode_key};

/// The shard function in a `SHARDING` file, which selects the characters of a key that name its shard directory.
#[derive(Clone, Copy, Debug)]
pub struct ShardingScheme {
    function: ShardFunction,
    width: usize,
}

#[derive(Clone, Copy, Debug)]
enum ShardFunction {
    Prefix,
    Suffix,
    NextToLast,
}

impl ShardingScheme {
    /// Parses the text of `SHARDING`.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let (name, width) = text.trim().strip_prefix(VERSION_1)?.split_once('/')?;
        let function = match name {
            "prefix" => ShardFunction::Prefix,
            "suffix" => ShardFunction::Suffix,
            "next-to-last" => ShardFunction::NextToLast,
            _ => return None,
        };
        Some(Self { function, width: width.parse::<u8>().ok().filter(|width| *width != 0)?.into() })
    }

    /// Whether `name` has the length and the alphabet of this function's shard directories, and isn't the name of a
    /// known file.
    #[must_use]
    pub(crate) fn is_shard(self, name: &str) -> bool {
        name.len() == self.width
            && name.bytes().all(|byte| matches!(byte, b'A'..=b'Z' | b'2'..=b'7' | b'_'))
            && ![SHARDING, OWNER, README].contains(&name)
    }

    /// Where the file of a block belongs.
    #[must_use]
    pub fn block_paths(self, cid: &Cid) -> BlockPaths {
        let key = encode_key(cid);
        let width = self.width;
        let last = |key: &str| format!("{:_>width$}", key.get(key.len().saturating_sub(width)..).unwrap_or_default());
        let shard = match self.function {
            ShardFunction::Prefix => format!("{key:_<width$.width$}"),
            ShardFunction::Suffix => last(&key),
            ShardFunction::NextToLast => last(key.get(..key.len().saturating_sub(1)).unwrap_or_default()),
        };
        BlockPaths { file: format!("{shard}/{key}{EXTENSION}"), shard }
    }
}

/// The paths of a block, relative to the store's directory.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct BlockPaths {
    /// The shard directory.
    pub shard: String,
    /// The file, including its shard directory.
    pub file: String,
}

/// Reads the start of the `SHARDING` file in `root`. A valid file is short enough to be read completely.
///
/// # Errors
/// The file can't be read.
pub fn read(root: &Path) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    File::open(root.join(SHARDING))?.take(SHARDING_BYTES_MAX).read_to_end(&mut bytes)?;
    Ok(bytes)
}

/// Whether the text of `SHARDING` specifies version 1 of the layout. If so, the blocks can be listed even if the shard
/// function is unknown.
#[must_use]
pub fn is_version_1(text: &str) -> bool {
    text.trim().starts_with(VERSION_1)
}

/// The text of `SHARDING` in a new Kubo repository.
pub const DEFAULT_SHARDING: &str = "/repo/flatfs/shard/v1/next-to-last/2\n";
const VERSION_1: &str = "/repo/flatfs/shard/v1/";
const SHARDING_BYTES_MAX: u64 = 256;

#[cfg(test)]
mod tests {
    use blockraft_test_inputs::check_parser;
    use cid::Cid;

    use super::{DEFAULT_SHARDING, ShardingScheme};

    #[test]
    fn mutated_shard_functions_cause_no_panic() {
        check_parser(&[DEFAULT_SHARDING], |bytes| {
            ShardingScheme::parse(&String::from_utf8_lossy(bytes))
                .map(|sharding| sharding.block_paths(&Cid::default()))
                .is_some()
        });
    }
}
