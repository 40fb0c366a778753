//! The actor that links, sends, subscribes and asks at random.

use std::time::Duration;

use rand::RngExt as _;
use rand::seq::IndexedRandom as _;
use runtime::{Actor, AskError, Codec, Context, Declaration, ExitReason, Pid, Refused, Request};

use crate::history::{Links, Recorder, SentRequest, now};
use crate::messages::{
    Ask, AskLater, NewerAsk, NewerQuestion, Note, Response, StricterAsk, Subscribe, UnknownAsk,
};
use crate::plan::{Action, Kind, Machine, Question, WORK_TIME};
use crate::simulation::address;
use crate::stream::{Shape, Stream};

/// Longer than any fault and a held mailbox together, so that a request between two-way nodes never needs it.
pub const ASK_TIMEOUT: Duration = Duration::from_secs(300);
/// Time by which all machines listen. After a reboot, a client begins at once.
const BOOT_TIME: Duration = Duration::from_secs(1);
/// Number of requests with large responses that are sent at once.
const LARGE_REQUESTS: usize = 8;

pub struct Client {
    recorder: Recorder,
    links: Links,
}

impl Actor for Client {
    const KIND: &'static str = "client";

    fn declare(declaration: &mut Declaration<Self>) {
        declaration.on("Records a note.", |client, _, note: Note, _| {
            client.recorder.handle_note(note.number);
        });
        declaration.on("Records a refusal.", |client, from, refused: Refused, _| {
            // The name of an unknown message is its number.
            if let Ok(number) = refused.name.parse() {
                client.finish(number, Err(AskError::Refused(from.clone(), refused.reason)));
            }
        });
    }

    fn initialize(&mut self, context: &mut Context<'_, Self>) {
        context.after(BOOT_TIME.saturating_sub(now()), Self::step);
    }

    fn exited_with(&mut self, peer: &Pid, reason: ExitReason, _: &mut Context<'_, Self>) {
        self.links.end(&self.recorder, peer, reason);
    }
}

impl Client {
    pub fn new(recorder: Recorder) -> Self {
        let links = Links::default();
        Self { recorder, links }
    }

    fn step(&mut self, context: &mut Context<'_, Self>) {
        if now() >= WORK_TIME {
            return;
        }
        let (plan, rng) = (&self.recorder.run.plan, context.rng());
        let (action, _) = *plan.actions.choose_weighted(rng, |it| it.1).unwrap();
        let machines = 0..plan.machines.len();
        let targets: Vec<_> = machines.filter(|it| self.can(action, *it)).collect();
        let idle = u64::try_from(plan.limits.peer_idle.as_millis()).unwrap();
        let pause = match rng.random_range(0..20) {
            // The next message meets the end of an idle connection.
            0 => idle - 300..idle + 300,
            1 => idle..3 * idle,
            2..6 => 0..200,
            _ => 200..6000,
        };
        let pause = Duration::from_millis(rng.random_range(pause));
        if let Some(&target) = targets.choose(rng) {
            self.act(action, target, context);
        }
        context.after(pause, Self::step);
    }

    /// Returns whether the runtime promises anything for an action towards a machine.
    fn can(&self, action: Action, target: Machine) -> bool {
        let (plan, me) = (&self.recorder.run.plan, self.recorder.machine);
        if !plan.machines[target].serves() || plan.owner_of_address(me) == target {
            return false;
        }
        match (plan.machines[me], action) {
            // The flood would be the victim's fault.
            (Kind::Impostor, Action::Flood) => false,
            _ if !plan.is_one_way(me, target) => true,
            (Kind::NoPort, _) => action == Action::Ask(Question::Plain),
            (Kind::Loopback | Kind::Impostor, _) => false,
            (_, Action::Ask(question)) => matches!(question, Question::Plain | Question::Later),
            _ => true,
        }
    }

    fn act(&mut self, action: Action, target: Machine, context: &mut Context<'_, Self>) {
        let server = Pid::new("server", address(target));
        if !context.has_room(&server) {
            return;
        }
        let (shape, subscribes) = match action {
            Action::Link => {
                self.links.link(&self.recorder, (&server, target), context);
                return;
            }
            Action::Ask(Question::Large) => {
                for _ in 0..LARGE_REQUESTS {
                    self.ask(Question::Large, target, context);
                }
                return;
            }
            Action::Ask(question) => return self.ask(question, target, context),
            Action::Send => (Shape::draw(context.rng()), false),
            Action::Subscribe => (Shape::draw(context.rng()), true),
            Action::Flood => (Shape::FLOOD, context.rng().random()),
        };
        if subscribes {
            let link = self.links.link(&self.recorder, (&server, target), context);
            (self.recorder).event(format_args!("subscribes under link {link}"));
            let machine = self.recorder.machine;
            let subscribe = Subscribe {
                machine,
                link,
                shape,
            };
            context.send(&server, subscribe);
        } else {
            let stream = Stream {
                recorder: self.recorder.clone(),
                link: self.links.get(&server),
                to: server,
                machine: target,
                shape,
            };
            stream.send(context);
        }
    }

    fn ask(&self, question: Question, target: Machine, context: &mut Context<'_, Self>) {
        let run = &self.recorder.run;
        let number = run.history().requests.len();
        let event = format_args!("sends request {number} to machine {target}: {question:?}");
        let sent = self.recorder.event(event);
        run.history().requests.push(SentRequest {
            asker: self.recorder.life,
            target,
            question,
            sent,
            handled: 0,
            responded: None,
            outcome: None,
        });
        let [server, nobody] = ["server", "nobody"].map(|id| Pid::new(id, address(target)));
        let ask = Ask { number, question };
        match question {
            Question::Plain | Question::Large | Question::Panic | Question::Stop => {
                Self::send_request(number, &server, ask, context);
            }
            Question::BetweenNotes | Question::Later | Question::Hold => {
                Self::send_request(number, &server, AskLater(ask), context);
            }
            Question::NoActor => Self::send_request(number, &nobody, ask, context),
            Question::Unknown => Self::send_request(number, &server, UnknownAsk, context),
            Question::UnknownMessage => {
                let (node, name) = (context.node(), number.to_string());
                node.send_encoded(context.me(), &server, &name, Codec::Json, b"{}");
            }
            Question::Unreadable => {
                let question = NewerQuestion::Added;
                Self::send_request(number, &server, NewerAsk { number, question }, context);
            }
            Question::UnreadableResponse => {
                let ask = StricterAsk(ask);
                context.ask(&server, ask, ASK_TIMEOUT, move |client, outcome, _| {
                    client.finish(number, outcome.map(|it| it.number));
                });
            }
        }
    }

    fn send_request(
        number: usize,
        to: &Pid,
        request: impl Request<Response = Response>,
        context: &mut Context<'_, Self>,
    ) {
        context.ask(to, request, ASK_TIMEOUT, move |client, outcome, _| {
            client.finish(number, outcome.map(|it| it.number));
        });
    }

    fn finish(&self, number: usize, outcome: Result<usize, AskError>) {
        let moment = (self.recorder).event(format_args!("ends request {number}: {outcome:?}"));
        self.recorder.run.history().requests[number].outcome = Some((moment, outcome));
    }
}
