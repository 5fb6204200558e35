//! Domains as a ring, with lines between partners.

use std::f64::consts::TAU;

use plotters::{
    element::{Circle, PathElement, Text},
    style::{
        Color as _,
        text_anchor::{HPos, Pos, VPos},
    },
};

use super::{Area, Colour, DrawError, PlotError, dots, draw, text_style};
use crate::report::text::short;

const SIZE: (u32, u32) = (1120, 820);
const MIDDLE: (f64, f64) = (560.0, 410.0);
const RADIUS: f64 = 320.0;
/// The most domains with names; more names would overlap.
const NAMED: usize = 40;
/// The most characters of a name that fit beside the ring.
const NAME: usize = 18;

/// A domain of the ring.
#[derive(Debug)]
pub(crate) struct RingDomain {
    pub(crate) name: String,
    /// Its number of nodes, which determines its size in the plot.
    pub(crate) nodes: u32,
}

/// Draws domains as a ring; `partners` are pairs of indices into `places`.
pub(crate) fn ring(about: &str, domains: &[RingDomain], partners: &[(u32, u32)]) -> Result<String, PlotError> {
    draw(about, SIZE, |area| paint(area, domains, partners))
}

#[allow(clippy::cast_precision_loss, reason = "positions on a plot")]
fn paint(area: &Area<'_>, domains: &[RingDomain], partners: &[(u32, u32)]) -> Result<(), DrawError> {
    let angle = |at: usize| TAU * at as f64 / domains.len().max(1) as f64 - TAU / 4.0;
    let at = |angle: f64, radius: f64| (dots(MIDDLE.0 + radius * angle.cos()), dots(MIDDLE.1 + radius * angle.sin()));
    // Lines get fainter if there are more of them.
    let strength = (60.0 / partners.len().max(1) as f64).clamp(0.06, 0.8);
    for &(one, other) in partners {
        let line = vec![at(angle(one as usize), RADIUS), at(angle(other as usize), RADIUS)];
        area.draw(&PathElement::new(line, Colour::Blue.rgb().mix(strength).stroke_width(2)))?;
    }
    let largest = domains.iter().map(|domain| domain.nodes).max().unwrap_or(1).max(1);
    // Neighbours must not touch.
    let spacing = (TAU * RADIUS / domains.len().max(1) as f64 / 2.2).min(44.0);
    for (index, domain) in domains.iter().enumerate() {
        let size = (f64::from(domain.nodes) / f64::from(largest)).sqrt() * spacing;
        let centre = at(angle(index), RADIUS);
        area.draw(&Circle::new(centre, dots(size).max(3), Colour::Blue.rgb().filled()))?;
        if domains.len() > NAMED {
            continue;
        }
        let direction = angle(index);
        let outside = at(angle(index), RADIUS + spacing + 18.0);
        let anchor = match direction.cos() {
            x if x > 0.15 => HPos::Left,
            x if x < -0.15 => HPos::Right,
            _ => HPos::Center,
        };
        let style = text_style(Colour::Ink).pos(Pos::new(anchor, VPos::Center));
        area.draw(&Text::new(short(&domain.name, NAME), outside, style))?;
    }
    Ok(())
}
