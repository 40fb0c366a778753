//! `/help`: describes every endpoint and message.

use serde_json::{Value, json};

use crate::actors::node::Node;
use crate::http::{Help, Request, Response};

struct Topic {
    id: String,
    name: String,
    text: String,
}

fn topics(node: &Node) -> Vec<Topic> {
    let mut topics: Vec<_> = node
        .http()
        .site
        .list()
        .into_iter()
        .map(|(id, path, help)| topic(&id, &path, &help))
        .collect();
    for mailbox in node.mailboxes() {
        let id = mailbox.pid.id.as_str();
        let endpoints = mailbox.declared.attached.endpoints.list();
        topics.extend(endpoints.iter().map(|(path, help)| topic(id, path, help)));
        // A request is an endpoint, too.
        let messages = mailbox.declared.messages.iter();
        for (name, help) in messages.filter(|it| endpoints.iter().all(|(path, _)| path != it.0)) {
            topics.push(Topic {
                id: id.to_owned(),
                name: format!("/{name}"),
                text: format!("### TL;DR; ###\n{help}\n\n### MESSAGE ###\n> POST /{id}/{name}\n"),
            });
        }
    }
    topics.sort_by(|a, b| (&a.id, &a.name).cmp(&(&b.id, &b.name)));
    topics
}

fn topic(id: &str, path: &str, help: &Help) -> Topic {
    Topic {
        id: id.to_owned(),
        name: format!("/{path}"),
        text: format!(
            "### TL;DR; ###\n{}\n\n### USAGE ###\n> /{id}/{path}\n\n### DESCRIPTION ###\n{}\n",
            help.summary, help.description
        ),
    }
}

pub(super) fn help(node: &Node, request: &Request) -> Response {
    let mut wanted = request.path().splitn(2, '/');
    let id = wanted.next().unwrap_or_default();
    let name = wanted.next().map(|name| format!("/{name}"));
    let topics: Vec<_> = topics(node)
        .into_iter()
        .filter(|topic| id.is_empty() || topic.id == id)
        .filter(|topic| name.as_ref().is_none_or(|name| topic.name == *name))
        .collect();
    if topics.is_empty() {
        return Response::not_found();
    }
    if request.query("format") == Some("json")
        || (request.header("accept").is_some() && !request.accepts("text/html"))
    {
        return Response::json(&help_json(&topics));
    }
    let text: String = topics
        .iter()
        .map(|topic| format!("## {}{} ##\n\n{}\n", topic.id, topic.name, topic.text))
        .collect();
    Response::text(200, text)
}

fn help_json(topics: &[Topic]) -> Value {
    let mut processes: Vec<(&str, Vec<Value>)> = Vec::new();
    for topic in topics {
        let endpoint = json!({"name": topic.name, "text": topic.text});
        match processes.last_mut() {
            Some((id, endpoints)) if *id == topic.id => endpoints.push(endpoint),
            _ => processes.push((&topic.id, vec![endpoint])),
        }
    }
    let processes: Vec<_> = processes
        .into_iter()
        .map(|(id, endpoints)| json!({"id": id, "endpoints": endpoints}))
        .collect();
    json!({"processes": processes})
}
