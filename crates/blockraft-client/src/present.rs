//! Asking whether blocks are present before sending their bytes.
//!
//! The presence query is a put without bytes, see [`UnverifiedBlock::is_name`].

use std::sync::Arc;
use std::time::Duration;

use blockraft_blocks::Block;
use blockraft_protocol::client::{GiveUpReason, Operation, UnverifiedBlock};
use bytes::Bytes;

use crate::attempts::RetryState;
use crate::pool::{ClusterRequestError, MemberPool, RequestKind};

impl MemberPool {
    /// The indices of blocks that are present already, in ascending order; empty if a presence query isn't worthwhile.
    /// A node confirms a block only after reading and checking its copy.
    pub(crate) async fn already_present(self: &Arc<Self>, blocks: &[Block], is_in_session: bool) -> Vec<usize> {
        let bytes = blocks.iter().map(|block| block.bytes().len()).sum();
        if !self.duplicates.should_query(bytes) || is_in_session && self.may_change_yet() {
            return Vec::new();
        }
        // Use a short timeout for the presence query: sending the blocks is better than waiting long for a response.
        let mut attempts = RetryState::new(QUERY_TIME_MAX.min(self.options.request_time_max / 4));
        // Leave out the empty block: a presence query is a put without bytes, which for the empty block would be a real
        // put.
        let is_asked = |(_, block): &(usize, &Block)| !block.bytes().is_empty();
        let mut asked: Vec<usize> = blocks.iter().enumerate().filter(is_asked).map(|(index, _)| index).collect();
        for _ in 0..ABSENT_MAX {
            let names: Vec<_> = asked.iter().filter_map(|index| blocks.get(*index)).map(without_bytes).collect();
            if names.is_empty() {
                break;
            }
            match self.ask(&Operation::Put { blocks: names }, RequestKind::Read, &mut attempts).await {
                Ok(_) => return asked,
                // Block `number` is absent. The blocks before it are present, but the refusal doesn't say as of which
                // log position, so repeat the query without the absent block.
                Err(ClusterRequestError::Refused { reason: GiveUpReason::HashMismatch { number }, .. })
                    if (number as usize) < asked.len() =>
                {
                    asked.remove(number as usize);
                }
                Err(_) => break,
            }
        }
        self.duplicates.asked_in_vain();
        Vec::new()
    }

    /// Whether a cancelled write of this client may still be applied. The next write in the session prevents that, but
    /// a presence query doesn't.
    fn may_change_yet(&self) -> bool {
        self.session.0.try_lock().map_or(true, |session| session.as_ref().is_some_and(|session| session.is_open()))
    }
}

fn without_bytes(block: &Block) -> UnverifiedBlock {
    UnverifiedBlock { multihash: *block.multihash(), bytes: Bytes::new() }
}

/// How many blocks of a put may turn out to be absent before the client sends all remaining blocks.
const ABSENT_MAX: usize = 4;

/// How long a presence query may take, across all members.
const QUERY_TIME_MAX: Duration = Duration::from_secs(2);
