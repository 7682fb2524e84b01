//! Compares turtle drawings. They match if one covers the other after it has been moved, turned or mirrored.

use std::{
    collections::BTreeSet,
    f64::consts::{PI, TAU},
};

use api::{Message, lessons::examples::Shape, message};
use serde::Deserialize;

use super::results::Context;

/// Lines are compared on a grid with at most this many cells across, and may be one cell apart.
const CELLS: f64 = 120.0;
/// The smallest size of a cell, in pixels.
const MIN_CELL: f64 = 2.0;
/// How many angles are tried.
const MAX_TURNS: usize = 24;

/// The limit for a drawing, which the runtime also has.
const MAX_POINTS: usize = 8000;

/// If the instructions have one of these words, a drawing must be the right way up.
const UPRIGHT: [&str; 7] = ["top", "above", "below", "upright", "oben", "unten", "darauf"];

type Point = (f64, f64);
type Segment = (Point, Point);

/// A program's drawing.
#[derive(Clone, Debug, Deserialize)]
pub(super) struct Drawing {
    pub(super) shapes: Vec<Shape>,
    /// Whether it has more shapes than these.
    cut: bool,
}

impl Drawing {
    pub(super) fn is_too_large(&self) -> bool {
        self.cut
            || self
                .shapes
                .iter()
                .map(|shape| shape.points.len() / 2)
                .sum::<usize>()
                > MAX_POINTS
    }
}

/// Returns the straight lines in `shapes`. A dot is a line without a length.
fn segments(shapes: &[Shape]) -> Vec<Segment> {
    let mut all = Vec::new();
    for shape in shapes {
        let points = Vec::from_iter(
            shape
                .points
                .as_chunks::<2>()
                .0
                .iter()
                .map(|pair| (pair[0], pair[1])),
        );
        match points[..] {
            [dot] => all.push((dot, dot)),
            _ => all.extend(points.windows(2).map(|pair| (pair[0], pair[1]))),
        }
    }
    all
}

fn length((from, to): &Segment) -> f64 {
    (to.0 - from.0).hypot(to.1 - from.1)
}

fn direction((from, to): &Segment) -> f64 {
    (to.1 - from.1).atan2(to.0 - from.0)
}

/// A drawing around its centre.
struct Centred {
    segments: Vec<Segment>,
    size: Point,
}

impl Centred {
    /// Multiplies the drawing's y by `mirror`, and then turns it by `angle`.
    fn new(segments: &[Segment], mirror: f64, angle: f64) -> Self {
        let (sin, cos) = angle.sin_cos();
        let turn = |(x, y): Point| (x * cos - mirror * y * sin, x * sin + mirror * y * cos);
        let turned = Vec::from_iter(segments.iter().map(|(from, to)| (turn(*from), turn(*to))));
        let corner = |pick: fn(f64, f64) -> f64| {
            let points = turned.iter().flat_map(|(from, to)| [*from, *to]);
            points
                .reduce(|one, other| (pick(one.0, other.0), pick(one.1, other.1)))
                .unwrap_or_default()
        };
        let (low, high) = (corner(f64::min), corner(f64::max));
        let centre = |(x, y): Point| (x - low.0.midpoint(high.0), y - low.1.midpoint(high.1));
        Self {
            segments: turned
                .iter()
                .map(|(from, to)| (centre(*from), centre(*to)))
                .collect(),
            size: (high.0 - low.0, high.1 - low.1),
        }
    }

    /// Returns the cells that the lines cross.
    #[expect(clippy::cast_possible_truncation, reason = "a drawing has few cells across")]
    fn cells(&self, cell: f64) -> BTreeSet<(i32, i32)> {
        let mut cells = BTreeSet::new();
        for segment @ (from, to) in &self.segments {
            let steps = ((length(segment) / cell).min(2.0 * CELLS) as i32) + 1;
            for step in 0..=steps {
                let at = |from: f64, to: f64| {
                    ((from + (to - from) * f64::from(step) / f64::from(steps)) / cell).round() as i32
                };
                cells.insert((at(from.0, to.0), at(from.1, to.1)));
            }
        }
        cells
    }
}

fn covers(one: &BTreeSet<(i32, i32)>, other: &BTreeSet<(i32, i32)>) -> bool {
    let is_near = |(x, y): &(i32, i32)| {
        (-1..=1).any(|dx| one.range((x + dx, y - 1)..=(x + dx, y + 1)).next().is_some())
    };
    other.iter().all(is_near)
}

fn have_same_lines(expected: &[Segment], actual: &[Segment], must_be_upright: bool) -> bool {
    let Some(longest) = expected
        .iter()
        .max_by(|one, other| length(one).total_cmp(&length(other)))
    else {
        return true;
    };
    let model = Centred::new(expected, 1.0, 0.0);
    let cell = (model.size.0.max(model.size.1) / CELLS).max(MIN_CELL);
    let wanted = model.cells(cell);
    // One of the program's longest lines must correspond to the model answer's longest.
    let mut candidates = actual.to_vec();
    candidates.sort_by(|one, other| length(other).total_cmp(&length(one)));
    [1.0, -1.0].into_iter().any(|mirror| {
        let aligned = candidates
            .iter()
            .take(MAX_TURNS)
            .map(|segment| direction(longest) - mirror * direction(segment));
        let upright = if mirror < 0.0 { PI } else { 0.0 };
        let mut angles = vec![upright];
        if !must_be_upright {
            angles.extend(
                aligned
                    .chain([0.0])
                    .flat_map(|angle| [angle, angle + PI].map(|angle| angle.rem_euclid(TAU))),
            );
            angles.sort_by(f64::total_cmp);
            angles.dedup_by(|one, other| (*one - *other).abs() < 1e-3);
        }
        let turned = angles
            .into_iter()
            .map(|angle| Centred::new(actual, mirror, angle));
        let mut fitting = turned.filter(|drawing| {
            (drawing.size.0 - model.size.0)
                .abs()
                .max((drawing.size.1 - model.size.1).abs())
                <= 1.5 * cell
        });
        fitting.any(|drawing| {
            let found = drawing.cells(cell);
            covers(&found, &wanted) && covers(&wanted, &found)
        })
    })
}

/// Returns how `actual` differs from `expected`. A colour counts only if the instructions name it.
pub(super) fn difference(context: &Context, expected: &[Shape], actual: &[Shape]) -> Option<Message> {
    let must_be_upright = UPRIGHT.iter().any(|word| context.mentions(word));
    if !have_same_lines(&segments(expected), &segments(actual), must_be_upright) {
        return Some(message!(
            "checks.drawing-differs",
            "the drawing is not the expected one"
        ));
    }
    expected.iter().find_map(|shape| {
        let colour = shape.names.iter().find(|name| context.mentions(name))?.as_str();
        let has = |is_filled: bool| {
            actual
                .iter()
                .any(|other| other.colour == shape.colour && (other.filled || !is_filled))
        };
        if !has(false) {
            Some(message!(
                "checks.colour-missing",
                "the colour `{colour}` is missing",
                colour
            ))
        } else {
            (!has(shape.filled))
                .then(|| message!("checks.fill-missing", "no area is filled with `{colour}`", colour))
        }
    })
}
