//! Checks a new batch: its form, its client's rights, and the limits. Nothing large is built before these have passed.

use std::time::Duration;

use extensions::hosted;
use extensions::team_usage::{Item, UsageTable};
use model::{Role, teams};
use scheduler_core::Timestamp;
use scheduler_core::access::{Rights, has_scheduler_rules};

use super::batch::{Batch, Definition, Header, settings_bytes};
use super::{Host, PoolKey, Refusal, Usage, last_part, records};
use crate::Needs;
use crate::api::{MAX_COMMANDS, MAX_KEEP, MAX_NAME_BYTES, Submission};
use crate::commands::ImageLookup;
use crate::template::PLACEHOLDER;

/// The most that the batches of one role may have together, until they are removed or expire.
const MAX_POOL_USAGE: Usage = Usage {
    batches: 50_000,
    commands: 1_000_000,
    bytes: 256 << 20,
};

/// The same for all roles.
const MAX_USAGE: Usage = Usage {
    batches: 200_000,
    commands: 4_000_000,
    bytes: 1 << 30,
};

/// Maximum number of roles with batches.
const MAX_POOLS: usize = 1_000;

/// Maximum size of a batch's settings, script and variables together.
const MAX_SETTINGS_BYTES: usize = 1 << 20;

/// Maximum length of a command, a template or an input. It is that of an argument in Linux.
const MAX_COMMAND_BYTES: usize = 128 << 10;

/// Maximum length of the text of a command's resources.
const MAX_NEEDS_BYTES: usize = 200;

/// The least memory that the master accepts for a team's task.
const MIN_TEAM_MEGABYTES: f64 = 32.0;

impl Host {
    pub(super) fn submit(
        &mut self,
        mut submission: Submission,
        rights: &Rights,
    ) -> Result<(), Refusal> {
        let pool = authorize(&mut submission, rights)?;
        let Submission { id, name, .. } = &submission;
        let namesake = self
            .names
            .get(last_part(name.as_str()))
            .and_then(|it| it.get(name));
        if namesake == Some(id) {
            return Ok(());
        } else if namesake.is_some() {
            return Err(Refusal::Conflict(format!(
                "'{name}' exists already. Give another --name, or first run `mesos remove {name}`"
            )));
        } else if self.batches.contains_key(id)
            || self.retention.is_removed(*id)
            || self.unreadable.contains(id)
        {
            return Err(Refusal::Conflict("Another batch has this ID".to_owned()));
        }
        let usage = check_form(&submission).map_err(Refusal::Invalid)?;
        self.check_needs(&pool, &submission.settings.needs)?;
        self.check_limits(&pool, usage)?;
        check_disk(self.teams.as_deref(), &pool)?;
        let has_env = !submission.env.0.is_empty();
        if let Some(reason) = self.config.refuse_secrets.as_ref().filter(|_| has_env) {
            return Err(Refusal::Invalid(format!(
                "The values of --env are stored as secrets, but {reason}"
            )));
        }
        let header = Header {
            name: submission.name,
            role: submission.role,
            is_confined: pool.is_confined,
            owner: rights.principal.clone(),
            needs: submission.settings.needs.clone(),
            has_env,
            unreachable_timeout: submission.unreachable_timeout.min(MAX_KEEP),
            keep: submission.keep,
            created: self.next_creation(),
            ended: None,
            stop: None,
            is_collected: false,
            expirable_since: None,
            image: ImageLookup::Pending,
        };
        let definition = Definition {
            settings: submission.settings,
            commands: submission.commands,
        };
        let mut batch = Batch::new(submission.id, header, &definition, submission.env)
            .map_err(Refusal::Invalid)?;
        batch.list_results(self.now);
        records::add_definition(&batch, &definition, &mut self.unstored.writes);
        self.insert(batch);
        Ok(())
    }

    /// Returns the time of a new batch. Each has a later one than the last, so that they start in their order.
    fn next_creation(&mut self) -> Timestamp {
        self.created.0 = (self.created.0 + 1).max(Timestamp::from(self.now).0);
        self.created
    }

    /// Refuses resources with which no command could ever start, as far as that is certain.
    pub(super) fn check_needs(&self, pool: &PoolKey, needs: &Needs) -> Result<(), Refusal> {
        let resources = needs.resources();
        let is_small = resources.scalar("mem").to_f64() < MIN_TEAM_MEGABYTES
            || resources.scalar("cpus").is_zero();
        let reason = if resources.is_empty() || needs.text().len() > MAX_NEEDS_BYTES {
            format!("A command needs some resources, written in up to {MAX_NEEDS_BYTES} characters")
        } else if is_small && teams::of_role(pool.role.as_str()).is_some() {
            format!(
                "A team's command needs some --cpus, and a --mem of at least {MIN_TEAM_MEGABYTES}"
            )
        } else {
            return Ok(());
        };
        Err(Refusal::Invalid(reason))
    }

    fn check_limits(&self, key: &PoolKey, added: Usage) -> Result<(), Refusal> {
        let own = self.pools.get(key).map(|it| it.usage);
        if own.is_none() && self.pools.len() >= MAX_POOLS {
            return Err(Refusal::Limit(format!(
                "{MAX_POOLS} roles have batches already. Use one of those"
            )));
        }
        for (whose, used, most) in [
            ("a team or role", own.unwrap_or_default(), MAX_POOL_USAGE),
            ("all teams", self.usage().0, MAX_USAGE),
        ] {
            if used.plus(added).max(most) != most {
                return Err(Refusal::Limit(format!(
                    "The scheduler keeps up to {} batches of {whose}, with {} commands of {} MB together. \
                     Those that have ended count until they expire: `mesos remove` some",
                    most.batches,
                    most.commands,
                    most.bytes >> 20
                )));
            }
        }
        Ok(())
    }
}

/// Checks that a pool's team is within its disk space. Otherwise no further command may add to its results.
pub(super) fn check_disk(table: Option<&UsageTable>, pool: &PoolKey) -> Result<(), Refusal> {
    let Some(team) = teams::of_role(pool.role.as_str()) else {
        return Ok(());
    };
    let usage = table.ok_or(Refusal::LimitsUnknown)?.get(team);
    let checked = usage.map_or(Ok(()), |usage| usage.check(team, Item::Disk, 0.0));
    checked.map_err(Refusal::Limit)
}

/// Checks the client's rights, and returns the batch's pool. If there are rules, a batch gets no more than its client's
/// own framework would, and the master sees to that.
fn authorize(submission: &mut Submission, rights: &Rights) -> Result<PoolKey, Refusal> {
    let Submission {
        name,
        role,
        settings,
        local_user,
        ..
    } = submission;
    let role =
        Role::parse(role).map_err(|error| Refusal::Invalid(format!("Invalid role: {error}")))?;
    let forbidden =
        |refusal: scheduler_core::request::Refusal| Refusal::Forbidden(refusal.to_string());
    rights.upload(Some(name.top_group())).map_err(forbidden)?;
    if !has_scheduler_rules(&rights.acls) {
        settings.user = settings.user.take().or(local_user.take());
        return Ok(PoolKey {
            role,
            is_confined: false,
        });
    }
    let (team, group) = (teams::of_role(role.as_str()), name.groups().next());
    if team != group.as_ref().map(|it| it.as_str()) || (team.is_none() && !role.is_any()) {
        let text = "Only a team's detached batch has a role or a group. Give --role=teams/TEAM, or neither";
        return Err(Refusal::Invalid(text.to_owned()));
    } else if team.is_none() {
        rights.upload(None).map_err(forbidden)?;
    }
    let usual_user = team.map_or_else(|| teams::DEFAULT_USER.to_owned(), teams::user);
    settings.user.take_if(|it| *it == usual_user);
    check_user(settings.user.as_deref(), rights)?;
    Ok(PoolKey {
        role,
        is_confined: true,
    })
}

/// Checks that a client may start commands as a person's Unix user.
pub(super) fn check_user(user: Option<&str>, rights: &Rights) -> Result<(), Refusal> {
    let principal = rights.principal.as_deref().unwrap_or_default();
    match user.filter(|it| !hosted::may_run_as(&rights.acls, principal, it)) {
        Some(user) => Err(Refusal::Forbidden(format!(
            "Your commands run as your team's user, and not as '{user:.100}'. {}",
            hosted::run_as_advice(principal, user)
        ))),
        None => Ok(()),
    }
}

/// Returns what a batch would use of the limits.
fn check_form(submission: &Submission) -> Result<Usage, String> {
    let Submission {
        name,
        settings,
        env,
        commands,
        keep,
        ..
    } = submission;
    let (size, bytes) = (commands.size()?, settings_bytes(settings, env));
    let counts = [settings.at_most, settings.max_failures];
    let is_foreign =
        (settings.upload.as_ref()).is_some_and(|it| it.group() != Some(name.top_group()));
    let texts = settings
        .arguments
        .iter()
        .flatten()
        .map(String::as_str)
        .chain(commands.template());
    let placeholders: usize = texts.map(|it| it.matches(PLACEHOLDER).count()).sum();
    let longest = size
        .longest_bytes
        .max(commands.template().map_or(0, str::len));
    let faults = [
        (
            !name.is_plain() || last_part(name.as_str()).len() > MAX_NAME_BYTES,
            format!(
                "The --name of a detached batch has up to {MAX_NAME_BYTES} letters, without a space or '#'"
            ),
        ),
        (
            size.commands == 0,
            "There is nothing to run: the file has no command".to_owned(),
        ),
        (
            size.commands > MAX_COMMANDS,
            format!(
                "A detached batch has up to {MAX_COMMANDS} commands, and this has {}: split it",
                size.commands
            ),
        ),
        (
            size.bytes > MAX_POOL_USAGE.bytes,
            format!(
                "The commands would have more than {} MB: put the long part into a script",
                MAX_POOL_USAGE.bytes >> 20
            ),
        ),
        (
            longest > MAX_COMMAND_BYTES
                || placeholders.saturating_mul(size.longest_bytes) > MAX_SETTINGS_BYTES,
            format!(
                "Linux runs no command of more than {} kB: put the long part into a file",
                MAX_COMMAND_BYTES >> 10
            ),
        ),
        (
            bytes > MAX_SETTINGS_BYTES,
            format!(
                "The variables and the script have more than {} MB: send them by --file",
                MAX_SETTINGS_BYTES >> 20
            ),
        ),
        (
            counts.contains(&Some(0)),
            "--at-most=0 or --max-failures=0 would run nothing".to_owned(),
        ),
        (
            !(Duration::from_secs(1)..=MAX_KEEP).contains(keep),
            format!(
                "--keep is from a second to {} days",
                MAX_KEEP.as_secs() / 86_400
            ),
        ),
        (
            is_foreign,
            "The files are not an upload of the batch's group".to_owned(),
        ),
    ];
    match faults.into_iter().find(|it| it.0) {
        Some((_, fault)) => Err(fault),
        None => Ok(Usage {
            batches: 1,
            commands: size.commands,
            bytes: size.bytes + bytes,
        }),
    }
}
