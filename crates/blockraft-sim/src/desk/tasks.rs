//! Serves the calls of a node's tasks, and reads evicted blocks for clients.

use core::task::Poll;
use core::time::Duration;

use blockraft_blocks::{Block, Multihash};
use blockraft_cold::ColdError;
use blockraft_exchange::Input;
use blockraft_member::consistency::Consistency;
use blockraft_member::payload::BlockPayload;
use blockraft_member::write_course::Done;
use tokio::sync::oneshot::Sender;

use crate::call::{Call, PlaneCall, Wake};
use crate::desk::Desk;
use crate::happening::{Poke, What};
use crate::law::Law;
use crate::life::{Found, Life};
use crate::marks::Mark;
use crate::stage::Stage;
use crate::wanted::Wanted;

impl Desk {
    /// Runs the node's tasks until they all wait.
    pub(crate) fn run_tasks(&mut self, stage: &mut Stage, life: &mut Life) {
        while let Some(calls) = life.poll_tasks(stage) {
            for call in calls {
                self.serve(stage, life, call);
            }
            self.hear(stage, life);
        }
    }

    /// The copy here, or the block from its pack. After a pending cold read, the request is poked again.
    pub(super) fn copy_or_cold(
        &mut self,
        stage: &mut Stage,
        life: &Life,
        id: u64,
        name: Multihash,
    ) -> Poll<Option<Block>> {
        let read = self.requests.get_mut(&id).and_then(|request| request.cold_read.take());
        match (life.copy(stage, &name), read, &life.tasks) {
            (_, Some(Some(block)), _) | (Found::Whole(block), ..) => Poll::Ready(Some(block)),
            (_, None, Some(tasks)) if life.is_packed(&name) => {
                tasks.read(id, name);
                Poll::Pending
            }
            (Found::Absent | Found::Damaged, ..) => Poll::Ready(None),
        }
    }

    fn serve(&mut self, stage: &mut Stage, life: &mut Life, call: Call) {
        match call {
            Call::Sleep(time, answer) => wake(stage, life, time, answer),
            Call::Yield(answer) => {
                let hitch = stage.bucket.as_mut().map_or(0, |bucket| bucket.hitch());
                let time = Duration::from_micros(stage.weather.store_read.draw(&mut life.chance) + hitch);
                wake(stage, life, time, answer);
            }
            Call::Ask(wanted, answer) => self.ask_for_task(stage, life, *wanted, answer),
            Call::Pinned(pin) => {
                let verdict = stage.oracle.acknowledge_pin(pin);
                stage.judge(verdict);
            }
            Call::Changed(change) => {
                stage.upkeep.iter().for_each(|upkeep| upkeep.library.acknowledge(change));
                stage.judge_folders();
            }
            Call::Judge(verdict) => stage.judge(verdict),
            Call::Meet(mark) => stage.meet(mark),
            Call::CatchUp(answer) => self.ask_for_task(stage, life, Wanted::Count(Consistency::Linearizable), answer),
            Call::Repair(named, copy, answer) => {
                self.task_repairs.entry(named.name).or_default().push(answer);
                match copy.map(BlockPayload) {
                    Some(copy) => life.call(stage, PlaneCall(Box::new(|exchange| exchange.repair_with(copy)))),
                    None => life.gate(stage, Input::Repair { name: named.name, length: named.length }),
                }
            }
            Call::Plane(call) => life.call(stage, call),
            Call::Object(request, answer) => stage.request((life.place, life.boot), request, answer),
            Call::Read(id, read) => {
                judge_cold_read(stage, life, &read);
                let Some(request) = self.requests.get_mut(&id) else { return };
                request.cold_read = Some(read.ok().flatten());
                self.poke(stage, life, id, Poke::Copy);
            }
        }
    }

    fn ask_for_task(&mut self, stage: &mut Stage, life: &mut Life, wanted: Wanted, answer: Sender<Option<Done>>) {
        self.newest_task_request += 1;
        let id = FIRST_TASK_REQUEST + self.newest_task_request;
        self.task_requests.insert(id, answer);
        self.ask(stage, life, id, usize::MAX, wanted);
    }
}

fn wake(stage: &mut Stage, life: &Life, time: Duration, answer: Sender<()>) {
    let micros = life.micros(stage, time.as_micros() as u64);
    stage.after(micros, life.place, Some(life.boot), What::Wake(Wake::Timer(answer)));
}

fn judge_cold_read(stage: &mut Stage, life: &Life, read: &Result<Option<Block>, ColdError>) {
    match read {
        Ok(Some(_)) => stage.meet(Mark::ColdRead),
        Err(ColdError::Damaged { key }) if !stage.bucket.as_ref().is_some_and(|it| it.objects.was_damaged(key)) => {
            stage.breach(Law::SoundPacksAreRead, format!("node {} calls {key} damaged", life.place + 1));
        }
        Ok(None) | Err(_) => {}
    }
}

/// Above the numbers of all clients' requests.
const FIRST_TASK_REQUEST: u64 = 1 << 40;
