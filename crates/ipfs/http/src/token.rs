//! Tokens for clients on other machines. The node keeps their records.

pub use blockraft_node::token::{BadTokenName, ParseScopeError, Scope, TOKENS, Token, TokenName, USAGES, Usage};
