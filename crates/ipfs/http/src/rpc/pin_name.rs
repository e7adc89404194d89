//! Reserves the pin name of a reference's versions for the owners that may update the reference.

use blockraft_catalog::VERSION_PINS;
use blockraft_node::Consistency;

use crate::rpc::call::RpcCall;
use crate::rpc::error::RpcError;

/// Passes the call on if its caller may use the pin name in `option`.
pub(crate) async fn checked(call: RpcCall, option: &str) -> Result<RpcCall, RpcError> {
    let reference = call.query.text(option).and_then(|name| name.strip_prefix(VERSION_PINS));
    if let (Some(reference), Some(owner)) = (reference, call.caller.owner()) {
        let record = call.node().owner(owner, Consistency::default()).await?.value;
        if !record.is_some_and(|record| record.references.iter().any(|granted| granted.as_str() == reference)) {
            return Err(RpcError::forbidden(format!(
                "this pin name is reserved for versions of the reference {reference:?}; choose another name"
            )));
        }
    }
    Ok(call)
}
