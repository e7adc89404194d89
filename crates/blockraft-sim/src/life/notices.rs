//! Commit notices that wait for the next entry, in virtual time.

use blockraft_member::pacing::notices::{HOLD, Notice, Passage};
use blockraft_types::{Message, NodeId};

use crate::happening::{Frame, What};
use crate::life::{Clockwork, Life};
use crate::marks::Mark;
use crate::place::GROUP;
use crate::stage::Stage;

impl Life {
    /// Whether a message is held. Otherwise the caller sends the message next.
    pub(super) fn holds_back(&mut self, stage: &mut Stage, to: NodeId, message: &Message) -> bool {
        if stage.crowd == 0 {
            return false;
        }
        if let Passage::After(notice) = self.notices.pass(self.moment(stage), to, GROUP, message) {
            self.release(stage, notice);
            return false;
        }
        stage.meet(Mark::NoticeHeld);
        if self.overdue == Clockwork::Idle {
            self.send_overdue(stage);
        }
        true
    }

    pub(crate) fn send_overdue(&mut self, stage: &mut Stage) {
        let mut overdue = Vec::new();
        self.overdue = Clockwork::Idle;
        if self.notices.take_overdue(|notice| overdue.push(notice)) {
            self.overdue = Clockwork::Due;
            stage.after(self.micros(stage, HOLD.as_micros() as u64), self.place, Some(self.boot), What::Notices);
        }
        self.release(stage, overdue);
    }

    fn release(&mut self, stage: &mut Stage, notices: impl IntoIterator<Item = Notice>) {
        for Notice { to, heartbeat, .. } in notices {
            if self.may_talk(stage, to) {
                self.send(stage, to, Frame::Raft { message: Message::Heartbeat(heartbeat), bodies: Vec::new() });
            }
        }
    }
}
