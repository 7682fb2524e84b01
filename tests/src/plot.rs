//! Draws time series as an SVG chart for the docs. The curves are stacked vertically, each with its own axis.

use std::fmt::Write as _;

/// One colour per curve, legible on both light and dark backgrounds.
const COLOURS: [&str; 3] = ["#2f7ed8", "#c2570c", "#059669"];

const STYLE: &str = "<style>
.ground{fill:#f9fafb}text{fill:#1f2937}.grid{stroke:#d1d5db}
@media(prefers-color-scheme:dark){.ground{fill:#14171c}text{fill:#e5e7eb}.grid{stroke:#3b4252}}
</style>";

const WIDTH: f64 = 720.0;

/// The horizontal range of all curves.
const LEFT: f64 = 56.0;
const RIGHT: f64 = 700.0;

const TITLE_HEIGHT: f64 = 40.0;
const LEGEND_HEIGHT: f64 = 36.0;
const CURVE_HEIGHT: f64 = 84.0;
const TIME_AXIS_HEIGHT: f64 = 48.0;

/// A quantity over time.
#[derive(Debug)]
pub struct Curve {
    /// The name, including the unit.
    pub name: &'static str,
    /// The samples, as elapsed seconds and a value. `None` leaves a gap.
    pub points: Vec<(f64, Option<f64>)>,
}

/// Draws up to three curves.
pub fn draw(title: &str, curves: &[Curve]) -> String {
    let height = TITLE_HEIGHT + (LEGEND_HEIGHT + CURVE_HEIGHT) * curves.len() as f64 + TIME_AXIS_HEIGHT;
    let seconds = curves.iter().flat_map(|curve| &curve.points);
    let times = ticks(seconds.map(|(second, _)| *second).fold(0.0, f64::max));
    let x = |second: f64| LEFT + (RIGHT - LEFT) * second / times[times.len() - 1];
    let mut svg = format!(
        r#"<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {WIDTH} {height}" width="{WIDTH}" height="{height}" role="img" aria-label="{title}" font-family="sans-serif" font-size="12">
<title>{title}</title>
{STYLE}
<rect class="ground" width="{WIDTH}" height="{height}" rx="8"/>
<text x="16" y="26" font-size="16" font-weight="bold">{title}</text>
"#
    );
    let mut line = |line: std::fmt::Arguments<'_>| _ = writeln!(svg, "{line}");
    let mut bottom = TITLE_HEIGHT;
    for (curve, colour) in curves.iter().zip(COLOURS) {
        let top = bottom + LEGEND_HEIGHT;
        bottom = top + CURVE_HEIGHT;
        let values = curve.points.iter().filter_map(|(_, value)| *value);
        let values = ticks(values.fold(0.0, f64::max));
        let y = |value: f64| bottom - CURVE_HEIGHT * value / values[values.len() - 1];
        let legend = top - 14.0;
        line(format_args!(
            r#"<path d="M{LEFT} {legend}h20" stroke="{colour}" stroke-width="3"/><text x="{}" y="{}">{}</text>"#,
            LEFT + 28.0,
            legend + 4.0,
            curve.name
        ));
        for value in &values {
            let y = y(*value);
            line(format_args!(
                r#"<path class="grid" d="M{LEFT} {y:.1}H{RIGHT}"/><text x="{}" y="{:.1}" text-anchor="end">{value}</text>"#,
                LEFT - 8.0,
                y + 4.0
            ));
        }
        for second in &times {
            line(format_args!(
                r#"<path class="grid" d="M{:.1} {top}V{bottom}"/>"#,
                x(*second)
            ));
        }
        let mut path = String::new();
        let mut pen = 'M';
        for (second, value) in &curve.points {
            let Some(value) = value else {
                pen = 'M';
                continue;
            };
            _ = write!(path, "{pen}{:.1} {:.1}", x(*second), y(*value));
            pen = 'L';
        }
        line(format_args!(
            r#"<path d="{path}" fill="none" stroke="{colour}" stroke-width="2" stroke-linejoin="round"/>"#
        ));
    }
    for second in &times {
        line(format_args!(
            r#"<text x="{:.1}" y="{}" text-anchor="middle">{second}</text>"#,
            x(*second),
            bottom + 16.0
        ));
    }
    line(format_args!(
        r#"<text x="{RIGHT}" y="{}" text-anchor="end">seconds</text>"#,
        bottom + 34.0
    ));
    svg + "</svg>\n"
}

/// Returns two to seven round tick values, from zero to at least `max`.
fn ticks(max: f64) -> Vec<f64> {
    let mut steps = (0..).flat_map(|power| [1.0, 2.0, 5.0].map(|digit| digit * 10_f64.powi(power)));
    let step = steps.find(|step| step * 6.0 >= max).unwrap_or(max);
    let mut ticks = vec![0.0, step];
    while ticks[ticks.len() - 1] < max {
        ticks.push(ticks.len() as f64 * step);
    }
    ticks
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ticks_are_round_numbers_that_cover_the_maximum() {
        assert_eq!(ticks(0.0), [0.0, 1.0]);
        assert_eq!(ticks(4.0), [0.0, 1.0, 2.0, 3.0, 4.0]);
        assert_eq!(ticks(90.0), [0.0, 20.0, 40.0, 60.0, 80.0, 100.0]);
        assert_eq!(ticks(1013.0).last(), Some(&1200.0));
    }

    #[test]
    fn curve_has_a_legend_and_gaps_for_missing_values() {
        let points = vec![
            (0.0, Some(0.0)),
            (10.0, Some(2.0)),
            (20.0, None),
            (30.0, Some(1.0)),
        ];
        let name = "load, in requests";
        let svg = draw("A loop", &[Curve { name, points }]);
        assert!(svg.contains(">load, in requests</text>") && svg.contains(">seconds</text>"));
        // The path starts in the lower left corner, and restarts after the gap.
        assert!(svg.contains(r#"d="M56.0 160.0L270.7 76.0M700.0 118.0""#), "{svg}");
        assert!(svg.ends_with("</svg>\n"));
    }
}
