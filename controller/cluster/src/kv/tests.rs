//! Plans and applies functions' writes as the leader does.

use std::time::Duration;

use proptest::prelude::*;

use super::*;
use crate::{
    Action, FunctionAction, Outcome,
    state::outcome::{Refusal, Stale},
    testing::{World, bramble, moment, name},
};

fn write(function: &str, key: &str, change: Change) -> Write {
    Write {
        function: name(function),
        key: key.to_owned(),
        condition: None,
        change,
    }
}

fn put(function: &str, key: &str, value: &str) -> Write {
    write(function, key, Change::Put(value.as_bytes().into()))
}

fn add(function: &str, key: &str, number: i64) -> Write {
    write(function, key, Change::Add(number))
}

/// Two functions that have no data yet.
fn world() -> World {
    bramble().nodes(1).deployed("a").deployed("b")
}

/// Performs `writes` as one batch, and returns the responses.
fn apply_batch(world: &mut World, writes: &[Write]) -> Vec<Result<Option<i64>, Refused>> {
    let Plan { functions, responses } = plan(&world.state, &Allowances::default(), writes, moment(0));
    if !functions.is_empty() {
        let outcome = world.apply(KvAction::WriteKeys { functions });
        assert!(matches!(outcome, Outcome::Applied(_)), "{outcome}");
    }
    responses
}

fn stored(world: &World, function: &str) -> BTreeMap<String, String> {
    let keys = world.state.keys(&name(function));
    let values = keys.into_iter().flat_map(|keys| &keys.values);
    let text = |value: &Value| String::from_utf8(value.bytes().to_vec()).unwrap();
    values.map(|(key, value)| (key.clone(), text(value))).collect()
}

#[test]
fn keys_are_stored_per_function_and_removed_with_the_function() {
    let mut world = world();
    let responses = apply_batch(
        &mut world,
        &[put("a", "x", "1"), put("b", "x", "2"), put("b", "y", "")],
    );
    assert_eq!(responses, [Ok(None), Ok(None), Ok(None)]);
    assert_eq!(stored(&world, "a"), [("x".to_owned(), "1".to_owned())].into());
    let mut world = world.deployed("b");
    assert_eq!(stored(&world, "b").len(), 2, "a redeployment keeps them");
    world.apply(FunctionAction::RemoveFunction { name: name("b") });
    assert!(stored(&world.deployed("b"), "b").is_empty());
}

#[test]
fn conditional_write_sees_earlier_writes_in_the_same_batch() {
    let mut world = world();
    let new = || Write {
        condition: Some(Condition::Absent),
        ..put("a", "x", "1")
    };
    assert_eq!(
        apply_batch(&mut world, &[new(), new()]),
        [Ok(None), Err(Refused::Changed)]
    );
    let tag = Value::from(b"1".as_slice()).tag();
    let as_read = |value: &str| Write {
        condition: Some(Condition::Matches(format!("\"other\", {tag}"))),
        ..put("a", "x", value)
    };
    let responses = apply_batch(&mut world, &[as_read("2"), as_read("3")]);
    assert_eq!(responses, [Ok(None), Err(Refused::Changed)]);
    assert_eq!(stored(&world, "a")["x"], "2");
}

#[test]
fn adding_to_a_non_integer_or_overflowing_is_refused() {
    let mut world = world();
    let writes = [
        put("a", "x", "seven"),
        add("a", "x", 1),
        put("a", "y", " 7\n"),
        add("a", "y", i64::MAX),
        add("a", "y", -9),
        add("a", "z", 3),
    ];
    let expected = [
        Ok(None),
        Err(Refused::NotAnInteger),
        Ok(None),
        Err(Refused::TooLarge),
        Ok(Some(-2)),
        Ok(Some(3)),
    ];
    assert_eq!(apply_batch(&mut world, &writes), expected);
}

#[test]
fn unchanged_values_are_not_written() {
    let mut world = world();
    apply_batch(&mut world, &[put("a", "x", "1")]);
    let same = [
        put("a", "x", "2"),
        put("a", "x", "1"),
        write("a", "y", Change::Delete),
    ];
    let plan = plan(&world.state, &Allowances::default(), &same, moment(0));
    assert!(plan.functions.is_empty());
}

#[test]
fn planned_batch_is_refused_after_a_concurrent_write() {
    let mut world = world();
    let planned = |world: &World| {
        let writes = [add("a", "x", 1), add("b", "x", 1)];
        let Plan { functions, .. } = plan(&world.state, &Allowances::default(), &writes, moment(0));
        Action::Kv(KvAction::WriteKeys { functions })
    };
    let late = planned(&world);
    apply_batch(&mut world, &[add("b", "x", 1)]);
    let stale = Outcome::Refused(Refusal::Stale(Stale::Function(name("b"))));
    assert_eq!(world.apply(late), stale);
    assert!(stored(&world, "a").is_empty());
    let late = planned(&world);
    world.apply(KvAction::DeleteKeys {
        name: name("b"),
        key: None,
    });
    assert_eq!(world.apply(late), stale);
}

#[test]
fn only_the_function_that_writes_too_much_is_rate_limited() {
    let mut allowances = Allowances::default();
    let state = world().build();
    let large = "x".repeat(MAX_VALUE);
    let mut write_at = |ms: u64, function: &str| {
        let writes = [put(function, "x", &large)];
        let plan = plan(&state, &allowances, &writes, moment(ms));
        allowances.charge(&plan.functions, moment(ms));
        plan.responses[0].clone()
    };
    let at_once = (0..100).take_while(|_| write_at(0, "a").is_ok()).count();
    assert_eq!(at_once, 64, "4 MB");
    let Err(Refused::RateLimited(wait)) = write_at(0, "a") else {
        panic!("the write was not rate limited")
    };
    assert!(wait < Duration::from_secs(17), "{wait:?}");
    assert_eq!(write_at(0, "b"), Ok(None));
    assert_eq!(write_at(17_000, "a"), Ok(None));
    assert!(write_at(17_000, "a").is_err());
}

#[test]
fn frequent_counter_updates_are_not_rate_limited() {
    let mut allowances = Allowances::default();
    let mut world = world();
    for ms in (0..3_600_000).step_by(200) {
        let plan = plan(&world.state, &allowances, &[add("a", "visits", 20)], moment(ms));
        assert!(plan.responses[0].is_ok(), "after {ms} ms");
        allowances.charge(&plan.functions, moment(ms));
        world.apply(KvAction::WriteKeys {
            functions: plan.functions,
        });
    }
}

fn writes() -> impl Strategy<Value = Vec<Write>> {
    let sizes = prop_oneof![0..100_usize, Just(MAX_VALUE)];
    let change = prop_oneof![
        6 => sizes.prop_map(|size| Change::Put(vec![b'1'; size].as_slice().into())),
        1 => Just(Change::Delete),
        3 => any::<i8>().prop_map(|number| Change::Add(number.into())),
    ];
    let single_write = (prop_oneof![Just("a"), Just("b")], 0..40_u8, change);
    proptest::collection::vec(
        single_write.prop_map(|(function, key, change)| write(function, &key.to_string(), change)),
        0..120,
    )
}

proptest! {
    #[test]
    fn no_function_ever_exceeds_its_storage_limit(writes in writes(), together in 1..50_usize) {
        let mut world = world();
        for writes in writes.chunks(together) {
            apply_batch(&mut world, writes);
            for keys in world.state.kv.values() {
                prop_assert!(keys.bytes() <= MAX_FUNCTION_BYTES);
            }
        }
    }

    #[test]
    fn batched_writes_have_the_same_results_as_individual_writes(writes in writes()) {
        let (mut gathered, mut single) = (world(), world());
        let responses = apply_batch(&mut gathered, &writes);
        let one_by_one: Vec<_> = writes.iter().flat_map(|write| apply_batch(&mut single, std::slice::from_ref(write))).collect();
        prop_assert_eq!(responses, one_by_one);
        for function in ["a", "b"] {
            prop_assert_eq!(stored(&gathered, function), stored(&single, function));
        }
    }

    #[test]
    fn counter_total_is_correct_for_any_batch_size(
        numbers in proptest::collection::vec(any::<i32>(), 1..60), together in 1..20_usize
    ) {
        let mut world = world();
        for numbers in numbers.chunks(together) {
            let writes: Vec<_> = numbers.iter().map(|number| add("a", "x", (*number).into())).collect();
            apply_batch(&mut world, &writes);
        }
        let sum: i64 = numbers.iter().map(|number| i64::from(*number)).sum();
        prop_assert_eq!(&stored(&world, "a")["x"], &sum.to_string());
    }
}

#[test]
fn default_namespace_can_store_at_most_eight_megabytes() {
    const MAX_TOTAL_BYTES: usize = 8 << 20;
    let functions = (0..=MAX_TOTAL_BYTES / MAX_FUNCTION_BYTES).map(|number| format!("f{number}"));
    let functions: Vec<String> = functions.collect();
    let mut world = functions
        .iter()
        .fold(bramble().nodes(1), |world, function| world.deployed(function));
    let value = "x".repeat(MAX_VALUE);
    let mut last = Vec::new();
    for function in &functions {
        let keys = 0..MAX_FUNCTION_BYTES / (MAX_VALUE + 100);
        let writes: Vec<_> = keys.map(|key| put(function, &key.to_string(), &value)).collect();
        last = apply_batch(&mut world, &writes);
    }
    let bytes: usize = world.state.kv.values().map(|keys| keys.bytes()).sum();
    assert!(
        bytes <= MAX_TOTAL_BYTES
            && matches!(last.last(), Some(Err(Refused::Share(_))))
            && bytes > MAX_TOTAL_BYTES - MAX_VALUE - 100,
        "{bytes}"
    );
    world.apply(FunctionAction::RemoveFunction {
        name: name(&functions[0]),
    });
    let again = [put(functions.last().unwrap(), "again", &value)];
    assert_eq!(apply_batch(&mut world, &again), [Ok(None)]);
}
