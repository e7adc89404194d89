//! The shared error text for a node whose release doesn't support a request.

/// Follows the name of a node that has refused a request as malformed. Nodes of release 0.7.0 know every request.
pub(crate) const UPGRADE_NODE: &str = "runs a release that doesn't support the request: upgrade the node; \
    from 0.6.0 or earlier, stop all members first";
