//! Connects commands to the cluster, and parses the arguments that several commands share.

use std::path::PathBuf;
use std::sync::OnceLock;
use std::time::Duration;

use blockraft_blocks::Cid;
use blockraft_blocks::cid::ParseCidError;
use blockraft_client::internal::reports::QueriedMember;
use blockraft_client::status::furthest;
use blockraft_client::{Client, ClientConfig, ClientWithConsistency, Consistency, MemberAddress};
use blockraft_files::dag::path::{ContentPath, ParsePathError};
use blockraft_input::value;
use blockraft_protocol::health::NodeNames;
use blockraft_server::internal::{MemberNames, recorded_names};
use blockraft_transport_quic::Credentials;
use blockraft_types::NodeId;
use clap::{Args, ValueEnum};

use crate::exit::{CommandError, causes};
use crate::member_name::MemberIdOrName;
use crate::value_parsers;

/// The cluster to connect to, and the time limit of requests.
#[derive(Clone, Debug, Args)]
pub(crate) struct ConnectionArguments {
    /// The client directory, which holds the credentials and the cluster's addresses
    #[arg(long = "client", value_name = "DIR", env = "BLOCKRAFT_CLIENT", default_value = "blockraft-data/client", value_parser = value_parsers::path())]
    dir: PathBuf,
    /// The node to contact first, by id or name. Any node can serve any request
    #[arg(long, value_name = "MEMBER")]
    node: Option<MemberIdOrName>,
    /// The timeout for connecting and for each request, including retries, such as 30 or 5m. It is extended on slow
    /// links and when disks are full
    #[arg(long, value_name = "SECONDS", default_value_t = 30, value_parser = value_parsers::seconds(1..=86_400))]
    timeout: u64,
}

/// How certain an answer about presence must be.
#[derive(Debug, Args)]
pub(crate) struct ConsistencyArgument {
    /// The read consistency for whether a block exists. Block data is always verified against its CID
    #[arg(long, value_enum, ignore_case = true, default_value = "confirmed")]
    consistency: ConsistencyName,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum ConsistencyName {
    /// Use the contacted node's state, which may be stale
    Local,
    /// Confirm "absent" with a quorum. "Present" may miss a delete that this client has not seen
    Confirmed,
    /// Confirm every result with a quorum
    Linearizable,
}

impl ConnectionArguments {
    /// The timeout of one request.
    pub(crate) const fn time_max(&self) -> Duration {
        Duration::from_secs(self.timeout)
    }

    /// The members listed in the client credentials directory; empty if it can't be read.
    pub(crate) fn saved_members(&self) -> Vec<MemberAddress> {
        ClientConfig::load(&self.dir).map(|config| config.members).unwrap_or_default()
    }

    /// Writes `members` into the client credentials directory.
    pub(crate) fn save_members(&self, members: &[MemberAddress]) -> Result<(), CommandError> {
        let config = ClientConfig::load(&self.dir).map_err(|error| CommandError::load(&error))?;
        let attempt = "updating the client credentials";
        config.save_members(&self.dir, members).map_err(|error| CommandError::failed(attempt, &error))
    }

    /// The number of days until the client's own certificate expires.
    pub(crate) fn certificate_days(&self) -> Option<i64> {
        Some(ClientConfig::load(&self.dir).ok()?.credentials.validity().ok()?.days_left())
    }

    /// Whether the command line specifies which node to contact first.
    pub(crate) const fn names_a_node(&self) -> bool {
        self.node.is_some()
    }

    /// The number of days until the newest CA certificate that the client trusts expires.
    pub(crate) fn authority_days(&self) -> Option<i64> {
        Some(ClientConfig::load(&self.dir).ok()?.credentials.authority_validity().ok()?.days_left())
    }

    /// The client's certificate and key, and the trusted CA certificates.
    pub(crate) fn credentials(&self) -> Result<Credentials, CommandError> {
        Ok(ClientConfig::load(&self.dir).map_err(|error| CommandError::load(&error))?.credentials)
    }

    pub(crate) async fn connect(&self) -> Result<Client, CommandError> {
        self.connect_with(self.preferred().await?).await
    }

    /// The node to ask first.
    pub(crate) async fn preferred(&self) -> Result<Option<NodeId>, CommandError> {
        self.id_if_given(self.node.as_ref()).await
    }

    pub(crate) async fn id_if_given(&self, member: Option<&MemberIdOrName>) -> Result<Option<NodeId>, CommandError> {
        let Some(member) = member else { return Ok(None) };
        self.id_of(member).await.map(Some)
    }

    /// Resolves a member id or name to a node id. Contacts the cluster only to look up a name.
    pub(crate) async fn id_of(&self, member: &MemberIdOrName) -> Result<NodeId, CommandError> {
        match member {
            MemberIdOrName::Id(node) => Ok(*node),
            // Box this large future, so that it doesn't increase the size of every command's future.
            MemberIdOrName::Name(_) => member.among(&Box::pin(self.names()).await?),
        }
    }

    /// Asks all members for the member names, including members that the client credentials directory doesn't list.
    pub(crate) async fn names(&self) -> Result<MemberNames, CommandError> {
        let client = self.connect_with(None).await?;
        let (nodes, recorded) = tokio::join!(client.status_all(), recorded_names(&client));
        client.close().await;
        self.names_from(&nodes, &recorded).await
    }

    /// Asks the members that have just responded for the names of all members. Names that none of them reports are
    /// taken from `recorded`.
    pub(crate) async fn names_from(
        &self,
        nodes: &[QueriedMember],
        recorded: &NodeNames,
    ) -> Result<MemberNames, CommandError> {
        let members = nodes.iter().filter(|(_, status)| status.is_ok()).map(|(member, _)| member.clone()).collect();
        let mut names = MemberNames::ask(&ClientConfig { members, ..self.config()? }).await;
        let current = furthest(nodes).into_iter().flat_map(|status| &status.groups).flat_map(|group| &group.members);
        names.complete(recorded, |node| current.clone().any(|member| member.node == node));
        Ok(names)
    }

    /// Connects to `node`, or to another member if `node` doesn't respond.
    pub(crate) async fn connect_first_to(&self, node: NodeId) -> Result<Client, CommandError> {
        self.connect_with(Some(node)).await
    }

    pub(crate) async fn connect_with(&self, prefer: Option<NodeId>) -> Result<Client, CommandError> {
        let config = ClientConfig { prefer, ..self.config()? };
        Client::connect_within(config, self.time_max()).await.map_err(|error| CommandError::connect(&error))
    }

    /// The configuration from the client credentials directory, with the timeout from the command line.
    pub(crate) fn config(&self) -> Result<ClientConfig, CommandError> {
        let mut config = ClientConfig::load(&self.dir).map_err(|error| CommandError::load(&error))?;
        config.options.request_time_max = Duration::from_secs(self.timeout);
        config.options.connect_time_max = config.options.connect_time_max.min(config.options.request_time_max);
        IN_USE.get_or_init(|| self.clone());
        Ok(config)
    }

    /// The client configuration with which the current command connected to the cluster, if it did.
    pub(crate) fn config_in_use() -> Option<ClientConfig> {
        IN_USE.get()?.config().ok()
    }
}

/// The connection arguments of the current command. They are stored in a global because each command nests them
/// differently, and a process runs only one command.
static IN_USE: OnceLock<ConnectionArguments> = OnceLock::new();

impl ConsistencyArgument {
    /// Pairs `client` with the selected read consistency, for reading files from the cluster.
    pub(crate) fn access(&self, client: &Client) -> ClientWithConsistency {
        ClientWithConsistency { client: client.clone(), consistency: self.get() }
    }

    pub(crate) const fn get(&self) -> Consistency {
        match self.consistency {
            ConsistencyName::Local => Consistency::Local,
            ConsistencyName::Confirmed => Consistency::Confirmed,
            ConsistencyName::Linearizable => Consistency::Linearizable,
        }
    }
}

/// Parses a CID, alone or as `/ipfs/CID`, `ipfs://CID` or the address of a gateway, and explains why a text is not a CID.
pub(crate) fn parse_cid(text: &str) -> Result<Cid, String> {
    let path = parse_path(text)?;
    match path.names.is_empty() {
        true => Ok(path.root),
        false => Err("expected a bare CID, not a path: name the CID of the block".to_owned()),
    }
}

/// Parses the path of a file or directory: `CID/a`, `/ipfs/CID/a`, `ipfs://CID/a` or the address of a gateway.
pub(crate) fn parse_path(text: &str) -> Result<ContentPath, String> {
    trimmed(text).parse().map_err(|error| match error {
        ParsePathError::Cid { text, .. } if text.starts_with("qm") && text.len() == CIDV0_LENGTH => {
            "this looks like a CIDv0 (Qm…) in lower case, but such CIDs are case-sensitive".to_owned()
        }
        // The text isn't a CID, so hint that it may be a reference name. Some ordinary words are valid multibase and
        // fail only when their bytes are parsed, so those errors get the hint too.
        ParsePathError::Cid {
            source: source @ (ParseCidError::Text | ParseCidError::Varint | ParseCidError::Version { .. }),
            ..
        } => format!("{source}; {REFERENCE_HINT}"),
        ParsePathError::Mutable => {
            format!("{error}; `blockraft name resolve NAME` prints the path behind a name; {REFERENCE_HINT}")
        }
        ParsePathError::Cid { source, .. } => causes(&source),
        error => causes(&error),
    })
}

/// Strips the byte order mark, spaces, quotes and line ends that lists and clipboards put around a CID or an address.
///
/// The last component of a path isn't trimmed: file names may end with a space, and macOS has files called `Icon\r`.
fn trimmed(text: &str) -> &str {
    let text = text.trim_start_matches(|letter: char| letter.is_whitespace() || letter == '\u{feff}');
    if text.starts_with(['"', '\'']) || text.contains("://") || !text.trim_start_matches("/ipfs/").contains('/') {
        return value::clean(text);
    }
    let line = text.trim_end_matches(['\r', '\n']);
    if line.ends_with('/') { line } else { text }
}

const REFERENCE_HINT: &str = "if this is a reference, `blockraft ref get NAME` prints its CID";

/// The length of a CIDv0 in characters, always a SHA-256 multihash in base58btc.
const CIDV0_LENGTH: usize = 46;
