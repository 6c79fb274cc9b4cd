//! Draws when each pod's first request arrived, for the README.

use std::time::Duration;

const WIDTH: f64 = 760.0;
/// The time axis begins and ends here, which leaves room for the pods' names and the last label.
const LEFT: f64 = 70.0;
const RIGHT: f64 = 730.0;
const POD_HEIGHT: f64 = 15.0;
const TITLE_HEIGHT: f64 = 38.0;
const AXIS_HEIGHT: f64 = 58.0;
const MAX_TICKS: u128 = 10;

/// The picture has a background of its own, so that it is readable on any page.
const STYLE: &str = "text { font: 12px system-ui, sans-serif; fill: #59636e } \
    .title { font-size: 15px; font-weight: 600; fill: #1f2328 } \
    rect { fill: #fff; stroke: #d1d9e0 } line { stroke: #d1d9e0 } \
    @media (prefers-color-scheme: dark) { text { fill: #9198a1 } .title { fill: #f0f6fc } \
    rect { fill: #0d1117; stroke: #3d444d } line { stroke: #3d444d } }";

pub struct Start<'a> {
    pub method: &'a str,
    pub colour: &'a str,
    /// How long after the earliest pod's first request each pod's arrived, in order.
    pub delays: &'a [Duration],
}

impl Start<'_> {
    fn spread(&self) -> Duration {
        self.delays.last().copied().unwrap_or_default()
    }

    fn height(&self) -> f64 {
        TITLE_HEIGHT + POD_HEIGHT * self.delays.len() as f64
    }
}

/// All starts share one time axis.
pub fn svg(starts: &[Start]) -> String {
    let longest = starts.iter().map(Start::spread).max().unwrap_or_default();
    let axis = Axis::reaching(longest);
    let mut elements = Vec::new();
    let mut top = 0.0;
    for start in starts {
        elements.extend(draw_start(start, &axis, top));
        top += start.height();
    }
    elements.extend(draw_axis(&axis, top));
    let height = top + AXIS_HEIGHT;
    format!(
        "<svg xmlns=\"http://www.w3.org/2000/svg\" width=\"{WIDTH}\" viewBox=\"0 0 {WIDTH} {height}\">\n\
         <style>{STYLE}</style>\n\
         <rect x=\"0.5\" y=\"0.5\" width=\"{}\" height=\"{}\" rx=\"6\"/>\n{}\n</svg>\n",
        WIDTH - 1.0,
        height - 1.0,
        elements.join("\n")
    )
}

/// In milliseconds.
struct Axis {
    step: u128,
    end: u128,
}

impl Axis {
    fn reaching(longest: Duration) -> Self {
        let milliseconds = longest.as_millis() + 1;
        let mut round_steps =
            (0..).flat_map(|power| [1, 2, 5].map(|digit| digit * 10_u128.pow(power)));
        let step = round_steps
            .find(|step| step * MAX_TICKS >= milliseconds)
            .unwrap();
        Self { step, end: milliseconds.next_multiple_of(step) }
    }

    fn x(&self, milliseconds: f64) -> f64 {
        LEFT + (RIGHT - LEFT) * milliseconds / self.end as f64
    }
}

fn draw_start(start: &Start, axis: &Axis, top: f64) -> Vec<String> {
    let Start { method, colour, .. } = start;
    let spread = start.spread().as_secs_f64() * 1e3;
    let title_y = top + 27.0;
    let mut elements = vec![format!(
        r#"<text class="title" x="16" y="{title_y}">{method}: {spread:.0} ms apart</text>"#
    )];
    for (index, delay) in start.delays.iter().enumerate() {
        let x = axis.x(delay.as_secs_f64() * 1e3);
        let y = top + TITLE_HEIGHT + POD_HEIGHT * (index as f64 + 0.5);
        elements.extend([
            format!(r#"<text x="16" y="{}">pod {}</text>"#, y + 4.0, index + 1),
            format!(r#"<path d="M{x:.1} {y}H{RIGHT}" stroke="{colour}" stroke-width="5" opacity="0.35"/>"#),
            format!(r#"<circle cx="{x:.1}" cy="{y}" r="5" fill="{colour}"/>"#),
        ]);
    }
    elements
}

fn draw_axis(axis: &Axis, top: f64) -> Vec<String> {
    let y = top + 10.0;
    let mut elements = vec![format!(r#"<line x1="{LEFT}" x2="{RIGHT}" y1="{y}" y2="{y}"/>"#)];
    for tick in (0..=axis.end).step_by(axis.step as usize) {
        let x = axis.x(tick as f64);
        elements.extend([
            format!(r#"<line x1="{x:.1}" x2="{x:.1}" y1="{y}" y2="{}"/>"#, y + 5.0),
            format!(r#"<text x="{x:.1}" y="{}" text-anchor="middle">{tick}</text>"#, y + 19.0),
        ]);
    }
    elements.push(format!(
        r#"<text x="{}" y="{}" text-anchor="middle">when each pod's first request reached the target, in ms after the earliest</text>"#,
        (LEFT + RIGHT) / 2.0,
        y + 37.0
    ));
    elements
}
