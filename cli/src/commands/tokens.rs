//! `mesos tokens`.

use std::collections::BTreeMap;
use std::error::Error;
use std::time::Duration;

use clap::{Args, Subcommand};
use membership::authority::DAY;
use membership::token::ID_DIGITS;
use scheduler_core::spec::units::parse_duration;
use setup::api::operate;
use setup::commands::parse_token;
use setup::protocol::{IssuedToken, Request};
use setup::{TokenKind, date};

use crate::output::{Format, print_hint, print_pretty, print_text};
use crate::roster::await_applied;
use crate::table::table;

/// Makes a token for `join` or `login`.
#[derive(Debug, Args)]
#[command(after_help = "Example: mesos tokens add agent --valid=1h")]
pub(crate) struct Token {
    /// The right that it gives.
    kind: TokenKind,
    /// The time until it expires: a day by default, and at most `30days`. A scaling group's token has no such limits.
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    valid: Option<Duration>,
    /// Makes an agent's token that lasts until it is revoked, and also works at the addresses of removed machines.
    #[arg(long, value_name = "NAME")]
    scaling_group: Option<String>,
}

impl Token {
    pub(crate) async fn run(self) -> Result<(), Box<dyn Error>> {
        let request = match (self.kind, self.scaling_group) {
            (kind, None) => Request::Token {
                kind,
                seconds: self.valid.unwrap_or(DAY).as_secs(),
            },
            (TokenKind::Agent, Some(group)) => Request::GroupToken {
                group,
                seconds: self.valid.map(|it| it.as_secs()),
            },
            (_, Some(_)) => return Err(
                "Only agents form scaling groups. Run `mesos tokens add agent` with --scaling-group."
                    .into(),
            ),
        };
        print_text(&format!("{}\n", operate::<String>(request).await?))
    }
}

/// Lists, makes or revokes tokens.
#[derive(Debug, Args)]
#[command(after_help = "Example: mesos tokens revoke 3f9a1c07b2e4")]
pub(crate) struct Tokens {
    #[command(subcommand)]
    command: Option<TokensCommand>,
    #[command(flatten)]
    format: Format,
}

#[derive(Debug, Subcommand)]
enum TokensCommand {
    Add(Token),
    /// Revokes a token. Machines and people that have used it stay.
    #[command(alias = "remove")]
    Revoke {
        /// Its ID in the list, or the token itself, or `-` to read that from the standard input.
        token: String,
    },
}

impl Tokens {
    pub(crate) async fn run(self) -> Result<(), Box<dyn Error>> {
        let token = match self.command {
            None => return list(operate(Request::ListTokens).await?, self.format),
            Some(TokensCommand::Add(command)) => return command.run().await,
            Some(TokensCommand::Revoke { token }) => token,
        };
        let request = if token.len() == ID_DIGITS {
            Request::RevokeToken(token)
        } else if token == "-" || token.contains("mesos") {
            Request::RevokeTicket(parse_token(&token)?.ticket)
        } else {
            return Err(format!("This is neither a token nor an ID of {ID_DIGITS} digits. `mesos tokens` lists the IDs.").into());
        };
        operate::<()>(request).await?;
        print_hint(&format!(
            "Revoked the token. Machines and people that have used it stay. {}\n",
            await_applied().await
        ))
    }
}

fn list(tokens: BTreeMap<String, IssuedToken>, format: Format) -> Result<(), Box<dyn Error>> {
    if format.json {
        return print_pretty(&tokens);
    }
    let mut tokens: Vec<_> = tokens.into_iter().collect();
    tokens.sort_by_key(|(_, it)| it.issued);
    let rows = tokens.into_iter().map(|(id, it)| {
        let (subject, end) = (
            it.subject.unwrap_or_else(|| "-".to_owned()),
            it.expires.map_or_else(|| "never".to_owned(), date),
        );
        [
            id,
            it.kind.name().to_owned(),
            subject,
            it.made_by,
            date(it.issued),
            end,
        ]
    });
    print_text(&table(
        ["TOKEN", "KIND", "FOR", "MADE BY", "MADE", "EXPIRES"],
        &rows.collect::<Vec<_>>(),
    ))
}
