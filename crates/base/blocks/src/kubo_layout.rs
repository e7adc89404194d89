//! Reads the layout of Kubo's `blocks` directory (flatfs), for `blockraft-flatfs` and for `blockraft import --from`.
//!
//! This module has no stable API. It finds the files of blocks and decodes their names. It locks and changes nothing,
//! and its callers decide what to do about a misnamed or misplaced file.
//!
//! # Example
//!
//! ```
//! use blockraft_blocks::kubo_layout::sharding::{DEFAULT_SHARDING, ShardingScheme};
//!
//! let sharding = ShardingScheme::parse(DEFAULT_SHARDING).ok_or("unknown shard function")?;
//! let empty_directory = "QmUNLLsPACCz1vLxQVkXqqLX5R1X345qqfHbsf67hvA3Nn".parse()?;
//! assert_eq!(sharding.block_paths(&empty_directory).shard, "X3");
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

#![expect(clippy::disallowed_methods, reason = "this module reads a directory, and nothing else in the crate uses it")]

pub mod entries;
pub mod names;
pub mod sharding;
