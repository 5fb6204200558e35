//! Curves over time, with faults as bands behind them.

use std::ops::Range;

use plotters::{
    chart::ChartBuilder,
    coord::ranged1d::{DefaultFormatting, KeyPointHint, Ranged},
    element::{Circle, PathElement, Polygon, Rectangle},
    style::{Color as _, ShapeStyle},
};

use super::{Area, Colour, DrawError, PlotError, dots, draw, text_style, ticks};

/// The size of a plot.
const SIZE: (u32, u32) = (1120, 520);

/// Curves over time.
#[derive(Debug)]
pub(crate) struct Lines {
    /// A description for screen readers.
    pub(crate) about: String,
    /// The length of the time axis in seconds.
    pub(crate) seconds: f64,
    pub(crate) axis: Axis,
    pub(crate) lines: Vec<Line>,
    pub(crate) bands: Vec<Band>,
}

/// The axis of values.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Axis {
    /// Formats a value.
    pub(crate) label: fn(f64) -> String,
    /// The largest value, if it is known in advance.
    pub(crate) most: Option<f64>,
    /// Whether the axis is logarithmic if values differ by more than a factor of 30.
    pub(crate) by_factors: bool,
}

impl Axis {
    /// Returns a linear axis that fits its values.
    pub(crate) const fn linear(label: fn(f64) -> String) -> Self {
        Self { label, most: None, by_factors: false }
    }
}

/// A curve.
#[derive(Debug)]
pub(crate) struct Line {
    pub(crate) colour: Colour,
    /// Seconds and values; `None` is a gap.
    pub(crate) points: Vec<(f64, Option<f64>)>,
    /// Whether the area below is filled, down to the previous curve if that is filled too.
    pub(crate) filled: bool,
}

/// A period of time.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) struct Band {
    /// Its begin in seconds.
    pub(crate) from: f64,
    /// Its end in seconds.
    pub(crate) to: f64,
}

/// The unit of a time axis.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) struct Unit {
    pub(crate) seconds: f64,
    pub(crate) name: &'static str,
}

impl Unit {
    /// Returns the suitable unit for a time axis of this length.
    pub(crate) fn of(seconds: f64) -> Self {
        match seconds {
            _ if seconds <= 180.0 => Self { seconds: 1.0, name: "seconds" },
            _ if seconds <= 3.0 * 3600.0 => Self { seconds: 60.0, name: "minutes" },
            _ if seconds <= 3.0 * 86_400.0 => Self { seconds: 3600.0, name: "hours" },
            _ => Self { seconds: 86_400.0, name: "days" },
        }
    }
}

/// Draws curves over time.
pub(crate) fn lines(plot: &Lines) -> Result<String, PlotError> {
    draw(&plot.about, SIZE, |area| paint(area, plot))
}

fn paint(area: &Area<'_>, plot: &Lines) -> Result<(), DrawError> {
    let unit = Unit::of(plot.seconds);
    let scale = Scale::of(plot);
    let width = (plot.seconds / unit.seconds).max(1e-6);
    let times = ticks(0.0, width, 6);
    let mut chart = ChartBuilder::on(area)
        .margin_top(18)
        .margin_right(36)
        .margin_bottom(4)
        .x_label_area_size(72)
        .y_label_area_size(112)
        .build_cartesian_2d(
            Marked { range: 0.0..width, marks: times },
            Marked { range: scale.least..scale.most, marks: scale.ticks.clone() },
        )?;
    let band = |band: &Band| {
        let x_of = |at: f64| (at / unit.seconds).clamp(0.0, width);
        // Very short bands are widened to be visible.
        let from = x_of(band.from);
        let to = x_of(band.to.max(band.from + plot.seconds / 400.0));
        Rectangle::new([(from, scale.least), (to, scale.most)], Colour::Shade.rgb().mix(0.45).filled())
    };
    chart.draw_series(plot.bands.iter().map(band))?;
    chart
        .configure_mesh()
        .disable_x_mesh()
        .light_line_style(Colour::Faint.rgb().mix(0.0))
        .bold_line_style(Colour::Faint.rgb().stroke_width(2))
        .axis_style(Colour::Faint.rgb().stroke_width(2))
        .label_style(text_style(Colour::Ink))
        .axis_desc_style(text_style(Colour::Ink))
        .x_label_formatter(&|value| crate::report::text::three(*value))
        .y_label_formatter(&|value| (plot.axis.label)(scale.value(*value)))
        .x_desc(unit.name)
        .draw()?;
    let mut below: Option<&Line> = None;
    for line in &plot.lines {
        let at = |(time, value): (f64, f64)| (time / unit.seconds, scale.place(value));
        if line.filled {
            for part in parts(line) {
                let times = || part.iter().rev().map(|(time, _)| *time);
                let floor = |time| {
                    below.and_then(|below| value_at(below, time)).map_or(scale.least, |value| scale.place(value))
                };
                let outline = part.iter().copied().map(at);
                let back = times().map(|time| (time / unit.seconds, floor(time)));
                let corners: Vec<_> = outline.chain(back).collect();
                chart.draw_series([Polygon::new(corners, line.colour.rgb().mix(0.25).filled())])?;
            }
            below = Some(line);
        }
        for part in parts(line) {
            let points: Vec<_> = part.iter().copied().map(at).collect();
            let style: ShapeStyle = line.colour.rgb().stroke_width(4);
            if let [point] = points.as_slice() {
                chart.draw_series([Circle::new(*point, 5, line.colour.rgb().filled())])?;
            } else {
                chart.draw_series([PathElement::new(points, style)])?;
            }
        }
    }
    Ok(())
}

/// Returns the sections of a curve between its gaps.
fn parts(line: &Line) -> Vec<Vec<(f64, f64)>> {
    let parts = line.points.split(|(_, value)| value.is_none()).filter(|part| !part.is_empty());
    parts.map(|part| part.iter().filter_map(|&(time, value)| Some((time, value?))).collect()).collect()
}

#[allow(clippy::float_cmp, reason = "stacked curves have exactly the same times")]
fn value_at(line: &Line, time: f64) -> Option<f64> {
    line.points.iter().find(|(at, _)| *at == time).and_then(|(_, value)| *value)
}

/// The scale of the axis of values.
#[derive(Debug)]
struct Scale {
    by_factors: bool,
    least: f64,
    most: f64,
    ticks: Vec<f64>,
}

impl Scale {
    fn of(plot: &Lines) -> Self {
        let values = || plot.lines.iter().flat_map(|line| line.points.iter().filter_map(|(_, value)| *value));
        let largest = values().fold(0.0, f64::max);
        let smallest = values().filter(|value| *value > 0.0).fold(largest, f64::min);
        if plot.axis.by_factors && smallest > 0.0 && largest > smallest * 30.0 {
            let least = smallest.log10().floor();
            let most = largest.log10().ceil();
            let decades = (0..40).map(|at| least + f64::from(at)).take_while(|decade| *decade <= most).collect();
            return Self { by_factors: true, least, most, ticks: decades };
        }
        let most = plot.axis.most.unwrap_or(largest * 1.08);
        let most = if most > 0.0 { most } else { 1.0 };
        Self { by_factors: false, least: 0.0, most, ticks: ticks(0.0, most, 4) }
    }

    fn place(&self, value: f64) -> f64 {
        if self.by_factors { value.max(1e-9).log10().max(self.least) } else { value.min(self.most) }
    }

    fn value(&self, place: f64) -> f64 {
        if self.by_factors { 10f64.powf(place) } else { place }
    }
}

/// An axis with explicit tick marks.
#[derive(Debug)]
struct Marked {
    range: Range<f64>,
    marks: Vec<f64>,
}

impl Ranged for Marked {
    type FormatOption = DefaultFormatting;
    type ValueType = f64;

    fn map(&self, value: &f64, limit: (i32, i32)) -> i32 {
        let from = f64::from(limit.0);
        let to = f64::from(limit.1);
        dots(from + (to - from) * (value - self.range.start) / (self.range.end - self.range.start))
    }

    fn key_points<Hint: KeyPointHint>(&self, _hint: Hint) -> Vec<f64> {
        self.marks.clone()
    }

    fn range(&self) -> Range<f64> {
        self.range.clone()
    }
}
