//! `blockraft token`.

use std::time::UNIX_EPOCH;

use blockraft_catalog::Owner;
use blockraft_client::OwnerUpdate;
use blockraft_http::{Token, TokenName, TokenScope};
use blockraft_input::shell::ShellCommand;
use blockraft_input::{date, duration};
use blockraft_server::http_tokens::{self, HttpTokenError, ListedToken, TokenGrant};
use clap::{Args, Subcommand};
use futures::StreamExt;
use serde_json::json;

use crate::commands::owner::remark_on_new;
use crate::commands::owner_lookup::find_owner;
use crate::commands::pin::expiry::Expiry;
use crate::commands::{pin, reference};
use crate::connection::ConnectionArguments;
use crate::exit::{CliExitCode, CommandError};
use crate::key_file::restrict_stdout;
use crate::output::Output;
use crate::size;
use crate::value_parsers;

/// Make tokens for programs on other machines that use a node over HTTPS.
#[derive(Debug, Subcommand)]
#[command(after_help = AFTER_HELP)]
pub(crate) enum TokenCommand {
    /// Create an access token and print it. It cannot be shown again
    Add(AddArguments),
    /// List all tokens, without their secrets
    Ls(LsArguments),
    /// Revoke a token immediately
    Rm(RmArguments),
}

#[derive(Debug, Args)]
pub(crate) struct AddArguments {
    /// The token's name: 1 to 64 characters from a-z A-Z 0-9 - .
    #[arg(value_name = "NAME", value_parser = value_parsers::name::<TokenName>)]
    name: TokenName,
    /// Restrict the token to this owner (a user or tenant) and its pins. The owner is created if it does not exist
    #[arg(long, value_name = "OWNER", value_parser = value_parsers::name::<Owner>)]
    owner: Option<Owner>,
    /// The permission level: read, write (also upload files and pin those uploads), pin (also add and remove pins; the
    /// default with --owner), or admin (also delete)
    #[arg(long, value_name = "SCOPE", value_parser = value_parsers::word::<TokenScope>, required_unless_present = "owner")]
    scope: Option<TokenScope>,
    /// Allow the owner to update this reference; may be repeated
    #[arg(long = "ref", value_name = "NAME", value_parser = reference::parse_name, requires = "owner")]
    references: Vec<String>,
    /// Allow the owner to share pins publicly, by giving them names that begin with public/
    #[arg(long, requires = "owner")]
    share: bool,
    /// The owner's quota, such as 10GiB. Without --owner, it limits the total bytes ever stored with this token
    #[arg(long, value_name = "SIZE", value_parser = size::parse)]
    quota: Option<u64>,
    /// When the token expires: a duration such as 90d or 1h30m, or a UTC date such as 2030-01-31. By default it never
    /// expires
    #[arg(long, value_name = "TIME", value_parser = parse_end)]
    expires: Option<Expiry>,
    #[command(flatten)]
    connection: ConnectionArguments,
}

#[derive(Debug, Args)]
pub(crate) struct LsArguments {
    #[command(flatten)]
    connection: ConnectionArguments,
}

#[derive(Debug, Args)]
pub(crate) struct RmArguments {
    /// The token's name
    #[arg(value_name = "NAME", value_parser = value_parsers::name::<TokenName>)]
    name: TokenName,
    #[command(flatten)]
    connection: ConnectionArguments,
}

pub(crate) async fn run(command: TokenCommand, output: &mut Output) -> Result<CliExitCode, CommandError> {
    match command {
        TokenCommand::Add(arguments) => add(arguments, output).await,
        TokenCommand::Ls(arguments) => list(arguments, output).await,
        TokenCommand::Rm(arguments) => remove(arguments, output).await,
    }
}

async fn add(arguments: AddArguments, output: &mut Output) -> Result<CliExitCode, CommandError> {
    let AddArguments { name, owner, scope, references, share, quota, expires, connection } = arguments;
    let scope = scope.unwrap_or(TokenScope::Pin);
    restrict_stdout()?;
    let client = connection.connect().await?;
    let end = expires.unwrap_or(Expiry::Never).resolve(&client).await?.map(|it| it.time / 1_000);
    let mut grant = TokenGrant::new(scope);
    grant.quota = quota;
    grant.end = end;
    let text = if let Some(owner) = &owner {
        let mut update = OwnerUpdate::default();
        (update.grant, update.may_share) = (references, share.then_some(true));
        let before = find_owner(&client, owner).await.map_err(|error| pin::failure(&error))?;
        let text = http_tokens::add_for(&client, &name, grant, owner.clone(), update).await.map_err(failure)?;
        match (before, quota) {
            (None, _) => remark_on_new(owner, quota, output),
            (Some(before), Some(quota)) if before.quota != Some(quota) => output.warn(format_args!(
                "the quota of {owner} changed from {} to {}, for all its tokens",
                before.quota.map_or_else(|| "unlimited".to_owned(), size::human),
                size::human(quota)
            )),
            (Some(_), _) => {}
        }
        text
    } else {
        let text = http_tokens::add(&client, &name, grant).await.map_err(failure)?;
        let power = if scope < TokenScope::Pin { "list" } else { "list and remove" };
        output.warn(format_args!(
            "this token has no owner, and can {power} the pins of all users; --owner confines a token"
        ));
        text
    };
    let owner = owner.as_ref().map(Owner::as_str);
    output.line(
        &text,
        || json!({ "name": name.to_string(), "token": text, "owner": owner, "scope": scope.to_string(), "quota": quota, "end": end }),
    )?;
    client.close().await;
    Ok(CliExitCode::Done)
}

async fn list(arguments: LsArguments, output: &mut Output) -> Result<CliExitCode, CommandError> {
    let client = arguments.connection.connect().await?;
    let mut exit = CliExitCode::Done;
    let mut tokens = http_tokens::list(&client);
    while let Some(listed) = tokens.next().await {
        if let Err(error @ HttpTokenError::Foreign(_)) = listed {
            output.complain(error);
            exit = CliExitCode::Failed;
        } else {
            show(&listed.map_err(failure)?, output)?;
        }
    }
    drop(tokens);
    client.close().await;
    Ok(exit)
}

fn show(ListedToken { name, token, used, .. }: &ListedToken, output: &mut Output) -> Result<(), CommandError> {
    let Token { scope, quota, end, .. } = token;
    let owner = token.owner().map(Owner::as_str);
    let quota_words = match (owner, used, quota) {
        (Some(owner), ..) => format!("owner {owner}"),
        (_, Some(used), Some(quota)) => format!("{} of {} used", size::human(*used), size::human(*quota)),
        _ => "no quota".to_owned(),
    };
    let end_words = match end {
        None => "never ends".to_owned(),
        Some(_) if token.has_ended(now()) => "has ended".to_owned(),
        Some(end) => match end.saturating_sub(now()) / DAY {
            0 => "ends within a day".to_owned(),
            days => format!("ends in {days} days"),
        },
    };
    output.line(
        format_args!("{name}  {scope}  {quota_words}  {end_words}"),
        || json!({ "name": name.to_string(), "scope": scope.to_string(), "quota": quota, "used": used, "owner": owner, "end": end }),
    )
}

async fn remove(arguments: RmArguments, output: &mut Output) -> Result<CliExitCode, CommandError> {
    let RmArguments { name, connection } = arguments;
    let client = connection.connect().await?;
    let existed = http_tokens::remove(&client, &name).await.map_err(failure)?;
    let word = if existed { "removed" } else { "no such token" };
    output.line(format_args!("{name}  {word}"), || json!({ "name": name.to_string(), "outcome": word }))?;
    client.close().await;
    Ok(if existed { CliExitCode::Done } else { CliExitCode::Absent })
}

fn failure(error: HttpTokenError) -> CommandError {
    let failed = CommandError::new(CliExitCode::Failed, error.to_string());
    match error {
        HttpTokenError::Cluster(error) => pin::failure(&error),
        HttpTokenError::Exists(name) => failed.hint(format!(
            "choose another name, or remove the token with `{}`",
            ShellCommand::new("blockraft token rm").operand(name)
        )),
        HttpTokenError::OwnedAdmin => CommandError::usage(failed.message),
        _ => failed,
    }
}

fn parse_end(text: &str) -> Result<Expiry, String> {
    match (date::parse(text), duration::parse(text)) {
        (Ok((seconds, _)), _) if now().cast_signed() < seconds => Ok(Expiry::At(seconds.unsigned_abs() * 1_000)),
        (Err(_), Ok(lifetime)) if lifetime.as_secs() > 0 => Ok(Expiry::After(lifetime)),
        (Err(_), Err(error)) => Err(format!("{error}, or a date such as 2030-01-31")),
        _ => Err("the expiry is in the past: give a later time".to_owned()),
    }
}

fn now() -> u64 {
    UNIX_EPOCH.elapsed().unwrap_or_default().as_secs()
}

const DAY: u64 = 86_400;

const AFTER_HELP: &str = "\
Examples:
  blockraft token add ci --owner web --scope write --quota 10GiB --expires 90d
  blockraft token add laptop --owner alice
  blockraft token ls
  blockraft token rm ci

HTTP clients send the token as `Authorization: Bearer blockraft_…`. From the first
token on, they need one on loopback too, even after the last token is revoked.

JSON of add: {\"name\", \"token\", \"owner\", \"scope\", \"quota\", \"end\": the expiry as
  Unix time in seconds}
JSON of ls: the same, with \"used\" and without \"token\"
JSON of rm: {\"name\", \"outcome\"}";
