//! `mesos logins`, for a cluster from `mesos init`.

use std::error::Error;
use std::io::{self, IsTerminal as _, Write as _};

use clap::{Args, Subcommand};
use client::gateway;
use client::settings::{KnownCluster, LOGIN_VARIABLE, Settings};
use rustix::termios::LocalModes;
use serde_json::{Value, json};
use setup::Secret;
use setup::api::{credentials, operate, selected};
use setup::commands::{AddFramework, parse_gateway};
use setup::people::{ListedPerson, Rank, hash_password};
use setup::protocol::{FRAMEWORK_PREFIX, Listing, Password, Request};
use setup::roster::MONITOR;

use super::teams::with_access;
use crate::output::{Format, note, print_hint, print_pretty, print_text};
use crate::roster::{await_applied, await_applied_as};
use crate::table::table;
use crate::terminal::{EndingSignals, Mode};

/// Minimum length of a password that a person chooses.
const MIN_PASSWORD_CHARS: usize = 12;

/// Lists or changes logins.
#[derive(Debug, Args)]
pub(crate) struct Logins {
    #[command(subcommand)]
    command: Option<LoginsCommand>,
    #[command(flatten)]
    format: Format,
}

#[derive(Debug, Subcommand)]
enum LoginsCommand {
    Add(Add),
    /// Sets your own password for the pages. It asks for it, or reads a line of the standard input.
    Password,
    /// Prints the password of a login, as for a browser.
    Show {
        /// The login, such as `admin` or `reader`.
        name: String,
    },
    /// Gives `admin`, `reader`, a person or a program a new secret. Everybody else who uses it must log in again.
    Reset {
        /// The login.
        name: String,
    },
    /// Lets the commands of a person's batches run as her own Unix user, with `--user`.
    UnixUser {
        /// The login.
        name: String,
        /// The Unix user, which must exist on the agents. It can't be root or a system's user.
        #[arg(required_unless_present = "remove")]
        user: Option<String>,
        /// Takes the right back. Commands that run go on.
        #[arg(long, conflicts_with = "user")]
        remove: bool,
    },
    AddFramework(AddFramework),
    /// Adds the login `monitoring/prometheus`, which reads only metrics, and prints its password.
    #[command(after_help = "Example: mesos logins add-monitor > password")]
    AddMonitor,
    /// Removes the login of a person, a program or a framework, and revokes its certificate.
    Remove {
        /// The login, or the framework's name.
        name: String,
    },
}

/// Adds a person or a program, changes its rank, or prints a new token for it.
#[derive(Debug, Args)]
struct Add {
    /// The name of the login. `mesos teams add TEAM NAME` then gives it rights.
    name: String,
    /// Its rights besides those of its teams.
    #[arg(long)]
    rank: Option<Rank>,
    /// Prints a lasting value for the variable MESOS_LOGIN, in place of a token.
    #[arg(long)]
    program: bool,
    /// The one address of a server through which it reaches the cluster. By default yours, and '' for none.
    #[arg(long, value_name = "HOST[:PORT]", value_parser = parse_gateway)]
    via: Option<String>,
}

impl Add {
    async fn run(self) -> Result<(), Box<dyn Error>> {
        let Self {
            name,
            rank,
            program: is_program,
            via,
        } = self;
        let token: String = operate(Request::AddPerson {
            name: name.clone(),
            rank,
            is_program,
            secret: Secret::random(),
        })
        .await?;
        let via = via.or_else(own_gateway).filter(|it| !it.is_empty());
        if !is_program {
            return print_text(&invitation(&name, &token, via));
        }
        let Password {
            principal,
            secret,
            servers,
            ..
        } = operate(Request::ShowLogin(name.clone())).await?;
        let cluster = KnownCluster {
            servers,
            principal,
            secret: secret.expose().to_owned(),
            ..selected()?.clone()
        };
        let way = via
            .as_ref()
            .map(|it| format!(", which connects to {it}"))
            .unwrap_or_default();
        note(&format!(
            "Set {LOGIN_VARIABLE} to this secret value{way}. It lasts until `mesos logins remove {name}`."
        ));
        print_text(&format!("{}\n", cluster.into_variable(via)))
    }
}

/// Returns the address of the gateway that this command uses.
pub(super) fn own_gateway() -> Option<String> {
    gateway::selected().map(|it| it.authority())
}

/// Returns the text that an administrator passes on to a person.
pub(super) fn invitation(name: &str, token: &str, via: Option<String>) -> String {
    let via = via.map(|it| format!(" --via={it}")).unwrap_or_default();
    format!("For {name}, valid for a day:\n  mesos login {token}{via}\n")
}

/// Names the logins for single teams that may belong to the same person. No change of her own login affects them.
pub(super) fn warn_of_namesakes(name: &str, listing: &Listing) {
    let logins = listing
        .teams
        .keys()
        .map(|team| setup::teams::principal(team, name));
    for login in logins.filter(|it| listing.logins.contains_key(it)) {
        note(&format!(
            "The login {login} keeps all its rights. If it is the same person's, run `mesos logins remove {login}`."
        ));
    }
}

impl Logins {
    pub(crate) async fn run(self) -> Result<(), Box<dyn Error>> {
        match self.command {
            None if self.format.json => print_pretty(&entries(&operate(Request::List).await?)),
            None => list(&operate(Request::List).await?),
            Some(LoginsCommand::Add(command)) => command.run().await,
            Some(LoginsCommand::Password) => set_password().await,
            Some(LoginsCommand::Show { name }) => {
                let password: Password = operate(Request::ShowLogin(name)).await?;
                print_text(&format!("{}\n", password.secret.expose()))
            }
            Some(LoginsCommand::Reset { name }) => reset(name).await,
            Some(LoginsCommand::UnixUser { name, user, .. }) => set_unix_user(name, user).await,
            Some(LoginsCommand::AddFramework(command)) => command.run().await,
            Some(LoginsCommand::AddMonitor) => add_monitor().await,
            Some(LoginsCommand::Remove { name }) => remove(name).await,
        }
    }
}

/// Prints the password for Prometheus. An existing one stays.
async fn add_monitor() -> Result<(), Box<dyn Error>> {
    let listing: Listing = operate(Request::List).await?;
    let principal = MONITOR.to_owned();
    let request = if listing.logins.contains_key(MONITOR) {
        Request::ShowLogin(principal)
    } else {
        let secret = Secret::random();
        Request::ResetLogin { principal, secret }
    };
    let password: Password = operate(request).await?;
    note(&format!(
        "This is the password of {MONITOR}. {}",
        await_applied().await
    ));
    print_text(&format!("{}\n", password.secret.expose()))
}

/// Replaces a login's secret in the user's settings, if they have that login.
fn store_secret(principal: &str, secret: &Secret) -> Result<(), Box<dyn Error>> {
    let (mut settings, authority) = (Settings::load()?, &selected()?.authority);
    let is_meant = |it: &KnownCluster| it.authority == *authority && it.principal == principal;
    for cluster in settings.clusters.values_mut().filter(|it| is_meant(it)) {
        secret.expose().clone_into(&mut cluster.secret);
    }
    if settings.clusters.values().any(is_meant) {
        settings.save()?;
    }
    Ok(())
}

async fn reset(principal: String) -> Result<(), Box<dyn Error>> {
    let listing: Listing = operate(Request::List).await?;
    let secret = Secret::random();
    let Password {
        principal, secret, ..
    } = operate(Request::ResetLogin { principal, secret }).await?;
    store_secret(&principal, &secret)?;
    let applied = if credentials()?.0 == principal {
        await_applied_as(&principal, &secret).await
    } else {
        await_applied().await
    };
    if let Some(listed) = listing.people.get(&principal) {
        warn_of_namesakes(&principal, &listing);
        let flag = if listed.person.is_program {
            " --program"
        } else {
            ""
        };
        return print_hint(&format!(
            "{principal} has a new secret, which `mesos logins add {principal}{flag}` hands out. {applied}\n"
        ));
    }
    print_hint(&format!(
        "{principal} has a new password. Others need \
         `mesos login` with a new token, and root on the servers needs `mesos init`. {applied}\n"
    ))
}

async fn set_unix_user(principal: String, user: Option<String>) -> Result<(), Box<dyn Error>> {
    let result = match &user {
        Some(user) => format!("{principal} may run commands with --user={user}."),
        None => format!("{principal} no longer has a Unix user."),
    };
    operate::<()>(Request::SetUnixUser { principal, user }).await?;
    print_hint(&format!("{result} {}\n", await_applied().await))
}

/// Returns the logins for `--json`.
fn entries(listing: &Listing) -> Vec<Value> {
    let entries = listing.logins.iter().map(|(name, changed)| {
        let listed = listing.people.get(name);
        json!({
            "name": name, "changed": changed, "unix_user": listing.unix_users.get(name),
            "rank": listed.map(|it| it.person.rank), "is_program": listed.map(|it| it.person.is_program),
            "teams": listed.map(|it| &it.teams),
        })
    });
    entries.collect()
}

fn list(listing: &Listing) -> Result<(), Box<dyn Error>> {
    let rows = listing.logins.iter().map(|(name, time)| {
        let [kind, rights] = listing
            .people
            .get(name)
            .map_or_else(|| ["-", "-"].map(str::to_owned), describe);
        let rights = match listing.unix_users.get(name) {
            Some(user) if rights == "-" => format!("Unix user {user}"),
            Some(user) => format!("{rights}, Unix user {user}"),
            None => rights,
        };
        [name.clone(), setup::date(*time), kind, rights]
    });
    print_text(&table(
        ["LOGIN", "CHANGED", "KIND", "RIGHTS"],
        &rows.collect::<Vec<_>>(),
    ))
}

/// Returns the kind of a login, and its rights.
fn describe(ListedPerson { person, teams }: &ListedPerson) -> [String; 2] {
    let rank = match person.rank {
        Rank::Member => teams.is_empty().then_some("none"),
        Rank::Reader => Some("reader"),
        Rank::Admin => Some("admin"),
    };
    let teams = teams
        .iter()
        .map(|(team, access)| with_access(team, *access));
    let rights: Vec<_> = rank.map(str::to_owned).into_iter().chain(teams).collect();
    let kind = if person.is_program {
        "program"
    } else {
        "person"
    };
    [kind.to_owned(), rights.join(", ")]
}

async fn remove(name: String) -> Result<(), Box<dyn Error>> {
    let listing: Listing = operate(Request::List).await?;
    let framework = format!("{FRAMEWORK_PREFIX}{name}");
    let is_short = !listing.people.contains_key(&name) && listing.logins.contains_key(&framework);
    let login = if is_short { framework } else { name };
    operate::<()>(Request::RemoveLogin(login.clone())).await?;
    warn_of_namesakes(&login, &listing);
    let consequence = if login.starts_with(FRAMEWORK_PREFIX) {
        " Its tasks go on until its failover timeout or `mesos teardown`."
    } else {
        ""
    };
    print_hint(&format!(
        "Removed {login}.{consequence} {}\n",
        await_applied().await
    ))
}

async fn set_password() -> Result<(), Box<dyn Error>> {
    let (principal, secret) = credentials()?;
    let password = if io::stdin().is_terminal() {
        ask_twice().await?
    } else {
        read_line().await?
    };
    if password.chars().count() < MIN_PASSWORD_CHARS {
        return Err(format!(
            "A password needs at least {MIN_PASSWORD_CHARS} characters. Yours has not changed."
        )
        .into());
    }
    operate::<()>(Request::SetPassword(hash_password(&password, &secret))).await?;
    let direct = selected()?
        .servers
        .first()
        .map(|it| format!("{it}:{}", gateway::PORT));
    let address = own_gateway().or(direct).unwrap_or_default();
    print_text(&format!(
        "`mesos ui` needs no password. To log in with this one, import the output of `mesos authority show` into your \
         browser, open https://{address}/ and log in as {principal}.\n\
         Don't go past a warning about the certificate: an administrator may have to run `mesos authority add-name`.\n"
    ))
}

/// Reads a password from the terminal, which doesn't show it.
async fn ask_twice() -> Result<String, Box<dyn Error>> {
    let mut signals = EndingSignals::catch()?;
    let _mode = Mode::enter(|it| {
        it.local_modes = (it.local_modes - LocalModes::ECHO) | LocalModes::ECHONL
    })?;
    let mut ask = async |prompt: &str| -> Result<String, Box<dyn Error>> {
        write!(io::stderr(), "{prompt}: ")?;
        tokio::select! {
            line = read_line() => line,
            _ = signals.exit_status() => Err("Your password has not changed.".into()),
        }
    };
    let password = ask("New password").await?;
    if ask("The same again").await? != password {
        return Err("They differ. Your password has not changed.".into());
    }
    Ok(password)
}

/// Reads on a thread for which the end of the process doesn't wait.
async fn read_line() -> Result<String, Box<dyn Error>> {
    let (sender, line) = tokio::sync::oneshot::channel();
    std::thread::spawn(|| sender.send(io::stdin().lines().next().transpose()));
    let line = line.await??.unwrap_or_default();
    Ok(daemon::text_file::decode(line.as_bytes()).into_owned())
}
