//! Explains why the commands of a batch fail or wait.

use std::error::Error;

use client::cluster::Cluster;
use run::commands::{AT_MOST_LABEL, MAINTENANCE_LABEL};
use run::missing_file;

use super::offers::explain_offers;
use super::task::explain_task;
use crate::batches::{Batch, label};
use crate::output::batch::BatchView;

pub(super) async fn explain(cluster: &Cluster, batch: Batch) -> Result<String, Box<dyn Error>> {
    let failures = batch.failures(cluster).await?;
    let progress = batch.progress();
    let mut text = BatchView::full(&batch, &failures).to_string();
    if let Some(task) = failures.first() {
        text += &format!("\n{}", explain_task(cluster, task).await?);
        text.extend(missing_file::hint(cluster, task).await);
    }
    if progress.waiting == 0 {
        return Ok(text);
    }
    if let Some(framework) = batch.registered().filter(|it| it.connected) {
        let at_most = label(framework, AT_MOST_LABEL).and_then(|it| it.parse::<usize>().ok());
        if let Some(most) = at_most.filter(|most| progress.running >= *most) {
            return Ok(format!(
                "{text}\nFurther commands wait because of --at-most={most}.\n"
            ));
        }
        if label(framework, MAINTENANCE_LABEL).is_some() {
            text += "\nNo command starts on a machine whose maintenance begins before --timeout ends.\n";
        }
        text += &explain_offers(cluster, framework, &cluster.frameworks().await?, None).await?;
    }
    Ok(text)
}
