//! Asks frameworks for the summaries that they offer.
//!
//! Any framework can name an address. So a client's login goes only to a scheduler that shows the certificate of one of
//! the cluster's servers, which have all logins anyway.

use std::time::Duration;

use bytes::Bytes;
use client::http_client::{Client, Endpoint};
use daemon::CertificateRole;
use http::HeaderValue;
use http::header::AUTHORIZATION;
use master_core::Snapshot;
use master_core::frameworks::Framework;
use runtime::Node;
use runtime::http::Request;
use runtime::tls::Tls;
use runtime_core::percent;
use tokio::task::spawn_local;
use webui::{SUMMARY_LABEL, Summary, SummaryView, is_scheduler};

use super::lists::{framework_row, label};

/// Maximum number of frameworks that are asked for one page.
const MAX_FRAMEWORKS: usize = 4;
/// Maximum time that a page waits for them.
const TIMEOUT: Duration = Duration::from_secs(1);
/// The only path that is asked with a login.
const SCHEDULER_PATH: &str = "/summary";
/// Maximum size of a summary.
const MAX_SUMMARY_BYTES: usize = 256 << 10;

pub(super) async fn all(
    snapshot: &Snapshot,
    node: &Node,
    request: &Request,
    root: &str,
) -> Vec<SummaryView> {
    let search = request.query("q").filter(|text| !text.is_empty());
    let login = request
        .header("authorization")
        .and_then(|it| HeaderValue::from_str(it).ok());
    let frameworks = snapshot.frameworks.registered().values();
    let connected = frameworks.filter(|framework| framework.is_connected());
    let offered = connected.filter_map(|framework| {
        let mut endpoint = endpoint(framework)?;
        let row = framework_row(snapshot, framework);
        let url = row.href(root)?.trim_end_matches('/').to_owned();
        let is_ours = is_scheduler(framework.info()) && endpoint.path() == SCHEDULER_PATH;
        if let Some(search) = search {
            // Other frameworks' summaries can't be searched.
            let path = format!("{SCHEDULER_PATH}?q={}", percent::encode(search));
            endpoint = endpoint.redirected(&path).ok().filter(|_| is_ours)?;
        }
        let login = login.clone().filter(|_| is_ours);
        Some((
            row.name,
            url,
            spawn_local(ask(node.clone(), endpoint, login)),
        ))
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

/// Asks with the login if that is safe, and otherwise without.
async fn ask(node: Node, endpoint: Endpoint, login: Option<HeaderValue>) -> Option<Summary> {
    if login.is_some()
        && let Ok(Some(tls)) = Tls::of_process()
        && let Some(tls) = tls.restricted_to(CertificateRole::Server.name())
        && let Some(summary) = fetch(Node::offline_with(tls), &endpoint, login).await
    {
        return Some(summary);
    }
    fetch(node, &endpoint, None).await
}

async fn fetch(node: Node, endpoint: &Endpoint, login: Option<HeaderValue>) -> Option<Summary> {
    let mut request = http::Request::new(Bytes::new());
    request
        .headers_mut()
        .extend(login.map(|it| (AUTHORIZATION, it)));
    let client = Client::new(node, None).with_timeout(TIMEOUT);
    let client = client.with_max_response_bytes(MAX_SUMMARY_BYTES);
    let response = client.send(endpoint, request).await.ok()?;
    serde_json::from_slice(response.status().is_success().then_some(response.body())?).ok()
}
