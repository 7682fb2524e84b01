//! The clock, the queue of events, and the phases of a history.

use std::{collections::BTreeMap, fmt, time::Duration};

use api::ReplicaId;
use cluster::{Action, PlacementAction};

use crate::{
    calls::{Call, CallId},
    engine::CREATE,
    jobs::Job,
    leader::Leader,
    oracle::{Oracle, Violation},
    pi::Pi,
    script::{Act, Condition, Ms, Script, Style, Work},
};

/// The interval at which waiting calls are examined.
pub(crate) const TICK: Ms = 125;

/// The time between two calls to the same steady function.
const ROUND: Ms = 3000;

/// The number of rounds after which the steady functions must stay loaded.
const WARM_UP_ROUNDS: u64 = 7;

/// A bramble is quiet once nothing has changed for this long. The rebalancer waits for a minute.
const QUIET: Ms = 65_000;

/// The time after the last call within which all changes must end.
const SETTLING_LIMIT: Ms = 360_000;

#[derive(Debug)]
pub(crate) enum Event {
    Act(Act),
    Tick,
    LeaderPass,
    Commit(Vec<Action>),
    Sync(usize),
    Reconcile(usize),
    Ping(usize),
    SandboxCreated(usize),
    StepEnds {
        pi: usize,
        replica: ReplicaId,
        task: u64,
    },
    Responds {
        pi: usize,
        replica: ReplicaId,
        run: String,
    },
    Computed(CallId),
    ClientLeaves(CallId),
}

/// An event's time, and a number that orders simultaneous events.
pub(crate) type Slot = (Ms, u64);

#[derive(Debug, Default)]
pub(crate) struct Outcome {
    pub(crate) violation: Option<Violation>,
    /// How often each kind of event occurred.
    pub(crate) counts: BTreeMap<&'static str, u32>,
}

pub(crate) struct World {
    pub(crate) now: Ms,
    pub(crate) script: Script,
    pub(crate) leader: Leader,
    pub(crate) pis: Vec<Pi>,
    pub(crate) calls: BTreeMap<CallId, Call>,
    /// The jobs, by the call that started them.
    pub(crate) jobs: BTreeMap<CallId, Job>,
    pub(crate) oracle: Oracle,
    pub(crate) outcome: Outcome,
    /// When the log or an engine last changed.
    pub(crate) changed_at: Ms,
    /// When a call was last in progress.
    pub(crate) called_at: Ms,
    pub(crate) rng: fastrand::Rng,
    events: BTreeMap<Slot, Event>,
    last_id: u64,
    is_traced: bool,
}

pub(crate) fn millis(duration: Duration) -> Ms {
    duration.as_micros().div_ceil(1000).try_into().unwrap()
}

impl World {
    /// Plays `script` until the bramble is quiet or an invariant is broken.
    pub(crate) fn run(script: Script) -> Outcome {
        let mut world = Self::new(script);
        let acts = std::mem::take(&mut world.script.acts);
        world.play(acts);
        world.play(world.steady_calls());

        let deadline = world.now + SETTLING_LIMIT;
        world.changed_at = world.now;
        world.run_while(|world| world.now < world.changed_at + QUIET && world.changed_at < deadline);
        if world.changed_at >= deadline {
            world.fail("a quiet bramble keeps changing", String::new());
        }
        world.check_at_rest();
        world.outcome
    }

    fn new(script: Script) -> Self {
        let pis: Vec<_> = script
            .pis
            .iter()
            .enumerate()
            .map(|(index, mib)| Pi::new(index, *mib))
            .collect();
        let mut world = Self {
            now: 0,
            leader: Leader::new(&script, &pis),
            pis,
            script,
            calls: BTreeMap::new(),
            jobs: BTreeMap::new(),
            oracle: Oracle::default(),
            outcome: Outcome::default(),
            changed_at: 0,
            called_at: 0,
            rng: fastrand::Rng::with_seed(0),
            events: BTreeMap::new(),
            last_id: 0,
            is_traced: std::env::var_os("BRAMBLE_SIM_TRACE").is_some(),
        };
        world.trace(format_args!("Pis of {:?} MiB", world.script.pis));
        for (index, function) in world.script.functions.iter().enumerate() {
            world.trace(format_args!("f{index} is {function:?}"));
        }
        world.after(0, Event::Tick);
        (0..world.pis.len()).for_each(|pi| world.sync_within(pi, 0));
        world
    }

    fn steady_calls(&self) -> Vec<(Ms, Act)> {
        let mut acts = Vec::new();
        for round in 0..WARM_UP_ROUNDS + 2 {
            let style = if round < WARM_UP_ROUNDS {
                Style::Plain
            } else {
                Style::Steady
            };
            for (turn, function) in (0..).zip(&self.script.steady) {
                acts.push((
                    round * ROUND + turn * 250,
                    Act::Call(Work::new(*function, 10).styled(style)),
                ));
            }
        }
        acts
    }

    /// Runs until all of `acts` have happened and their calls have ended.
    fn play(&mut self, acts: Vec<(Ms, Act)>) {
        let mut end = self.now;
        for (delay, act) in acts {
            end = end.max(self.now + delay);
            self.after(delay, Event::Act(act));
        }
        self.run_while(|world| world.now <= end.max(world.called_at + TICK) || !world.calls.is_empty());
    }

    fn run_while(&mut self, condition: impl Fn(&Self) -> bool) {
        while self.outcome.violation.is_none() && condition(self) {
            let ((time, _), event) = self.events.pop_first().unwrap();
            self.now = time;
            self.handle(event);
        }
    }

    fn handle(&mut self, event: Event) {
        match event {
            Event::Act(act) => self.act(act),
            Event::Tick => {
                self.after(TICK, Event::Tick);
                if !self.calls.is_empty() {
                    self.called_at = self.now;
                }
                (0..self.pis.len()).for_each(|pi| self.tick_pi(pi));
                self.advance_jobs();
                self.advance_calls();
                self.tick_leader();
                self.check_tick();
            }
            Event::LeaderPass => self.leader_pass(),
            Event::Commit(actions) => self.commit(actions),
            Event::Sync(pi) => self.sync(pi),
            Event::Reconcile(pi) => self.reconcile(pi),
            Event::Ping(pi) => self.ping(pi),
            Event::SandboxCreated(pi) if self.pis[pi].engine.condition == Condition::Stuck => {
                self.after(CREATE, Event::SandboxCreated(pi));
            }
            Event::SandboxCreated(pi) => {
                self.pis[pi].engine.add_sandbox(self.now);
                self.wake(pi);
            }
            Event::StepEnds { pi, replica, task } => self.end_step(pi, replica, task),
            Event::Responds { pi, replica, run } => self.probe(pi, replica, &run),
            Event::Computed(call) => self.make_nested_calls(call),
            Event::ClientLeaves(call) => self.abandon(call),
        }
    }

    fn act(&mut self, act: Act) {
        if !matches!(act, Act::Call(_)) {
            self.trace(format_args!("{act:?}"));
        }
        match act {
            Act::Deploy(index) => {
                if self.leader.state.function(&self.leader.names[index]).is_some() {
                    self.count("redeployment");
                }
                self.change(self.script.functions[index].deployment(index, self.now));
            }
            Act::Scale(index, replicas) => {
                self.change(
                    PlacementAction::scale(self.leader.names[index].clone(), replicas, "by hand").into(),
                );
            }
            Act::App { pi, mib } => self.install_app(pi, mib),
            Act::Engine { pi, condition } => self.set_condition(pi, condition),
            Act::Intruder { pi, mib } => {
                self.pis[pi].intruder_mib = mib;
                self.count("intruder");
            }
            Act::Call(work) => {
                self.called_at = self.now;
                let gateway = self.rng.usize(..self.pis.len());
                let call = self.add_call(work, gateway, None);
                self.advance_call(call);
            }
        }
    }

    pub(crate) fn time(&self) -> Duration {
        Duration::from_millis(self.now)
    }

    pub(crate) fn next_id(&mut self) -> u64 {
        self.last_id += 1;
        self.last_id
    }

    pub(crate) fn after(&mut self, delay: Ms, event: Event) -> Slot {
        let slot = (self.now + delay, self.next_id());
        self.events.insert(slot, event);
        slot
    }

    /// Makes a recurring `event`, which may be pending in `slot`, happen within `delay`. Returns its new slot.
    pub(crate) fn within(&mut self, slot: Slot, delay: Ms, event: Event) -> Slot {
        if slot.0 <= self.now + delay && self.events.contains_key(&slot) {
            return slot;
        }
        self.events.remove(&slot);
        self.after(delay, event)
    }

    pub(crate) fn count(&mut self, event: &'static str) {
        *self.outcome.counts.entry(event).or_default() += 1;
    }

    pub(crate) fn trace(&self, line: fmt::Arguments<'_>) {
        if self.is_traced {
            eprintln!("{:>6} {line}", self.now);
        }
    }
}
