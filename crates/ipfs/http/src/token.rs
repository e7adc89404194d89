//! Tokens for clients on other machines. The node keeps their records.

pub use blockraft_node::token::{
    BadTokenName, ParseScopeError, TOKENS, Token, TokenName, TokenScope, TokenUsage, USAGES,
};
