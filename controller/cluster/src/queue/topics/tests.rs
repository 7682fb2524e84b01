//! Tests a session against a simulated broker, with fixed and random sequences of events.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::Arc,
};

use api::{FunctionName, Timestamp, queue::topic};
use proptest::{collection::vec, prelude::*, sample::select};

use super::*;
use crate::{
    Action, Command, FunctionAction, QueueAction,
    state::command::Expect,
    testing::{bramble, name, spec},
};

/// How a broker sends a message that matches several subscriptions.
#[derive(Clone, Copy, Debug, PartialEq)]
struct Style {
    identifiers: bool,
    /// Whether the broker sends a single copy of the message instead of one per subscription.
    combines: bool,
}

const MQTT_5: Style = Style {
    identifiers: true,
    combines: false,
};
const MQTT_3: Style = Style {
    identifiers: false,
    combines: false,
};

/// Topic, number of the message, subscription identifiers, and the retain flag.
type Packet = (&'static str, u32, Vec<u32>, bool);

/// A leader and its simulated broker. Like Mosquitto, the broker responds to requests before delivering its queued
/// messages.
struct Link {
    state: State,
    session: Session,
    style: Style,
    denied: Vec<&'static str>,
    /// The filter that makes the broker disconnect.
    fatal: &'static str,
    subscriptions: BTreeMap<String, Option<u32>>,
    retained: BTreeMap<&'static str, u32>,
    backlog: VecDeque<Packet>,
    published: u32,
    runs: Vec<(FunctionName, u32)>,
}

impl Link {
    fn new(style: Style) -> Self {
        let state = bramble().state;
        let mut link = Self {
            session: Session::new(&state),
            state,
            style,
            denied: Vec::new(),
            fatal: "",
            subscriptions: BTreeMap::new(),
            retained: BTreeMap::new(),
            backlog: VecDeque::new(),
            published: 0,
            runs: Vec::new(),
        };
        link.connect();
        link
    }

    fn connect(&mut self) {
        let is_clean = self.session.needs_clean_start();
        if is_clean {
            self.subscriptions.clear();
            self.backlog.clear();
        }
        self.session
            .connected("broker", self.style.identifiers, !is_clean);
    }

    fn apply(&mut self, action: Action) {
        let at = Timestamp::from_millis(self.state.revision().0);
        self.state.apply(Command::by_bramble(at, action));
    }

    /// Stores a function without checking its topics.
    fn deploy(&mut self, function: &str, topics: &str) {
        let mut spec = spec(function);
        let annotations = &mut Arc::make_mut(&mut spec).annotations;
        annotations.insert("topic".to_owned(), topics.to_owned());
        let expect = Expect::Any;
        self.apply(Action::Function(FunctionAction::PutFunction { spec, expect }));
    }

    fn remove(&mut self, function: &str) {
        self.apply(Action::Function(FunctionAction::RemoveFunction {
            name: name(function),
        }));
    }

    fn change_leader(&mut self) {
        self.session = Session::new(&self.state);
        self.connect();
    }

    fn publish(&mut self, topic: &'static str, retain: bool) -> u32 {
        self.published += 1;
        if retain {
            self.retained.insert(topic, self.published);
        }
        let matching = self.subscriptions.iter();
        let matching = matching.filter(|(filter, _)| topic::matches(filter, topic));
        let mut copies: Vec<_> = matching.map(|(_, id)| Vec::from_iter(*id)).collect();
        if self.style.combines && !copies.is_empty() {
            copies = vec![copies.concat()];
        }
        let packets = copies.into_iter().map(|ids| (topic, self.published, ids, false));
        self.backlog.extend(packets);
        self.published
    }

    fn deliver(&mut self) -> bool {
        let Some((topic, number, ids, retained)) = self.backlog.pop_front() else {
            return false;
        };
        let message = Message {
            topic,
            payload: &number.to_be_bytes(),
            subscriptions: &ids,
            retained,
        };
        let functions = self.session.receive(&self.state, &message);
        self.runs.extend(functions.into_iter().map(|name| (name, number)));
        true
    }

    fn save(&mut self) {
        if self.state.mqtt() != Some(self.session.record()) {
            let record = Arc::new(self.session.record().clone());
            self.apply(Action::Queue(QueueAction::RecordMqtt { record }));
        }
    }

    fn step(&mut self) -> bool {
        match self.session.step(&self.state) {
            None => {
                self.save();
                return false;
            }
            Some(Step::Save) => self.save(),
            Some(Step::Reconnect) => self.connect(),
            Some(Step::Subscribe { filter, .. }) if filter == self.fatal => {
                self.session.disconnected(true);
                self.connect();
            }
            Some(Step::Subscribe { filter, .. }) if self.denied.contains(&&*filter) => {
                self.session.record_response(false)
            }
            Some(Step::Subscribe { filter, id, retained }) => {
                assert_eq!(topic::check(&filter), Ok(()));
                if (retained || !self.style.identifiers) && !topic::is_shared(&filter) {
                    let stored = self.retained.iter();
                    let stored = stored.filter(|(topic, _)| topic::matches(&filter, topic));
                    let packets = stored.map(|(topic, number)| (*topic, *number, Vec::from_iter(id), true));
                    self.backlog.extend(packets);
                }
                self.subscriptions.insert(filter, id);
                self.session.record_response(true);
            }
            Some(Step::Unsubscribe(filter)) => {
                self.subscriptions.remove(&filter);
                self.session.record_response(true);
            }
        }
        true
    }

    fn tick(&mut self) {
        assert!(self.session.tick(!self.backlog.is_empty()));
    }

    fn settle(&mut self) {
        for _ in 0..8 {
            while self.step() || self.deliver() {}
            self.tick();
        }
    }

    /// Returns the functions that have run since the last call.
    fn ran(&mut self) -> Vec<String> {
        self.settle();
        let mut names: Vec<_> = self.runs.drain(..).map(|run| run.0.name().to_owned()).collect();
        names.sort();
        names
    }

    fn runs_for(&mut self, topic: &'static str) -> Vec<String> {
        self.settle();
        self.publish(topic, false);
        self.ran()
    }

    fn filters(&self) -> Vec<&str> {
        self.subscriptions.keys().map(String::as_str).collect()
    }
}

#[test]
fn rejected_wildcard_filter_does_not_block_narrower_filters() {
    for style in [MQTT_5, MQTT_3] {
        let mut link = Link::new(style);
        (link.denied, link.fatal) = (vec!["#"], "door/#");
        link.deploy("all", "#");
        link.deploy("doors", "door/#");
        link.deploy("stored", "a\tb, a/#/b");
        link.deploy("front", "door/front");
        link.settle();
        assert_eq!(link.filters(), ["door/front"]);
        assert_eq!(link.session.problem("door/front"), None);
        assert!(link.session.problem("#").unwrap().contains("does not allow"));
        assert!(link.session.problem("door/#").unwrap().contains("closes"));

        let revision = link.state.revision();
        (0..20).for_each(|_| link.settle());
        assert_eq!(link.state.revision(), revision, "retries write nothing");
        link.denied.clear();
        (0..10).for_each(|_| link.settle());
        assert_eq!(link.session.problem("#"), None);
    }
}

#[test]
fn user_is_warned_about_overlapping_topics_on_mqtt_3() {
    let mut link = Link::new(MQTT_3);
    link.denied = vec!["home/+/+"];
    link.deploy("kind", "home/+/power");
    link.deploy("device", "home/plug/+");
    link.deploy("worker", "$share/g/jobs/a");
    link.settle();
    assert_eq!(link.filters(), ["$share/g/jobs/a", "home/+/power", "home/plug/+"]);
    assert!(link.session.notice("home/plug/+").unwrap().contains("twice"));
    assert_eq!(link.session.notice("$share/g/jobs/a"), None);
    link.deploy("audit", "jobs/#");
    assert_eq!(link.runs_for("jobs/a"), ["audit", "worker"]);
    let notice = link.session.notice("$share/g/jobs/a");
    assert!(notice.unwrap().contains("every message"));
}

#[test]
fn shared_subscriber_ignores_messages_sent_to_other_group_members() {
    let mut link = Link::new(MQTT_5);
    link.deploy("audit", "jobs/#");
    link.deploy("worker", "$share/g/jobs/a");
    link.settle();
    link.publish("jobs/a", false);
    // Another member of the group gets this message.
    let shared = link.subscriptions["$share/g/jobs/a"].unwrap();
    link.backlog.retain(|packet| packet.2 != [shared]);
    assert_eq!(link.ran(), ["audit"]);
    assert_eq!(link.runs_for("jobs/a"), ["audit", "worker"]);
}

#[test]
fn filter_covered_by_a_wildcard_keeps_no_subscription_of_its_own() {
    let mut link = Link::new(MQTT_5);
    link.publish("home/plug/power", true);
    link.deploy("plug", "home/plug/power");
    link.deploy("all", "#, home/#, home/+/power, +/plug/+");
    assert_eq!(link.ran(), ["all", "plug"]);
    assert_eq!(link.filters(), ["#"]);
    assert_eq!(link.session.problem("home/plug/power"), None);
    link.deploy("late", "home/plug/+");
    assert_eq!(
        link.ran(),
        ["late"],
        "only the new function gets the retained message"
    );
    assert_eq!(link.filters(), ["#"]);
    link.remove("all");
    assert_eq!(link.runs_for("home/plug/power"), ["late", "plug"]);
}

#[test]
fn function_with_the_fewest_topics_is_subscribed_first() {
    let mut link = Link::new(MQTT_5);
    let many: Vec<_> = (0..200).map(|number| format!("a/{number}")).collect();
    link.deploy("many", &many.join(","));
    link.deploy("one", "z");
    while link.subscriptions.is_empty() {
        assert!(link.step());
    }
    assert_eq!(link.filters(), ["z"]);
}

#[test]
fn switching_from_a_shared_to_a_plain_filter_loses_no_message() {
    let mut link = Link::new(MQTT_5);
    link.deploy("worker", "$share/g/jobs/a");
    link.settle();
    link.deploy("worker", "jobs/a");
    link.publish("jobs/a", false);
    link.deliver();
    assert_eq!(link.ran(), ["worker"]);
}

#[test]
fn identical_messages_each_run_the_function() {
    let mut link = Link::new(MQTT_5);
    link.deploy("bell", "door/+, +/front");
    link.settle();
    for _ in 0..3 {
        link.published = 0;
        link.publish("door/front", false);
    }
    assert_eq!(link.ran(), ["bell"; 3]);
}

#[test]
fn unknown_broker_session_is_replaced_after_its_backlog_is_delivered() {
    for style in [MQTT_5, MQTT_3] {
        let mut link = Link::new(style);
        link.deploy("log", "garden/#");
        link.subscriptions = ["garden/#", "+/stale"]
            .map(|filter| (filter.to_owned(), None))
            .into();
        link.publish("garden/waiting", true);
        link.change_leader();
        assert_eq!(link.ran(), ["log"]);
        assert_eq!(link.filters(), ["garden/#"]);
        assert_eq!(link.runs_for("garden/stale"), ["log"]);
    }
}

#[test]
fn duplicate_messages_from_stale_subscriptions_are_ignored() {
    let mut link = Link::new(MQTT_5);
    link.deploy("log", "garden/#");
    link.subscriptions.insert("garden/x".to_owned(), None);
    link.change_leader();
    while link.step() {}
    link.publish("garden/x", false);
    link.publish("garden/x", false);
    assert_eq!(link.ran(), ["log"; 2]);
}

#[test]
fn retained_messages_are_redelivered_only_if_the_broker_changes() {
    let mut link = Link::new(MQTT_5);
    link.publish("door", true);
    link.deploy("bell", "door");
    assert_eq!(link.ran(), ["bell"]);
    for (broker, runs) in [("broker", 0), ("other", 1)] {
        link.subscriptions.clear();
        link.session.connected(broker, true, false);
        assert_eq!(link.ran().len(), runs);
        assert_eq!(link.filters(), ["door"]);
    }
}

#[test]
fn subscriptions_are_restored_when_the_broker_resumes_an_older_session() {
    let mut link = Link::new(MQTT_5);
    link.publish("door", true);
    link.deploy("bell", "door");
    assert_eq!(link.ran(), ["bell"]);
    link.subscriptions.clear();
    link.session.connected("broker", true, true);
    assert_eq!(link.ran(), [""; 0], "the retained message does not run again");
    assert_eq!(link.runs_for("door"), ["bell"]);
}

const TOPICS: [&str; 5] = ["a", "a/x", "a/y", "b/x", "a/x/1"];
const FILTERS: [&str; 11] = [
    "a",
    "a/x",
    "a/+",
    "+/x",
    "a/#",
    "b/x",
    "+/+/1",
    "#",
    "$share/g/a/x",
    "$share/g/+/x",
    "$share/h/a/#",
];

#[derive(Clone, Debug)]
enum Event {
    Deploy(&'static str, Vec<&'static str>),
    Remove(&'static str),
    Publish(&'static str, bool),
    Deliver,
    Step,
    Tick,
    Settle,
    ChangeLeader,
}

fn event() -> impl Strategy<Value = Event> {
    let function = || select(&["one", "two", "three"][..]);
    let filters = vec(select(&FILTERS[..]), 0..3);
    prop_oneof![
        3 => (function(), filters).prop_map(|(function, filters)| Event::Deploy(function, filters)),
        1 => function().prop_map(Event::Remove),
        6 => (select(&TOPICS[..]), any::<bool>()).prop_map(|(topic, retain)| Event::Publish(topic, retain)),
        6 => Just(Event::Deliver),
        8 => Just(Event::Step),
        2 => Just(Event::Tick),
        1 => Just(Event::Settle),
        1 => Just(Event::ChangeLeader),
    ]
}

/// Plays `events`. Checks that no message triggers a function twice, and that no message is lost while the function
/// stays subscribed to its topic.
fn check_history(style: Style, events: Vec<Event>) {
    let mut link = Link::new(style);
    let mut functions = BTreeMap::<FunctionName, Vec<&str>>::new();
    let mut topics = BTreeMap::new();
    let mut expected_runs = BTreeSet::new();
    // Between two copies of a message, a function may switch subscriptions and the leader may change, in either order.
    // Only the old leader knew who had received the first copy, so that function may run again.
    let (mut rerouted, mut handed_over) = (Vec::new(), None);
    let matches = |filters: &[&str], topic| filters.iter().any(|filter| topic::matches(filter, topic));
    let is_plain = |filters: &[&str]| !filters.iter().any(|filter| topic::is_shared(filter));
    for event in events {
        match event {
            Event::Deploy(function, filters) => {
                link.deploy(function, &filters.join(","));
                let function = name(function);
                let before = functions.insert(function.clone(), filters.clone());
                let before = before.unwrap_or_default();
                // A shared subscription has its own backlog, which is lost when the function's filters change.
                let carries_over = before == filters || (is_plain(&before) && is_plain(&filters));
                let wants = |number: &u32| matches(&filters, topics[number]);
                expected_runs.retain(|(name, number)| *name != function || (carries_over && wants(number)));
                link.runs
                    .retain(|(name, number)| *name != function || wants(number));
                if !carries_over && let Some((_, number, ..)) = link.backlog.front() {
                    let run = (function, *number);
                    if handed_over == Some(*number) {
                        link.runs.retain(|other| *other != run);
                    } else if link.runs.contains(&run) {
                        rerouted.push(run);
                    }
                }
            }
            Event::Remove(function) => {
                link.remove(function);
                functions.remove(&name(function));
                expected_runs.retain(|(other, _)| *other != name(function));
                link.runs.retain(|(other, _)| *other != name(function));
            }
            Event::Publish(topic, retain) => {
                // An MQTT 3 broker duplicates messages that are published while both an old subscription and its
                // replacement exist.
                while style == MQTT_3 && link.step() {}
                let number = link.publish(topic, retain);
                topics.insert(number, topic);
                for (function, filters) in &functions {
                    let is_ready = filters
                        .iter()
                        .all(|filter| link.session.problem(filter).is_none());
                    if is_ready && matches(filters, topic) {
                        expected_runs.insert((function.clone(), number));
                    }
                }
            }
            Event::Deliver => _ = link.deliver(),
            Event::Step => _ = link.step(),
            Event::Tick => link.tick(),
            Event::Settle => link.settle(),
            Event::ChangeLeader => {
                // The old leader saves the session record before handing over, and the new leader receives the broker's
                // queued messages.
                link.save();
                link.change_leader();
                handed_over = link.backlog.front().map(|(_, number, ..)| *number);
                link.runs.retain(|run| !rerouted.contains(run));
                rerouted.clear();
            }
        }
        let distinct: BTreeSet<_> = link.runs.iter().collect();
        assert_eq!(distinct.len(), link.runs.len(), "{:?}", link.runs);
    }
    link.settle();
    let runs: BTreeSet<_> = link.runs.iter().cloned().collect();
    assert_eq!(runs.len(), link.runs.len(), "{:?}", link.runs);
    assert!(
        expected_runs.is_subset(&runs),
        "lost: {:?}",
        expected_runs.difference(&runs)
    );

    link.runs.clear();
    link.deploy("late", "a/+, +/x");
    let stored = link
        .retained
        .keys()
        .filter(|topic| matches(&["a/+", "+/x"], topic));
    assert_eq!(vec!["late"; stored.count()], link.ran());
    link.remove("late");
    for topic in TOPICS {
        let matching = functions.iter().filter(|(_, filters)| matches(filters, topic));
        let matching: Vec<_> = matching.map(|(function, _)| function.name()).collect();
        assert_eq!(link.runs_for(topic), matching, "{topic}");
    }
    functions.keys().for_each(|function| link.remove(function.name()));
    link.change_leader();
    link.settle();
    assert_eq!(link.filters(), [""; 0], "no subscription is left behind");
}

#[test]
fn new_leader_loses_no_message_of_which_the_old_one_had_one_copy() {
    let mut events = vec![
        Event::Deploy("three", vec!["$share/g/a/x"]),
        Event::Deploy("one", vec!["a/x"]),
        Event::Settle,
        Event::Publish("a/x", false),
        Event::Deliver,
        Event::Deploy("three", vec!["a/x"]),
        Event::ChangeLeader,
    ];
    check_history(MQTT_5, events.clone());
    events.swap(5, 6);
    check_history(MQTT_5, events);
}

#[test]
fn shared_filter_that_is_dropped_and_taken_back_runs_its_function_once() {
    let events = vec![
        Event::Deploy("one", vec!["$share/h/a/#"]),
        Event::Deploy("two", vec!["#"]),
        Event::Settle,
        Event::Deploy("one", vec![]),
        Event::Step,
        Event::Deploy("one", vec!["$share/h/a/#"]),
        Event::Publish("a", false),
        Event::Deliver,
    ];
    check_history(MQTT_5, events);
}

proptest! {
    #[test]
    fn every_message_runs_each_matching_function_exactly_once(
        identifiers: bool,
        combines: bool,
        events in vec(event(), 1..80),
    ) {
        check_history(Style { identifiers, combines }, events);
    }
}
