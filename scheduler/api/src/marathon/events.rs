//! `/v2/events`: Marathon's server-sent events.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, Once, PoisonError};

use bytes::Bytes;
use runtime::http::{Request, Responder, StreamHead, StreamWriter};
use runtime::metrics::{Counter, Metrics};
use scheduler_core::Name;
use scheduler_core::backend::Backend;
use scheduler_core::event::Event;
use scheduler_core::state::{Deployment, Instance, Outcome, State, Workload};
use scheduler_formats::marathon;
use serde_json::{Value, json};

use super::set;
use crate::call::parameters;
use crate::error::{Dialect, Error};

/// Maximum number of streams. The server's limits bound what waits in each.
const MAX_SUBSCRIBERS: usize = 1000;

/// The open streams. They share one listener, so that each event is encoded once.
pub(crate) struct Subscribers {
    backend: Arc<dyn Backend>,
    listen: Once,
    next_id: AtomicU64,
    streams: Arc<Streams>,
    refused: Counter,
}

#[derive(Default)]
struct Streams(Mutex<BTreeMap<u64, Stream>>);

struct Stream {
    writer: StreamWriter,
    /// The types of events that it wants. Empty means all.
    kinds: Vec<String>,
}

impl Subscribers {
    pub(crate) fn new(backend: Arc<dyn Backend>, metrics: &Metrics) -> Self {
        let streams = Arc::<Streams>::default();
        let open = Arc::downgrade(&streams);
        metrics.pull_gauge("scheduler/event_streams", move || {
            open.upgrade().map_or(0, |it| it.lock().len()) as f64
        });
        Self {
            backend,
            listen: Once::new(),
            next_id: AtomicU64::new(0),
            streams,
            refused: metrics.counter("scheduler/event_streams_refused"),
        }
    }

    pub(crate) fn add(&self, request: &Request, responder: Responder) {
        if self.streams.lock().len() >= MAX_SUBSCRIBERS {
            self.refused.increment();
            let error = Error::new(
                503,
                format!("{MAX_SUBSCRIBERS} clients follow the events already"),
            );
            return responder.answer(error.response(Dialect::Marathon));
        }
        self.listen.call_once(|| {
            let streams = Arc::clone(&self.streams);
            self.backend.listen(Box::new(move |events, state| {
                streams.publish(events, state);
                true
            }));
        });
        let (id, streams) = (
            self.next_id.fetch_add(1, Ordering::Relaxed),
            Arc::clone(&self.streams),
        );
        let headers = [
            ("Content-Type", "text/event-stream"),
            ("Cache-Control", "no-cache"),
        ];
        let headers = headers.map(|(name, value)| (name, value.to_owned())).into();
        let closed = Box::new(move || _ = streams.lock().remove(&id));
        let writer = responder.stream(
            StreamHead {
                status: 200,
                headers,
            },
            closed,
        );
        let stream = Stream {
            writer,
            kinds: parameters(request, "event_type"),
        };
        let (kind, address) = ("event_stream_attached", request.peer().map(|it| it.ip()));
        // Under the lock, so that a client which has read this line misses no later event.
        let mut streams = self.streams.lock();
        let first = match stream.wants(kind) {
            true => encode(kind, json!({"remoteAddress": address})),
            false => Bytes::from_static(b"\r\n"),
        };
        if stream.writer.send(first).is_ok() {
            streams.insert(id, stream);
        }
    }
}

impl Streams {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<u64, Stream>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn publish(&self, events: &[Event], state: &State) {
        let mut streams = self.lock();
        if streams.is_empty() {
            return;
        }
        for (kind, data) in events.iter().filter_map(|event| translate(event, state)) {
            let record = encode(kind, data);
            streams.retain(|_, it| !it.wants(kind) || it.writer.send(record.clone()).is_ok());
        }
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
        Event::KilledUnhealthy(name, instance) => {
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
        Event::TaskChanged { .. } | Event::RunEnded(..) => return None,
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
