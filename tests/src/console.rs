//! A test client for running programs in the interactive console.

use api::streams::Kind;
use bytes::BytesMut;
use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use serde_json::{Value, json};
use tokio::time::timeout;
use tokio_util::codec::Decoder as _;
use transport::frames::Codec;
use wait::Wait;

use crate::{
    demo::STEP_TIMEOUT,
    http_client::{Client, runtime},
};

/// One interactive run of a program, attached to a terminal.
#[derive(Debug)]
pub struct Console {
    /// The run's path in the API.
    pub path: String,
    /// The name of the node that runs the program.
    pub node: String,
    /// The output so far.
    pub output: String,
    client: Client,
    stream: Option<(Incoming, BytesMut)>,
    position: u64,
    sequence: u64,
    exit: Option<Value>,
}

impl Console {
    /// Runs the function `NAMESPACE/NAME`.
    pub fn start(client: &Client, function: &str) -> Self {
        let path = format!("/api/v1/functions/{function}/runs");
        let request = json!({"terminal": {"rows": 24, "columns": 80}});
        let response = client
            .clone()
            .with_timeout(2 * STEP_TIMEOUT)
            .post_json(&path, &request);
        assert_eq!(response.status, 201, "{}", response.text());
        let field = |name: &str| response.json()[name].as_str().expect("a string").to_owned();
        Self {
            path: format!("{path}/{}", field("id")),
            node: field("node"),
            output: String::new(),
            client: client.clone(),
            stream: None,
            position: 0,
            sequence: 0,
            exit: None,
        }
    }

    /// Closes the connection that streams the output. The next read reconnects.
    pub fn disconnect(&mut self) {
        self.stream = None;
    }

    /// Sends `text` to the program as keyboard input.
    pub fn type_in(&mut self, text: &str) {
        self.sequence += 1;
        let path = format!("{}/input?sequence={}", self.path, self.sequence);
        let frame = [&Kind::Input.header(text.len()), text.as_bytes()].concat();
        Wait::up_to(STEP_TIMEOUT).until("the input to be accepted", || {
            self.client
                .try_send("POST", &path, frame.clone())
                .filter(|response| response.status == 204)
        });
    }

    /// Reads until the output contains `text`.
    pub fn expect(&mut self, text: &str) {
        self.read_until(|console| console.output.contains(text));
        assert!(self.output.contains(text), "no {text:?} in {self:?}");
    }

    /// Reads output until the program exits, and returns the run's result.
    pub fn finish(&mut self) -> Value {
        self.read_until(|_| false);
        self.exit
            .clone()
            .unwrap_or_else(|| panic!("the run has not ended: {self:?}"))
    }

    /// Stops the program, and returns the result.
    pub fn stop(&mut self) -> Value {
        assert_eq!(self.client.send("DELETE", &self.path, "").status, 204);
        self.finish()
    }

    fn read_until(&mut self, is_done: impl Fn(&Self) -> bool) {
        let read = async {
            while self.exit.is_none() && !is_done(self) {
                if self.read().await.is_none() {
                    self.disconnect();
                    tokio::time::sleep(STEP_TIMEOUT / 500).await;
                }
            }
        };
        runtime().block_on(async { _ = timeout(STEP_TIMEOUT, read).await });
    }

    async fn read(&mut self) -> Option<()> {
        if self.stream.is_none() {
            let body = self
                .client
                .stream(&format!("{}?from={}", self.path, self.position))
                .await?;
            self.stream = Some((body, BytesMut::new()));
        }
        let (body, buffer) = self.stream.as_mut()?;
        buffer.extend_from_slice(body.frame().await?.ok()?.data_ref()?);
        while let Some((kind, payload)) = Codec.decode(buffer).expect("frames are valid") {
            match kind {
                Kind::Output => self.output += &String::from_utf8_lossy(&payload),
                Kind::Position => assert_eq!(payload, self.position.to_string(), "output was lost"),
                Kind::Exit => self.exit = serde_json::from_slice(&payload).ok(),
                _ => {}
            }
            self.position += u64::from(matches!(kind, Kind::Output | Kind::Event));
        }
        Some(())
    }
}
