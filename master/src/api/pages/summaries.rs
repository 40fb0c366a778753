//! Asks frameworks for the summaries that they offer. Any framework can name an address, so none gets a client's login.

use std::time::Duration;

use bytes::Bytes;
use client::http_client::{Client, Endpoint};
use http::Method;
use master_core::Snapshot;
use master_core::frameworks::Framework;
use runtime::Node;
use tokio::task::spawn_local;
use webui::{SUMMARY_LABEL, Summary, SummaryView};

use super::lists::{framework_row, label};

/// Maximum number of frameworks that are asked for one page.
const MAX_FRAMEWORKS: usize = 4;
/// Maximum time that a page waits for them.
const TIMEOUT: Duration = Duration::from_secs(1);
/// Maximum size of a summary.
const MAX_SUMMARY_BYTES: usize = 256 << 10;

pub(super) async fn all(snapshot: &Snapshot, node: &Node) -> Vec<SummaryView> {
    let frameworks = snapshot.frameworks.registered().values();
    let offered = frameworks.filter(|it| it.is_connected()).filter_map(|it| {
        let (endpoint, row) = (endpoint(it)?, framework_row(snapshot, it));
        let url = row.link()?.trim_end_matches('/').to_owned();
        Some((row.name, url, spawn_local(fetch(node.clone(), endpoint))))
    });
    let mut views = Vec::new();
    for (framework, url, summary) in Vec::from_iter(offered.take(MAX_FRAMEWORKS)) {
        let summary = summary.await.ok().flatten();
        views.push(SummaryView {
            framework,
            url,
            summary,
        });
    }
    views
}

fn endpoint(framework: &Framework) -> Option<Endpoint> {
    let path = label(framework.info(), SUMMARY_LABEL)?.trim_start_matches('/');
    let address = framework.info().webui_url().trim_start_matches("http://");
    Endpoint::at(address.trim_end_matches('/'), format!("/{path}")).ok()
}

async fn fetch(node: Node, endpoint: Endpoint) -> Option<Summary> {
    let client = Client::new(node, None).with_timeout(TIMEOUT);
    let client = client.with_max_response_bytes(MAX_SUMMARY_BYTES);
    let response = client
        .request(Method::GET, &endpoint, Bytes::new())
        .await
        .ok()?;
    serde_json::from_slice(response.status().is_success().then_some(response.body())?).ok()
}
