//! Refuses commands that another member's build of the application can't decode.
//!
//! A member asks each new process of a peer for its command type. It uses an `Inquiry` message, because release 0.7.0
//! responds to that too.

use std::sync::Arc;

use blockraft_types::NodeId;
use tokio::time::{Instant, sleep, timeout};

use crate::app::App;
use crate::error::{Error, ErrorKind};
use crate::external::peers::TypeErasedMember;
use crate::running_member::{RETRY_PAUSE, RunningMember};
use crate::schema::members::MemberTypes;
use crate::schema::{MemberTypeSchema, store_members};
use crate::storage::files::{FileStore, with_files};
use crate::upgrade::{CHECK_INTERVAL, REPORT_TIME};

impl<A: App> RunningMember<A> {
    /// Succeeds if every member can decode `commands`. Waits briefly for the types of members that have just started.
    pub(crate) async fn require_commands(&self, types: &MemberTypes, commands: &[&[u8]]) -> Result<(), Error> {
        let lacking = |member| commands.iter().find_map(|command| types.lacking(member, command));
        let deadline = Instant::now() + REPORT_TIME.min(self.request_timeout / 2);
        let mut is_membership_fresh = false;
        while !types.accepts_all() && lacking(None).is_some() {
            let older = self.others().into_iter().filter_map(|member| Some((member, lacking(Some(member))?)));
            let older: Vec<_> = older.collect();
            let is_certain = older.iter().any(|(member, _)| self.has_current_type(types, *member));
            match older.first() {
                None if is_membership_fresh => break,
                // All known members can decode the command. Refresh the membership and check again, since a stale one
                // may omit a new member that runs an older build.
                None => {
                    self.refresh_membership().await;
                    is_membership_fresh = true;
                }
                Some((_, part)) if is_certain || Instant::now() >= deadline => {
                    let members = older.iter().map(|(member, _)| self.older_member(types, *member));
                    return Err(ErrorKind::Unsupported.saying(format_args!(
                        "the command needs {part} on all members, but {}: upgrade and start these members, or remove them",
                        members.collect::<Vec<_>>().join(", ")
                    )));
                }
                Some(_) => sleep(RETRY_PAUSE).await,
            }
        }
        Ok(())
    }

    fn has_current_type(&self, types: &MemberTypes, member: NodeId) -> bool {
        let mut processes = self.transport.peers().into_iter().filter_map(|link| link.connected);
        processes.any(|process| process.node == member && types.has_heard(process))
    }

    fn older_member(&self, types: &MemberTypes, member: NodeId) -> String {
        if self.has_current_type(types, member) {
            format!("member {member} runs a program without it")
        } else {
            format!("member {member} is unreachable and isn't known to have it")
        }
    }
}

/// Maintains the record of the other members' command types: drops removed members, and saves the record whenever it
/// changes.
pub(crate) async fn keep_member_types<A: App>(
    running: Arc<RunningMember<A>>,
    schema: Arc<MemberTypeSchema>,
    files: Arc<dyn FileStore>,
) {
    let types = &schema.members;
    // The record of the members' command types as last stored; `MemberTypeSchema::record` wrote it at the start. The
    // loop writes it again only when it changes. A failed write is logged, and retried at the next change or start.
    let mut stored = types.record();
    loop {
        let _told_or_due = timeout(CHECK_INTERVAL, types.told.notified()).await;
        types.forget_removed(&running.membership());
        if types.presumes_in_vain(&running.others())
            && timeout(CHECK_INTERVAL, running.refresh_membership()).await.is_ok()
            && types.presumes_in_vain(&running.others())
        {
            types.stop_presuming();
        }
        let record = types.record();
        if record != stored {
            stored.clone_from(&record);
            let _logged = with_files(&files, move |files| store_members(files, record.as_ref())).await;
        }
    }
}
