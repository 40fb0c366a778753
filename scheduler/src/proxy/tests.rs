//! UDP and loopback ports, with real sockets.

use std::net::{Ipv4Addr, SocketAddr};

use tokio::net::{TcpListener, TcpStream, UdpSocket};
use tokio::task::yield_now;
use tokio::time;

use super::ports::{MAX_FLOWS, MAX_PORT_CLIENTS, Ports};
use super::udp::IDLE_TIMEOUT;

/// A proxy on 127.0.0.1 with one UDP port.
struct Proxy {
    ports: Ports,
    address: SocketAddr,
}

impl Proxy {
    async fn start(instances: &[SocketAddr]) -> Self {
        let proxy = Self {
            ports: Ports::new("127.0.0.1".to_owned(), false),
            address: address(&socket().await),
        };
        proxy.lead_to(instances);
        proxy
    }

    fn lead_to(&self, instances: &[SocketAddr]) {
        let port = format!("{}/udp", self.address.port()).parse().unwrap();
        let list = instances.iter().map(ToString::to_string).collect();
        self.ports.replace([(port, list)].into());
    }

    async fn client(&self) -> UdpSocket {
        let client = socket().await;
        client.connect(self.address).await.unwrap();
        client
    }

    async fn await_metric(&self, line: &str) {
        while !self
            .ports
            .metrics()
            .contains(&format!("\nmesos_proxy_{line}\n"))
        {
            yield_now().await;
        }
    }
}

async fn socket() -> UdpSocket {
    UdpSocket::bind("127.0.0.1:0").await.unwrap()
}

fn address(socket: &UdpSocket) -> SocketAddr {
    socket.local_addr().unwrap()
}

async fn receive(socket: &UdpSocket) -> (Vec<u8>, SocketAddr) {
    let mut buffer = Vec::with_capacity(1 << 16);
    let (_, sender) = socket.recv_buf_from(&mut buffer).await.unwrap();
    (buffer, sender)
}

/// Sends a datagram to an instance and back. Returns the address from which the instance got it.
async fn exchange(client: &UdpSocket, instance: &UdpSocket, datagram: &[u8]) -> SocketAddr {
    client.send(datagram).await.unwrap();
    let (request, flow) = receive(instance).await;
    instance.send_to(&request, flow).await.unwrap();
    assert_eq!(receive(client).await.0, datagram);
    flow
}

#[test]
fn a_client_keeps_its_instance_until_that_leaves_the_list() {
    runtime::run(async {
        let (one, other) = (socket().await, socket().await);
        let proxy = Proxy::start(&[address(&one), address(&other)]).await;
        let (first, second) = (proxy.client().await, proxy.client().await);
        let flow = exchange(&first, &one, b"a").await;
        let kept = exchange(&second, &other, b"b").await;
        for datagram in [&[][..], &[7; 60_000]] {
            assert_eq!(exchange(&first, &one, datagram).await, flow);
        }
        proxy.lead_to(&[address(&other)]);
        exchange(&first, &other, b"c").await;
        assert_eq!(exchange(&second, &other, b"d").await, kept);
        proxy.lead_to(&[]);
        first.send(b"e").await.unwrap();
        proxy.await_metric("udp_datagrams_dropped_total 1").await;
        proxy.await_metric("udp_flows 0").await;
    });
}

#[test]
fn a_flow_ends_when_it_is_refused_or_idle() {
    runtime::run(async {
        let (instance, closed) = (socket().await, socket().await);
        let proxy = Proxy::start(&[address(&closed), address(&instance)]).await;
        // It now refuses all others, and no other test can get its number.
        closed.connect(address(&instance)).await.unwrap();
        let client = proxy.client().await;
        client.send(b"lost").await.unwrap();
        proxy.await_metric("connect_failures_total 1").await;
        exchange(&client, &instance, b"a").await;
        proxy.await_metric("udp_flows 1").await;
        time::pause();
        time::advance(IDLE_TIMEOUT * 2).await;
        proxy.await_metric("udp_flows 0").await;
    });
}

#[test]
fn at_the_limit_a_new_client_takes_the_place_of_an_idle_one() {
    runtime::open_files::raise_limit();
    runtime::run(async {
        let instance = socket().await;
        let proxy = Proxy::start(&[address(&instance)]).await;
        let busy = proxy.client().await;
        let flow = exchange(&busy, &instance, b"a").await;
        for number in 1..=MAX_PORT_CLIENTS as u32 {
            let ip = Ipv4Addr::from_bits(0x7f01_0000 + number);
            let client = UdpSocket::bind((ip, 0)).await.unwrap();
            client.connect(proxy.address).await.unwrap();
            exchange(&client, &instance, b"b").await;
            assert_eq!(exchange(&busy, &instance, b"c").await, flow);
        }
        proxy.await_metric("udp_flows_evicted_total 1").await;
        proxy
            .await_metric(&format!("udp_flows {MAX_PORT_CLIENTS}"))
            .await;
    });
}

/// Publishes these UDP ports, which all lead to one instance.
fn publish(ports: &Ports, published: &[SocketAddr], instance: &UdpSocket) {
    let entry = |it: &SocketAddr| {
        let port = format!("{}/udp", it.port()).parse().unwrap();
        (port, vec![address(instance).to_string()])
    };
    ports.replace(published.iter().map(entry).collect());
}

#[test]
fn busy_ports_make_room_for_a_quiet_one() {
    runtime::open_files::raise_limit();
    runtime::run(async {
        let (ports, instance) = (Ports::new("127.0.0.1".to_owned(), false), socket().await);
        let published = [socket().await, socket().await, socket().await].map(|it| address(&it));
        publish(&ports, &published, &instance);
        let counts = [MAX_PORT_CLIENTS, MAX_FLOWS - MAX_PORT_CLIENTS, 2];
        let mut quiet = Vec::new();
        for (port, count) in published.into_iter().zip(counts) {
            for number in 1..=count as u32 {
                let ip = Ipv4Addr::from_bits(0x7f01_0000 + number);
                let client = UdpSocket::bind((ip, 0)).await.unwrap();
                client.connect(port).await.unwrap();
                let flow = exchange(&client, &instance, b"a").await;
                quiet.extend((count == 2).then_some((client, flow)));
            }
        }
        for (client, flow) in quiet {
            assert_eq!(exchange(&client, &instance, b"b").await, flow);
        }
        assert!(ports.metrics().contains("udp_flows_evicted_total 2\n"));
    });
}

#[test]
fn a_flow_gives_up_the_number_of_a_new_port() {
    runtime::run(async {
        let instance = socket().await;
        let proxy = Proxy::start(&[address(&instance)]).await;
        let flow = exchange(&proxy.client().await, &instance, b"a").await;
        let publish = || publish(&proxy.ports, &[proxy.address, flow], &instance);
        publish();
        assert!(proxy.ports.metrics().contains("udp_flows 0\n"));
        while !proxy.ports.metrics().contains("ports_taken 0\n") {
            yield_now().await;
            publish();
        }
        let client = socket().await;
        client.connect(flow).await.unwrap();
        exchange(&client, &instance, b"b").await;
    });
}

#[test]
fn a_taken_udp_port_is_reported() {
    runtime::run(async {
        let (ports, squatter) = (Ports::new("127.0.0.1".to_owned(), false), socket().await);
        let port = format!("{}/udp", address(&squatter).port())
            .parse()
            .unwrap();
        ports.replace([(port, Vec::new())].into());
        let reason = ports.report().ports[&port].clone();
        assert_eq!(reason.unwrap(), "another program listens on it");
    });
}

#[test]
fn a_loopback_port_opens_only_at_127_0_0_1_and_only_for_an_instance_on_its_machine() {
    runtime::run(async {
        let listen = || TcpListener::bind("127.0.0.1:0");
        let instance = listen().await.unwrap();
        let number = listen().await.unwrap().local_addr().unwrap().port();
        // With this address, its other ports would be open on all of the machine's.
        let ports = Ports::new("192.0.2.1".to_owned(), false);
        for (machine, is_open) in [("192.0.2.2", false), ("192.0.2.1", true)] {
            let port = format!("127.0.0.1:{number}").parse().unwrap();
            let entry = format!("{}@{machine}", instance.local_addr().unwrap());
            ports.replace([(port, vec![entry])].into());
            assert_eq!(ports.report().ports[&port], None);
            TcpStream::connect(("127.0.0.2", number)).await.unwrap_err();
            let client = TcpStream::connect(("127.0.0.1", number)).await;
            assert_eq!(client.is_ok(), is_open);
        }
        instance.accept().await.unwrap();
    });
}
