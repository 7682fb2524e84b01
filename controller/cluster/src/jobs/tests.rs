use std::collections::BTreeMap;

use api::{
    Quota, ReplicaId,
    jobs::JobLimits,
    leader::sync::Phase,
    memory::{MemoryReport, Obstacle},
};

use super::*;
use crate::{
    LeaderMemory, LessonAction, SettingsAction,
    access::permissions::Role,
    leader::sync::receive,
    testing::{World, bramble, counters, moment, name, pi, report},
};

/// Four nodes with four cores each, and the coordinators of their jobs.
struct Class {
    world: World,
    memory: LeaderMemory,
    ms: u64,
    /// The number of actions that the leader has proposed.
    actions: usize,
    tickets: Vec<Ticket>,
    /// When each job arrived, by its id.
    arrivals: BTreeMap<String, u64>,
    /// The progress that every job reports. The elapsed time is computed separately for each job.
    progress: JobProgress,
    grants: Vec<Grant>,
    /// A function for which a call is waiting.
    called: Option<&'static str>,
    /// The report that every node sends about its memory.
    node_memory: Option<MemoryReport>,
}

fn four_nodes() -> World {
    (1..=4)
        .fold(bramble(), World::pi)
        .user("teacher", Role::Admin, None)
        .lesson(&["ada", "ben"])
}

fn ticket(id: usize, function: &str) -> Ticket {
    Ticket {
        id: id.to_string(),
        function: name(function),
        starter: Starter::Function(name(function)),
        replica: None,
        nodes: None,
        watch: None,
        time_limit_s: 600,
        source: None,
        hides_errors: false,
        admitted: None,
        basis: None,
    }
}

impl Class {
    fn new(world: World) -> Self {
        let world = world.settled();
        let memory = LeaderMemory::new(&world.state, moment(0));
        Self {
            world,
            memory,
            ms: 0,
            actions: 0,
            tickets: Vec::new(),
            arrivals: BTreeMap::new(),
            progress: JobProgress::default(),
            grants: Vec::new(),
            called: None,
            node_memory: None,
        }
    }

    fn start(self, function: &str, nodes: Option<u32>) -> Self {
        self.admit(function, nodes).pass(1)
    }

    fn admit(mut self, function: &str, nodes: Option<u32>) -> Self {
        let ticket = Ticket {
            nodes,
            ..ticket(self.tickets.len(), function)
        };
        self.memory
            .jobs
            .admit(&self.world.state, &ticket, pi(1), moment(self.ms))
            .unwrap();
        self.arrivals.insert(ticket.id.clone(), self.ms);
        self.tickets.push(ticket);
        self
    }

    fn pass(self, seconds: u64) -> Self {
        self.ticks(seconds * 4)
    }

    fn ticks(mut self, count: u64) -> Self {
        for _ in 0..count {
            self.ms += 250;
            let now = moment(self.ms);
            for node in 1..=4 {
                let mut request = report(&self.world.state, node);
                request
                    .counters
                    .extend(self.called.map(|function| counters(function, 0, 1)));
                request.memory.clone_from(&self.node_memory);
                receive(&self.world.state, &mut self.memory, pi(node), &request, now).unwrap();
            }
            for action in self.memory.pass(&self.world.state, pi(1), now) {
                self.world.apply(action);
                self.actions += 1;
            }
            self.world = self.world.reported(Phase::Ready);
            let grant = |ticket: &Ticket| {
                let report = Report {
                    ticket: ticket.clone(),
                    progress: JobProgress {
                        ms: self.ms - self.arrivals[&ticket.id],
                        ..self.progress
                    },
                    nodes: BTreeSet::new(),
                    first_span: 0,
                    spans: Vec::new(),
                };
                self.memory.jobs.report(&self.world.state, pi(1), report, now)
            };
            self.grants = self.tickets.iter().map(grant).collect();
        }
        self
    }

    fn workers(&self) -> Vec<usize> {
        self.grants.iter().map(|grant| grant.workers.len()).collect()
    }

    fn replicas(&self, function: &str) -> usize {
        self.world.spread(function).iter().map(|(_, count)| count).sum()
    }
}

#[test]
fn job_has_one_worker_per_core_until_it_ends() {
    let mut class = Class::new(four_nodes().deployed("python").scaled("python", 0)).start("python", None);
    assert_eq!(class.world.spread("python"), [(1, 4), (2, 4), (3, 4), (4, 4)]);
    let first: Vec<_> = class.grants[0].workers[..4]
        .iter()
        .map(|worker| worker.node)
        .collect();
    assert_eq!(first, [1, 2, 3, 4].map(pi));
    let actions = class.actions;
    class = class.pass(40);
    assert_eq!(class.actions, actions, "a running job writes nothing");
    class.tickets.clear();
    assert_eq!(class.pass(40).replicas("python"), 1);
}

#[test]
fn worker_count_is_capped_by_job_and_function_limits() {
    let cases = [
        ("python", Some(2), 8),
        (r#"python,"labels":{"com.openfaas.scale.max":"3"}"#, None, 3),
    ];
    for (spec, nodes, expected) in cases {
        let class = Class::new(four_nodes().deployed(spec)).start("python", nodes);
        assert_eq!(
            (class.workers(), class.replicas("python")),
            (vec![expected], expected)
        );
    }
    let world = four_nodes().deployed(r#"python,"annotations":{"bramble.devices":"gpio"}"#);
    assert_eq!(
        crate::placement::workers::max_workers(world.state.function(&name("python")).unwrap()),
        1
    );
}

#[test]
fn pupil_job_may_exceed_the_replica_quota() {
    let mut world = four_nodes();
    let namespace = world.state.namespaces.get_mut("ada").unwrap();
    std::sync::Arc::make_mut(namespace).quota = Quota {
        replicas: Some(2),
        ..Quota::default()
    };
    let mut class = Class::new(world.deployed("python.ada")).start("python.ada", None);
    assert_eq!(class.workers(), [16]);
    let limits = JobLimits {
        borrowed_workers: 3,
        ..JobLimits::default()
    };
    class.world = class.world.does(SettingsAction::SetJobLimits { limits });
    let class = class.pass(1);
    assert_eq!((class.workers(), class.replicas("python.ada")), (vec![5], 5));
}

#[test]
fn starting_more_jobs_does_not_give_a_pupil_more_cores() {
    let class = Class::new(four_nodes().deployed("python.ada").deployed("python.ben"));
    let mut class = (0..4)
        .fold(class, |class, _| class.start("python.ada", None))
        .start("python.ben", None);
    assert_eq!(class.workers(), [2, 2, 2, 2, 8]);
    let distinct: BTreeSet<_> = class.grants.iter().flat_map(|grant| &grant.workers).collect();
    assert_eq!(distinct.len(), 16);
    let refused = class
        .memory
        .jobs
        .admit(&class.world.state, &ticket(9, "python.ada"), pi(1), moment(0));
    assert_eq!(refused.unwrap_err().status, 429);
}

/// Returns a class in which the jobs of `f0`, `f1` and so on have arrived a quarter of a second apart.
fn rush(jobs: usize) -> Class {
    let deploy = |world: World, index| world.deployed(&format!(r#"f{index},"image":"bramble/python""#));
    let class = Class::new((0..jobs).fold(four_nodes(), deploy));
    (0..jobs).fold(class, |class, index| {
        class.admit(&format!("f{index}"), None).ticks(1)
    })
}

#[test]
fn later_jobs_in_a_burst_run_without_starting_workers() {
    let class = rush(30);
    assert_eq!(class.workers(), [1; 30]);
    assert!((1..30).all(|index| class.replicas(&format!("f{index}")) == 1));
}

#[test]
fn jobs_get_equal_core_shares_after_a_burst() {
    assert_eq!(rush(4).pass(2).workers(), [4; 4]);
}

#[test]
fn job_scales_up_after_a_timeout_if_new_jobs_keep_arriving() {
    let mut class = rush(2);
    for (seconds, expected) in [(5, 1), (6, 8)] {
        for _ in 0..seconds * 4 {
            class.arrivals.insert("0".to_owned(), class.ms);
            class = class.ticks(1);
        }
        assert_eq!(class.workers()[1], expected);
    }
}

#[test]
fn job_burst_does_not_delay_watched_jobs_or_sleeping_functions() {
    let world = four_nodes().deployed("env").deployed("python");
    let mut class = Class::new(world.deployed("cows").scaled("cows", 0))
        .admit("env", None)
        .admit("cows", None);
    let race = Ticket {
        watch: Some("race".to_owned()),
        ..ticket(9, "python")
    };
    class
        .memory
        .jobs
        .admit(&class.world.state, &race, pi(1), moment(0))
        .unwrap();
    let class = class.ticks(2);
    assert!(class.replicas("cows") >= 5 && class.replicas("python") >= 5);
}

#[test]
fn a_job_that_is_nearly_done_starts_no_workers() {
    for (done, expected) in [(90, 1), (5, 8)] {
        let mut class = rush(2);
        (class.progress.done, class.progress.total) = (done, Some(100));
        assert_eq!(class.pass(3).workers()[1], expected);
    }
}

#[test]
fn only_long_jobs_move_from_a_shared_core_to_a_dedicated_core() {
    let half_done = |ms| JobProgress {
        done: 50,
        total: Some(100),
        ms,
        ..JobProgress::default()
    };
    assert!(!growth::pays_off(half_done(10_000), 0, 1));
    assert!(growth::pays_off(half_done(60_000), 0, 1));
}

#[test]
fn nested_job_shares_the_only_worker_with_its_parent() {
    let class = Class::new(four_nodes().deployed(r#"python,"labels":{"com.openfaas.scale.max":"1"}"#));
    assert_eq!(
        class.start("python", None).start("python", None).workers(),
        [1, 1]
    );
}

#[test]
fn workers_are_released_to_make_room_for_a_waiting_call() {
    let world = four_nodes().deployed(r#"env,"requests":{"memory":"150Mi"}"#);
    let world = world
        .deployed(r#"cows,"requests":{"memory":"500Mi"}"#)
        .scaled("cows", 0);
    let mut class = Class::new(world).start("env", None);
    assert_eq!(class.workers(), [16]);
    class.called = Some("cows");
    let class = class.pass(3);
    assert_eq!((class.replicas("cows"), class.workers()), (1, vec![1]));
    assert!(class.pass(6).workers()[0] >= 12);
}

#[test]
fn workers_are_released_for_a_call_that_is_blocked_on_its_node() {
    let world = four_nodes().deployed(r#"env.ada,"requests":{"memory":"150Mi"}"#);
    let world = world.deployed(r#"cows.ben,"requests":{"memory":"500Mi"}"#);
    let mut class = Class::new(world).start("env.ada", None);
    assert_eq!(class.workers(), [16]);
    let blocked = class.world.state.replicas_of(&name("cows.ben")).next().unwrap().0;
    let memory = class.node_memory.insert(MemoryReport::default());
    memory.account.busy = api::Memory::from_mib(600);
    memory.blocked.insert(blocked, Obstacle::Memory);
    assert_eq!(class.pass(2).workers(), [1]);
}

#[test]
fn workers_are_kept_if_stopping_them_would_not_free_enough_memory() {
    let world = four_nodes()
        .deployed(r#"env,"requests":{"memory":"400Mi"}"#)
        .scaled("env", 4)
        .deployed("python");
    let world = world
        .deployed(r#"cows,"requests":{"memory":"500Mi"}"#)
        .scaled("cows", 0);
    let mut class = Class::new(world).start("python", None);
    let before = class.workers();
    class.called = Some("cows");
    assert_eq!(class.pass(3).workers(), before);
}

#[test]
fn single_node_jobs_run_on_different_nodes() {
    let class = Class::new(four_nodes().deployed("python"));
    assert_eq!(
        class.start("python", Some(1)).start("python", Some(1)).workers(),
        [4, 4]
    );
}

#[test]
fn job_workers_survive_a_change_of_leader() {
    let mut class = Class::new(four_nodes().deployed("python")).start("python", None);
    let before = class.grants.clone();
    class.memory.renew(&class.world.state, moment(class.ms));
    assert_eq!(class.pass(20).grants, before);
}

#[test]
fn only_the_owner_or_a_teacher_can_see_or_cancel_a_job() {
    let class = Class::new(four_nodes().deployed("python.ada").deployed("python.ben"));
    let mut class = class.start("python.ada", None).start("python.ben", None);
    let (state, jobs) = (&class.world.state, &mut class.memory.jobs);
    assert_eq!(
        ["ada", "ben", "teacher"].map(|user| jobs.list(state, user).len()),
        [1, 1, 2]
    );
    assert!(jobs.details(state, "ben", "0", 0).is_none() && !jobs.cancel(state, "ben", "0"));
    assert!(jobs.cancel(state, "teacher", "0"));
    let stops = |class: &Class| [0, 1].map(|at| class.grants[at].stop.as_ref().map(|stop| stop.status));
    class = class.pass(1);
    assert_eq!(stops(&class), [Some(409), None]);
    class.world = class.world.does(LessonAction::PauseLesson {
        code: "class".to_owned(),
        paused: true,
    });
    class = class.pass(1);
    assert_eq!((stops(&class)[1], class.replicas("python.ben")), (Some(403), 0));
}

#[test]
fn only_teachers_can_run_a_function_in_a_paused_lesson() {
    let pause = |paused| LessonAction::PauseLesson {
        code: "class".to_owned(),
        paused,
    };
    let world = four_nodes()
        .deployed("python.ada")
        .deployed("python.ben")
        .does(pause(true));
    assert_eq!(world.state.exemption_for("ada", &name("python.ada")), None);
    let exemption = world.state.exemption_for("teacher", &name("python.ada")).unwrap();
    let mut class = Class::new(world.does(exemption))
        .start("python.ada", None)
        .pass(2);
    assert!(class.grants[0].stop.is_none() && !class.grants[0].workers.is_empty());
    assert_eq!(class.replicas("python.ben"), 0);
    assert!(
        class.world.state.is_suspended(&name("python.ada")),
        "its triggers stay off"
    );
    class.world = class.world.does(pause(false)).does(pause(true));
    assert_eq!(class.pass(1).replicas("python.ada"), 0);
}

#[test]
fn cores_are_divided_evenly_between_accounts() {
    let mut random = fastrand::Rng::with_seed(1);
    let (function, none) = (name("env"), Cores::new());
    for _ in 0..300 {
        let free: Cores = (0..random.u128(1..9))
            .map(|node| (pi(node), random.u32(1..5)))
            .collect();
        let mut claims: Vec<_> = (0..random.u8(1..12))
            .map(|_| cores::Claim {
                account: random.u8(..5).to_string(),
                function: &function,
                current: &none,
                existing: Cores::new(),
                possible: free.clone(),
                max_nodes: usize::MAX,
                max_for_job: u32::MAX,
                max_for_function: u32::MAX,
                max_for_account: u32::MAX,
            })
            .collect();
        let shares = cores::share(free.clone(), &claims);
        let (mut used, mut accounts) = (Cores::new(), BTreeMap::<String, u32>::new());
        for (claim, share) in claims.iter_mut().zip(&shares) {
            *accounts.entry(claim.account.clone()).or_default() += share.values().sum::<u32>();
            share
                .iter()
                .for_each(|(node, count)| *used.entry(*node).or_default() += count);
            claim.current = share;
        }
        assert_eq!(used, free);
        assert!(accounts.values().max().unwrap() - accounts.values().min().unwrap() <= 1);
        assert_eq!(cores::share(free, &claims), shares);
    }
}

#[test]
fn job_stays_on_the_version_of_its_caller_during_an_update() {
    let mut class = Class::new(four_nodes().deployed("python").scaled("python", 2));
    class.world = class.world.deployed("python").planned().reported(Phase::Ready);
    let workers = |class: &Class, caller: u64| {
        let ticket = Ticket {
            replica: Some(ReplicaId(caller)),
            ..ticket(0, "python")
        };
        let state = &class.world.state;
        let found = versions::candidates(state, &ticket);
        let ids = Vec::from_iter(found.iter().map(|worker| worker.replica.0));
        (ids, versions::can_grow(state, &ticket))
    };
    assert_eq!(workers(&class, 1), (vec![1, 2], false));
    assert_eq!(workers(&class, 3), (vec![3], true));

    class.world = class.world.scaled("python", 0).planned();
    assert_eq!(
        workers(&class, 2),
        (vec![2], false),
        "a draining caller runs its own items"
    );
}
