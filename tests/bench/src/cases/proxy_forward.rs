//! Measures requests through a published port with `wrk`, and the same through HAProxy in TCP mode.

use std::net::SocketAddr;
use std::process::Command;

use serde_json::json;

use crate::Result;
use crate::http::{Connection, PEER_TIMEOUT, put_post};
use crate::master::{Master, Side, free_address, start_scheduler, wait_for_listener};
use crate::process::Process;
use crate::report::{Figures, add_peer, processor_time};

const SECONDS: usize = 5;

pub fn run(side: Side<'_>) -> Result<Figures> {
    let master = Master::start(side)?;
    let _agent = master.start_agent(side.folder, &[])?;
    let (scheduler, _scheduler) = start_scheduler(side.folder, master.address)?;
    master.wait_for("master/frameworks_active", 1)?;

    let (web, ours, peer) = (free_address()?, free_address()?, free_address()?);
    // nginx has a second port of a known number for HAProxy. Both proxies have one thread.
    let nginx = format!(
        "echo \"daemon off; master_process off; pid pid; events {{}} http {{ access_log off;
         keepalive_requests 1000000; server {{ listen 127.0.0.1:$PORT0; listen {web}; return 200 ok; }} }}\" > conf
         exec /usr/sbin/nginx -e stderr -p $PWD -c conf"
    );
    let haproxy = format!(
        "printf 'global\\n nbthread 1\\n maxconn 1000\\nlisten web\\n mode tcp\\n bind {peer}\\n server web {web}\\n' > conf
         exec /usr/sbin/haproxy -db -f conf"
    );
    let services = json!([
        {"service": "web", "command": nginx, "health": "/", "ports": [{"publish": ours.port()}]},
        {"service": "haproxy", "command": haproxy},
    ]);
    let (mut request, body) = (Vec::new(), services.to_string());
    put_post(
        &mut request,
        scheduler,
        "/v1/workloads",
        "",
        body.as_bytes(),
    );
    let mut connection = Connection::open(scheduler, PEER_TIMEOUT)?;
    connection.send(&request)?;
    connection.response("200", &mut Vec::new())?;
    for address in [web, ours, peer] {
        wait_for_listener(address)
            .map_err(|error| format!("{error}: install nginx and haproxy"))?;
    }
    Connection::open(ours, PEER_TIMEOUT)?.get("/", &mut Vec::new())?;

    let mut figures = Figures::new();
    for (kind, header) in [("kept", "keep-alive"), ("new", "close")] {
        let mut own = measure(ours, header)?;
        add_peer(&mut own, "HAProxy", measure(peer, header)?);
        let own = own.into_iter();
        figures.extend(own.map(|(name, value)| (format!("{kind} connections: {name}"), value)));
    }
    let bytes = Process::listening_at(ours.port())?.resident_bytes()?;
    figures.insert("MB".to_owned(), bytes / 1e6);
    Ok(figures)
}

fn measure(proxy: SocketAddr, header: &str) -> Result<Figures> {
    let (rate, used) = Process::listening_at(proxy.port())?.during(|| rate(proxy, header))?;
    Ok(Figures::from([
        ("requests/s".to_owned(), rate),
        processor_time(used, rate as usize * SECONDS, "request"),
    ]))
}

/// Returns the requests per second of 50 clients with this `Connection` header. All must succeed.
fn rate(address: SocketAddr, header: &str) -> Result<f64> {
    let output = Command::new("wrk")
        .args([
            "-t1",
            "-c50",
            &format!("-d{SECONDS}s"),
            "-H",
            &format!("Connection: {header}"),
        ])
        .arg(format!("http://{address}/"))
        .output()
        .map_err(|error| format!("can't run wrk: {error}"))?;
    let text = String::from_utf8_lossy(&output.stdout);
    let rate = text.lines().find_map(|it| it.strip_prefix("Requests/sec:"));
    match rate.filter(|_| !text.contains("Socket errors") && !text.contains("Non-2xx")) {
        Some(rate) => Ok(rate.trim().parse()?),
        None => Err(format!("requests to {address} have failed:\n{text}").into()),
    }
}
