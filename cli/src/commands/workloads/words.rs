//! `mesos status --word`, which workflow engines poll. The words are those of Snakemake's generic cluster executor.

use std::error::Error;
use std::time::Duration;

use clap::Args;
use client::cluster::Cluster;
use scheduler_core::spec::units::parse_duration;

use crate::batches::lookup::{FIRST_ANSWER_TIMEOUT, find_all};
use crate::outage::Outage;
use crate::output::{note, print_text, some_of};

/// The flags for engines that abort their whole workflow at the first error.
#[derive(Debug, Args)]
pub(super) struct Polling {
    /// Lets --word wait this long while the cluster doesn't answer, such as 1h. By default one minute.
    #[arg(long, value_name = "TIME", requires = "word", value_parser = parse_duration)]
    max_outage: Option<Duration>,
    /// Lets --word print failed for a batch that is unknown, such as a removed one, and exit with 0.
    #[arg(long, requires = "word")]
    unknown_as_failed: bool,
}

impl Polling {
    /// Prints a line for each name. Fails afterwards if any is printed as unknown.
    pub(super) async fn print(
        &self,
        cluster: &Cluster,
        names: &[String],
    ) -> Result<(), Box<dyn Error>> {
        let outage = Outage::up_to(self.max_outage.unwrap_or(FIRST_ANSWER_TIMEOUT));
        let found = find_all(cluster, names, outage).await?;
        let (mut text, mut unknown) = (String::new(), Vec::new());
        for (name, found) in names.iter().zip(found) {
            text += match found
                .inspect_err(|ambiguity| note(ambiguity))
                .ok()
                .flatten()
            {
                Some(target) if !target.is_over() => "running\n",
                Some(target) if target.is_done() => "success\n",
                Some(_) => "failed\n",
                None => {
                    unknown.push(name.clone());
                    if self.unknown_as_failed {
                        "failed\n"
                    } else {
                        "unknown\n"
                    }
                }
            };
        }
        print_text(&text)?;
        if unknown.is_empty() {
            return Ok(());
        }
        let complaint = format!(
            "Not the name or ID of one detached batch: {}",
            some_of(&unknown)
        );
        if self.unknown_as_failed {
            note(&complaint);
            return Ok(());
        }
        Err(complaint.into())
    }
}
