//! `blockraft token`.

use std::time::{SystemTime, UNIX_EPOCH};

use blockraft_http::{Scope, Token, TokenName};
use blockraft_input::{date, duration};
use blockraft_server::http_tokens::{self, Grant, HttpTokenError, ListedToken};
use clap::{Args, Subcommand};
use futures::StreamExt;
use serde_json::json;

use crate::commands::pin;
use crate::connection::ConnectionArguments;
use crate::exit::{Exit, Failure};
use crate::output::Output;
use crate::size;
use crate::typed;

/// Make tokens for programs on other machines that use a node over HTTPS.
#[derive(Debug, Subcommand)]
#[command(after_help = AFTER_HELP)]
pub(crate) enum TokenCommand {
    /// Make a token and print the text, which is never shown again
    Add(AddArguments),
    /// List all tokens, without their secrets
    Ls(LsArguments),
    /// Remove a token, which ends at once
    Rm(RmArguments),
}

#[derive(Debug, Args)]
pub(crate) struct AddArguments {
    /// The token's name: 1 to 64 of a-z A-Z 0-9 - .
    #[arg(value_name = "NAME", value_parser = typed::name::<TokenName>)]
    name: TokenName,
    /// The permissions: read, write (with pins of written files), pin (any pin), or admin (also delete)
    #[arg(long, value_name = "SCOPE", value_parser = typed::word::<Scope>)]
    scope: Scope,
    /// The limit for the bytes stored with the token in all, such as 10GiB
    #[arg(long, value_name = "SIZE", value_parser = size::parse)]
    quota: Option<u64>,
    /// When the token ends: after a time such as 90d or 1h30m, or at a date in UTC such as 2030-01-31; by default the token never ends
    #[arg(long, value_name = "TIME", value_parser = parse_end)]
    expires: Option<u64>,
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
    #[arg(value_name = "NAME", value_parser = typed::name::<TokenName>)]
    name: TokenName,
    #[command(flatten)]
    connection: ConnectionArguments,
}

pub(crate) async fn run(command: TokenCommand, output: &mut Output) -> Result<Exit, Failure> {
    match command {
        TokenCommand::Add(arguments) => add(arguments, output).await,
        TokenCommand::Ls(arguments) => list(arguments, output).await,
        TokenCommand::Rm(arguments) => remove(arguments, output).await,
    }
}

async fn add(arguments: AddArguments, output: &mut Output) -> Result<Exit, Failure> {
    let AddArguments { name, scope, quota, expires: end, connection } = arguments;
    let client = connection.connect().await?;
    let mut grant = Grant::new(scope);
    (grant.quota, grant.end) = (quota, end);
    let text = http_tokens::add(&client, &name, grant).await.map_err(failure)?;
    output.line(
        &text,
        || json!({ "name": name.to_string(), "token": text, "scope": scope.to_string(), "quota": quota, "end": end }),
    )?;
    client.close().await;
    Ok(Exit::Done)
}

async fn list(arguments: LsArguments, output: &mut Output) -> Result<Exit, Failure> {
    let client = arguments.connection.connect().await?;
    let (mut exit, mut tokens) = (Exit::Done, http_tokens::list(&client));
    while let Some(listed) = tokens.next().await {
        if let Err(error @ HttpTokenError::Foreign(_)) = listed {
            output.complain(error);
            exit = Exit::Failed;
        } else {
            show(&listed.map_err(failure)?, output)?;
        }
    }
    drop(tokens);
    client.close().await;
    Ok(exit)
}

fn show(ListedToken { name, token, used, .. }: &ListedToken, output: &mut Output) -> Result<(), Failure> {
    let Token { scope, quota, end, .. } = token;
    let quota_words = match (used, quota) {
        (Some(used), Some(quota)) => format!("{} of {} used", size::human(*used), size::human(*quota)),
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
        || json!({ "name": name.to_string(), "scope": scope.to_string(), "quota": quota, "used": used, "end": end }),
    )
}

async fn remove(arguments: RmArguments, output: &mut Output) -> Result<Exit, Failure> {
    let RmArguments { name, connection } = arguments;
    let client = connection.connect().await?;
    let existed = http_tokens::remove(&client, &name).await.map_err(failure)?;
    let word = if existed { "removed" } else { "no such token" };
    output.line(format_args!("{name}  {word}"), || json!({ "name": name.to_string(), "outcome": word }))?;
    client.close().await;
    Ok(if existed { Exit::Done } else { Exit::Absent })
}

fn failure(error: HttpTokenError) -> Failure {
    let failed = Failure { exit: Exit::Failed, message: error.to_string(), hint: None };
    match error {
        HttpTokenError::Cluster(error) => pin::failure(&error),
        HttpTokenError::Exists(name) => {
            failed.hint(format!("take another name, or remove the token with `blockraft token rm {name}`"))
        }
        _ => failed,
    }
}

/// The end in seconds since 1970.
fn parse_end(text: &str) -> Result<u64, String> {
    let now = now();
    let end = match (date::parse(text), duration::parse(text)) {
        (Ok((seconds, _)), _) => seconds.try_into().unwrap_or(0),
        (_, Ok(lifetime)) => now.saturating_add(lifetime.as_secs()),
        (_, Err(error)) => return Err(format!("{error}, or a date such as 2030-01-31")),
    };
    if now < end { Ok(end) } else { Err("the token would have ended already: name a later time".to_owned()) }
}

fn now() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs()
}

const DAY: u64 = 86_400;

const AFTER_HELP: &str = "\
Examples:
  blockraft token add ci --scope write --quota 10GiB --expires 90d
  blockraft token ls
  blockraft token rm ci

Programs send the token as `Authorization: Bearer blockraft_…`.
JSON: add: {\"name\", \"token\", \"scope\", \"quota\", \"end\": in seconds since 1970}; ls: the same with \"used\" and without
\"token\"; rm: {\"name\", \"outcome\"}";
