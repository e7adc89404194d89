//! The bootstrap loop of a member with an empty volume: it asks the other members for their state, and responds to
//! them, until it is assigned a node id.

use core::time::Duration;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::anyhow;
use blockraft_input::shell::ShellCommand;
use blockraft_transport::Transport;
use blockraft_transport_quic::{
    AdmitAll, ClientListener, ClientRequest, Credentials, QuicConfig, QuicLimits, QuicTransport, ResetKey, Subject,
};
use blockraft_types::{BootNonce, Incarnation, NodeId};
use bytes::Bytes;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use rand::random;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep};
use tracing::{info, warn};

use crate::address::{NO_PEERS, listening_for};
use crate::address_file::MemberAddresses;
use crate::bootstrap::decision::{BootstrapDecider, BootstrapStep, InquiryRound};
use crate::bootstrap::inquiry::{self, BootstrapInquiryResponse, INQUIRY_HEAD, RunningMember, UninitializedMember};
use crate::bootstrap::plan::ClusterPlan;
use crate::bootstrap::unfinished_data_dir::UnfinishedDataDir;
use crate::bootstrap::vetoes;
use crate::bootstrap::volume::MemberVolume;
use crate::certificates::ADMIN_DIR;
use crate::data_dir::NodeFile;
use crate::error::{ErrorKind, ResultErrorKindExt, ServerError, blocking};
use crate::init::draw_reset_key;
use crate::settings::Settings;

/// Waits until this member is assigned a node id, formats the data directory on the volume `dir`, and returns the
/// directory's path.
pub(crate) async fn until_formatted(
    dir: &Path,
    plan: &ClusterPlan,
    settings: &Settings,
) -> Result<PathBuf, ServerError> {
    let volume = MemberVolume::at(dir);
    let opened = dir.to_owned();
    let unfinished = blocking(move || UnfinishedDataDir::open(&opened).or_kind(ErrorKind::Storage)).await?;
    let incarnation = unfinished.incarnation;
    let (file, addresses) = loop {
        let path = unfinished.path.clone();
        let own_plan = plan.clone();
        let veto = blocking(move || vetoes::find(&path, &own_plan).or_kind(ErrorKind::Storage)).await?;
        let mut decider = BootstrapDecider::new(plan, incarnation);
        decider.veto.clone_from(&veto);
        let own = BootstrapInquiryResponse::Empty(UninitializedMember {
            name: plan.name.clone(),
            incarnation,
            listed: plan.listed(),
            veto,
        });
        let (endpoint, questions) = listen(plan, NodeId(0), incarnation, settings).or_kind(ErrorKind::Network)?;
        info!(name = plan.name, address = %endpoint.local_address(), "started_on_empty_volume");
        let deciding = ask_until_decided(&volume, plan, decider);
        let AssignedIdentity { file, addresses, is_bootstrap } =
            respond_during(&endpoint, questions, &own, deciding).await??;
        if !is_bootstrap {
            break (file, addresses);
        }
        let (endpoint, questions) = listen(plan, file.node, incarnation, settings).or_kind(ErrorKind::Network)?;
        info!(name = plan.name, "listening_for_existing_cluster");
        if !respond_during(&endpoint, questions, &own, vetoes::is_dialled(&endpoint)).await? {
            break (file, addresses);
        }
        let path = unfinished.path.clone();
        blocking(move || vetoes::record_dial(&path).or_kind(ErrorKind::Storage)).await?;
    };
    let secret = plan.secret.clone();
    info!(name = plan.name, node = file.node.0, "got_identity");
    let format = move || {
        volume.forget_plan()?;
        volume.provide_client(&secret, &addresses);
        unfinished.finish(&file, &addresses, &secret)
    };
    blocking(move || format().or_kind(ErrorKind::Storage)).await
}

/// The node identity and member addresses that were assigned to a member with an empty volume.
struct AssignedIdentity {
    file: NodeFile,
    addresses: MemberAddresses,
    /// Whether this member created the cluster's first configuration itself, instead of getting it from a running
    /// member.
    is_bootstrap: bool,
}

/// Listens on the member's address for bootstrap inquiries, and accepts no peers. While it waits, a member uses node id
/// 0, which is never assigned.
fn listen(
    plan: &ClusterPlan,
    node: NodeId,
    incarnation: Incarnation,
    settings: &Settings,
) -> Result<(QuicTransport, ClientListener), anyhow::Error> {
    let cluster = plan.secret.cluster();
    Ok(QuicTransport::bind(QuicConfig {
        listen: settings.listen_for(listening_for(&plan.address)),
        credentials: plan.secret.authority.issue(&Subject::Node { cluster, node, incarnation })?,
        cluster,
        node,
        incarnation,
        boot: BootNonce(random()),
        reset_key: ResetKey::from_bytes(draw_reset_key()),
        wire_versions: NO_PEERS,
        policy: Arc::new(AdmitAll),
        limits: QuicLimits::default(),
    })?)
}

/// Responds to the other members' bootstrap inquiries until `work` is done, and then closes the endpoint.
async fn respond_during<T>(
    endpoint: &QuicTransport,
    questions: ClientListener,
    own: &BootstrapInquiryResponse,
    work: impl Future<Output = T>,
) -> Result<T, ServerError> {
    let done = tokio::select! {
        done = work => Ok(done),
        failed = endpoint.failed() => Err(ErrorKind::Network.because(failed)),
        () = respond(questions, own) => Err(ErrorKind::Network.because(anyhow!("the socket was closed"))),
    };
    endpoint.close().await;
    done
}

async fn respond(questions: ClientListener, own: &BootstrapInquiryResponse) {
    while let Some(ClientRequest { header, responder, .. }) = questions.accept().await {
        match own.encode().filter(|_| header == INQUIRY_HEAD) {
            Some(head) => drop(responder.respond(head, Bytes::new()).await),
            None => responder.refuse(),
        }
    }
}

async fn ask_until_decided(
    volume: &MemberVolume,
    plan: &ClusterPlan,
    mut decider: BootstrapDecider<'_>,
) -> Result<AssignedIdentity, ServerError> {
    let credentials = plan.secret.admin().or_kind(ErrorKind::Failed)?;
    let mut told: Option<(BootstrapStep, Instant)> = None;
    let began = Instant::now();
    loop {
        let round = ask_all(plan, &credentials, &decider).await;
        let step = decider.decide(&round);
        let is_told = told.as_ref().is_some_and(|(told, at)| *told == step && at.elapsed() < REMINDER_INTERVAL);
        if !is_told {
            told = Some((step.clone(), Instant::now()));
        }
        match step {
            BootstrapStep::Format(file, addresses) => {
                let is_bootstrap =
                    !round.values().any(|response| matches!(response, Ok(BootstrapInquiryResponse::Running(_))));
                return Ok(AssignedIdentity { file, addresses, is_bootstrap });
            }
            _ if is_told => {}
            BootstrapStep::AwaitMembers(obstacles) if obstacles.is_empty() => {
                info!(first = plan.members.keys().next(), "waiting_for_first_member_to_form_the_cluster");
            }
            // Members never start at exactly the same moment, so log this as info at first. It becomes a warning after
            // `REMINDER_INTERVAL`.
            BootstrapStep::AwaitMembers(obstacles)
                if began.elapsed() < REMINDER_INTERVAL && round.values().any(Result::is_err) =>
            {
                info!(obstacles, "waiting_for_members");
            }
            BootstrapStep::AwaitMembers(obstacles) => warn!(obstacles, "waiting_for_members"),
            BootstrapStep::AwaitAdmission(running) => {
                let written = volume.clone();
                let secret = plan.secret.clone();
                let addresses = running.addresses();
                spawn_blocking(move || written.provide_client(&secret, &addresses)).await.or_kind(ErrorKind::Failed)?;
                warn!(advice = advice(volume, plan, &running, &round), "waiting_for_admission");
            }
        }
        sleep(ROUND_PAUSE).await;
    }
}

/// Asks all other members for their state. Returns early if a response assigns this member its node id.
async fn ask_all(plan: &ClusterPlan, credentials: &Credentials, decider: &BootstrapDecider<'_>) -> InquiryRound {
    let mut asking = FuturesUnordered::new();
    for (name, address) in plan.members.iter().filter(|(name, _)| **name != plan.name) {
        asking.push(async move { (name, inquiry::ask(address, credentials, plan.secret.cluster()).await) });
    }
    let mut round = InquiryRound::new();
    while let Some((name, response)) = asking.next().await {
        let is_enough = matches!(&response, Ok(BootstrapInquiryResponse::Running(running)) if decider.identity_in(running).is_some());
        round.insert(name.clone(), response.map_err(|error| format!("{error:#}")));
        if is_enough {
            break;
        }
    }
    round
}

fn advice(volume: &MemberVolume, plan: &ClusterPlan, running: &RunningMember, round: &InquiryRound) -> String {
    let command = format!(
        "`{}`",
        ShellCommand::new("blockraft members admit")
            .operand(&plan.address)
            .option("--client", volume.path().join(ADMIN_DIR).display())
    );
    let Some(old) = running.at(plan.address.as_str()).next() else {
        let mut unlisted = running.addresses();
        unlisted.retain(|_, address| !plan.members.values().any(|listed| listed == address));
        let removal = |(node, address)| {
            format!("If node {node} at {address} is lost, first run `blockraft members remove {node}`. ")
        };
        let removals: String = unlisted.into_iter().map(removal).collect();
        return format!("the cluster exists without this member. {removals}To add this member, run {command}");
    };
    let is_empty =
        |name: &String| *name == plan.name || matches!(round.get(name), Some(Ok(BootstrapInquiryResponse::Empty(_))));
    let empty = plan.members.iter().filter(|(name, _)| is_empty(name));
    let lost = empty.flat_map(|(_, address)| running.at(address.as_str())).filter(|member| member.is_voter).count();
    let voters = running.members.iter().filter(|member| member.is_voter).count();
    if lost > 0 && voters <= 2 * lost {
        return format!(
            "{lost} of {voters} voters have empty volumes, so the cluster has no majority. Mount their volumes. If those are \
             lost, follow `blockraft recover --help` on a member with data, and then run {command}"
        );
    }
    format!(
        "this volume is empty, and node {} had this address. If its volume is lost, replace the node with {command}",
        old.node
    )
}

const ROUND_PAUSE: Duration = Duration::from_millis(500);

/// How often a member that waits for the bootstrap logs the reason again while it hasn't changed.
const REMINDER_INTERVAL: Duration = Duration::from_secs(30);
