//! The shared error text for a node whose release doesn't support a request.

/// The error text that follows the name of a node that rejected a request as malformed, which suggests that its release
/// is too old. The text adds advice for upgrades from 0.6.0 or earlier, which require stopping all members.
pub(crate) const UPGRADE_NODE: &str = "runs a release that doesn't support the request: upgrade the node; \
    from 0.6.0 or earlier, stop all members first";
