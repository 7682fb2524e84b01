//! Explores founding exhaustively for a small number of nodes. It covers every order in which nodes boot, announcements
//! arrive and cables fail, up to a number of steps. A step is one second, with timings shortened accordingly.
//!
//! From every reachable state, the network is then left undisturbed, and exactly one bramble has to remain.

use std::{
    collections::{BTreeSet, VecDeque},
    net::SocketAddr,
    time::Duration,
};

use api::{
    Memory, NodeId,
    nodes::join::{Announcement, BrambleId, KeyTag, Role, Sighting, Standing},
};
use cluster::{
    Moment,
    nodes::bootstrap::{Answer, Bootstrap, BootstrapStep, BootstrapTimings, Meeting, SeenBramble, meet},
};

const fn seconds(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

/// A lone node waits as long as any other here, so that the rules for votes alone must prevent a second bramble.
const TIMINGS: BootstrapTimings = BootstrapTimings {
    discovery: seconds(3),
    settle: seconds(2),
    lone_founding_delay: seconds(8),
    solo_founding_delay: seconds(8),
    join_interval: seconds(1),
    candidate_timeout: seconds(2),
    promised: seconds(9),
    ignore_unreachable: seconds(5),
    bramble_timeout: seconds(3),
    again_after_refusal: seconds(2),
    ignore_unverified: seconds(60),
    orphan_timeout: seconds(1_000),
    young_orphan_timeout: seconds(1_000),
    youth: seconds(1_000),
    unverified_delay_limit: seconds(30),
};

const KEY: KeyTag = KeyTag::from_bytes([7; 8]);

/// The limits of an exploration.
#[derive(Clone, Copy)]
struct Scene {
    nodes: usize,
    key: Option<KeyTag>,
    timings: BootstrapTimings,
    /// Steps in which events may happen.
    steps: u64,
    /// The step at which all remaining nodes boot.
    all_booted_by: u64,
    /// The maximum number of steps by which an announcement is delayed, for each listener separately.
    unheard: u64,
    /// How often one node's cable may fail without its link going down, and for how long.
    cuts: u8,
    cut_at_most: u64,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Life {
    Off,
    Candidate(Box<Bootstrap>),
    Member { bramble: BrambleId, founder: bool },
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
struct World {
    at: u64,
    lives: Vec<Life>,
    /// The last announcement that each node received from every other, and how long a newer one has been pending.
    heard: Vec<Vec<(Option<Standing>, u64)>>,
    /// Until when each node is cut off.
    cut_until: Vec<u64>,
    cuts: u8,
    /// When each bramble was founded, and by which node.
    founded: Vec<(u64, usize)>,
    /// When each cable failed, and at which node.
    failed: Vec<(u64, usize)>,
    dissolved: BTreeSet<BrambleId>,
}

/// Enumerates every combination of yes-or-no choices once.
#[derive(Default)]
struct Choices {
    made: Vec<bool>,
    next: usize,
}

impl Choices {
    fn choose(&mut self) -> bool {
        if self.next == self.made.len() {
            self.made.push(false);
        }
        self.next += 1;
        self.made[self.next - 1]
    }

    /// Advances to the next combination. Returns `false` after the last one.
    fn advance(&mut self) -> bool {
        self.made.truncate(self.next);
        self.next = 0;
        while let Some(last) = self.made.pop() {
            if !last {
                self.made.push(true);
                return true;
            }
        }
        false
    }
}

fn id(node: usize) -> NodeId {
    NodeId::from_number(node as u128 + 1)
}

fn number(id: NodeId) -> usize {
    (0..9).find(|node| self::id(*node) == id).unwrap()
}

fn address(node: usize) -> SocketAddr {
    SocketAddr::from(([10, 0, 0, u8::try_from(node).unwrap()], 7443))
}

impl World {
    fn new(scene: &Scene) -> Self {
        Self {
            at: 0,
            lives: vec![Life::Off; scene.nodes],
            heard: vec![vec![(None, 0); scene.nodes]; scene.nodes],
            cut_until: vec![0; scene.nodes],
            cuts: scene.cuts,
            founded: Vec::new(),
            failed: Vec::new(),
            dissolved: BTreeSet::new(),
        }
    }

    fn now(&self) -> Moment {
        Moment::new(seconds(self.at))
    }

    fn connected(&self, a: usize, b: usize) -> bool {
        self.cut_until[a] <= self.at && self.cut_until[b] <= self.at
    }

    fn standing(&self, node: usize, scene: &Scene) -> Option<Standing> {
        match &self.lives[node] {
            Life::Off => None,
            Life::Candidate(candidate) => Some(candidate.standing()),
            Life::Member { bramble, founder } => Some(Standing::Member {
                bramble: *bramble,
                key: scene.key,
                role: if *founder { Role::Controller } else { Role::Node },
                modified_by_user: false,
                young: None,
            }),
        }
    }

    fn sighting(&self, node: usize, standing: Standing) -> Sighting {
        Sighting {
            announcement: Announcement {
                node: id(node),
                standing,
                board: String::new(),
                memory: Memory::from_mib(1024),
                version: String::new(),
            },
            addresses: vec![address(node)],
        }
    }

    fn boot(&mut self, node: usize, scene: &Scene) {
        let mut candidate = Bootstrap::new(id(node), scene.key, scene.timings);
        candidate.link(true, self.now());
        // A new process has received no announcements, and the others must discover it again.
        self.heard[node].fill((None, 0));
        self.lives[node] = Life::Candidate(Box::new(candidate));
    }

    /// Simulates one second. `choices` decides every event that may happen in it.
    fn step(&mut self, scene: &Scene, choices: &mut Choices) {
        self.at += 1;
        let busy = self.at <= scene.steps;
        for node in 0..scene.nodes {
            if self.lives[node] == Life::Off && (self.at >= scene.all_booted_by || choices.choose()) {
                self.boot(node, scene);
            }
        }
        if busy && self.cuts > 0 {
            for node in 0..scene.nodes {
                if self.cuts > 0 && self.lives[node] != Life::Off && choices.choose() {
                    self.cuts -= 1;
                    self.failed.push((self.at, node));
                    self.cut_until[node] = self.at + scene.cut_at_most;
                }
            }
        }
        self.hear(scene, choices);
        let backwards = scene.nodes > 1 && busy && choices.choose();
        for place in 0..scene.nodes {
            let node = if backwards { scene.nodes - 1 - place } else { place };
            self.act(node, scene);
        }
        self.meet(scene);
    }

    fn hear(&mut self, scene: &Scene, choices: &mut Choices) {
        for listener in 0..scene.nodes {
            for speaker in 0..scene.nodes {
                let announced = self.standing(speaker, scene);
                let (heard, waiting) = self.heard[listener][speaker];
                if listener == speaker || announced == heard || self.lives[listener] == Life::Off {
                    continue;
                }
                // The last announcement of a disconnected node stays in effect.
                if !self.connected(listener, speaker) {
                    continue;
                }
                if self.at <= scene.steps && waiting < scene.unheard && choices.choose() {
                    self.heard[listener][speaker].1 += 1;
                    continue;
                }
                self.heard[listener][speaker] = (announced, 0);
                let (now, announced) = (
                    self.now(),
                    announced.map(|announced| self.sighting(speaker, announced)),
                );
                if let (Life::Candidate(candidate), Some(announced)) = (&mut self.lives[listener], announced)
                {
                    candidate.sighted(&announced, now);
                }
            }
        }
    }

    /// Carries out all steps of a candidate in this second.
    fn act(&mut self, node: usize, scene: &Scene) {
        let now = self.now();
        for _ in 0..10 {
            let Life::Candidate(candidate) = &mut self.lives[node] else {
                return;
            };
            match candidate.decide(now).step {
                BootstrapStep::Sleep => return,
                BootstrapStep::Wait { at } => {
                    // The user presses Admit.
                    let bramble = *at.first().unwrap();
                    self.lives[node] = Life::Member {
                        bramble,
                        founder: false,
                    };
                    return;
                }
                BootstrapStep::Found => {
                    let bramble = BrambleId::from_number(1_000 - self.founded.len() as u128);
                    self.founded.push((self.at, node));
                    self.lives[node] = Life::Member {
                        bramble,
                        founder: true,
                    };
                    return;
                }
                BootstrapStep::Join {
                    node: target, vote, ..
                } => {
                    let target = number(target);
                    let answer = self.request_join(node, target, vote, scene);
                    let Life::Candidate(candidate) = &mut self.lives[node] else {
                        return;
                    };
                    match answer {
                        Ok(bramble) => {
                            self.lives[node] = Life::Member {
                                bramble,
                                founder: false,
                            };
                            return;
                        }
                        Err(answer) => candidate.answered(id(target), &answer, now),
                    }
                }
            }
        }
        panic!("node {node} never settles: {self:?}");
    }

    fn request_join(
        &mut self,
        node: usize,
        target: usize,
        vote: bool,
        scene: &Scene,
    ) -> Result<BrambleId, Answer> {
        let now = self.now();
        if !self.connected(node, target) {
            return Err(Answer::Unreachable);
        }
        let visitor = self.sighting(node, self.standing(node, scene).unwrap());
        match &mut self.lives[target] {
            Life::Off => Err(Answer::Unreachable),
            Life::Candidate(other) => {
                other.join_requested(&visitor, vote, now);
                Err(Answer::NotYet)
            }
            Life::Member { bramble, founder } if *founder => match scene.key {
                Some(_) => Ok(*bramble),
                None => Err(Answer::Waiting { bramble: *bramble }),
            },
            Life::Member { bramble, .. } => {
                let bramble = *bramble;
                let founder = self.founder_of(bramble);
                Err(Answer::Elsewhere(
                    founder
                        .map(|founder| (id(founder), address(founder)))
                        .into_iter()
                        .collect(),
                ))
            }
        }
    }

    fn founder_of(&self, wanted: BrambleId) -> Option<usize> {
        self.lives
            .iter()
            .position(|life| matches!(life, Life::Member { bramble, founder: true } if *bramble == wanted))
    }

    /// Lets founders that have discovered each other's brambles decide which one remains.
    fn meet(&mut self, scene: &Scene) {
        for ours in 0..scene.nodes {
            let Some(
                standing @ Standing::Member {
                    bramble,
                    role: Role::Controller,
                    ..
                },
            ) = self.standing(ours, scene)
            else {
                continue;
            };
            let mine = SeenBramble::of(&standing).unwrap();
            let dissolves = (0..scene.nodes).any(|other| {
                let theirs = self.heard[ours][other].0.as_ref().and_then(SeenBramble::of);
                let there = self.connected(ours, other)
                    && theirs.is_some_and(|theirs| self.founder_of(theirs.bramble).is_some());
                there && theirs.is_some_and(|theirs| meet(mine, theirs) == Meeting::Dissolve)
            });
            if dissolves {
                self.dissolved.insert(bramble);
            }
        }
        // A node restarts as a candidate once it learns that its bramble has dissolved.
        for node in 0..scene.nodes {
            if let Life::Member { bramble, founder } = self.lives[node]
                && self.dissolved.contains(&bramble)
                && (founder || self.cut_until[node] <= self.at)
            {
                self.boot(node, scene);
            }
        }
    }

    /// The brambles that have members.
    fn brambles(&self) -> BTreeSet<BrambleId> {
        let members = self.lives.iter().filter_map(|life| match life {
            Life::Member { bramble, .. } => Some(*bramble),
            _ => None,
        });
        members.collect()
    }

    /// Leaves the network undisturbed until every node is in a bramble; returns an error if that does not happen.
    fn converge(mut self, scene: &Scene) -> Result<World, String> {
        for _ in 0..60 {
            self.step(scene, &mut Choices::default());
            let all = self.lives.iter().all(|life| matches!(life, Life::Member { .. }));
            if all && self.brambles().len() == 1 {
                return Ok(self);
            }
        }
        Err(format!("after a minute of peace: {self:#?}"))
    }
}

struct Explored {
    states: usize,
    /// The largest number of brambles founded on one path.
    founded: usize,
    /// The events on that path.
    how: String,
}

/// Visits every state that can be reached in `scenario`.
fn explore(scene: &Scene) -> Result<Explored, String> {
    let start = World::new(scene);
    let mut explored = Explored {
        states: 0,
        founded: 0,
        how: String::new(),
    };
    let mut seen = BTreeSet::from([start.clone()]);
    let mut todo = VecDeque::from([start]);
    while let Some(world) = todo.pop_front() {
        explored.states += 1;
        if world.at == scene.steps {
            let end = world.converge(scene)?;
            if end.founded.len() > explored.founded {
                explored.founded = end.founded.len();
                explored.how = format!(
                    "founded {:?}, cut off {:?} (second, node)",
                    end.founded, end.failed
                );
            }
            continue;
        }
        let mut choices = Choices::default();
        loop {
            let mut next = world.clone();
            next.step(scene, &mut choices);
            if seen.insert(next.clone()) {
                todo.push_back(next);
            }
            if !choices.advance() {
                break;
            }
        }
        seen.remove(&world);
    }
    Ok(explored)
}

const SCENE: Scene = Scene {
    nodes: 2,
    key: Some(KEY),
    timings: TIMINGS,
    steps: 9,
    all_booted_by: 6,
    unheard: 2,
    cuts: 0,
    cut_at_most: 0,
};

#[test]
fn two_nodes_form_one_bramble_in_any_boot_and_discovery_order() {
    for key in [Some(KEY), None] {
        let explored = explore(&Scene { key, ..SCENE }).unwrap();
        assert_eq!(explored.founded, 1);
        assert!(explored.states > 200, "{}", explored.states);
    }
}

#[test]
fn three_nodes_form_one_bramble_in_any_boot_and_discovery_order() {
    for key in [Some(KEY), None] {
        let scene = Scene {
            nodes: 3,
            key,
            steps: 8,
            all_booted_by: 3,
            unheard: 1,
            ..SCENE
        };
        assert_eq!(explore(&scene).unwrap().founded, 1);
    }
}

#[test]
fn four_nodes_form_one_bramble_in_any_boot_order() {
    let scene = Scene {
        nodes: 4,
        steps: 9,
        all_booted_by: 7,
        unheard: 0,
        ..SCENE
    };
    assert_eq!(explore(&scene).unwrap().founded, 1);
}

#[test]
fn brief_cable_fault_during_founding_creates_no_second_bramble() {
    for nodes in [2, 3, 4] {
        let scene = Scene {
            nodes,
            steps: 9,
            all_booted_by: 3,
            unheard: 0,
            cuts: 1,
            cut_at_most: 6,
            ..SCENE
        };
        let explored = explore(&scene).unwrap();
        assert_eq!(explored.founded, 1, "{nodes} nodes: {}", explored.how);
    }
}

#[test]
fn brambles_founded_during_long_cable_faults_merge_into_one() {
    let scene = Scene {
        nodes: 3,
        steps: 8,
        all_booted_by: 2,
        unheard: 0,
        cuts: 2,
        cut_at_most: 20,
        ..SCENE
    };
    let explored = explore(&scene).unwrap();
    assert!(
        explored.founded >= 2,
        "the scene is too easy: {}",
        explored.founded
    );
}

#[test]
fn nodes_that_found_early_behind_blocked_ports_end_up_in_one_bramble() {
    for key in [Some(KEY), None] {
        let scene = Scene {
            nodes: 3,
            key,
            steps: 4,
            all_booted_by: 2,
            unheard: 0,
            cuts: 3,
            cut_at_most: 12,
            timings: BootstrapTimings {
                lone_founding_delay: TIMINGS.discovery,
                ..TIMINGS
            },
        };
        assert!(explore(&scene).unwrap().founded >= 3);
    }
}

/// Checks that the explorer finds bugs, such as a founder that does not wait for the others' votes.
#[test]
fn explorer_detects_a_founder_that_does_not_wait_for_votes() {
    let scene = Scene {
        steps: 9,
        all_booted_by: 3,
        unheard: 0,
        cuts: 1,
        cut_at_most: 6,
        timings: BootstrapTimings {
            lone_founding_delay: TIMINGS.discovery,
            solo_founding_delay: TIMINGS.discovery,
            ..TIMINGS
        },
        ..SCENE
    };
    assert!(explore(&scene).unwrap().founded > 1);
}
