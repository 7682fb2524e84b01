//! Exhaustively tests how a few nodes form a bramble. The search covers every order in which nodes boot, announcements
//! arrive and cables fail, up to a fixed number of steps. A step is one second, and the timings are shortened
//! accordingly.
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
    nodes::bootstrap::{Bootstrap, BootstrapStep, BootstrapTimings, JoinResult, Meeting, SeenBramble, meet},
};

const fn seconds(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

/// With these timings, a node that sees no other nodes does not found a bramble early. The voting rules must then be
/// enough to prevent a second bramble.
const TIMINGS: BootstrapTimings = BootstrapTimings {
    discovery: seconds(3),
    settle: seconds(2),
    lone_founding_delay: seconds(8),
    solo_founding_delay: seconds(8),
    join_interval: seconds(1),
    candidate_timeout: seconds(2),
    voted_candidate_timeout: seconds(9),
    ignore_unreachable: seconds(5),
    bramble_timeout: seconds(3),
    rejection_backoff: seconds(2),
    ignore_unverified: seconds(60),
    orphan_timeout: seconds(1_000),
    young_orphan_timeout: seconds(1_000),
    youth: seconds(1_000),
    unverified_delay_limit: seconds(30),
};

const KEY: KeyTag = KeyTag::from_bytes([7; 8]);

/// The limits of an exploration.
#[derive(Clone, Copy)]
struct Scenario {
    nodes: usize,
    key: Option<KeyTag>,
    timings: BootstrapTimings,
    /// The number of steps during which delays and faults may occur.
    steps: u64,
    /// The step at which all remaining nodes boot.
    all_booted_by: u64,
    /// The maximum number of steps by which an announcement is delayed, for each listener separately.
    max_delay: u64,
    /// How many times a node may be cut off while its link stays up, and how many steps each cut lasts.
    cuts: u8,
    cut_steps: u64,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum NodeState {
    Off,
    Candidate(Box<Bootstrap>),
    Member { bramble: BrambleId, founder: bool },
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
struct World {
    at: u64,
    nodes: Vec<NodeState>,
    /// For each listener and sender, the last announcement received, and how long a newer announcement has been
    /// delayed.
    received: Vec<Vec<(Option<Standing>, u64)>>,
    /// The step until which each node is disconnected.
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
    fn new(scenario: &Scenario) -> Self {
        Self {
            at: 0,
            nodes: vec![NodeState::Off; scenario.nodes],
            received: vec![vec![(None, 0); scenario.nodes]; scenario.nodes],
            cut_until: vec![0; scenario.nodes],
            cuts: scenario.cuts,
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

    fn standing(&self, node: usize, scenario: &Scenario) -> Option<Standing> {
        match &self.nodes[node] {
            NodeState::Off => None,
            NodeState::Candidate(candidate) => Some(candidate.standing()),
            NodeState::Member { bramble, founder } => Some(Standing::Member {
                bramble: *bramble,
                key: scenario.key,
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

    fn boot(&mut self, node: usize, scenario: &Scenario) {
        let mut candidate = Bootstrap::new(id(node), scenario.key, scenario.timings);
        candidate.link(true, self.now());
        // A new process has received no announcements, and the others must discover it again.
        self.received[node].fill((None, 0));
        self.nodes[node] = NodeState::Candidate(Box::new(candidate));
    }

    /// Simulates one second. `choices` decides every event that may happen in it.
    fn step(&mut self, scenario: &Scenario, choices: &mut Choices) {
        self.at += 1;
        let busy = self.at <= scenario.steps;
        for node in 0..scenario.nodes {
            if self.nodes[node] == NodeState::Off && (self.at >= scenario.all_booted_by || choices.choose()) {
                self.boot(node, scenario);
            }
        }
        if busy && self.cuts > 0 {
            for node in 0..scenario.nodes {
                if self.cuts > 0 && self.nodes[node] != NodeState::Off && choices.choose() {
                    self.cuts -= 1;
                    self.failed.push((self.at, node));
                    self.cut_until[node] = self.at + scenario.cut_steps;
                }
            }
        }
        self.deliver_announcements(scenario, choices);
        let backwards = scenario.nodes > 1 && busy && choices.choose();
        for position in 0..scenario.nodes {
            let node = if backwards {
                scenario.nodes - 1 - position
            } else {
                position
            };
            self.act(node, scenario);
        }
        self.meet(scenario);
    }

    fn deliver_announcements(&mut self, scenario: &Scenario, choices: &mut Choices) {
        for listener in 0..scenario.nodes {
            for sender in 0..scenario.nodes {
                let announced = self.standing(sender, scenario);
                let (received, waiting) = self.received[listener][sender];
                if listener == sender || announced == received || self.nodes[listener] == NodeState::Off {
                    continue;
                }
                // The last announcement of a disconnected node stays in effect.
                if !self.connected(listener, sender) {
                    continue;
                }
                if self.at <= scenario.steps && waiting < scenario.max_delay && choices.choose() {
                    self.received[listener][sender].1 += 1;
                    continue;
                }
                self.received[listener][sender] = (announced, 0);
                let (now, announced) = (
                    self.now(),
                    announced.map(|announced| self.sighting(sender, announced)),
                );
                if let (NodeState::Candidate(candidate), Some(announced)) =
                    (&mut self.nodes[listener], announced)
                {
                    candidate.record_sighting(&announced, now);
                }
            }
        }
    }

    /// Carries out every bootstrap step that the candidate `node` takes in the current second.
    fn act(&mut self, node: usize, scenario: &Scenario) {
        let now = self.now();
        for _ in 0..10 {
            let NodeState::Candidate(candidate) = &mut self.nodes[node] else {
                return;
            };
            match candidate.decide(now).step {
                BootstrapStep::Sleep => return,
                BootstrapStep::Wait { at } => {
                    // The user presses Admit.
                    let bramble = *at.first().unwrap();
                    self.nodes[node] = NodeState::Member {
                        bramble,
                        founder: false,
                    };
                    return;
                }
                BootstrapStep::Found => {
                    let bramble = BrambleId::from_number(1_000 - self.founded.len() as u128);
                    self.founded.push((self.at, node));
                    self.nodes[node] = NodeState::Member {
                        bramble,
                        founder: true,
                    };
                    return;
                }
                BootstrapStep::Join {
                    node: target, vote, ..
                } => {
                    let target = number(target);
                    let response = self.request_join(node, target, vote, scenario);
                    let NodeState::Candidate(candidate) = &mut self.nodes[node] else {
                        return;
                    };
                    match response {
                        Ok(bramble) => {
                            self.nodes[node] = NodeState::Member {
                                bramble,
                                founder: false,
                            };
                            return;
                        }
                        Err(response) => candidate.record_result(id(target), &response, now),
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
        scenario: &Scenario,
    ) -> Result<BrambleId, JoinResult> {
        let now = self.now();
        if !self.connected(node, target) {
            return Err(JoinResult::Unreachable);
        }
        let visitor = self.sighting(node, self.standing(node, scenario).unwrap());
        match &mut self.nodes[target] {
            NodeState::Off => Err(JoinResult::Unreachable),
            NodeState::Candidate(other) => {
                other.join_requested(&visitor, vote, now);
                Err(JoinResult::NotYet)
            }
            NodeState::Member { bramble, founder } if *founder => match scenario.key {
                Some(_) => Ok(*bramble),
                None => Err(JoinResult::Waiting { bramble: *bramble }),
            },
            NodeState::Member { bramble, .. } => {
                let bramble = *bramble;
                let founder = self.founder_of(bramble);
                Err(JoinResult::Elsewhere(
                    founder
                        .map(|founder| (id(founder), address(founder)))
                        .into_iter()
                        .collect(),
                ))
            }
        }
    }

    fn founder_of(&self, wanted: BrambleId) -> Option<usize> {
        self.nodes.iter().position(
            |state| matches!(state, NodeState::Member { bramble, founder: true } if *bramble == wanted),
        )
    }

    /// Lets founders that have discovered each other's brambles decide which one remains.
    fn meet(&mut self, scenario: &Scenario) {
        for node in 0..scenario.nodes {
            let Some(
                standing @ Standing::Member {
                    bramble,
                    role: Role::Controller,
                    ..
                },
            ) = self.standing(node, scenario)
            else {
                continue;
            };
            let local = SeenBramble::of(&standing).unwrap();
            let dissolves = (0..scenario.nodes).any(|other| {
                let remote = self.received[node][other].0.as_ref().and_then(SeenBramble::of);
                let is_reachable = self.connected(node, other)
                    && remote.is_some_and(|remote| self.founder_of(remote.bramble).is_some());
                is_reachable && remote.is_some_and(|remote| meet(local, remote) == Meeting::Dissolve)
            });
            if dissolves {
                self.dissolved.insert(bramble);
            }
        }
        // A node restarts as a candidate once it learns that its bramble has dissolved.
        for node in 0..scenario.nodes {
            if let NodeState::Member { bramble, founder } = self.nodes[node]
                && self.dissolved.contains(&bramble)
                && (founder || self.cut_until[node] <= self.at)
            {
                self.boot(node, scenario);
            }
        }
    }

    /// The brambles that have members.
    fn brambles(&self) -> BTreeSet<BrambleId> {
        let members = self.nodes.iter().filter_map(|state| match state {
            NodeState::Member { bramble, .. } => Some(*bramble),
            _ => None,
        });
        members.collect()
    }

    /// Leaves the network undisturbed until every node is in a bramble; returns an error if that does not happen.
    fn converge(mut self, scenario: &Scenario) -> Result<World, String> {
        for _ in 0..60 {
            self.step(scenario, &mut Choices::default());
            let all = self
                .nodes
                .iter()
                .all(|state| matches!(state, NodeState::Member { .. }));
            if all && self.brambles().len() == 1 {
                return Ok(self);
            }
        }
        Err(format!("not converged after a minute without faults: {self:#?}"))
    }
}

struct Explored {
    states: usize,
    /// The largest number of brambles founded in any explored sequence of events.
    founded: usize,
    /// The sequence of events that founded the most brambles.
    trace: String,
}

/// Visits every state that can be reached in `scenario`.
fn explore(scenario: &Scenario) -> Result<Explored, String> {
    let start = World::new(scenario);
    let mut explored = Explored {
        states: 0,
        founded: 0,
        trace: String::new(),
    };
    let mut seen = BTreeSet::from([start.clone()]);
    let mut todo = VecDeque::from([start]);
    while let Some(world) = todo.pop_front() {
        explored.states += 1;
        if world.at == scenario.steps {
            let end = world.converge(scenario)?;
            if end.founded.len() > explored.founded {
                explored.founded = end.founded.len();
                explored.trace = format!(
                    "founded {:?}, cut off {:?} (second, node)",
                    end.founded, end.failed
                );
            }
            continue;
        }
        let mut choices = Choices::default();
        loop {
            let mut next = world.clone();
            next.step(scenario, &mut choices);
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

const BASE_SCENARIO: Scenario = Scenario {
    nodes: 2,
    key: Some(KEY),
    timings: TIMINGS,
    steps: 9,
    all_booted_by: 6,
    max_delay: 2,
    cuts: 0,
    cut_steps: 0,
};

#[test]
fn two_nodes_form_one_bramble_in_any_boot_and_discovery_order() {
    for key in [Some(KEY), None] {
        let explored = explore(&Scenario { key, ..BASE_SCENARIO }).unwrap();
        assert_eq!(explored.founded, 1);
        assert!(explored.states > 200, "{}", explored.states);
    }
}

#[test]
fn three_nodes_form_one_bramble_in_any_boot_and_discovery_order() {
    for key in [Some(KEY), None] {
        let scenario = Scenario {
            nodes: 3,
            key,
            steps: 8,
            all_booted_by: 3,
            max_delay: 1,
            ..BASE_SCENARIO
        };
        assert_eq!(explore(&scenario).unwrap().founded, 1);
    }
}

#[test]
fn four_nodes_form_one_bramble_in_any_boot_order() {
    let scenario = Scenario {
        nodes: 4,
        steps: 9,
        all_booted_by: 7,
        max_delay: 0,
        ..BASE_SCENARIO
    };
    assert_eq!(explore(&scenario).unwrap().founded, 1);
}

#[test]
fn brief_cable_fault_during_founding_creates_no_second_bramble() {
    for nodes in [2, 3, 4] {
        let scenario = Scenario {
            nodes,
            steps: 9,
            all_booted_by: 3,
            max_delay: 0,
            cuts: 1,
            cut_steps: 6,
            ..BASE_SCENARIO
        };
        let explored = explore(&scenario).unwrap();
        assert_eq!(explored.founded, 1, "{nodes} nodes: {}", explored.trace);
    }
}

#[test]
fn brambles_founded_during_long_cable_faults_merge_into_one() {
    let scenario = Scenario {
        nodes: 3,
        steps: 8,
        all_booted_by: 2,
        max_delay: 0,
        cuts: 2,
        cut_steps: 20,
        ..BASE_SCENARIO
    };
    let explored = explore(&scenario).unwrap();
    assert!(
        explored.founded >= 2,
        "expected at least two brambles, got {}",
        explored.founded
    );
}

#[test]
fn brambles_created_behind_blocked_switch_ports_merge_into_one() {
    for key in [Some(KEY), None] {
        let scenario = Scenario {
            nodes: 3,
            key,
            steps: 4,
            all_booted_by: 2,
            max_delay: 0,
            cuts: 3,
            cut_steps: 12,
            timings: BootstrapTimings {
                lone_founding_delay: TIMINGS.discovery,
                ..TIMINGS
            },
        };
        assert!(explore(&scenario).unwrap().founded >= 3);
    }
}

/// Checks that the explorer finds bugs, such as a founder that does not wait for the others' votes.
#[test]
fn explorer_detects_a_founder_that_does_not_wait_for_votes() {
    let scenario = Scenario {
        steps: 9,
        all_booted_by: 3,
        max_delay: 0,
        cuts: 1,
        cut_steps: 6,
        timings: BootstrapTimings {
            lone_founding_delay: TIMINGS.discovery,
            solo_founding_delay: TIMINGS.discovery,
            ..TIMINGS
        },
        ..BASE_SCENARIO
    };
    assert!(explore(&scenario).unwrap().founded > 1);
}
