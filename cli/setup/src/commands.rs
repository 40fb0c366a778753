//! The commands that set a machine or a person up.

mod attributes;
mod backup;
mod data_dir;
mod follow;
mod framework;
mod init;
mod install;
mod join;
mod leave;
mod login;
mod networks;
mod origin;
mod ports;
mod relay;
mod restore;
mod state;

use std::io::{self, Read as _, Write as _};

pub use backup::Backup;
pub use framework::AddFramework;
pub use init::Init;
pub use join::Join;
pub use leave::Leave;
pub use login::{Login, parse_gateway};
pub use relay::{Relay, serve_pages};

use crate::Result;
use crate::token::Token;

/// Maximum size of a token on the standard input.
const MAX_TOKEN_BYTES: u64 = 4 << 10;

/// Prints a line. A reader that has left must not interrupt a set-up.
fn say(line: &str) {
    let _ = writeln!(io::stdout(), "{line}");
}

/// Parses a token. `-` stands for the standard input.
///
/// # Errors
///
/// If the text is no token. The error doesn't repeat it.
pub fn parse_token(argument: &str) -> Result<Token> {
    if argument.starts_with("mesos1-login-") {
        return Err("This is no token, but a value for the variable MESOS_LOGIN.".into());
    }
    Ok(match argument {
        "-" => daemon::text_file::read_from(io::stdin().take(MAX_TOKEN_BYTES))?
            .verbatim()?
            .parse()?,
        text => text.parse()?,
    })
}

/// Parses a token for a command such as `mesos join`.
fn read_token(argument: &str, command: &str) -> Result<Token> {
    let token = parse_token(argument)?;
    let (kind, expected) = (token.ticket.kind.name(), token.ticket.kind.command());
    match expected == command {
        true => Ok(token),
        false => {
            Err(format!("This is a token of the kind '{kind}'. It is for `{expected}`.").into())
        }
    }
}
