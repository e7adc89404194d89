//! Implements the traits through which a Raft member drives its replicated block store.

use core::sync::atomic::Ordering;
use std::io;
use std::sync::{Arc, Weak};

use blockraft_raft::{
    BlockRepairer, EncodedCommand, ExternalCommands, ExternalStore, NewMemberInfo, OriginalCommand, Peers, Snapshot,
    SnapshotPurpose, StoreAttachment, StoreFuture, StoreReport,
};
use bytes::Bytes;

use crate::backend::BlockStoreBackend;
use crate::replica::{BlockStoreReplica, needs_restart};
use crate::rows::TableFailure;
use crate::rows::space::TableSpaceGauge;
use crate::task::{StoreTask, finish};
use crate::tracker::event::Event;
use crate::volume;

pub(crate) struct ExternalBlocks<B: BlockStoreBackend> {
    replica: Weak<BlockStoreReplica<B>>,
    list_failure: Arc<TableFailure>,
    gauge: Arc<TableSpaceGauge>,
}

impl<B: BlockStoreBackend> BlockStoreReplica<B> {
    pub(crate) fn external(self: &Arc<Self>) -> Arc<ExternalBlocks<B>> {
        let list_failure = Arc::clone(&self.owner.list_failure);
        let gauge = Arc::clone(&self.owner.gauge);
        Arc::new(ExternalBlocks { replica: Arc::downgrade(self), list_failure, gauge })
    }

    pub(crate) fn repairer(self: &Arc<Self>) -> BlockRepairer {
        let store: Arc<dyn ExternalStore> = self.external();
        store.into()
    }
}

impl<B: BlockStoreBackend> ExternalBlocks<B> {
    pub(crate) fn replica(&self) -> io::Result<Arc<BlockStoreReplica<B>>> {
        self.replica.upgrade().ok_or_else(|| io::Error::other("the application has dropped its block store"))
    }
}

impl<B: BlockStoreBackend> ExternalStore for ExternalBlocks<B> {
    fn refusal_reason(&self, member: &NewMemberInfo) -> io::Result<Option<String>> {
        self.replica()?.refusal_reason(member)
    }

    fn attach(&self, member: StoreAttachment) -> io::Result<()> {
        self.replica()?.attach(member)
    }

    fn run(&self, peers: Arc<Peers>) -> StoreFuture<io::Error> {
        let task = self.replica().and_then(|replica| {
            if replica.owner.has_table && !replica.is_database.load(Ordering::Relaxed) {
                return Err(io::Error::other(
                    "an `App` can't keep state of its own beside `CidBlocks::on_disk`: use `CidBlocks::with_state`, or \
                     forward `database` if the wrapper has no state",
                ));
            }
            Ok((volume::watch(Arc::clone(&replica), Arc::clone(&peers)), StoreTask::new(replica, peers)))
        });
        match task {
            Ok((watch, task)) => Box::pin(async {
                tokio::select! {
                    biased;
                    error = task.run() => error,
                    error = watch => error,
                }
            }),
            Err(error) => Box::pin(async { error }),
        }
    }

    fn respond(&self, request: Vec<u8>) -> StoreFuture<Bytes> {
        let response = self.replica().map(|replica| replica.spawn(move |replica| Ok(replica.respond(&request))));
        Box::pin(async { async { response?.await }.await.unwrap_or_default() })
    }

    fn report(&self) -> StoreReport {
        let mut report = self.replica().map(|replica| replica.view().report()).unwrap_or_default();
        if self.gauge.is_full() {
            report.health.is_full = true;
            report.error.get_or_insert_with(|| "the volume of the block list is nearly full".to_owned());
        }
        report
    }

    fn is_volume_full(&self) -> bool {
        self.gauge.is_full()
    }

    fn recheck_lost(&self) {
        if let Ok(replica) = self.replica() {
            replica.owner.tell(Event::InquiryRequested);
            replica.wake.notify_one();
        }
    }

    fn is_readable(&self) -> bool {
        !self.list_failure.has_failed()
    }

    fn snapshot_for(&self, purpose: SnapshotPurpose) -> Option<Snapshot> {
        self.replica().ok()?.snapshot_for(purpose)
    }

    fn accept(&self) -> io::Result<()> {
        self.replica()?.offload(BlockStoreReplica::claim)
    }

    fn stop(&self) {
        if let Ok(replica) = self.replica() {
            replica.begin_stop();
        }
    }

    fn finish(&self, peers: Arc<Peers>) -> StoreFuture<()> {
        match self.replica() {
            Ok(replica) => Box::pin(finish(replica, peers)),
            Err(_) => Box::pin(async {}),
        }
    }
}

impl<B: BlockStoreBackend> ExternalCommands<B::Command> for ExternalBlocks<B> {
    fn adds_blocks(&self, command: &B::Command) -> bool {
        B::adds_blocks(command)
    }

    fn check(&self, command: &B::Command) -> io::Result<()> {
        // Check the command against the store, unless the replica has been dropped. In that case the member has
        // stopped, and refuses the command with its own error.
        self.replica.upgrade().map_or(Ok(()), |replica| replica.store.check(command))
    }

    fn salvage(&self, command: &B::Command) -> io::Result<()> {
        self.replica()?.salvage(command).map_err(needs_restart)
    }

    fn finish_salvage(&self) -> io::Result<()> {
        self.replica()?.finish_salvage().map_err(needs_restart)
    }

    fn original(&self, command: &B::Command) -> Option<OriginalCommand> {
        // Return `None` for a command that other members couldn't decode. The member then tries to decode it itself,
        // and refuses it.
        if B::is_decodable(command) { Some(Box::new(command.clone())) } else { None }
    }

    fn decode(&self, commands: &mut dyn Iterator<Item = EncodedCommand>) -> Option<Vec<B::Command>> {
        self.replica().ok()?.decode(commands)
    }
}
