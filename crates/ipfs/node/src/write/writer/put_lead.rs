//! Puts of several blocks, followed by a command that needs them.

use core::pin::pin;

use blockraft_blocks::Block;
use blockraft_catalog::AnyCommand;
use blockraft_node_core::member::write_error::WriteError;
use blockraft_node_core::member::write_machine::CompletedWrite;
use blockraft_types::RequestId;
use futures::future::{BoxFuture, join, try_join_all};
use tokio::sync::Notify;

use super::{CommandWriter, PutRequest};
use crate::read::reader::BlockReader;

type PutsAndCommand = (Result<(), WriteError>, Option<Result<CompletedWrite, WriteError>>);

impl CommandWriter {
    /// Puts `blocks` with consecutive request ids from `request_id`, and executes `command` with the next id. The
    /// command usually shares the log entry of the last put, but it may be applied before a put, or although a put
    /// fails.
    ///
    /// Returns the first error of any put, and the command's result. The latter is `None` if a put failed before the
    /// command began.
    pub(crate) fn put_all_before<'a>(
        &'a self,
        reader: &'a BlockReader,
        request_id: RequestId,
        blocks: &'a [Block],
        command: AnyCommand,
    ) -> BoxFuture<'a, PutsAndCommand> {
        Box::pin(async move {
            let signals: Vec<Notify> = blocks.iter().map(|_| Notify::new()).collect();
            let mut puts = Vec::new();
            let mut request_id = request_id;
            for (block, signal) in blocks.iter().zip(&signals) {
                // The command is sent once every put has signalled. A new block signals when its put is queued, but a
                // block that is already in the catalog only when its put has succeeded: otherwise the command would
                // succeed even after a failed put, although the block's copies may be damaged.
                let queued = (!reader.sees(block.multihash())).then_some(signal);
                puts.push(async move {
                    self.perform(Some(request_id), PutRequest { block, reader, queued })
                        .await
                        .map(|_| signal.notify_one())
                });
                request_id = request_id.plus(1);
            }
            let mut puts = pin!(try_join_all(puts));
            let queued = async {
                for signal in &signals {
                    signal.notified().await;
                }
            };
            let next = self.run_without_permit(Some(request_id), command);
            tokio::select! {
                biased;
                put = &mut puts => match put {
                    Ok(_) => (Ok(()), Some(next.await)),
                    Err(error) => (Err(error), None),
                },
                () = queued => {
                    let (put, done) = join(puts, next).await;
                    (put.map(drop), Some(done))
                }
            }
        })
    }
}
