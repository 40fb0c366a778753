//! `mesos status --word`, which workflow engines poll. The words are those of Snakemake's generic cluster executor.

use std::error::Error;

use client::cluster::Cluster;

use crate::batches::lookup::{FIRST_ANSWER_TIMEOUT, find_all};
use crate::outage::Outage;
use crate::output::{note, print_text, some_of};

/// Prints a line for each name. Fails afterwards if any is unknown.
pub(super) async fn print(cluster: &Cluster, names: &[String]) -> Result<(), Box<dyn Error>> {
    let found = find_all(cluster, names, Outage::up_to(FIRST_ANSWER_TIMEOUT)).await?;
    let (mut text, mut unknown) = (String::new(), Vec::new());
    for (name, found) in names.iter().zip(found) {
        text += match found.inspect_err(|it| note(it)).ok().flatten() {
            Some(target) if !target.is_over() => "running\n",
            Some(target) if target.is_done() => "success\n",
            Some(_) => "failed\n",
            None => {
                unknown.push(name.clone());
                "unknown\n"
            }
        };
    }
    print_text(&text)?;
    if unknown.is_empty() {
        return Ok(());
    }
    Err(format!(
        "Not the name or ID of one detached batch: {}",
        some_of(&unknown)
    )
    .into())
}
