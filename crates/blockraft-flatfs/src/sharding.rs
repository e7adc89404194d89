//! Maps between multihashes and the paths of their files.

use cid::Cid;
use cid::multihash::Multihash;
use multibase::Base;

/// The function in a `SHARDING` file: which characters of a key name its directory.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Sharding {
    function: Function,
    width: usize,
}

#[derive(Clone, Copy, Debug)]
enum Function {
    Prefix,
    Suffix,
    NextToLast,
}

impl Sharding {
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let (name, width) = text.trim().strip_prefix("/repo/flatfs/shard/v1/")?.split_once('/')?;
        let function = match name {
            "prefix" => Function::Prefix,
            "suffix" => Function::Suffix,
            "next-to-last" => Function::NextToLast,
            _ => return None,
        };
        Some(Self { function, width: width.parse::<u8>().ok().filter(|width| *width != 0)?.into() })
    }

    /// Whether `name` has the length and the alphabet of this function's directories.
    pub(crate) fn may_yield(self, name: &str) -> bool {
        name.len() == self.width && name.bytes().all(|byte| matches!(byte, b'A'..=b'Z' | b'2'..=b'7' | b'_'))
    }

    pub(crate) fn place(self, cid: &Cid) -> Place {
        let key = encode(cid);
        let width = self.width;
        let last = |key: &str| format!("{:_>width$}", key.get(key.len().saturating_sub(width)..).unwrap_or_default());
        let shard = match self.function {
            Function::Prefix => format!("{key:_<width$.width$}"),
            Function::Suffix => last(&key),
            Function::NextToLast => last(key.get(..key.len().saturating_sub(1)).unwrap_or_default()),
        };
        Place { file: format!("{shard}/{key}{EXTENSION}"), shard }
    }
}

/// The paths of a block, relative to the store's directory.
#[derive(Clone, Debug)]
pub(crate) struct Place {
    pub(crate) shard: String,
    pub(crate) file: String,
}

/// The raw CID of a key, if the key is exactly what [`Sharding::place`] would use for it.
pub(crate) fn decode(key: &str) -> Option<Cid> {
    let cid = Cid::new_v1(RAW, Multihash::from_bytes(&Base::Base32Upper.decode(key).ok()?).ok()?);
    (encode(&cid) == key).then_some(cid)
}

fn encode(cid: &Cid) -> String {
    Base::Base32Upper.encode(cid.hash().to_bytes())
}

pub(crate) const DEFAULT_SHARDING: &str = "/repo/flatfs/shard/v1/next-to-last/2\n";
pub(crate) const EXTENSION: &str = ".data";
/// The multicodec number of raw bytes.
pub(crate) const RAW: u64 = 0x55;
