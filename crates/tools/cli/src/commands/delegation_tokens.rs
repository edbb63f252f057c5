//! `dohle delegation-tokens`: creates, renews, expires and describes delegation tokens.

use std::ffi::OsString;
use std::io::{self, Write};
use std::process::ExitCode;

use anyhow::Context;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use clap::{ArgGroup, Parser};
use dohle_client::admin::delegation_tokens::DelegationToken;
use dohle_client::{Admin, ClientError};
use dohle_protocol::ErrorCode;
use dohle_protocol::messages::create_delegation_token::TokenPrincipal;
use dohle_text::columns;
use dohle_text::date_format::format_ms;

use crate::arguments::{run_tool, usage};
use crate::connect::{ServerArgs, block_on};
use crate::listing::{FormatFlag, Listing, row};
use crate::output::{plain, stdout};

/// Create, renew, expire or describe delegation tokens. Times are printed in UTC.
#[derive(Debug, Parser)]
#[command(
    name = "dohle delegation-tokens",
    version,
    arg_required_else_help = true,
    allow_negative_numbers = true
)]
#[command(group(ArgGroup::new("action").required(true).args(["create", "renew", "expire", "describe"])))]
struct TokenArgs {
    #[command(flatten)]
    server: ServerArgs,
    /// Create a token
    #[arg(long, requires = "max_life_time_period")]
    create: bool,
    /// Renew a token
    #[arg(long, requires_all = ["hmac", "renew_time_period"])]
    renew: bool,
    /// Expire a token
    #[arg(long, requires_all = ["hmac", "expiry_time_period"])]
    expire: bool,
    /// List the tokens that the user is authorized to describe
    #[arg(long)]
    describe: bool,
    /// With --create: the owner, if it is not the user. With --describe: only tokens that it owns, has requested or may renew (repeatable)
    #[arg(long, value_name = "User:NAME", value_parser = principal, conflicts_with_all = ["renew", "expire"])]
    owner_principal: Vec<TokenPrincipal>,
    /// A principal that may renew and expire the new token, besides its owner (repeatable)
    #[arg(long, value_name = "User:NAME", value_parser = principal, conflicts_with = "renew")]
    renewer_principal: Vec<TokenPrincipal>,
    /// How long the new token can be renewed; -1: delegation.token.max.lifetime.ms of the server
    #[arg(long, value_name = "MS", conflicts_with_all = ["renew", "expire", "describe"])]
    max_life_time_period: Option<i64>,
    /// How long the token is valid from now; -1: delegation.token.expiry.time.ms of the server
    #[arg(long, value_name = "MS", conflicts_with_all = ["create", "expire", "describe"])]
    renew_time_period: Option<i64>,
    /// When the token expires, counted from now; -1: remove it at once
    #[arg(long, value_name = "MS", conflicts_with_all = ["create", "renew", "describe"])]
    expiry_time_period: Option<i64>,
    /// The HMAC of the token, in base64
    #[arg(long, conflicts_with_all = ["create", "describe"])]
    hmac: Option<String>,
    #[command(flatten)]
    listing: FormatFlag,
}

pub(crate) fn run(arguments: &[OsString]) -> ExitCode {
    run_tool(arguments, manage)
}

fn principal(text: &str) -> Result<TokenPrincipal, &'static str> {
    TokenPrincipal::parse(text.trim()).ok_or("a principal must have the form User:NAME")
}

fn manage(args: &TokenArgs) -> anyhow::Result<ExitCode> {
    args.listing.check(args.create || args.describe, "--create and --describe")?;
    if args.create && args.owner_principal.len() > 1 {
        return usage("A token has one owner: give --owner-principal once");
    }
    // The error of the decoder would repeat a part of the secret.
    let hmac = args
        .hmac
        .as_ref()
        .map(|text| STANDARD.decode(text).ok().context("--hmac is not valid base64"));
    let hmac = hmac.transpose()?.map(Bytes::from);
    block_on(async {
        let admin = args.server.admin().await?;
        match hmac {
            Some(hmac) => change_expiry(args, &admin, hmac).await?,
            None if args.create => create(args, &admin).await?,
            None => describe(args, &admin).await?,
        }
        Ok(ExitCode::SUCCESS)
    })
}

async fn create(args: &TokenArgs, admin: &Admin) -> anyhow::Result<()> {
    let (renewers, lifetime_ms) = (&args.renewer_principal, args.max_life_time_period.unwrap_or(-1));
    let created = admin.create_delegation_token(args.owner_principal.first(), renewers, lifetime_ms);
    let token = created.await.map_err(with_remedy)?;
    let heading = format!(
        "Calling create token operation with renewers :{} , max-life-time-period :{lifetime_ms}\n\
         Created delegation token with tokenId : {}\n",
        java_list(renewers),
        plain(&token.id)
    );
    print(args, &heading, &[token])
}

async fn describe(args: &TokenArgs, admin: &Admin) -> anyhow::Result<()> {
    let owners = Some(&args.owner_principal[..]).filter(|owners| !owners.is_empty());
    let tokens = admin.delegation_tokens(owners).await.map_err(with_remedy)?;
    let scope = owners.map_or("current user.".to_owned(), |owners| format!("owners: {}", java_list(owners)));
    let count = tokens.len();
    let heading = format!("Calling describe token operation for {scope}\nTotal number of tokens : {count}");
    print(args, &heading, &tokens)
}

/// Kafka's tool repeats the HMAC in its first line. This one does not: the output of a renewal often ends up in a log.
async fn change_expiry(args: &TokenArgs, admin: &Admin, hmac: Bytes) -> anyhow::Result<()> {
    let period_ms = args.renew_time_period.or(args.expiry_time_period).unwrap_or(-1);
    let (action, outcome) = if args.renew {
        ("renew", admin.renew_delegation_token(hmac, period_ms).await)
    } else {
        ("expire", admin.expire_delegation_token(hmac, period_ms).await)
    };
    let expiry = date(outcome.map_err(with_remedy)?);
    let mut out = stdout();
    writeln!(
        out,
        "Calling {action} token operation with hmac :[hidden] , {action}-time-period :{period_ms}"
    )?;
    writeln!(out, "Completed {action} operation. New expiry date : {expiry}")?;
    Ok(out.flush()?)
}

/// These responses have an error code, but no message.
fn with_remedy(error: ClientError) -> anyhow::Error {
    let remedy = match error.code() {
        Some(ErrorCode::DelegationTokenAuthDisabled) => "Set delegation.token.secret.key to the same value on all nodes.",
        Some(ErrorCode::DelegationTokenRequestNotAllowed) => "Authenticate by SASL or with a client certificate, and not with a token.",
        Some(ErrorCode::DelegationTokenAuthorizationFailed) => "A token for another owner needs the ACL CreateTokens on that user.",
        Some(ErrorCode::PolicyViolation) => "The log of the broker names the limit that was reached.",
        _ => return error.into(),
    };
    anyhow::anyhow!("{error} {remedy}")
}

fn print(args: &TokenArgs, heading: &str, tokens: &[DelegationToken]) -> anyhow::Result<()> {
    if let Some(format) = args.listing.format {
        let rows = tokens.iter().map(|token| {
            row![
                token.id,
                STANDARD.encode(&token.hmac),
                token.owner,
                token.requester,
                token.renewers,
                token.issue_timestamp_ms,
                token.expiry_timestamp_ms,
                token.max_timestamp_ms
            ]
        });
        let columns = [
            "token_id",
            "hmac",
            "owner",
            "requester",
            "renewers",
            "issued_at_ms",
            "expires_at_ms",
            "max_at_ms",
        ];
        return Listing::new(columns, rows).print(format);
    }
    let mut out = stdout();
    write!(out, "{heading}")?;
    write_row(
        &mut out,
        [
            "TOKENID",
            "HMAC",
            "OWNER",
            "REQUESTER",
            "RENEWERS",
            "ISSUEDATE",
            "EXPIRYDATE",
            "MAXDATE",
        ],
    )?;
    for token in tokens {
        let (hmac, renewers) = (STANDARD.encode(&token.hmac), java_list(&token.renewers));
        let [issue, expiry, max] = [token.issue_timestamp_ms, token.expiry_timestamp_ms, token.max_timestamp_ms].map(date);
        write_row(
            &mut out,
            [&token.id, &hmac, &token.owner, &token.requester, &renewers, &issue, &expiry, &max],
        )?;
    }
    Ok(out.flush()?)
}

fn write_row(out: &mut dyn Write, cells: [&str; 8]) -> io::Result<()> {
    writeln!(
        out,
        "\n{}",
        columns::line(&cells.map(plain), &[15, 30, 15, 15, 25, 15, 15, 15], " ")
    )
}

fn java_list(items: &[impl ToString]) -> String {
    let items: Vec<String> = items.iter().map(|item| plain(&item.to_string())).collect();
    format!("[{}]", items.join(", "))
}

fn date(time_ms: i64) -> String {
    format_ms("yyyy-MM-ddTHH:mm", time_ms)
}
