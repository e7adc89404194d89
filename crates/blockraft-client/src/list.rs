//! Listing blocks, page by page.

use blockraft_protocol::client::{
    BLOCKS_MAX, Consistency, GiveUpReason, ListCursor, ListedBlock, Operation, OperationResult,
};
use blockraft_types::NodeId;
use futures::stream::{self, Stream};
use futures::{StreamExt, TryStreamExt};
use thiserror::Error;

use crate::client::Client;
use crate::pool::{ClusterRequestError, RequestKind};
use crate::unavailable::Unavailable;

/// A page of a listing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListPage {
    /// Visible blocks in the order of their multihashes.
    pub blocks: Vec<ListedBlock>,
    /// Where the next page begins; `None` at the end. An empty page is not always the last.
    pub next: Option<ListCursor>,
}

/// Why no page could be listed.
#[derive(Clone, Debug, Error)]
#[non_exhaustive]
pub enum ListError {
    /// No member could respond. Try again later, from the same cursor.
    #[error("no node was available to list the blocks")]
    Unavailable(#[source] Unavailable),
    /// The cluster permanently refuses the request.
    #[error("node {node} refuses the listing: {reason}")]
    Refused {
        /// The member that got the request.
        node: NodeId,
        /// The reason.
        reason: GiveUpReason,
    },
}

impl Client {
    /// A page of at most `limit` blocks (the node may send fewer), from the beginning or where another page ended.
    ///
    /// Over all pages, a block that stays visible is listed exactly once; other blocks may be listed. The listing isn't
    /// a snapshot: its pages are from different moments.
    ///
    /// # Errors
    ///
    /// [`ListError`].
    pub async fn list(
        &self,
        cursor: Option<ListCursor>,
        limit: u32,
        consistency: Consistency,
    ) -> Result<ListPage, ListError> {
        let operation = Operation::List { cursor, limit: limit.clamp(1, PAGE_BLOCKS_MAX), consistency };
        let response = self.pool.ask(&operation, RequestKind::Read, &mut self.pool.attempts()).await;
        match response.map(|response| response.result) {
            Ok(OperationResult::List { blocks, next }) => Ok(ListPage { blocks, next }),
            Ok(_) => unreachable!("the pool returns only responses that match the request type"),
            Err(error) => Err(list_error(error)),
        }
    }

    /// All blocks, fetched page by page on demand; the stream ends after an error.
    pub fn list_all(&self, consistency: Consistency) -> impl Stream<Item = Result<ListedBlock, ListError>> + '_ {
        let pages = stream::try_unfold(PageCursor::First, move |next| async move {
            let cursor = match next {
                PageCursor::First => None,
                PageCursor::From(cursor) => Some(cursor),
                PageCursor::End => return Ok(None),
            };
            let page = self.list(cursor, PAGE_BLOCKS_MAX, consistency).await?;
            Ok(Some((page.blocks, page.next.map_or(PageCursor::End, PageCursor::From))))
        });
        pages.map_ok(|blocks| stream::iter(blocks).map(Ok)).try_flatten()
    }
}

enum PageCursor {
    First,
    From(ListCursor),
    End,
}

fn list_error(error: ClusterRequestError) -> ListError {
    match error {
        ClusterRequestError::Unavailable(unavailable) => ListError::Unavailable(unavailable),
        ClusterRequestError::Refused { node, reason } => ListError::Refused { node, reason },
        ClusterRequestError::Unknown { .. } => unreachable!("reads are retried when their response is lost"),
        ClusterRequestError::TooLarge(_) => unreachable!("a list request contains at most one multihash"),
    }
}

/// The maximum number of blocks in a requested page.
const PAGE_BLOCKS_MAX: u32 = 1_000;

const _: () = assert!(PAGE_BLOCKS_MAX as usize <= BLOCKS_MAX);
