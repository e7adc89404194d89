use blockraft_catalog::cold::{ColdChange, ColdCommand};
use blockraft_catalog::{
    AnyCommand, AnyRequest, ClusterVersion, Command, GraphCommand, ImportHolder, Label, RequestCommand,
};

use crate::peers::releases::Feature;

#[test]
fn the_newest_command_of_a_batch_decides_what_members_must_know() {
    let cold = |change| AnyCommand::from(GraphCommand::Cold(ColdCommand { tier: 1, change }));
    let gradual = || AnyCommand::from(GraphCommand::Publish { import: None, pin: None, reference: None });
    let request = || AnyCommand::from(RequestCommand::OpenImport(ImportHolder::Node));
    let cases = [
        (vec![], None),
        (vec![Command::Noop.into(), Command::OpenSession.into(), Command::OpenImport.into()], None),
        (vec![Command::Noop.into(), gradual()], Some(Feature::GradualPins)),
        (vec![RequestCommand::Enable.into()], Some(Feature::Version(ClusterVersion::Requests))),
        (
            vec![request(), RequestCommand::RaiseVersion(ClusterVersion::Upkeep).into()],
            Some(Feature::Version(ClusterVersion::Upkeep)),
        ),
        (vec![request(), RequestCommand::Enable.into()], Some(Feature::Version(ClusterVersion::Requests))),
        (
            vec![RequestCommand::RaiseVersion(ClusterVersion::Hosting).into()],
            Some(Feature::Version(ClusterVersion::Hosting)),
        ),
        (vec![gradual(), request()], None),
        (vec![cold(ColdChange::WantCheckpoint)], Some(Feature::GradualPins)),
        (vec![cold(ColdChange::Adopt), cold(ColdChange::Propose(Label::default()))], Some(Feature::Buckets)),
    ];
    for (commands, expected) in cases {
        let requests: Vec<_> = commands.into_iter().map(|command| AnyRequest { turn: None, command }).collect();
        assert_eq!(Feature::to_confirm(&requests), expected, "{requests:?}");
    }
}
