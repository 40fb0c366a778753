//! A whole daemon on the chassis. It hands out serial numbers, each only once it is stored.

use std::error::Error;
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;

use runtime::http::{Help, Published, Responder, Response};
use runtime::{Actor, Context, Declaration, Placement};
use tokio::task::spawn_blocking;

use crate::flags::{Flag, Flags, Program};
use crate::v1_api::Calls;
use crate::{Authentication, Batch, BatchActor, Chassis, Common, Profile, Surroundings};

const PROGRAM: Program = Program {
    name: "mesos-serials",
    version: crate::VERSION,
    environment_prefix: "MESOS_SERIALS_",
    arguments: "",
    flags: &[
        &[
            Flag::path("http_credentials", "File with the clients' secrets."),
            Flag::integer("port", "Port to listen on.").default("5060"),
            Flag::path("work_dir", "Directory for the state."),
        ],
        crate::COMMON,
        crate::AUTHENTICATION,
        crate::AUTHORIZATION,
        crate::LOCAL_USERS,
        crate::logging::FLAGS,
        runtime::http::FLAGS,
        runtime::limits::FLAGS,
    ],
};

/// The decision core.
#[derive(Default)]
struct Core {
    latest: u64,
    unwritten: Option<u64>,
}

/// The core's only effect: the answer to a call.
struct Answer {
    call: u64,
    serial: u64,
}

impl Core {
    fn draw(&mut self, call: u64, effects: &mut Vec<Answer>) {
        self.latest += 1;
        self.unwritten = Some(self.latest);
        let serial = self.latest;
        effects.push(Answer { call, serial });
    }
}

struct Serials {
    core: Core,
    batch: Batch<Answer, u64>,
    calls: Calls<Responder>,
    file: PathBuf,
}

impl Actor for Serials {
    const KIND: &'static str = "serials";

    fn declare(declaration: &mut Declaration<Self>) {
        let help = Help::new("Draws a number.", "Each number is new.");
        declaration.endpoint("draw", help, |actor, _, responder, context| {
            let call = actor.calls.add(responder);
            (actor.batch).feed(context, |_, effects| actor.core.draw(call, effects));
        });
    }

    fn initialize(&mut self, context: &mut Context<'_, Self>) {
        let help = Help::new("Shows the latest number.", "Never waits for the actor.");
        let snapshot = Arc::clone(self.batch.published());
        let latest = Published::new(help, move |_| Response::json(&**snapshot.load()));
        context.publish("latest", latest);
    }

    fn flush(&mut self, context: &mut Context<'_, Self>) {
        self.end_all_batches(context);
    }
}

impl BatchActor for Serials {
    type Effect = Answer;
    type Snapshot = u64;
    type Writes = u64;

    fn batch(&mut self) -> &mut Batch<Answer, u64> {
        &mut self.batch
    }

    fn snapshot(&self) -> u64 {
        self.core.latest
    }

    fn take_writes(&mut self, _: &mut Context<'_, Self>) -> Option<u64> {
        self.core.unwritten.take()
    }

    fn store(&mut self, latest: u64, context: &mut Context<'_, Self>) {
        let file = self.file.clone();
        let write = spawn_blocking(move || std::fs::write(file, latest.to_string()));
        context.run(write, |actor, result, context| match result {
            Ok(Ok(())) => actor.stored("write", context),
            _ => context.stop(),
        });
    }

    fn perform(&mut self, answer: Answer, _: &Arc<u64>, _: &mut Context<'_, Self>) {
        if let Some(responder) = self.calls.take(answer.call) {
            responder.answer(Response::json(&answer.serial));
        }
    }
}

async fn listen(flags: &Flags) -> Result<Chassis, Box<dyn Error>> {
    let logins = Authentication::read(PROGRAM.name, "http_credentials", None, flags)?;
    let common = Common::read::<Box<dyn Error>>(flags, logins, None, |_| None)?;
    let profile = Profile {
        actor: "serials",
        admits_anybody: false,
        exemption: None,
    };
    Ok(crate::start(profile, &common, Surroundings::real(flags)?).await?)
}

async fn start(flags: &Flags) -> Result<Chassis, Box<dyn Error>> {
    let chassis = listen(flags).await?;
    let serials = Serials {
        core: Core::default(),
        batch: Batch::new(Arc::default()),
        calls: Calls::default(),
        file: flags.get::<PathBuf>("work_dir")?.join("latest"),
    };
    chassis.spawn(serials, Placement::Here).await?;
    Ok(chassis)
}

#[expect(dead_code, reason = "a test can't be a program of its own")]
fn main() -> ExitCode {
    crate::run(&PROGRAM, async |flags| {
        let chassis = start(&flags).await?;
        chassis.watch_acls(&PROGRAM, |_| {});
        Ok(crate::serve(&chassis.node, std::future::pending()).await)
    })
}

mod test {
    use std::io::{self, Write as _};
    use std::net::{SocketAddr, TcpStream};
    use std::path::Path;

    use super::*;
    use crate::flags::Loaded;

    /// Sends a request such as `GET /flags`, and returns the whole response.
    fn ask(address: SocketAddr, request: &str) -> String {
        let mut stream = TcpStream::connect(address).unwrap();
        let headers = format!("Host: {address}\r\nContent-Length: 0\r\nConnection: close");
        let head = format!("{request} HTTP/1.1\r\n{headers}\r\n\r\n");
        stream.write_all(head.as_bytes()).unwrap();
        io::read_to_string(stream).unwrap()
    }

    fn json(address: SocketAddr, request: &str) -> serde_json::Value {
        let response = ask(address, request);
        serde_json::from_str(response.split_once("\r\n\r\n").unwrap().1).unwrap()
    }

    fn flags(work_dir: &Path) -> Flags {
        let work_dir = format!("--work_dir={}", work_dir.display());
        let arguments = ["--ip=127.0.0.1", "--port=0", &work_dir].map(str::to_owned);
        let Ok(Loaded::Run(flags)) = PROGRAM.load(arguments, []) else {
            panic!("the flags are wrong");
        };
        flags
    }

    /// Runs `client` against a new daemon.
    fn with_daemon(work_dir: &Path, client: impl FnOnce(SocketAddr) + Send + 'static) {
        let flags = flags(work_dir);
        runtime::run(async {
            let chassis = start(&flags).await.unwrap();
            let address = chassis.node.address();
            spawn_blocking(move || client(address)).await.unwrap();
        });
    }

    #[test]
    fn an_answer_follows_its_write_and_its_snapshot() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("latest");
        with_daemon(folder.path(), move |address| {
            for serial in 1..=3 {
                assert_eq!(json(address, "POST /draw"), serial);
                assert_eq!(std::fs::read_to_string(&file).unwrap(), serial.to_string());
                assert_eq!(json(address, "GET /latest"), serial);
            }
            assert_eq!(json(address, "GET /flags")["flags"]["port"], "0");
            assert_eq!(json(address, "GET /version")["version"], crate::VERSION);
        });
    }

    #[test]
    fn clients_are_told_to_wait_for_the_main_actor() {
        let folder = tempfile::tempdir().unwrap();
        runtime::run(async {
            let chassis = listen(&flags(folder.path())).await.unwrap();
            let address = chassis.node.address();
            let response = spawn_blocking(move || ask(address, "POST /draw")).await;
            assert!(response.unwrap().starts_with("HTTP/1.1 503"));
        });
    }

    #[test]
    fn a_batch_that_is_not_stored_has_no_effect() {
        let folder = tempfile::tempdir().unwrap();
        with_daemon(&folder.path().join("missing"), |address| {
            assert!(ask(address, "POST /draw").starts_with("HTTP/1.1 503"));
        });
    }
}
