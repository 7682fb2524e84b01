//! A helper for the process engine's tests. It runs two built-in functions until a test kills it.
//!
//! `process_engine sandbox …` acts as the program that confines replicas, like `bramble sandbox` on a node. `process_engine
//! BUILTIN_DIR RUN_DIR` prints a line with each replica's process id and address, and then waits.

#![expect(
    clippy::print_stdout,
    reason = "this example reports its replicas on standard output"
)]

use std::{env, error::Error, ffi::OsString, net::Ipv4Addr, sync::Arc};

use agent::{
    engine::{
        Engine, Progress, State,
        process::{ProcessConfig, ProcessEngine, confine},
    },
    replicas::plan::Step,
};
use api::{
    FunctionSpec, Generation, ReplicaId, functions::openfaas::FunctionDeployment,
    leader::sync::DesiredReplica,
};

fn main() -> Result<(), Box<dyn Error>> {
    let mut arguments = env::args_os().skip(1);
    let first = arguments.next().unwrap_or_default();
    if first == "sandbox" {
        return Err(confine::exec(arguments).into());
    }
    let run_dir = arguments
        .next()
        .ok_or("name the directory of built-in functions and one to run in")?;
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    runtime.block_on(run(first, run_dir))
}

async fn run(builtin_dir: OsString, run_dir: OsString) -> Result<(), Box<dyn Error>> {
    let engine = ProcessEngine::new(ProcessConfig {
        builtin_dir: builtin_dir.into(),
        secrets_dir: env::temp_dir().join("bramble-test-secrets"),
        sources_dir: env::temp_dir().join("bramble-test-sources"),
        packages_dir: env::temp_dir().join("bramble-test-packages"),
        mock_pins: false,
        gateway: Ipv4Addr::LOCALHOST.into(),
        run_dir: run_dir.into(),
        confine_command: vec![env::current_exe()?.into(), "sandbox".into()],
    });
    engine.open().await?;
    let progress: Progress = Arc::new(|_| {});
    for (replica, name) in [(ReplicaId(1), "sleep"), (ReplicaId(2), "echo")] {
        let deployment = FunctionDeployment {
            service: name.to_owned(),
            image: format!("bramble/{name}:latest"),
            ..FunctionDeployment::default()
        };
        let desired = Box::new(DesiredReplica {
            version: 1,
            spec: FunctionSpec::check(&deployment, "")?,
            image: None,
            secrets: Default::default(),
            devices: Default::default(),
            source: None,
            egress: None,
            fallback: None,
            is_update: false,
        });
        engine
            .run(
                &Step::Start {
                    replica,
                    desired,
                    generation: Generation::default(),
                    allows_init: true,
                },
                &progress,
            )
            .await?;
    }
    for observed in engine.list().await?.into_values() {
        if let State::Running { address } = observed.state {
            println!("{} {address}", observed.run);
        }
    }
    std::future::pending().await
}
