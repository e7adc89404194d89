//! Checks the alarms of real nodes' drivers, which report them only as log events.

use core::fmt::Debug;
use std::collections::BTreeMap;

use blockraft_node::internal::simulation::SimulatedProcess;
use tracing::field::Field;
use tracing::span::{Attributes, Id, Record};
use tracing::{Event, Level, Metadata, Subscriber};

use crate::coverage::CoveragePoint;
use crate::environment::Environment;
use crate::fault::Fault;
use crate::invariant::Invariant;
use crate::real::coverage;
use crate::real::executor::with_env;

pub(crate) struct AlarmChecker;

impl Subscriber for AlarmChecker {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        let is_alarm = *metadata.level() <= Level::WARN && TARGETS.iter().any(|it| metadata.target().starts_with(it));
        // The events for coverage have only a name.
        let is_coverage = *metadata.level() == Level::TRACE && metadata.fields().len() == 1;
        metadata.is_event() && (is_alarm || is_coverage)
    }

    fn event(&self, event: &Event<'_>) {
        let mut fields = BTreeMap::new();
        event.record(&mut |field: &Field, value: &dyn Debug| drop(fields.insert(field.name(), format!("{value:?}"))));
        let field = |name| fields.get(name).map_or("", String::as_str);
        // The nodes of a drill have no label.
        let node_index = SimulatedProcess::current().and_then(|process| process.label());
        let what = || format!("the driver at place {node_index:?} logs {fields:?}");
        let check = |env: &mut Environment| match field("message") {
            "stalled_persist" => env.meet(CoveragePoint::PersistStalled),
            "alarmed" if HARMLESS.iter().any(|name| field("alarm").starts_with(name)) => {}
            "alarmed" | "unreadable_range" => env.violation(Invariant::NoAlarm, what()),
            "foreign_body" => env.violation(Invariant::RightBytes, what()),
            "refused_payload" | "refused_rows" | "refused_transfer" if !env.parameters.faults.has(Fault::Garbling) => {
                env.violation(Invariant::RightBytes, what());
            }
            name => coverage::of_event(name).into_iter().for_each(|mark| env.meet(mark)),
        };
        // After a forced recovery, the node has its own history and its own checkers.
        with_env(|env| match node_index {
            Some(node_index) => env.before_checkers_of(node_index, check),
            None => check(env),
        });
    }

    fn new_span(&self, _: &Attributes<'_>) -> Id {
        Id::from_u64(1)
    }

    fn record(&self, _: &Id, _: &Record<'_>) {}

    fn record_follows_from(&self, _: &Id, _: &Id) {}

    fn enter(&self, _: &Id) {}

    fn exit(&self, _: &Id) {}
}

const TARGETS: [&str; 2] = ["blockraft_driver", "blockraft_node::peers::inbox"];

/// The core's alarms that slow disks and links can cause.
const HARMLESS: [&str; 2] = ["FollowerFrozen", "CommitStalled"];
