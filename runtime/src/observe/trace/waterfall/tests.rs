use super::*;

fn node(port: u16) -> SocketAddr {
    ([127, 0, 0, 1], port).into()
}

/// Returns an event that waited for 10 µs, and whose handler took the 20 µs before `at_us`.
fn event(id: &str, parent: Option<&str>, port: u16, at_us: u64) -> TraceEvent {
    TraceEvent {
        trace: "4bf92f3577b34da6a3ce929d0e0e4736".to_owned(),
        event: id.to_owned(),
        parent: parent.map(str::to_owned),
        at_us,
        node: node(port),
        actor: format!("actor{port}"),
        kind: "MESSAGE".to_owned(),
        name: format!("test.{id}"),
        from: None,
        waited_us: 10.0,
        took_us: 20.0,
        outcome: HANDLED.to_owned(),
        arrival: Arrival::Direct,
        steps: Vec::new(),
    }
}

/// Returns a trace to a second node, whose clock is ahead by `skew`, and back.
pub(crate) fn round_trip(skew: u64) -> Waterfall {
    let events = [
        event("Ask", None, 1, 1030),
        event("Unrelated", Some("Ask"), 1, 1070),
        event("Found", Some("Ask"), 1, 1060),
        event("Work", Some("Found"), 2, skew + 1190),
        event("Aside", Some("Work"), 2, skew + 1230),
        TraceEvent {
            arrival: Arrival::Result,
            steps: vec![("fetch".to_owned(), 4000)],
            ..event("load", Some("Work"), 2, skew + 6220)
        },
        event("Done", Some("load"), 1, 6350),
        event("Late", Some("Done"), 1, 9000),
    ];
    let subject = Subject {
        title: "a trip".to_owned(),
        recording: 1,
        found: "Found".to_owned(),
        last: Some("Done".to_owned()),
    };
    Waterfall::new(&events, Some(&subject), node(1)).unwrap()
}

#[test]
fn the_critical_path_accounts_for_all_of_the_time() {
    let waterfall = round_trip(0);
    let rows = waterfall.rows.iter().map(|it| (&*it.name, it.is_critical));
    let expected = [
        ("Ask", true),
        ("Found", true),
        ("Work", true),
        ("Aside", false),
        ("load", true),
        ("Done", true),
    ];
    assert_eq!(rows.collect::<Vec<_>>(), expected);
    assert_eq!((waterfall.start_us, waterfall.took_us), (1000, 5350));
    let shares = waterfall.shares.iter().take(2);
    let shares = shares.map(|it| (&*it.owner, &*it.activity, it.took_us));
    let expected = [("actor2", "load: fetch", 4000), ("actor2", "load", 1000)];
    assert_eq!(shares.collect::<Vec<_>>(), expected);
    assert!(waterfall.is_complete && waterfall.clocks_ahead_us.is_empty());
}

#[test]
fn a_node_that_reads_late_is_named() {
    let events = [
        event("Ask", None, 1, 1030),
        event("Work", Some("Ask"), 2, 5_001_060),
    ];
    let longest = &Waterfall::new(&events, None, node(1)).unwrap().shares[0];
    assert_eq!(
        (&*longest.owner, &*longest.activity, longest.took_us),
        ("actor2", "Work unread or on its way", 5_000_000)
    );
}

#[test]
fn a_cause_that_was_recorded_late_stays_before_its_effect() {
    let events = [
        event("Sent", Some("Ask"), 1, 1030),
        event("Ask", None, 1, 1500),
        event("Done", Some("Sent"), 1, 2000),
    ];
    let rows = Waterfall::new(&events, None, node(1)).unwrap().rows;
    let names = Vec::from_iter(rows.iter().map(|it| &*it.name));
    assert_eq!(names, ["Ask", "Sent", "Done"]);
}

#[test]
fn a_wrong_clock_is_corrected() {
    let (right, wrong) = (round_trip(0), round_trip(7_000_000));
    assert_eq!(wrong.clocks_ahead_us[&node(2)], 7_000_000);
    assert_eq!((wrong.rows, wrong.shares), (right.rows, right.shares));
}

#[test]
fn loops_and_absurd_times_do_no_harm() {
    let events = [
        event("a", Some("b"), 1, u64::MAX),
        TraceEvent {
            took_us: f64::INFINITY,
            waited_us: f64::NAN,
            ..event("b", Some("a"), 2, 0)
        },
    ];
    let waterfall = Waterfall::new(&events, None, node(1)).unwrap();
    assert_eq!(waterfall.rows.len(), 2);
    assert_eq!(Waterfall::new(&[], None, node(1)), None);
}
