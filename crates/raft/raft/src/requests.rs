//! Client request ids, which make a repeated command take effect once.

pub(crate) mod deduplicated;
pub(crate) mod history;
pub(crate) mod horizon;
pub(crate) mod request;
pub(crate) mod stamp;
