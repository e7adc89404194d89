//! Refunds the quota charged for uploads that never arrived, or whose node stopped.

use core::time::Duration;

use blockraft_catalog::{DagCommand, Names, RequestCommand};
use tracing::debug;

use crate::keeper::host::{PinKeeperError, PinKeeperHost, read};

/// Periodically refunds the quota charged for lost uploads. Never returns.
pub(crate) async fn refund_lost_uploads(host: &dyn PinKeeperHost) {
    loop {
        if let Err(error) = sweep(host).await {
            debug!(%error, "uploads_not_refunded");
        }
    }
}

/// Waits, and then refunds the earlier charges whose blocks are still absent, or whose upload was abandoned.
pub(crate) async fn sweep(host: &dyn PinKeeperHost) -> Result<(), PinKeeperError> {
    let begun = read(host, |rows| rows.cluster_version()).await;
    host.sleep(PUT_TIME_MAX).await;
    let through = begun?.position.index;
    let mut after = None;
    loop {
        let (page, abandoned) = read(host, move |rows| {
            Ok((rows.refundable(after, through)?.value, rows.abandoned_uploads(after, through)?))
        })
        .await?;
        for (owner, discard) in abandoned {
            host.commit(DagCommand::Request(RequestCommand::Owner(owner, discard))).await?;
        }
        for names in Names::lists(&page.items) {
            host.commit(DagCommand::Request(RequestCommand::Refund { names, through })).await?;
        }
        after = page.next;
        if after.is_none() {
            return Ok(());
        }
        host.sleep(PAGE_PAUSE).await;
    }
}

/// A put counts as lost if it hasn't arrived this long after its charge.
const PUT_TIME_MAX: Duration = Duration::from_secs(300);

const PAGE_PAUSE: Duration = Duration::from_millis(100);
