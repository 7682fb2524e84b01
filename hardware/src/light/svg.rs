//! Draws SVG animations of the signals on a plain LED, an RGB LED and a strip, for the manual and web pages.
//!
//! The frames are the same as on real lamps. They are animated with CSS, so that browsers set to reduced motion show a
//! still image.

use std::{fmt::Write, time::Duration};

use api::{
    FunctionName,
    nodes::light::{Glow, Light, LightSignal, PIXELS, ReplicaLight},
};

use super::{Frame, Rgb, changes_in, frame};

/// The width of a drawing, in SVG units.
pub const WIDTH: u32 = 360;
/// The height of a drawing, in SVG units.
pub const HEIGHT: u32 = 48;

const MAX_PERIOD: Duration = Duration::from_secs(60);

/// Returns a looping SVG animation of the [`example`] status for `signal`.
pub fn animation(signal: LightSignal) -> String {
    let status = example(signal);
    let (frames, period) = timed_frames(&status);
    let mut style = String::new();
    let mut shapes = String::new();
    for (name, shape, fill_of) in elements() {
        let mut keyframes: Vec<(Duration, String)> = Vec::new();
        for (time, frame) in &frames {
            let fill = fill_of(frame);
            if keyframes.last().is_none_or(|(_, previous)| *previous != fill) {
                keyframes.push((*time, fill));
            }
        }
        let first = keyframes.first().map_or("", |(_, fill)| fill.as_str());
        writeln!(shapes, r#"<{shape} class="{name}" fill="{first}"/>"#).expect("strings take all");
        if keyframes.len() > 1 {
            let ms = period.as_millis();
            write!(
                style,
                ".{name}{{animation:{name} {ms}ms step-end infinite}}@keyframes {name}{{"
            )
            .expect("strings take all");
            for (time, fill) in &keyframes {
                let percent = time.as_secs_f64() * 100.0 / period.as_secs_f64();
                write!(style, "{percent:.3}%{{fill:{fill}}}").expect("strings take all");
            }
            style.push_str("}\n");
        }
    }
    let (meaning, rhythm) = (signal.look().meaning, signal.look().rhythm);
    format!(
        r##"<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {WIDTH} {HEIGHT}" width="{WIDTH}" height="{HEIGHT}" role="img" aria-label="{rhythm}">
<title>{meaning} One LED: {rhythm}.</title>
<style>
{style}@media (prefers-reduced-motion:reduce){{*{{animation:none!important}}}}
</style>
<rect width="{WIDTH}" height="{HEIGHT}" rx="8" fill="#14171c"/>
{shapes}</svg>
"##
    )
}

/// Returns a sample status for `signal`, with full brightness, ten calls per second and three replicas of two
/// functions. The `Starting` signal adds a starting replica.
pub fn example(signal: LightSignal) -> Light {
    let replica = |name: &str, glow| ReplicaLight {
        function: FunctionName::new(name, "").expect("the names below are valid"),
        glow,
    };
    let mut replicas = vec![
        replica("figlet", Glow::Ready),
        replica("figlet", Glow::Ready),
        replica("env", Glow::Asleep),
    ];
    if signal == LightSignal::Starting {
        replicas.push(replica("figlet", Glow::Starting));
    }
    Light {
        says: signal,
        calls_per_second: 10.0,
        replicas,
        brightness: 100,
    }
}

/// Returns the timed frames of one period, and the period's length.
fn timed_frames(status: &Light) -> (Vec<(Duration, Frame)>, Duration) {
    let mut moments = vec![(Duration::ZERO, frame(status, Duration::ZERO))];
    let mut time = Duration::ZERO;
    while time < MAX_PERIOD {
        time += changes_in(status, time);
        if repeats_at(status, time) {
            return (moments, time);
        }
        moments.push((time, frame(status, time)));
    }
    (moments, time)
}

/// Returns whether the animation repeats from `time`.
fn repeats_at(status: &Light, time: Duration) -> bool {
    const STEP: Duration = Duration::from_millis(50);
    (0..160).all(|n| frame(status, STEP * n) == frame(status, time + STEP * n))
}

type FillFn = Box<dyn Fn(&Frame) -> String>;

/// Returns each SVG element's class name, shape and fill function.
fn elements() -> Vec<(String, String, FillFn)> {
    let mut spots: Vec<(String, String, FillFn)> = vec![
        (
            "led".to_owned(),
            r#"circle cx="26" cy="24" r="9""#.to_owned(),
            // A plain LED can be any colour, so draw it in warm white.
            Box::new(|frame| screen_colour(Rgb::new(255, 214, 128).dimmed(percent(frame.level)))),
        ),
        (
            "colour".to_owned(),
            r#"circle cx="66" cy="24" r="9""#.to_owned(),
            Box::new(|frame| screen_colour(frame.colour)),
        ),
    ];
    for pixel in 0..PIXELS {
        let x = 106 + 30 * pixel;
        spots.push((
            format!("pixel{pixel}"),
            format!(r#"rect x="{x}" y="15" width="18" height="18" rx="4""#),
            Box::new(move |frame| screen_colour(frame.strip[pixel])),
        ));
    }
    spots
}

fn percent(level: u8) -> u8 {
    u8::try_from(u16::from(level) * 100 / 255).unwrap_or(100)
}

/// Returns the CSS colour for a light, gamma-corrected because low values look darker on a screen.
fn screen_colour(colour: Rgb) -> String {
    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "between 0 and 255"
    )]
    let gamma = |channel: u8| (255.0 * (f64::from(channel) / 255.0).powf(0.55)).round() as u8;
    match colour {
        Rgb::OFF => "#2b3038".to_owned(),
        Rgb { red, green, blue } => Rgb::new(gamma(red), gamma(green), gamma(blue)).hex(),
    }
}
