//! Measures latency and memory with many idle connections and some busy ones.

use std::{
    io::{Read as _, Write as _},
    net::TcpStream,
};

use anyhow::{Context as _, Result, ensure};

use crate::{
    setups::{Setup, Setups},
    wrk::measure,
};

const IDLE: u32 = 1800;
const BUSY: u32 = 200;

fn send_request(setup: &Setup, connection: &mut TcpStream) -> Result<()> {
    connection.write_all(format!("GET {} HTTP/1.1\r\nhost: bench\r\n\r\n", setup.path).as_bytes())?;
    let mut response = Vec::new();
    while !response.ends_with(b"hello\n") {
        let mut chunk = [0; 1024];
        let bytes = connection.read(&mut chunk)?;
        ensure!(bytes > 0, "{} closed a connection", setup.name);
        response.extend(&chunk[..bytes]);
    }
    Ok(())
}

pub(crate) fn run(all: &Setups) -> Result<()> {
    println!("\n{} connections, of which {BUSY} are busy", IDLE + BUSY);
    println!(
        "{:<13}{:>10}{:>9}{:>9}{:>12}{:>24}",
        "way", "req/s", "p50 ms", "p99 ms", "longest ms", "kB per idle connection"
    );
    for setup in [&all.nginx, &all.local, &all.hop] {
        let before = setup.memory();
        let mut idle = Vec::new();
        for _ in 0..IDLE {
            let mut connection = TcpStream::connect(setup.address).context("is `ulimit -n` below 4096?")?;
            send_request(setup, &mut connection)?;
            idle.push(connection);
        }
        let kb_per_connection = setup.memory().saturating_sub(before) as f64 / f64::from(IDLE);
        let measurement = measure(setup, BUSY)?;
        idle.iter_mut()
            .try_for_each(|connection| send_request(setup, connection))?;
        println!(
            "{:<13}{:>10.0}{:>9.2}{:>9.2}{:>12.2}{kb_per_connection:>24.1}",
            setup.name, measurement.per_second, measurement.p50_ms, measurement.p99_ms, measurement.max_ms,
        );
    }
    Ok(())
}
