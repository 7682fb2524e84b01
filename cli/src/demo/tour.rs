//! The guided tour. Each step shows the command that a user could type.

#![expect(clippy::print_stdout, reason = "the tour's purpose is to print")]

use std::time::Duration;

use anyhow::{Context, Result, bail};
use api::{leader::sync::Phase, v1};
use client::ApiClient;
use http::Method;
use serde_json::json;
use tokio::time::{Instant, sleep};

use super::{layout::Layout, plugs, supervisor::VirtualPi};

/// How long a step may take before the tour reports a failure.
const STEP_TIMEOUT: Duration = Duration::from_secs(90);

/// Shows deploying, invoking, scaling, and what happens when a Pi is unplugged.
pub(super) async fn run(
    client: &ApiClient,
    layout: &Layout,
    nodes: &[VirtualPi],
    portal: &str,
) -> Result<()> {
    let tour = Tour { client, portal };

    tour.step("Deploy a function", r#"curl -u "$USER:$PASSWORD" "$PORTAL/system/functions" -d '{"service":"sh","image":"bramble/sh:latest","envProcess":"cat | rev | tr a-z A-Z"}'"#);
    let deployment =
        json!({"service": "sh", "image": "bramble/sh:latest", "envProcess": "cat | rev | tr a-z A-Z"});
    let exists = client
        .send(Method::GET, "/system/function/sh", "")
        .await?
        .status
        .is_success();
    let method = if exists { Method::PUT } else { Method::POST };
    client
        .send_json(method, "/system/functions", &deployment)
        .await
        .context("failed to deploy")?;
    tour.wait_for_ready(1).await?;
    tour.show_placements().await?;

    tour.step("Invoke it", r#"curl "$PORTAL/function/sh" -d 'elbmarb olleh'"#);
    tour.invoke().await?;

    tour.step("Scale it", r#"curl -u "$USER:$PASSWORD" "$PORTAL/system/scale-function/sh" -d '{"serviceName":"sh","replicas":6}'"#);
    let scale = json!({"serviceName": "sh", "replicas": 6});
    client
        .send_json(Method::POST, "/system/scale-function/sh", &scale)
        .await
        .context("failed to scale")?;
    tour.wait_for_ready(6).await?;
    tour.show_placements().await?;

    let Some(victim) = tour.pick_victim(nodes).await? else {
        println!("\nThere is only one node, so there is nothing to unplug. Try --nodes 4.");
        return Ok(());
    };
    tour.step("Unplug a Pi", &format!("bramble demo unplug {}", victim.name));
    let folder = layout.node(&victim.name);
    plugs::set(&folder, true)
        .await
        .context("failed to unplug the Pi")?;
    println!("Invocations keep working while the bramble detects the failure:");
    let started = Instant::now();
    tour.invoke().await?;
    tour.wait_until_gone_from(&victim.name).await?;
    tour.wait_for_ready(6).await?;
    println!(
        "All replicas are running on other nodes after {:.1} s.",
        started.elapsed().as_secs_f64()
    );
    tour.show_placements().await?;

    tour.step(
        "Invoke it again",
        r#"curl "$PORTAL/function/sh" -d 'elbmarb olleh'"#,
    );
    tour.invoke().await?;

    tour.step("Plug it in again", &format!("bramble demo plug {}", victim.name));
    plugs::set(&folder, false)
        .await
        .context("failed to plug the Pi in again")?;
    tour.wait_until_up(&victim.name).await?;
    println!("\nThat is the end of the tour.");
    Ok(())
}

struct Tour<'a> {
    client: &'a ApiClient,
    portal: &'a str,
}

impl Tour<'_> {
    fn step(&self, title: &str, command: &str) {
        println!("\n── {title}\n$ {}", command.replace("$PORTAL", self.portal));
    }

    async fn function(&self) -> Result<v1::Function> {
        Ok(self.client.get("/api/v1/functions/openfaas-fn/sh").await?)
    }

    /// Polls the function until `condition` holds.
    async fn wait(&self, description: &str, mut condition: impl FnMut(&v1::Function) -> bool) -> Result<()> {
        let deadline = Instant::now() + STEP_TIMEOUT;
        loop {
            // Errors are retried, because the leader may be restarting.
            let function = self.function().await;
            if function.as_ref().is_ok_and(&mut condition) {
                return Ok(());
            }
            if Instant::now() > deadline {
                let sentences = function.map_or_else(|error| format!("{error:#}"), |f| f.sentences.join(" "));
                bail!("timed out waiting for {description}: {sentences}");
            }
            sleep(Duration::from_millis(100)).await;
        }
    }

    async fn wait_for_ready(&self, wanted: usize) -> Result<()> {
        self.wait(&format!("{wanted} ready replicas"), |function| {
            function
                .placements
                .iter()
                .filter(|p| p.phase == Phase::Ready)
                .count()
                == wanted
                && function.placements.len() == wanted
        })
        .await
    }

    async fn wait_until_gone_from(&self, node: &str) -> Result<()> {
        self.wait(&format!("replicas to leave {node}"), |function| {
            function.placements.iter().all(|p| p.node != node)
        })
        .await
    }

    async fn wait_until_up(&self, node: &str) -> Result<()> {
        let deadline = Instant::now() + STEP_TIMEOUT;
        loop {
            let nodes = self
                .client
                .get::<Vec<v1::Node>>("/api/v1/nodes")
                .await
                .unwrap_or_default();
            if nodes
                .iter()
                .any(|n| n.name == node && n.phase == v1::NodePhase::Up)
            {
                println!("{node} is back.");
                return Ok(());
            }
            if Instant::now() > deadline {
                bail!("timed out waiting for {node} to come back");
            }
            sleep(Duration::from_millis(100)).await;
        }
    }

    /// Calls the function as `curl` would, on a new connection. An existing one might lead to the unplugged Pi.
    async fn invoke(&self) -> Result<()> {
        let client = ApiClient::anonymous(self.portal)?;
        let started = Instant::now();
        let response = client.send(Method::POST, "/function/sh", "elbmarb olleh").await?;
        if !response.status.is_success() {
            bail!(
                "the function returned {}: {}",
                response.status,
                response.text().trim()
            );
        }
        let node = response.node.as_deref().unwrap_or("a node");
        println!(
            "{}   (from {node}, {:.0} ms)",
            response.text().trim(),
            started.elapsed().as_secs_f64() * 1000.0
        );
        Ok(())
    }

    async fn show_placements(&self) -> Result<()> {
        let function = self.function().await?;
        for sentence in &function.sentences {
            println!("{sentence}");
        }
        for placement in &function.placements {
            println!(
                "  {:<18} {:<5} {}",
                placement.node,
                placement.replica.to_string(),
                placement.phase
            );
        }
        Ok(())
    }

    /// Picks a node to unplug. The node must run a replica. The leader is never picked, because it may be the only
    /// controller.
    async fn pick_victim<'n>(&self, nodes: &'n [VirtualPi]) -> Result<Option<&'n VirtualPi>> {
        let function = self.function().await?;
        let members: Vec<v1::Node> = self.client.get("/api/v1/nodes").await?;
        let is_leader = |name: &str| members.iter().any(|node| node.leader && node.name == name);
        Ok(nodes
            .iter()
            .find(|node| !is_leader(&node.name) && function.placements.iter().any(|p| p.node == node.name)))
    }
}

#[cfg(test)]
mod tests {
    use tokio::{
        io::{AsyncReadExt, AsyncWriteExt},
        net::{TcpListener, TcpStream},
    };

    use super::*;

    /// Imitates a Pi that responds once and is then unplugged. The client notices only when it sends another request.
    async fn respond_once(mut stream: TcpStream) {
        let mut request = Vec::new();
        while !request.ends_with(b"olleh") {
            request.push(stream.read_u8().await.unwrap());
        }
        let response = b"HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n";
        stream.write_all(response).await.unwrap();
        _ = stream.read_u8().await;
    }

    #[tokio::test]
    async fn invocation_does_not_use_a_connection_to_an_unplugged_pi() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let portal = &format!("http://{}", listener.local_addr().unwrap());
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(respond_once(stream));
            }
        });
        let client = &ApiClient::new(portal, "admin", "secret").unwrap();
        let tour = Tour { client, portal };
        tour.invoke().await.unwrap();
        tour.invoke().await.unwrap();
    }
}
