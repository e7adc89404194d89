//! IPNS: key management, records, and names that publish the current target of a catalog reference.

pub(crate) mod binding;
pub(crate) mod key_claim;
pub(crate) mod key_format;
pub(crate) mod key_record;
pub(crate) mod key_view;
pub(crate) mod keys;
pub(crate) mod publisher;
pub(crate) mod record;
pub(crate) mod replication;
pub(crate) mod resolver;
pub(crate) mod routing;
pub(crate) mod signer;
