//! `mesos trigger` and `mesos remove` for hosted batches.

use std::error::Error;
use std::time::Duration;

use clap::Args;
use scheduler_batch::Needs;
use scheduler_batch::api::{BatchStatus, State};
use scheduler_core::spec::units::megabytes;
use tokio::time::{Instant, sleep};

use crate::backoff::poll_delays;
use crate::batches::hosted::{self, Hosted};
use crate::outage::Outage;
use crate::output::hints::quote;
use crate::output::{confirm, note, print_hint, print_text, some_of};
use crate::scheduler::{Scheduler, SchedulerError};

/// Time after which the user is told why no command runs.
const WAIT_NOTE_DELAY: Duration = Duration::from_secs(5);

/// The flags that change the resources of a batch's commands.
#[derive(Debug, Args)]
pub(super) struct Resize {
    /// Memory of each command of a batch from now on, in megabytes or such as 2GB.
    #[arg(long, value_name = "SIZE", value_parser = parse_mem)]
    mem: Option<f64>,
    /// Number of CPUs of each command of a batch from now on.
    #[arg(long, value_name = "NUMBER", value_parser = parse_cpus)]
    cpus: Option<f64>,
}

fn is_amount(value: &f64) -> bool {
    value.is_finite() && *value > 0.0
}

fn parse_mem(text: &str) -> Result<f64, &'static str> {
    megabytes(text)
        .filter(is_amount)
        .ok_or("write megabytes, or a size such as 2GB")
}

fn parse_cpus(text: &str) -> Result<f64, &'static str> {
    text.parse()
        .ok()
        .filter(is_amount)
        .ok_or("write a number such as 0.5")
}

impl Resize {
    pub(super) const fn is_given(&self) -> bool {
        self.mem.is_some() || self.cpus.is_some()
    }

    /// Returns the resources with the given amounts in place of their own.
    fn apply(&self, needs: &Needs) -> Result<Needs, String> {
        let given = [("cpus", self.cpus), ("mem", self.mem)];
        let given = given
            .into_iter()
            .filter_map(|(name, amount)| Some((name, amount?)));
        let kept = needs
            .resources()
            .iter()
            .filter(|it| given.clone().all(|(name, _)| name != it.name()));
        let kept = kept.map(|it| format!("{}:{}", it.name(), it.value()));
        let mut parts: Vec<_> = given
            .clone()
            .map(|(name, amount)| format!("{name}:{amount}"))
            .chain(kept)
            .collect();
        parts.sort();
        parts.join(";").try_into()
    }
}

/// Runs one command again, or else those that are not done. Unless `no_wait`, waits for them, and fails unless they are done.
pub(super) async fn trigger(
    mut batch: Hosted<'_>,
    command: Option<usize>,
    resize: &Resize,
    no_wait: bool,
) -> Result<(), Box<dyn Error>> {
    let needs = resize
        .is_given()
        .then(|| resize.apply(&batch.status.resources))
        .transpose()?;
    if let Some(needs) = &needs
        && let Some(warning) = batch
            .scheduler()
            .cluster
            .warn_if_too_large(needs.resources())
            .await
    {
        note(&format!("warning: {warning}"));
    }
    let name = batch.status.name.clone();
    match batch.retry(command, needs.as_ref().map(Needs::text)).await {
        Ok(()) => print_text(&match command {
            Some(number) => format!("The command {name}:{number} runs again.\n"),
            None => format!("The commands of {name} that are not done run again.\n"),
        })?,
        Err(refusal @ SchedulerError::Refused { status: 409, .. }) => {
            note(&refusal.to_string());
            batch.refresh().await?;
        }
        Err(error) => return Err(error.into()),
    }
    if no_wait && !batch.status.is_over() {
        return Ok(());
    }
    if await_end(&mut batch, command).await? == State::Done {
        return print_hint(&format!("{}\n", batch.headline()));
    }
    Err(format!(
        "{}\n`mesos why {}` shows why some commands are not done.",
        batch.headline(),
        batch.quoted_name()
    )
    .into())
}

/// Waits for the end of one command, or else of the batch, and returns its state.
async fn await_end(
    batch: &mut Hosted<'_>,
    command: Option<usize>,
) -> Result<State, Box<dyn Error>> {
    let mut backoff = poll_delays();
    let mut outage = Outage::default();
    let mut note_due = Some(Instant::now() + WAIT_NOTE_DELAY);
    loop {
        match current_state(batch, command).await {
            Ok(State::Waiting | State::Running) => outage = Outage::default(),
            Ok(state) => return Ok(state),
            Err(error) => outage.tolerate(error)?,
        }
        let is_held_up = batch.status.wait.is_some() && batch.status.counts.running == 0;
        if note_due
            .take_if(|due| is_held_up && Instant::now() >= *due)
            .is_some()
        {
            note(&batch.headline());
        }
        sleep(backoff.next().unwrap_or_default()).await;
    }
}

async fn current_state(
    batch: &mut Hosted<'_>,
    command: Option<usize>,
) -> Result<State, Box<dyn Error>> {
    let of_command = match command {
        Some(number) => Some(batch.command(number).await?.state),
        None => None,
    };
    batch.refresh().await?;
    Ok(of_command.unwrap_or(batch.status.state))
}

/// Asks before results are given up that nobody has collected. Scripts have no terminal, and only get a warning.
pub(super) fn confirm_removal(
    batches: &[BatchStatus],
    is_confirmed: bool,
) -> Result<(), Box<dyn Error>> {
    let uncollected = batches.iter().filter(|it| it.has_uncollected_results());
    let names: Vec<_> = uncollected.map(|it| it.name.to_string()).collect();
    let name = match &names[..] {
        _ if is_confirmed => return Ok(()),
        [] => return Ok(()),
        [only] => quote(only),
        _ => "NAME".into(),
    };
    let warning = format!("Nobody has collected the results of {}.", some_of(&names));
    match confirm(&format!(
        "{warning} `mesos logs {name} --output=DIR` does that."
    ))? {
        Some(true) => {}
        Some(false) => return Err("Nothing has changed.".into()),
        None => note(&format!(
            "warning: {warning} The agents now remove them like other sandboxes."
        )),
    }
    Ok(())
}

pub(super) async fn remove(
    scheduler: &Scheduler<'_>,
    batches: &[BatchStatus],
) -> Result<(), Box<dyn Error>> {
    for batch in batches {
        hosted::remove(scheduler, batch).await?;
        print_text(&format!("Removed {}\n", batch.name))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn more_memory_keeps_the_other_resources() {
        let needs = Needs::try_from("mem:32;gpus:1;cpus:0.5".to_owned()).unwrap();
        let resize = Resize {
            mem: parse_mem("2GB").ok(),
            cpus: None,
        };
        assert_eq!(
            resize.apply(&needs).unwrap().text(),
            "cpus:0.5;gpus:1;mem:2048"
        );
    }
}
