//! What a front end needs to serve cold blocks: read-ahead, and whether another node would serve them better.
//!
//! The gateway and the RPC read files in groups of 16 blocks. After the first group, they read ahead by up to 64 blocks
//! of the requested range. Read-ahead ends with the request, and is suspended while GETs are queued or slow.
//!
//! A read waits as long as data arrives. A native client waits beyond its timeout, up to an hour per request, while its
//! node receives 64 KiB about every 20 s. If a GET fails, or no data arrives for about 10 s, the node asks the other
//! members for a copy, and then fails the read. Later reads fail within a second, until the bucket responds again.
//!
//! A node without `local_bytes` that can't open the bucket stays ready until a cold read fails.

use blockraft_blocks::Multihash;

use crate::node::Node;
use crate::runtime;

impl Node {
    /// Announces blocks that the caller will read soon. Those without a local copy are fetched from the bucket, if link
    /// and memory have room. Dropping the result ends the requests and frees the bytes.
    #[must_use]
    pub fn read_ahead(&self, multihashes: &[Multihash]) -> Option<Box<dyn Send>> {
        if self.shared.reader.bucket.traffic.lock().cold_reads == 0 {
            return None;
        }
        let (reader, names) = (self.shared.reader.clone(), multihashes.to_vec());
        // The handle holds the task's result, and so the blocks.
        let task = runtime::spawn(async move {
            let (has_copies, mut cold) = (reader.blocks.has_many(&names).await.ok()?, Vec::new());
            for (name, has_copy) in names.iter().zip(has_copies) {
                if !has_copy && let Some(at) = reader.rows.located(name).ok()? {
                    cold.push((at.pack, u64::from(at.offset)..u64::from(at.offset) + u64::from(at.length)));
                }
            }
            let tier = if cold.is_empty() { None } else { reader.rows.tier().ok()?.value }?;
            reader.cache.read_ahead(&reader.bucket.folder(&tier).await.ok()?, cold)
        });
        Some(Box::new(task.abort_on_drop()))
    }

    /// Whether another cluster has taken over the bucket, or the bucket holds a newer history than this cluster's. The
    /// node then refuses writes. The cluster records this finding, so it holds on every member and after restarts, until a
    /// check of the bucket refutes it. Right after a start, this waits up to three seconds for the bucket to respond.
    pub async fn is_replaced(&self) -> bool {
        self.shared.writer.fence.is_replaced().await
    }

    /// Whether this node needs the bucket for reads and can't open it, while at least half of the voters report no trouble.
    ///
    /// False once an outage has reached all members: no other node would serve more.
    #[must_use]
    pub fn lacks_bucket_alone(&self) -> bool {
        if self.shared.reader.bucket.failure().is_none() {
            return false;
        }
        let (status, membership) = (self.bucket_status(), self.memberships().borrow().membership.clone());
        let needs_it = 0 < status.cold_blocks && (status.local_bytes_max.is_some() || 0 < status.traffic.failed_reads);
        // Without its own report, every member could take itself for the only one.
        let has_reported = status.members.iter().any(|it| it.node == self.shared.identity.node && it.trouble.is_some());
        let voters = status.members.iter().filter(|member| membership.is_voter(member.node));
        let sound = voters.clone().filter(|member| member.trouble.is_none()).count();
        needs_it && has_reported && voters.count() <= 2 * sound
    }
}
