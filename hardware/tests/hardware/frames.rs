//! Tests how the light signals look over time.

use std::time::Duration;

use api::{
    FunctionName,
    nodes::light::{Glow, Light, LightSignal, PIXELS, ReplicaLight},
};
use hardware::light::{Frame, Rgb, changes_in, frame};

/// The sampling interval in milliseconds. Every duration in a pattern is a multiple of it.
const STEP_MS: usize = 50;
const SECOND: usize = 1000 / STEP_MS;

fn working(calls_per_second: f64) -> Light {
    Light {
        calls_per_second,
        ..Light::of(LightSignal::Working)
    }
}

fn busy(signal: LightSignal) -> Light {
    let glows = [
        Glow::Ready,
        Glow::Starting,
        Glow::Asleep,
        Glow::Starting,
        Glow::Ready,
        Glow::Asleep,
    ];
    Light {
        says: signal,
        calls_per_second: 10.0,
        replicas: glows
            .into_iter()
            .enumerate()
            .map(|(n, glow)| ReplicaLight {
                function: FunctionName::new(&format!("function-{n}"), "").unwrap(),
                glow,
            })
            .collect(),
        brightness: 100,
    }
}

fn sample(status: &Light, seconds: usize) -> Vec<Frame> {
    (0..seconds * SECOND)
        .map(|n| frame(status, Duration::from_millis((n * STEP_MS) as u64)))
        .collect()
}

fn lit(signal: LightSignal, seconds: usize) -> Vec<bool> {
    sample(&Light::of(signal), seconds)
        .iter()
        .map(|frame| frame.level > 0)
        .collect()
}

fn brightness(colour: Rgb) -> u32 {
    u32::from(colour.red) * 30 + u32::from(colour.green) * 59 + u32::from(colour.blue) * 11
}

/// Returns the highest number of flashes (rises in brightness) in any one second.
fn flashes_in_worst_second(light: &[u32]) -> usize {
    let mut flashes = Vec::new();
    let mut was_falling = true;
    for n in 1..light.len() {
        if light[n] > light[n - 1] {
            if was_falling {
                flashes.push(n);
            }
            was_falling = false;
        } else if light[n] < light[n - 1] {
            was_falling = true;
        }
    }
    flashes
        .iter()
        .map(|from| {
            flashes
                .iter()
                .filter(|n| (*from..*from + SECOND).contains(n))
                .count()
        })
        .max()
        .unwrap_or(0)
}

#[test]
fn nothing_flashes_more_than_three_times_in_any_second() {
    for signal in LightSignal::ALL.iter().copied() {
        let frames = sample(&busy(signal), 60);
        let led: Vec<u32> = frames.iter().map(|frame| u32::from(frame.level)).collect();
        assert!(flashes_in_worst_second(&led) <= 3, "{signal:?}");
        for pixel in 0..PIXELS {
            let light: Vec<u32> = frames
                .iter()
                .map(|frame| brightness(frame.strip[pixel]))
                .collect();
            assert!(flashes_in_worst_second(&light) <= 3, "{signal:?}, pixel {pixel}");
        }
        let strip: Vec<u32> = frames
            .iter()
            .map(|frame| frame.strip.iter().map(|p| brightness(*p)).sum())
            .collect();
        assert!(
            flashes_in_worst_second(&strip) <= 3,
            "{signal:?}, the whole strip"
        );
    }
}

#[test]
fn signals_are_distinguishable_by_blink_pattern_alone() {
    const SECONDS: usize = 63;
    for (n, one) in LightSignal::ALL.iter().copied().enumerate() {
        for other in &LightSignal::ALL[n + 1..] {
            let (one_lit, other_lit) = (lit(one, SECONDS + 10), lit(*other, SECONDS));
            // The two signals must differ at least 5% of the time, at any offset.
            let min_difference = (0..10 * SECOND)
                .map(|shift| {
                    one_lit[shift..]
                        .iter()
                        .zip(&other_lit)
                        .filter(|(a, b)| a != b)
                        .count()
                })
                .min()
                .unwrap();
            assert!(
                min_difference * 20 >= other_lit.len(),
                "{one:?} and {other:?} look alike"
            );
        }
    }
}

/// Returns the alternating on and off durations in milliseconds, starting with on.
fn runs(signal: LightSignal) -> Vec<usize> {
    let samples = lit(signal, 60);
    samples
        .chunk_by(|a, b| a == b)
        .map(|run| run.len() * STEP_MS)
        .collect()
}

#[test]
fn no_signal_resembles_a_firmware_error_code() {
    for signal in LightSignal::ALL.iter().copied() {
        let runs = runs(signal);
        // A firmware error code consists of a few flashes, long ones first, followed by two seconds of darkness.
        let mut group = Vec::new();
        for pair in runs.as_chunks::<2>().0 {
            group.push(pair[0]);
            if pair[1] >= 1500 {
                assert!(
                    group.len() < 2,
                    "{signal:?}: {group:?}, then dark for {} ms",
                    pair[1]
                );
                group.clear();
            }
        }
        // Also reject three or more consecutive short flashes, regardless of the pause.
        let shorts = runs
            .as_chunks::<2>()
            .0
            .iter()
            .map(|pair| pair[0] <= 250 && pair[1] <= 300)
            .collect::<Vec<_>>();
        let longest = shorts
            .chunk_by(|a, b| a == b)
            .filter(|run| run[0])
            .map(<[bool]>::len)
            .max()
            .unwrap_or(0);
        assert!(
            longest < 3 || signal == LightSignal::Identify,
            "{signal:?}: {longest} short flashes in a row"
        );
    }
}

#[test]
fn every_signal_changes_within_two_seconds() {
    for signal in LightSignal::ALL.iter().copied() {
        let longest = runs(signal).into_iter().max().unwrap();
        assert!(longest < 2000, "{signal:?} is unchanged for {longest} ms");
    }
}

#[test]
fn shutdown_signal_is_mostly_lit() {
    let samples = lit(LightSignal::ShuttingDown, 60);
    let share = samples.iter().filter(|lit| **lit).count() * 100 / samples.len();
    assert!(share >= 70, "lit for {share} % of the time");
    let longest_gap = runs(LightSignal::ShuttingDown)
        .as_chunks::<2>()
        .0
        .iter()
        .map(|pair| pair[1])
        .max();
    assert!(longest_gap <= Some(500), "dark for {longest_gap:?} ms");
}

#[test]
fn brightness_setting_dims_every_signal() {
    for signal in LightSignal::ALL.iter().copied() {
        let status = |brightness| Light {
            brightness,
            ..busy(signal)
        };
        let peak = |brightness| {
            sample(&status(brightness), 6)
                .iter()
                .map(|f| f.level)
                .max()
                .unwrap()
        };
        if signal == LightSignal::Identify {
            assert!(peak(0) > 0 && peak(0) < peak(100));
        } else {
            assert!(
                sample(&status(0), 6).iter().all(|frame| *frame == Frame::DARK),
                "{signal:?}"
            );
            assert!(
                peak(10) > 0 && peak(10) < peak(50) && peak(50) < peak(100),
                "{signal:?}"
            );
        }
        assert_eq!(sample(&status(255), 6), sample(&status(100), 6));
    }
}

#[test]
fn working_signal_brightens_with_the_call_rate() {
    let level = |calls| frame(&working(calls), Duration::ZERO).level;
    assert!(level(0.0) < level(5.0) && level(5.0) < level(50.0) && level(50.0) < level(500.0));
}

#[test]
fn replica_pixel_shows_the_colour_of_its_function() {
    let at = |ms| frame(&busy(LightSignal::Joined), Duration::from_millis(ms)).strip;
    let colour = |n: usize| Rgb::for_function(&format!("function-{n}"));
    assert_eq!(
        (at(0)[0], at(0)[4]),
        (colour(0), colour(4)),
        "ready: the full colour"
    );
    assert_eq!(at(0)[2], colour(2).dimmed(12), "asleep: dim");
    assert_eq!(
        (at(0)[1], at(600)[1]),
        (colour(1), Rgb::OFF),
        "starting: blinking"
    );
    assert_eq!(at(0)[6], Rgb::OFF, "no replica");
    assert_ne!(at(0)[7], Rgb::OFF, "the node's status pixel");
}

#[test]
fn last_pixel_is_reserved_for_the_node_status() {
    let mut status = busy(LightSignal::WarningHeat);
    status.replicas = vec![status.replicas[0].clone(); 100];
    let strip = frame(&status, Duration::ZERO).strip;
    assert!(strip[..7].iter().all(|pixel| *pixel == strip[0]));
    assert_eq!(strip[7], Rgb::new(255, 130, 0));
}

#[test]
fn frame_is_constant_for_its_reported_duration() {
    for signal in LightSignal::ALL.iter().copied() {
        let status = busy(signal);
        let mut time = 0;
        while time < 20_000 {
            let at = |ms: u64| frame(&status, Duration::from_millis(ms));
            let duration_ms =
                u64::try_from(changes_in(&status, Duration::from_millis(time)).as_millis()).unwrap();
            assert!((1..=1000).contains(&duration_ms));
            for later in time..time + duration_ms {
                assert_eq!(at(later), at(time), "{signal:?} at {later} ms");
            }
            time += duration_ms;
        }
    }
}
