//! Tests that run a bramble for years on a simulated clock (docs/operating/clocks.md).

mod clocks;
mod growth;
mod unattended;

use std::{mem, sync::Arc, time::Duration};

use api::{
    FunctionSpec, SessionId, Timestamp,
    encoding::versioned::{decode, encode},
    functions::source::{Runtime, Source},
};
use serde_json::json;

use crate::{
    AccessAction, Action, FunctionAction, KvAction, LeaderMemory, Moment, QueueAction, State,
    access::{permissions::Role, tokens},
    kv,
    queue::{QueuedCall, Settled, triggers},
    state::command::Expect,
    testing::{World, bramble, name, spec},
};

const MINUTE: Duration = Duration::from_secs(60);
const HOUR: Duration = Duration::from_secs(3600);
const DAY: Duration = Duration::from_secs(24 * 3600);

/// A simulated bramble, with the leader's in-memory data and clocks.
struct Simulation {
    world: World,
    memory: LeaderMemory,
    triggers: triggers::Memory,
    uptime: Moment,
    wall: Timestamp,
}

impl Simulation {
    /// Starts at midnight on 1 January 2027, with two Pis and an admin.
    fn new() -> Self {
        let world = bramble().pi(1).pi(2).user("admin", Role::Admin, None);
        Self {
            memory: LeaderMemory::new(&world.state, Moment::default()),
            triggers: triggers::Memory::default(),
            world,
            uptime: Moment::default(),
            wall: Timestamp::from_rfc3339("2027-01-01T00:00:00Z").unwrap(),
        }
    }

    fn state(&self) -> &State {
        &self.world.state
    }

    /// Changes the bramble at the current time.
    fn change(&mut self, change: impl FnOnce(World) -> World) {
        self.world.set_clock(self.wall);
        self.world = change(mem::replace(&mut self.world, bramble()));
    }

    fn apply(&mut self, action: impl Into<Action>) {
        self.change(|world| world.does(action));
    }

    /// Moves the wall clock without letting any time pass.
    fn shift_clock(&mut self, days: i64) {
        self.wall = Timestamp::from_millis(self.wall.millis().saturating_add_signed(days * 86_400_000));
    }

    /// Restarts from the stored state, with a clock that has moved by `days`.
    fn restart(&mut self, days: i64) {
        self.world.state = decode(&encode(self.state())).unwrap();
        self.uptime = Moment::default();
        self.memory = LeaderMemory::new(self.state(), self.uptime);
        self.triggers = triggers::Memory::default();
        self.shift_clock(days);
    }

    /// Advances the monotonic and wall clocks in steps, and runs the leader's periodic tasks after each step. Returns
    /// the number of scheduled runs.
    fn run(&mut self, steps: u32, step: Duration) -> usize {
        let mut runs = 0;
        for _ in 0..steps {
            (self.uptime, self.wall) = (self.uptime.after(step), self.wall.after(step));
            if let Some(action) =
                self.memory
                    .sessions
                    .close_expired(&self.world.state, self.uptime, self.wall)
            {
                self.apply(action);
            }
            let zone = "Europe/Berlin";
            self.triggers
                .follow_time(&self.world.state, self.uptime, self.wall, zone);
            let due = triggers::due(self.state(), &self.triggers, self.wall, zone);
            for (function, time) in due.runs {
                let settled = Settled {
                    done: [self.state().queue.next].into(),
                    ..Settled::default()
                };
                self.apply(QueueAction::QueueCalls {
                    file: String::new(),
                    bytes: 0,
                    calls: vec![QueuedCall::new(String::new(), function.clone())],
                    fired: [(function, time)].into(),
                });
                self.apply(settled.action(self.state()));
                runs += 1;
            }
        }
        runs
    }

    /// Deploys the function `bell` with these annotations.
    fn schedule(&mut self, annotations: &str) {
        self.change(|world| world.deployed(&format!(r#"bell,"annotations":{{{annotations}}}"#)));
    }

    fn save_code(&mut self, function: &str, code: &str) {
        let runtime = Runtime::Python;
        let files = [("handler.py".to_owned(), code.to_owned())].into();
        self.apply(FunctionAction::DeploySource {
            spec: Arc::new(FunctionSpec {
                image: runtime.image().to_owned(),
                ..FunctionSpec::clone(&spec(function))
            }),
            source: Arc::new(Source { runtime, files }),
            expect: Expect::Any,
        });
    }

    /// Increments a counter in the key-value store, and returns its new value.
    fn increment(&mut self, function: &str) -> i64 {
        let write = kv::Write {
            function: name(function),
            key: "visits".to_owned(),
            condition: None,
            change: kv::Change::Add(1),
        };
        let kv::Plan {
            functions,
            responses: mut results,
        } = kv::plan(self.state(), &kv::Allowances::default(), &[write], self.uptime);
        self.apply(KvAction::WriteKeys { functions });
        results.remove(0).unwrap().unwrap()
    }

    fn new_id(&self) -> SessionId {
        SessionId::from_token(&self.state().revision.0.to_string())
    }

    fn sign_in(&mut self) -> SessionId {
        let ids = self.memory.sessions.make_room(&self.world.state, self.uptime);
        self.apply(AccessAction::CloseSessions { ids });
        let id = self.new_id();
        self.apply(AccessAction::OpenSession {
            id,
            user: "admin".to_owned(),
            client: Some("Firefox".to_owned()),
        });
        self.memory.sessions.opened(id, self.uptime);
        id
    }

    /// Makes a request in a session, and returns whether it was accepted.
    fn visit(&mut self, session: SessionId) -> bool {
        self.memory
            .sessions
            .user(&self.world.state, session, self.uptime)
            .is_some()
    }

    fn create_token(&mut self, days: Option<u32>) -> SessionId {
        let ids = tokens::displaced(self.state(), "admin", self.wall)
            .into_iter()
            .collect();
        self.apply(AccessAction::RemoveTokens { ids });
        let expires = days.and_then(|days| tokens::expiry_after(self.wall, days));
        let token = json!({"user": "admin", "name": "script", "created": self.wall, "expires": expires});
        let (id, token) = (self.new_id(), serde_json::from_value(token).unwrap());
        self.apply(AccessAction::PutToken { id, token });
        id
    }

    fn accepts_token(&self, id: SessionId) -> bool {
        tokens::check(&self.state().tokens[&id], self.wall).is_ok()
    }
}
