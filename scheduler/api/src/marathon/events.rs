//! `/v2/events`: Marathon's server-sent events.

use std::borrow::Cow;
use std::collections::BTreeMap;

use bytes::Bytes;
use runtime::http::{StreamHead, StreamWriter};
use runtime::metrics::{Counter, Gauge, Metrics};
use runtime::{Actor, Context};
use scheduler_core::Name;
use scheduler_core::backend::Backend;
use scheduler_core::event::Event;
use scheduler_core::plan::StopReason;
use scheduler_core::state::{Deployment, Instance, Outcome, State, Workload};
use scheduler_formats::marathon;
use serde_json::{Value, json};

use super::set;
use crate::error::{Dialect, Error};
use crate::submission::Follow;

/// Maximum number of streams. The server's limits bound what waits in each.
const MAX_SUBSCRIBERS: usize = 1000;

/// The open streams of `/v2/events`. The leader's actor owns them.
#[derive(Debug)]
pub struct EventStreams {
    streams: BTreeMap<StreamId, Stream>,
    next_id: u64,
    open: Gauge,
    refused: Counter,
}

/// The ID of one of the [`EventStreams`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct StreamId(u64);

#[derive(Debug)]
struct Stream {
    writer: StreamWriter,
    /// The types of events that it wants. Empty means all.
    kinds: Vec<String>,
    principal: Option<String>,
}

impl EventStreams {
    /// Creates an empty set of streams, and publishes its metrics.
    pub fn new(metrics: &Metrics) -> Self {
        Self {
            streams: BTreeMap::new(),
            next_id: 0,
            open: metrics.gauge("scheduler/event_streams"),
            refused: metrics.counter("scheduler/event_streams_refused"),
        }
    }

    /// Opens a stream, unless too many are open. `closed` is called when its client leaves.
    pub fn open<A: Actor>(
        &mut self,
        Follow {
            kinds,
            principal,
            responder,
        }: Follow,
        context: &mut Context<'_, A>,
        closed: fn(&mut A, StreamId),
    ) {
        if self.streams.len() >= MAX_SUBSCRIBERS {
            self.refused.increment();
            let message = format!("{MAX_SUBSCRIBERS} clients follow the events already");
            return responder.answer(Error::new(503, message).response(Dialect::Marathon));
        }
        self.next_id += 1;
        let (id, address) = (StreamId(self.next_id), responder.peer().map(|it| it.ip()));
        let headers = [
            ("Content-Type", "text/event-stream"),
            ("Cache-Control", "no-cache"),
        ];
        let head = StreamHead {
            status: 200,
            headers: headers.map(|(name, value)| (name, value.to_owned())).into(),
        };
        let writer = context.stream(responder, head, move |actor, _| closed(actor, id));
        let (stream, kind) = (
            Stream {
                writer,
                kinds,
                principal,
            },
            "event_stream_attached",
        );
        let first = match stream.wants(kind) {
            true => encode(kind, json!({"remoteAddress": address})),
            false => Bytes::from_static(b"\r\n"),
        };
        if stream.writer.send(first).is_ok() {
            self.streams.insert(id, stream);
            self.open.set(self.streams.len() as f64);
        }
    }

    /// Forgets a stream whose client has left.
    pub fn close(&mut self, id: StreamId) {
        self.streams.remove(&id);
        self.open.set(self.streams.len() as f64);
    }

    /// Sends an event to the streams that want it, and whose clients may see it by the present rules.
    /// It is encoded once for all that see the whole of it.
    pub fn publish(&mut self, event: &Event, state: &State, backend: &dyn Backend) {
        if self.streams.is_empty() {
            return;
        }
        let Some((kind, data)) = translate(event, state) else {
            return;
        };
        let whole = encode(kind, data);
        let record = |stream: &Stream| {
            let rights = backend.rights(stream.principal.as_deref());
            let visible = rights.visible_event(event)?;
            // These two quote the definition.
            if let Event::Defined(name, _) | Event::CheckFailed(name, ..) = event
                && !rights.may_read_values(name)
            {
                let mut state = state.clone();
                state.hide_values(name);
                return Some(encode(kind, translate(&visible, &state)?.1));
            }
            match visible {
                Cow::Borrowed(_) => Some(whole.clone()),
                Cow::Owned(part) => Some(encode(kind, translate(&part, state)?.1)),
            }
        };
        self.streams.retain(|_, it| {
            !it.wants(kind) || record(it).is_none_or(|record| it.writer.send(record).is_ok())
        });
        self.open.set(self.streams.len() as f64);
    }
}

impl Stream {
    fn wants(&self, kind: &str) -> bool {
        self.kinds.is_empty() || self.kinds.iter().any(|it| it == kind)
    }
}

/// Encodes an event. marathon-lb needs the CRLF and the space after `data:`.
fn encode(kind: &str, mut data: Value) -> Bytes {
    set(&mut data, "eventType", kind);
    set(&mut data, "timestamp", crate::now().to_string());
    format!("event: {kind}\r\ndata: {data}\r\n\r\n").into()
}

/// Returns the type and fields of Marathon's event, if it has one for this.
fn translate(event: &Event, state: &State) -> Option<(&'static str, Value)> {
    let app = |name: &Name| -> Option<&Workload> {
        Some(
            state
                .workloads
                .get(name)
                .filter(|it| it.spec().service().is_some())?,
        )
    };
    Some(match event {
        Event::Defined(name, revision) if revision.spec.is_pod() => {
            let kind = match app(name)?.revisions.len() {
                1 => "pod_created_event",
                _ => "pod_updated_event",
            };
            (
                kind,
                json!({"clientIp": "", "uri": format!("/v2/pods/{name}")}),
            )
        }
        Event::Defined(name, revision) => {
            let definition = marathon::app(app(name)?, revision);
            (
                "api_post_event",
                json!({"clientIp": "", "uri": format!("/v2/apps/{name}"), "appDefinition": definition}),
            )
        }
        Event::Terminated(name) => ("app_terminated_event", json!({"appId": marathon::id(name)})),
        Event::TaskChanged {
            name,
            instance,
            state,
            message,
        } if instance.run.is_none() => {
            let status = json!({"taskStatus": state.as_str_name(), "message": message});
            ("status_update_event", about(name, instance, status))
        }
        Event::HealthChanged(name, instance) => {
            let alive = json!({"alive": instance.is_healthy() == Some(true)});
            ("health_status_changed_event", about(name, instance, alive))
        }
        Event::CheckFailed(name, instance, index) => {
            let check = app(name)?
                .spec_of(instance)
                .service()?
                .health_checks
                .get(*index)?;
            (
                "failed_health_check_event",
                about(
                    name,
                    instance,
                    json!({"healthCheck": marathon::health_check(check)}),
                ),
            )
        }
        Event::Stopped(name, instance, StopReason::Unhealthy(_)) => {
            let reason = json!({"reason": "It has failed too many health checks"});
            (
                "unhealthy_instance_kill_event",
                about(name, instance, reason),
            )
        }
        Event::StepStarted(deployment) => ("deployment_info", progress(deployment, state)),
        Event::StepSucceeded(deployment) => {
            ("deployment_step_success", progress(deployment, state))
        }
        Event::DeploymentEnded(deployment) => match deployment.end {
            Some((_, Outcome::Succeeded)) => ("deployment_success", progress(deployment, state)),
            _ => ("deployment_failed", progress(deployment, state)),
        },
        Event::TaskChanged { .. }
        | Event::RunEnded(..)
        | Event::UnknownTask(_)
        | Event::OlderState(_)
        | Event::Stopped(..)
        | Event::KilledStray(_) => return None,
    })
}

/// Adds the fields that describe an instance.
fn about(name: &Name, instance: &Instance, mut data: Value) -> Value {
    set(&mut data, "appId", marathon::id(name));
    set(&mut data, "taskId", instance.task_id.as_str());
    set(&mut data, "instanceId", instance.id.as_str());
    set(&mut data, "slaveId", instance.agent.id.as_str());
    set(&mut data, "host", instance.agent.host.as_str());
    set(
        &mut data,
        "ports",
        Value::from_iter(instance.ports.iter().flatten().copied()),
    );
    set(&mut data, "ipAddresses", marathon::ip_addresses(instance));
    set(&mut data, "version", instance.version.to_string());
    data
}

fn progress(deployment: &Deployment, state: &State) -> Value {
    let (steps, version) = (
        marathon::steps_in(deployment, state),
        deployment.version.to_string(),
    );
    // PyPI's `marathon` needs the groups before and after, which Marathon 1.11 leaves out.
    let group =
        json!({"id": "/", "apps": [], "groups": [], "dependencies": [], "version": version});
    json!({
        "id": deployment.id,
        "currentStep": steps.get(deployment.step).unwrap_or(&json!({"actions": []})),
        "plan": {"id": deployment.id, "steps": steps, "version": version, "original": group, "target": group},
    })
}
