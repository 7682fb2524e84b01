//! An HTTP server that collects notifications and heartbeats.

use std::{io, net::TcpListener, sync::Arc, thread};

use parking_lot::Mutex;
use serde_json::Value;
use tokio::{
    io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader},
    net::TcpStream,
};

/// The part of [`Inbox::url`] that a bramble must never reveal.
pub const SECRET: &str = "violet-otter-7f2a";

/// A handle to the server.
#[derive(Clone, Debug)]
pub struct Inbox {
    /// The address for both notifications and heartbeats.
    pub url: String,
    received: Arc<Mutex<Received>>,
}

#[derive(Debug, Default)]
struct Received {
    messages: Vec<Value>,
    heartbeats: usize,
    is_failing: bool,
}

impl Inbox {
    /// Returns an inbox, and a future that the caller must spawn to run the inbox's server.
    pub fn new(listener: TcpListener) -> (Self, impl Future<Output = ()> + Send) {
        let inbox = Self {
            url: format!("http://{}/{SECRET}", listener.local_addr().unwrap()),
            received: Arc::default(),
        };
        let handle = inbox.clone();
        let server = async move {
            listener.set_nonblocking(true).unwrap();
            let listener = tokio::net::TcpListener::from_std(listener).unwrap();
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(inbox.clone().respond(stream));
            }
        };
        (handle, server)
    }

    /// Runs an inbox in its own thread.
    pub fn start(listener: TcpListener) -> Self {
        let (inbox, server) = Self::new(listener);
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_io()
            .build()
            .unwrap();
        thread::spawn(move || runtime.block_on(server));
        inbox
    }

    async fn respond(self, stream: TcpStream) -> io::Result<()> {
        let (mut stream, mut head) = (BufReader::new(stream), String::new());
        while !head.ends_with("\r\n\r\n") {
            if stream.read_line(&mut head).await? == 0 {
                return Ok(());
            }
        }
        let length = head
            .lines()
            .find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
        let mut body = vec![0; length.unwrap_or(0)];
        stream.read_exact(&mut body).await?;
        let status = self.accept(&head, &body);
        // Echo the secret request path in the response, as many real servers do.
        let response = format!("HTTP/1.1 {status} {SECRET}\r\nconnection: close\r\n\r\n{SECRET}");
        stream.write_all(response.as_bytes()).await
    }

    fn accept(&self, head: &str, body: &[u8]) -> u16 {
        let mut received = self.received.lock();
        if received.is_failing || !head.contains(SECRET) {
            return 503;
        }
        if head.starts_with("GET ") {
            received.heartbeats += 1;
        } else {
            received.messages.push(serde_json::from_slice(body).unwrap());
        }
        200
    }

    /// Makes the server refuse all requests, or accept them again.
    pub fn set_failing(&self, is_failing: bool) {
        self.received.lock().is_failing = is_failing;
    }

    /// Returns the number of heartbeats.
    pub fn heartbeats(&self) -> usize {
        self.received.lock().heartbeats
    }

    /// Returns whether any notification ends with a link to this page of the portal.
    pub fn links_to(&self, page: &str) -> bool {
        let has_link = |body: &Value| body["message"].as_str().is_some_and(|text| text.ends_with(page));
        self.received.lock().messages.iter().any(has_link)
    }

    /// Returns the problems in all notifications, each with its notification's `status`.
    pub fn notices(&self) -> Vec<Value> {
        let mut notices = Vec::new();
        for message in &self.received.lock().messages {
            for mut notice in message["problems"].as_array().cloned().unwrap_or_default() {
                notice["status"] = message["status"].clone();
                notices.push(notice);
            }
        }
        notices
    }

    /// Summarises each notification as its status and problem ids, such as `resolved node-lost:pi-1`. Hardware problems
    /// of the computer that runs the tests are omitted.
    pub fn messages(&self) -> Vec<String> {
        const HARDWARE: [&str; 6] = ["memory", "card-", "heat", "power", "network-", "root-"];
        let summarise = |message: &Value| {
            let ids = message["problems"]
                .as_array()?
                .iter()
                .filter_map(|problem| problem["id"].as_str());
            let mut words = vec![message["status"].as_str()?];
            words.extend(ids.filter(|id| !HARDWARE.iter().any(|kind| id.starts_with(kind))));
            (words.len() > 1 || words == ["test"]).then(|| words.join(" "))
        };
        self.received
            .lock()
            .messages
            .iter()
            .filter_map(summarise)
            .collect()
    }
}
