// Serves the metrics of a member to Prometheus. A service would use the HTTP server that it already has.
use std::error::Error;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::thread;
use std::time::Duration;

use kafka_zk_consumer::embedded::EmbeddedCluster;
use kafka_zk_consumer::*;

fn main() -> Result<(), Box<dyn Error>> {
    let cluster = EmbeddedCluster::builder().topic("orders", 1, 1).start()?;
    cluster.produce("orders", 0, (1..=20).map(|it| format!("order {it}")))?;
    let config = ConsumerConfig::builder()
        .zookeeper_connect(cluster.connect_string())
        .group_id("readers")
        .auto_offset_reset(AutoOffsetReset::Smallest)
        .build()?;
    let connector = ConsumerConnector::connect(config)?;
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let (address, member) = (listener.local_addr()?, connector.clone());
    thread::spawn(move || {
        for client in listener.incoming() {
            if let Err(error) = client.and_then(|client| respond(&client, &member)) {
                eprintln!("{error}");
            }
        }
    });
    let mut stream = connector.create_message_stream("orders")?;
    for message in stream.by_ref().take(20) {
        println!(
            "{}",
            String::from_utf8_lossy(message?.value().unwrap_or_default())
        );
    }
    let mut scraper = TcpStream::connect(address)?;
    scraper.write_all(b"GET /metrics HTTP/1.0\r\n\r\n")?;
    print!("{}", io::read_to_string(scraper)?);
    connector.shutdown();
    Ok(())
}

fn respond(mut client: &TcpStream, member: &ConsumerConnector) -> io::Result<()> {
    client.set_read_timeout(Some(Duration::from_secs(10)))?;
    // Closing a socket with an unread request would reset the connection.
    BufReader::new(client.take(8192))
        .lines()
        .map_while(Result::ok)
        .find(String::is_empty);
    let head = "HTTP/1.0 200 OK\r\nContent-Type: text/plain; version=0.0.4";
    let text = prometheus_text(&[(&[("group", "readers")], &member.stats())]);
    write!(client, "{head}\r\n\r\n{text}")
}
