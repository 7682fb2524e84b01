//! Measures latency and memory with many idle connections and some busy ones.

use std::{
    io::{Read as _, Write as _},
    net::TcpStream,
};

use anyhow::{Context as _, Result, ensure};

use crate::{
    setups::{Way, Ways},
    wrk::measure,
};

const IDLE: u32 = 1800;
const BUSY: u32 = 200;

fn ask(way: &Way, connection: &mut TcpStream) -> Result<()> {
    connection.write_all(format!("GET {} HTTP/1.1\r\nhost: bench\r\n\r\n", way.path).as_bytes())?;
    let mut answer = Vec::new();
    while !answer.ends_with(b"hello\n") {
        let mut piece = [0; 1024];
        let bytes = connection.read(&mut piece)?;
        ensure!(bytes > 0, "{} closed a connection", way.name);
        answer.extend(&piece[..bytes]);
    }
    Ok(())
}

pub(crate) fn run(all: &Ways) -> Result<()> {
    println!("\n{} connections, of which {BUSY} are busy", IDLE + BUSY);
    println!(
        "{:<13}{:>10}{:>9}{:>9}{:>12}{:>24}",
        "way", "req/s", "p50 ms", "p99 ms", "longest ms", "kB per idle connection"
    );
    for way in [&all.nginx, &all.local, &all.hop] {
        let before = way.memory();
        let mut idle = Vec::new();
        for _ in 0..IDLE {
            let mut connection = TcpStream::connect(way.address).context("is `ulimit -n` below 4096?")?;
            ask(way, &mut connection)?;
            idle.push(connection);
        }
        let each = way.memory().saturating_sub(before) as f64 / f64::from(IDLE);
        let figures = measure(way, BUSY)?;
        idle.iter_mut().try_for_each(|connection| ask(way, connection))?;
        println!(
            "{:<13}{:>10.0}{:>9.2}{:>9.2}{:>12.2}{each:>24.1}",
            way.name, figures.per_second, figures.p50_ms, figures.p99_ms, figures.longest_ms,
        );
    }
    Ok(())
}
