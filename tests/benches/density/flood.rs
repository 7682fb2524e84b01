//! Measures an overload in which one namespace causes far more cold starts than the nodes can handle, while other
//! functions are called at a normal rate.

use std::{iter, thread};

use crate::{
    bramble::Bramble, function::Function, load, mixture::Popularity, options, priority::Priority, table,
};

const FUNCTIONS: usize = 1000;
const CALLS_PER_SECOND: u32 = 250;

pub(crate) fn run() {
    let seconds = options::seconds(20);
    table::heading(&format!(
        "Flood: {FUNCTIONS} functions at zero in one namespace, called {CALLS_PER_SECOND} times a second for {seconds} s"
    ));
    let bramble = Bramble::start(options::measured(), 2);
    let flooded = Function::many(FUNCTIONS, 1);
    let others: Vec<_> = (0..seconds)
        .map(|number| Function::empty(&format!("other-{number}"), 1))
        .collect();
    bramble.deploy_asleep(&flooded);
    bramble.deploy_asleep(&others);
    bramble.wait_for_rest();
    let _priority = Priority::raise(&bramble.capped);
    let gateways = &bramble.gateways;
    let call_warm = |seconds| load::run(gateways, iter::repeat(&bramble.warm), 10, seconds);
    let calm = call_warm(3);
    bramble.watch("Flood", || {
        let before = bramble.meter.read();
        let [warm, cold, flood] = thread::scope(|scope| {
            [
                scope.spawn(|| call_warm(seconds)),
                scope.spawn(|| load::run(gateways, others.iter(), 1, seconds)),
                scope.spawn(|| {
                    load::run(
                        gateways,
                        Popularity::Equal.pick(&flooded),
                        CALLS_PER_SECOND,
                        seconds,
                    )
                }),
            ]
            .map(|thread| thread.join().expect("the load does not panic"))
        });
        let baseline = ("beforehand", load::percentile(&calm, 50));
        table::duration(
            "A warm call during a flood: median",
            load::percentile(&warm, 50),
            baseline,
            5.0,
        );
        for (number, calls) in (1..).zip(warm.chunks(warm.len().div_ceil(3))) {
            table::detail(&format!("  Third {number}"), load::latency(calls));
        }
        table::detail("Starts from zero in another namespace", load::latency(&cold));
        load::record_failures(
            "Beside the flood",
            &Vec::from_iter([calm, warm, cold].into_iter().flatten()),
        );
        let failed = flood.iter().filter(|call| !call.is_correct).count();
        table::figure(
            &format!("The flood itself: failed calls of {}", flood.len()),
            &failed.to_string(),
        );
        load::print_failures(&flood);
        table::detail("  Latency", load::latency(&flood));
        bramble.meter.read().print_since(&before, flood.len());
    });
}
