use std::time::Duration;

use runtime::http::{Help, Response};
use runtime::{Actor, Context, Declaration, ExitReason, Node, Pid, Placement, World};

#[derive(serde::Serialize, serde::Deserialize)]
struct Line(u64);
runtime::message!(Line = "example.Line");

/// Sends lines to a printer, and ends with it.
struct Writer {
    printer: Pid,
    left: u64,
}

impl Actor for Writer {
    const KIND: &'static str = "writer";

    fn declare(declaration: &mut Declaration<Self>) {
        let help = Help::new("Counts the lines that are left.", "Returns JSON.");
        declaration.endpoint("left", help, |writer, _request, responder, _| {
            responder.answer(Response::json(&writer.left));
        });
    }

    fn initialize(&mut self, context: &mut Context<'_, Self>) {
        context.link(&self.printer);
        context.after(Duration::from_millis(1), Self::write);
    }

    fn exited_with(&mut self, peer: &Pid, reason: ExitReason, context: &mut Context<'_, Self>) {
        println!("{peer} {reason}");
        context.stop();
    }
}

impl Writer {
    fn write(&mut self, context: &mut Context<'_, Self>) {
        while self.left > 0 && context.has_room(&self.printer) {
            context.send(&self.printer, Line(self.left));
            self.left -= 1;
        }
        if self.left > 0 {
            context.when_room(&self.printer, Self::write);
        }
    }
}

struct Printer;

impl Actor for Printer {
    const KIND: &'static str = "printer";

    fn declare(declaration: &mut Declaration<Self>) {
        declaration.on("Stops after the last line.", |_, _, Line(left), context| {
            if left == 1 {
                context.stop();
            }
        });
    }
}

#[test]
fn the_writer_ends_with_its_printer() {
    runtime::run(async {
        let node = Node::offline(World::Real);
        let printer = node.spawn("printer", Printer, Placement::Here).unwrap();
        let writer = Writer {
            printer: printer.pid().clone(),
            left: 200_000,
        };
        let writer = node.spawn("writer", writer, Placement::Here).unwrap();
        assert_eq!(writer.ended().await, ExitReason::Stopped);
    });
}
