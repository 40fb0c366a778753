//! The supervised actor that responds, publishes, panics and stops as its clients say.

use std::panic::resume_unwind;
use std::sync::Arc;
use std::time::Duration;

use rand::RngExt as _;
use runtime::{Actor, Context, Declaration, ExitReason, Node, Pid, Placement, Reply, Restarts};

use crate::history::{Incident, Links, Recorder, Run, now};
use crate::messages::{Ask, AskLater, Note, Response, Subscribe};
use crate::plan::{Kind, Machine, Question};
use crate::stream::{Shape, Stream};

/// Time from the end of a server to the start of the next.
const RESTART_DELAY: Duration = Duration::from_secs(2);
const HOLD_TIME: Duration = Duration::from_secs(70);
const LARGE_RESPONSE_BYTES: usize = 16 << 10;

/// Keeps a server running on a node.
pub async fn serve(node: &Node, run: &Arc<Run>, machine: Machine) -> turmoil::Result {
    let restarts = Restarts {
        first_delay: RESTART_DELAY,
        max_delay: RESTART_DELAY,
        limit: u32::MAX,
        ..Restarts::default()
    };
    loop {
        let run = Arc::clone(run);
        let create = move || Server {
            recorder: Recorder::new(&run, machine, "server"),
            links: Links::default(),
        };
        let server = node.supervise("server", create, Placement::Here, restarts)?;
        server.ended().await;
        tokio::time::sleep(RESTART_DELAY).await;
    }
}

struct Server {
    recorder: Recorder,
    /// The links to subscribers.
    links: Links,
}

/// A child of the server, whose name must be free after any end of the server.
struct Child;

impl Actor for Child {
    const KIND: &'static str = "child";

    fn declare(_: &mut Declaration<Self>) {}
}

impl Actor for Server {
    const KIND: &'static str = "server";

    fn declare(declaration: &mut Declaration<Self>) {
        declaration.on("Records a note.", |server, _, note: Note, _| {
            server.recorder.handle_note(note.number);
        });
        declaration.on("Sends a stream of notes.", Self::subscribe);
        declaration.on_request("Responds at once.", Self::respond);
        declaration.on_request_later("Responds later.", Self::respond_later);
    }

    fn initialize(&mut self, context: &mut Context<'_, Self>) {
        let is_free = context.spawn("child", Child, Placement::Here).is_ok();
        let moment = self.recorder.event(format_args!("starts"));
        self.recorder.run.history().starts.push((moment, is_free));
    }

    fn exited_with(&mut self, peer: &Pid, reason: ExitReason, _: &mut Context<'_, Self>) {
        self.links.end(&self.recorder, peer, reason);
    }
}

impl Server {
    fn subscribe(&mut self, from: &Pid, subscribe: Subscribe, context: &mut Context<'_, Self>) {
        let (plan, subscriber) = (&self.recorder.run.plan, subscribe.machine);
        let kind = plan.machines[subscriber];
        if kind.serves() || kind == Kind::NoPort {
            self.links.link(&self.recorder, (from, subscriber), context);
        }
        let stream = Stream {
            recorder: self.recorder.clone(),
            to: from.clone(),
            machine: plan.owner_of_address(subscriber),
            // An impostor's notes go to its victim, who has not made that link.
            link: (kind != Kind::Impostor).then_some(subscribe.link),
            shape: subscribe.shape,
        };
        stream.send(context);
    }

    fn respond(&mut self, _: &Pid, ask: Ask, context: &mut Context<'_, Self>) -> Response {
        let (mut response, me) = (self.handle(&ask), self.recorder.machine);
        match ask.question {
            Question::Large => response.padding = "x".repeat(LARGE_RESPONSE_BYTES),
            Question::Panic => {
                self.end(Incident::Panic(me));
                // Unlike `panic!`, this prints nothing.
                resume_unwind(Box::new("as planned"));
            }
            Question::Stop => {
                self.end(Incident::Stop(me));
                context.stop();
            }
            _ => {}
        }
        self.record_response(&response);
        response
    }

    fn respond_later(
        &mut self,
        from: &Pid,
        AskLater(ask): AskLater,
        reply: Reply<Response>,
        context: &mut Context<'_, Self>,
    ) {
        let response = self.handle(&ask);
        if ask.question == Question::BetweenNotes {
            self.notify_asker(&ask, from, context);
            self.record_response(&response);
            reply.send(response);
            return self.notify_asker(&ask, from, context);
        }
        let mut delay = Duration::from_millis(context.rng().random_range(0..5000));
        // Several holds in a row would outlast the timeout of requests.
        let is_hold = |(incident, _): &(Incident, _)| matches!(incident, Incident::Hold(_));
        let has_held = self.recorder.run.history().incidents.iter().any(is_hold);
        if ask.question == Question::Hold && !has_held {
            delay = HOLD_TIME;
            (self.recorder).incident(Incident::Hold(self.recorder.machine), delay);
            context.hold_mailbox(&reply);
        }
        context.after(delay, |server, _| {
            server.record_response(&response);
            reply.send(response);
        });
    }

    fn notify_asker(&self, ask: &Ask, from: &Pid, context: &mut Context<'_, Self>) {
        let history = self.recorder.run.history();
        let asker = &history.lives[history.requests[ask.number].asker];
        let stream = Stream {
            recorder: self.recorder.clone(),
            to: Pid::new(asker.name.as_str(), from.address),
            machine: self.recorder.run.plan.owner_of_address(asker.machine),
            link: None,
            shape: Shape::ONE_NOTE,
        };
        drop(history);
        stream.send(context);
    }

    fn record_response(&self, &Response { number, .. }: &Response) {
        let moment = (self.recorder).event(format_args!("responds to request {number}"));
        let request = &mut self.recorder.run.history().requests[number];
        request.responded = Some((moment, self.recorder.life));
    }

    /// Records that a request has arrived. Returns its response.
    fn handle(&self, &Ask { number, .. }: &Ask) -> Response {
        self.recorder.event(format_args!("gets request {number}"));
        self.recorder.run.history().requests[number].handled += 1;
        let padding = String::new();
        Response { number, padding }
    }

    fn end(&self, incident: Incident) {
        self.recorder.incident(incident, RESTART_DELAY);
        self.recorder.run.history().lives[self.recorder.life].end = Some(now());
    }
}
