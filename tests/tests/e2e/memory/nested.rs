//! Callers that fill a Pi, and then need a function that is not loaded.

use super::lab::{Call, Lab, image, sized, source, waiting_handler};

const WORD: &str = "print('otter')";

/// Fills the cache with four running callers, and then lets each evaluate `nested_call`.
fn assert_callers_are_answered(nested_call: &str) {
    let lab = Lab::start(1);
    lab.demo.deploy(sized(720, image("reservation")));
    lab.demo.deploy(source("word", WORD));
    let callers = lab.deploy_many("caller", 4, |name| source(name, &waiting_handler(nested_call)));

    for has_replica in [true, false] {
        if !has_replica {
            lab.scale_to_zero("word");
        }
        let calls: Vec<_> = callers.iter().map(|name| lab.occupy(name)).collect();
        for name in &callers {
            lab.release(name);
        }
        let answers: Vec<_> = calls.into_iter().map(Call::finish).collect();
        assert_eq!(answers, ["200 otter"; 4], "has a replica: {has_replica}");
    }
}

mod long {
    use super::*;

    const CALLER: &str = "
import bramble, time

def handle(event, context):
    time.sleep(1)
    return bramble.call('word')
";

    #[test]
    fn forty_callers_of_an_unloaded_function_are_all_answered() {
        let lab = Lab::start(1);
        lab.demo.deploy(source("word", WORD));
        let callers = lab.deploy_many("caller", 40, |name| source(name, CALLER));
        for _ in 0..2 {
            lab.scale_to_zero("word");
            let calls: Vec<_> = callers.iter().map(|name| lab.begin_call(name)).collect();
            let answers = calls.into_iter().map(Call::finish);
            let failures: Vec<_> = answers.filter(|answer| answer != "200 otter").collect();
            assert!(failures.is_empty(), "{} failed: {failures:?}", failures.len());
        }
    }

    #[test]
    fn callers_do_not_starve_the_function_that_they_call() {
        assert_callers_are_answered("bramble.call('word')");
    }

    #[test]
    fn callers_do_not_starve_a_function_that_they_call_over_plain_http() {
        assert_callers_are_answered("urllib.request.urlopen('http://gateway:8080/function/word').read()");
    }
}
