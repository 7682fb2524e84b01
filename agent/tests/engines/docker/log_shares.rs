//! Tests the limit on how fast each namespace may write logs to the SD card.

use std::time::Duration;

use agent::engine::Engine;
use tokio::{io::AsyncWriteExt, net::TcpStream, time::sleep};

use super::{
    sh,
    world::{R1, start, stop, with_docker},
};

#[test]
fn log_flood_is_throttled_and_the_container_can_still_stop() {
    with_docker(async |world| {
        // With `prefix_logs` off, the function's output goes straight to Docker, as it would from an image without this
        // watchdog.
        let limited = r#","labels":{"bramble.log-share":"16384"},"envVars":{"prefix_logs":"false","exec_timeout":"5m","write_timeout":"5m"}"#;
        world.run(start(R1, sh("tee /dev/stderr", limited))).await;
        let address = world.ready(R1).await;
        // Logging these 30 MB would take half an hour at the allowed rate, and Docker's buffers hold far less.
        let flood = format!("{}\n", "x".repeat(999)).repeat(30_000);
        let call = tokio::spawn(async move {
            let (mut response, mut request) = TcpStream::connect(address).await?.into_split();
            let head = format!(
                "POST / HTTP/1.1\r\nHost: x\r\nConnection: close\r\nContent-Length: {}\r\n\r\n",
                flood.len()
            );
            let (request_text, mut sink) = (head + &flood, tokio::io::sink());
            tokio::try_join!(
                request.write_all(request_text.as_bytes()),
                tokio::io::copy(&mut response, &mut sink)
            )
        });
        wait::until_async("a notice in its log", async || {
            let notice = world.engine.log_notice("openfaas-fn");
            notice.is_some_and(|text| text.contains("more than its share of 16Ki per second"))
        })
        .await;
        // Without throttling, the call would finish well within this time.
        sleep(Duration::from_secs(2)).await;
        assert!(!call.is_finished(), "the call was not throttled");
        call.abort();
        world.run(stop(R1)).await;
        assert!(world.list().await.is_empty());
    });
}
