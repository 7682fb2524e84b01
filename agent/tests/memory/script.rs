//! Describes a history: its Pis, its functions, and the actions of its users.

use std::sync::Arc;

use api::{
    FunctionName, FunctionSpec,
    functions::{
        openfaas::FunctionDeployment,
        source::{Runtime, Source},
    },
};
use cluster::{Action, FunctionAction, state::command::Expect};
use serde_json::json;

/// A time or a duration in milliseconds.
pub(crate) type Ms = u64;

/// The time limit of every handler.
pub(crate) const TIME_LIMIT: Ms = 15_000;

/// The MiB that a Pi 4 with 2 GB has for apps and functions.
pub(crate) const PI_4: u32 = 1644;

/// The MiB that a Pi 3 has for apps and functions.
pub(crate) const PI_3: u32 = 724;

/// The MiB that a Pi Zero 2 has for apps and functions.
pub(crate) const PI_ZERO: u32 = 276;

#[derive(Debug, Default)]
pub(crate) struct Script {
    /// The capacity of each Pi in MiB.
    pub(crate) pis: Vec<u32>,
    pub(crate) functions: Vec<Function>,
    pub(crate) acts: Vec<(Ms, Act)>,
    /// Functions that fit together. They are called in turn once the rest is over.
    pub(crate) steady: Vec<usize>,
}

impl Script {
    pub(crate) fn new(pis: &[u32]) -> Self {
        Self {
            pis: pis.to_vec(),
            ..Self::default()
        }
    }

    pub(crate) fn at(&mut self, time: Ms, act: Act) {
        self.acts.push((time, act));
    }

    /// Deploys `function` at `time`, and returns its index.
    pub(crate) fn deploy(&mut self, time: Ms, function: Function) -> usize {
        let index = self.functions.len();
        self.functions.push(function);
        self.at(time, Act::Deploy(index));
        index
    }
}

#[derive(Clone, Debug)]
pub(crate) enum Act {
    /// Deploys or redeploys a function.
    Deploy(usize),
    Scale(usize, u32),
    App {
        pi: usize,
        mib: u32,
    },
    Engine {
        pi: usize,
        condition: Condition,
    },
    /// Another program on the Pi holds this many MiB from now on.
    Intruder {
        pi: usize,
        mib: u32,
    },
    Call(Work),
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Condition {
    #[default]
    Healthy,
    /// Steps take four times as long.
    Slow,
    /// Steps take twenty times as long, as on a bad card.
    Crawling,
    /// Requests are answered, but no container starts.
    Stuck,
    /// Containers keep running, but requests get no answer.
    Hung,
    /// Containers have stopped, and requests fail.
    Dead,
}

#[derive(Clone, Debug)]
pub(crate) struct Function {
    pub(crate) namespace: &'static str,
    /// `None` for an image.
    pub(crate) runtime: Option<Runtime>,
    pub(crate) mib: u32,
    pub(crate) limit_mib: u32,
    /// The MiB that a replica really uses. It exceeds its request only once it has had a call.
    pub(crate) used_mib: u32,
    /// The number of replicas that must stay up. With none, the function may sleep.
    pub(crate) reserved: u32,
    /// The idle time after which the function is scaled to zero.
    pub(crate) idle_s: u32,
    /// Whether the program starts, but never responds.
    pub(crate) is_broken: bool,
    /// Whether Docker never finishes starting its container.
    pub(crate) hangs: bool,
    /// The time that each Pi takes to download the image.
    pub(crate) pull_ms: Ms,
    /// The time from the program's start until it responds.
    pub(crate) boot_ms: Ms,
    pub(crate) code: &'static str,
}

impl Function {
    pub(crate) fn image(mib: u32) -> Self {
        Self {
            namespace: "ada",
            runtime: None,
            mib,
            limit_mib: mib,
            used_mib: mib,
            reserved: 0,
            idle_s: 900,
            is_broken: false,
            hangs: false,
            pull_ms: 0,
            boot_ms: 50,
            code: "",
        }
    }

    pub(crate) fn python() -> Self {
        Self {
            runtime: Some(Runtime::Python),
            limit_mib: 128,
            ..Self::image(24)
        }
    }

    /// Returns the most that a replica may be charged.
    pub(crate) fn charge_mib(&self) -> u32 {
        self.mib.max(self.used_mib.next_multiple_of(4))
    }

    pub(crate) fn name(&self, index: usize) -> FunctionName {
        FunctionName::new(&format!("f{index}"), self.namespace).unwrap()
    }

    /// Returns a deployment that differs from those at other times.
    pub(crate) fn deployment(&self, index: usize, now: Ms) -> Action {
        let deployment = json!({
            "service": self.name(index).name(),
            "image": self.runtime.map_or("bramble/env", Runtime::image),
            "requests": { "memory": format!("{}Mi", self.mib) },
            "limits": { "memory": format!("{}Mi", self.limit_mib) },
            "envVars": { "exec_timeout": format!("{}s", TIME_LIMIT / 1000), "deployed": now.to_string() },
            "labels": match self.reserved {
                0 => json!({
                    "com.openfaas.scale.zero": "true",
                    "com.openfaas.scale.zero-duration": format!("{}s", self.idle_s),
                }),
                replicas => json!({ "com.openfaas.scale.min": replicas.to_string() }),
            },
        });
        let deployment: FunctionDeployment = serde_json::from_value(deployment).unwrap();
        let spec = Arc::new(FunctionSpec::check(&deployment, self.namespace).unwrap());
        let expect = Expect::Any;
        let Some(runtime) = self.runtime else {
            return FunctionAction::PutFunction { spec, expect }.into();
        };
        let files = [(runtime.handler().to_owned(), self.code.to_owned())].into();
        let source = Arc::new(Source { runtime, files });
        FunctionAction::DeploySource { spec, source, expect }.into()
    }
}

/// Returns the index of the function with this name.
pub(crate) fn index_of(name: &FunctionName) -> usize {
    name.name()[1..].parse().unwrap()
}

/// One call. Its handler computes for `ms`, and then waits for all of `nested` at once.
#[derive(Clone, Debug, Default)]
pub(crate) struct Work {
    pub(crate) function: usize,
    pub(crate) ms: Ms,
    pub(crate) nested: Vec<Work>,
    pub(crate) style: Style,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Style {
    #[default]
    Plain,
    /// The client disconnects after this time.
    Impatient(Ms),
    /// The client calls again as soon as it has its response, until this time.
    Loop(Ms),
    /// A console run, which has no time limit.
    Console,
    /// The handler starts a job with this many items on its own function.
    Job(u64),
    /// One item of a job, which must run on the worker that it was sent to.
    Item,
    /// A call that must find its function loaded.
    Steady,
}

impl Work {
    pub(crate) fn new(function: usize, ms: Ms) -> Self {
        Self {
            function,
            ms,
            ..Self::default()
        }
    }

    pub(crate) fn calling(mut self, nested: Self) -> Self {
        self.nested.push(nested);
        self
    }

    pub(crate) fn styled(self, style: Style) -> Self {
        Self { style, ..self }
    }

    /// Returns the MiB of the largest chain of calls below this one.
    pub(crate) fn chain_mib(&self, functions: &[Function]) -> u32 {
        let chains = self
            .nested
            .iter()
            .map(|work| functions[work.function].charge_mib() + work.chain_mib(functions));
        chains.max().unwrap_or(0)
    }
}
