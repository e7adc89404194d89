//! CIDs in the base that a client asks for.

use blockraft_blocks::Cid;
use blockraft_blocks::cid::CidVersion;
use blockraft_catalog::{DagNodeId, PinRoot};
use multibase::Base;

use crate::rpc::error::RpcError;
use crate::rpc::query::RpcQuery;

/// The options `cid-base` and `upgrade-cidv0-in-output`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct CidOutputFormat {
    base: Base,
    upgrades: bool,
}

impl CidOutputFormat {
    pub(crate) fn of(query: &RpcQuery) -> Result<Self, RpcError> {
        let named = |name| base_named(name).ok_or_else(|| RpcError::bad_request(format!("unknown cid-base {name:?}")));
        let base = query.text("cid-base").filter(|name| !name.is_empty()).map(named).transpose()?;
        // A CIDv0 can only be written in base 58, so asking for another base upgrades it to CIDv1 by default.
        let upgrades = query.flag("upgrade-cidv0-in-output", base.is_some_and(|base| base != Base::Base58Btc))?;
        Ok(Self { base: base.unwrap_or(Base::Base32Lower), upgrades })
    }

    pub(crate) fn text(self, cid: &Cid) -> String {
        if cid.version() == CidVersion::V0 && !self.upgrades {
            return cid.to_string();
        }
        multibase::encode(self.base, version_1(cid).to_bytes())
    }
}

/// The base with this name or prefix.
pub(crate) fn base_named(name: &str) -> Option<Base> {
    BASES.iter().find(|(known, base)| *known == name || name == base.code().to_string()).map(|(_, base)| *base)
}

/// The canonical CID of a DAG node.
pub(crate) fn cid_of(dag_node: &DagNodeId) -> Cid {
    PinRoot::any(*dag_node).cid()
}

fn version_1(cid: &Cid) -> Cid {
    cid.multihash().map_or_else(|| cid.clone(), |multihash| Cid::v1(cid.codec(), *multihash))
}

const BASES: [(&str, Base); 12] = [
    ("base2", Base::Base2),
    ("base8", Base::Base8),
    ("base16", Base::Base16Lower),
    ("base16upper", Base::Base16Upper),
    ("base32", Base::Base32Lower),
    ("base32upper", Base::Base32Upper),
    ("base36", Base::Base36Lower),
    ("base36upper", Base::Base36Upper),
    ("base58btc", Base::Base58Btc),
    ("base58flickr", Base::Base58Flickr),
    ("base64", Base::Base64),
    ("base64url", Base::Base64Url),
];
