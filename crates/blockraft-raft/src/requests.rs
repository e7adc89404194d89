//! Client request ids, which make a repeated command take effect once.

pub(crate) mod deduplicated;
mod history;
pub(crate) mod request;
