//! The HTML page: one self-contained file without scripts or network access.

use std::fmt::Write as _;

use super::{figures::Figure, text};
use crate::{
    measure::{Figures, ratio, to_f64},
    outcome::Outcome,
};

/// The most violations on the page; the JSON data has all of them.
const VIOLATIONS: usize = 50;

/// The contents of a page.
#[derive(Debug)]
pub(super) struct Page<'a> {
    /// All runs.
    pub(super) runs: &'a [Outcome],
    /// The run that is shown in detail.
    pub(super) shown: &'a Outcome,
    /// The same run without capacity digests.
    pub(super) without_digests: Option<&'a Outcome>,
    /// The command that repeats the shown run.
    pub(super) command: &'a str,
    /// Plots of the shown run.
    pub(super) figures: &'a [Figure],
}

impl Page<'_> {
    /// Returns the page as HTML.
    pub(super) fn html(&self) -> String {
        let title = text::escape(&self.shown.scenario);
        let mut html = String::new();
        html.push_str("<!doctype html>\n<html lang=\"en\">\n<head>\n<meta charset=\"utf-8\">\n");
        html.push_str("<meta name=\"viewport\" content=\"width=device-width, initial-scale=1\">\n");
        // The page runs no scripts and loads nothing.
        html.push_str(
            "<meta http-equiv=\"Content-Security-Policy\" content=\"default-src 'none'; style-src 'unsafe-inline'\">\n",
        );
        html.push_str(&format!("<title>{title} · Tombolo simulation</title>\n"));
        html.push_str(&format!("<style>\n{}</style>\n</head>\n<body>\n", include_str!("page.css")));
        self.head(&title, &mut html);
        self.violations(&mut html);
        self.misbehaviour(&mut html);
        self.plots(&mut html);
        self.digests(&mut html);
        self.runs(&mut html);
        self.messages(&mut html);
        self.domains(&mut html);
        html.push_str("<footer>The data of this page is in <code>report.json</code> in the same folder. ");
        html.push_str("All times are virtual, except for wall time.</footer>\n</body>\n</html>\n");
        html
    }

    fn head(&self, title: &str, html: &mut String) {
        let shown = self.shown;
        let verdict = match shown.violations.len() {
            0 => "<span class=\"verdict good\">Passed</span>".to_owned(),
            1 => "<span class=\"verdict bad\">1 violation</span>".to_owned(),
            count => format!("<span class=\"verdict bad\">{} violations</span>", text::whole(count as u64)),
        };
        html.push_str(&format!("<header>\n<h1>{title}</h1>\n<p>{verdict} · seed {}</p>\n</header>\n", shown.seed));
        if !self.command.is_empty() {
            html.push_str(&format!("<pre>{}</pre>\n", text::escape(self.command)));
        }
        html.push_str("<dl>\n");
        for (name, value) in figures(shown) {
            let class = if name == "Trace" { " class=\"hash\"" } else { "" };
            html.push_str(&format!("<div><dt>{name}</dt><dd{class}>{value}</dd></div>\n"));
        }
        html.push_str("</dl>\n");
    }

    fn violations(&self, html: &mut String) {
        let violations = &self.shown.violations;
        if violations.is_empty() {
            return;
        }
        html.push_str("<h2>Violations</h2>\n");
        Table::new(violations.iter().take(VIOLATIONS))
            .number("At", |violation| text::millis(to_f64(violation.at_ms)))
            .text("Node", |violation| text::escape(&violation.node))
            .column("What", " class=\"what\"", |violation| {
                format!("{} — {}", text::escape(&violation.what), text::escape(&violation.detail))
            })
            .write(html);
        if violations.len() > VIOLATIONS {
            html.push_str(&format!("<p>And {} more.</p>\n", text::whole((violations.len() - VIOLATIONS) as u64)));
        }
    }

    fn misbehaviour(&self, html: &mut String) {
        let Some(costs) = &self.shown.measures.misbehaviour else { return };
        html.push_str(&format!("<h2>Misbehaviour</h2>\n<p>{}.</p>\n", text::escape(&costs.to_string())));
        let count = |count: usize| text::whole(count as u64);
        Table::new(&costs.nodes)
            .text("Node", |node| text::escape(&node.node))
            .text("Misbehaviour", |node| node.kinds.join(", "))
            .number("Lowest rating", |node| node.rating.map_or_else(|| "—".to_owned(), text::three))
            .number("Nodes that try it last", |node| count(node.tried_last_by))
            .number("Offers kept", |node| count(node.offers))
            .number("Unused orders", |node| count(node.unused))
            .number("Capacity of unused orders", |node| text::percent(node.unused_share))
            .number("Rows", |node| count(node.rows))
            .write(html);
    }

    fn plots(&self, html: &mut String) {
        html.push_str("<h2>Measures</h2>\n<div class=\"figures\">\n");
        for figure in self.figures {
            let title = text::escape(figure.title);
            let note = text::escape(&figure.note);
            html.push_str(&format!("<figure>\n<figcaption><b>{title}</b><span class=\"note\">{note}</span>"));
            if !figure.legend.is_empty() {
                html.push_str("<span class=\"legend\">");
                for (colour, name) in &figure.legend {
                    let name = text::escape(name);
                    html.push_str(&format!("<span><i class=\"{}\"></i>{name}</span>", colour.class()));
                }
                html.push_str("</span>");
            }
            html.push_str(&format!("</figcaption>\n{}</figure>\n", figure.svg));
        }
        html.push_str("</div>\n");
    }

    fn digests(&self, html: &mut String) {
        let Some(without) = self.without_digests else { return };
        let one = self.shown.figures();
        let other = without.figures();
        html.push_str("<h2>With and without capacity digests</h2>\n");
        let row = |name: &str, of: fn(&Figures) -> f64, show: fn(f64) -> String| {
            let with = of(&one);
            let without = of(&other);
            let change = if without > 0.0 { signed(with / without - 1.0) } else { "—".to_owned() };
            (name.to_owned(), show(with), show(without), change)
        };
        let ran = |outcome: &Outcome| ratio(outcome.intents.running, outcome.intents.total);
        let rows = [
            row("LIST_FLAVOURS per intent", |measures| measures.lists_per_intent, text::number),
            row("Messages per intent", |measures| measures.messages_per_intent, text::number),
            row("Bytes per intent", |measures| measures.bytes_per_intent, text::bytes),
            row(
                "Time to running, median",
                |measures| measures.to_running.p50.map_or(0.0, |span| to_f64(span.0)),
                text::millis,
            ),
            ("Intents that ran".to_owned(), text::percent(ran(self.shown)), text::percent(ran(without)), String::new()),
        ];
        Table::new(rows)
            .text("", |(name, ..)| name.clone())
            .number("With", |(_, with, ..)| with.clone())
            .number("Without", |(.., without, _)| without.clone())
            .number("Difference", |(.., change)| change.clone())
            .write(html);
    }

    fn runs(&self, html: &mut String) {
        if self.runs.len() < 2 {
            return;
        }
        let held = self.runs.iter().filter(|run| run.violations.is_empty()).count() as u64;
        html.push_str(&format!(
            "<h2>Runs: {} of {} passed</h2>\n",
            text::whole(held),
            text::whole(self.runs.len() as u64)
        ));
        let verdict = |run: &Outcome| match run.violations.first() {
            None => "<span class=\"good\">passed</span>".to_owned(),
            Some(first) => format!("<span class=\"bad\">{}</span>", text::escape(&first.what)),
        };
        Table::new(self.runs.iter().map(|run| (run, run.figures())))
            .number("Seed", |(run, _)| run.seed.to_string())
            .text("Invariants", |(run, _)| verdict(run))
            .number("Intents", |(run, _)| text::whole(run.intents.total))
            .number("Ran", |(run, _)| text::whole(run.intents.running))
            .number("Refused", |(run, _)| text::whole(run.intents.refused))
            .number("Failed", |(run, _)| text::whole(run.intents.failed))
            .number("p50", |(_, figures)| text::span(figures.to_running.p50))
            .number("p99", |(_, figures)| text::span(figures.to_running.p99))
            .number("Messages per intent", |(_, figures)| text::number(figures.messages_per_intent))
            .number("Wall time", |(run, _)| text::millis(run.wall_s * 1000.0))
            .write(html);
    }

    fn messages(&self, html: &mut String) {
        let measures = &self.shown.measures;
        if measures.messages.is_empty() {
            return;
        }
        html.push_str("<details>\n<summary>Messages by kind</summary>\n");
        let total = self.shown.intents.total.max(1);
        Table::new(&measures.messages)
            .text("Message", |(name, _)| text::escape(name))
            .number("Sent", |(_, (count, _))| text::whole(*count))
            .number("Per intent", |(_, (count, _))| text::number(ratio(*count, total)))
            .number("Bytes", |(_, (_, bytes))| text::bytes(to_f64(*bytes)))
            .number("Each", |(_, (count, bytes))| text::bytes(ratio(*bytes, (*count).max(1))))
            .write(html);
        html.push_str("</details>\n");
    }

    fn domains(&self, html: &mut String) {
        html.push_str("<details>\n<summary>Domains</summary>\n");
        Table::new(&self.shown.measures.domains)
            .text("Domain", |domain| text::escape(&domain.name))
            .number("Nodes", |domain| text::whole(domain.nodes.into()))
            .number("Intents", |domain| text::whole(domain.intents))
            .number("Ran", |domain| text::whole(domain.ran))
            .number("Core-hours sold", |domain| text::three(domain.sold / 3600.0))
            .number("Core-hours bought", |domain| text::three(domain.bought / 3600.0))
            .write(html);
        html.push_str("</details>\n");
    }
}

/// Returns the figures at the top of a page.
fn figures(outcome: &Outcome) -> Vec<(&'static str, String)> {
    let figures = outcome.figures();
    let intents = &outcome.intents;
    let of_all = |count: u64| {
        let share = text::percent(ratio(count, intents.total));
        format!("{} <small>{share}</small>", text::whole(count))
    };
    let mut all = vec![
        ("Nodes", text::whole(outcome.nodes.into())),
        ("Domains", text::whole(outcome.measures.domains.len() as u64)),
        ("Virtual time", text::millis(outcome.virtual_s * 1000.0)),
        ("Wall time", text::millis(outcome.wall_s * 1000.0)),
        ("Events", text::whole(outcome.events)),
        ("Events per second", text::number(figures.events_per_second)),
        ("Intents", text::whole(intents.total)),
        ("Ran", of_all(intents.running)),
        ("Refused", of_all(intents.refused)),
        ("Failed", of_all(intents.failed)),
        ("Time to running, p50", text::span(figures.to_running.p50)),
        ("p95", text::span(figures.to_running.p95)),
        ("p99", text::span(figures.to_running.p99)),
        ("Messages per intent", text::number(figures.messages_per_intent)),
        ("Bytes per intent", text::bytes(figures.bytes_per_intent)),
        ("LIST_FLAVOURS per intent", text::number(figures.lists_per_intent)),
        ("Utilisation", text::percent(figures.utilisation)),
    ];
    if let Some(price) = figures.price {
        all.push(("Price per core and hour", text::euros(price.into())));
    }
    if let Some(fairness) = figures.fairness {
        all.push(("Fairness (Jain's index)", text::three(fairness)));
    }
    if outcome.measures.bytes_per_node > 0 {
        all.push(("Memory per node", text::bytes(to_f64(outcome.measures.bytes_per_node))));
    }
    all.push(("Trace", text::escape(&text::short(&outcome.trace_hash, 33))));
    all
}

/// A table with one row for each item, built column by column. The cells must be valid HTML.
struct Table<T> {
    head: String,
    rows: Vec<(T, String)>,
}

impl<T> Table<T> {
    fn new(items: impl IntoIterator<Item = T>) -> Self {
        Self { head: String::new(), rows: items.into_iter().map(|item| (item, String::new())).collect() }
    }

    fn text(self, name: &str, cell: impl Fn(&T) -> String) -> Self {
        self.column(name, "", cell)
    }

    fn number(self, name: &str, cell: impl Fn(&T) -> String) -> Self {
        self.column(name, " class=\"n\"", cell)
    }

    fn column(mut self, name: &str, attributes: &str, cell: impl Fn(&T) -> String) -> Self {
        let _ = write!(self.head, "<th{attributes}>{name}</th>");
        for (item, row) in &mut self.rows {
            let _ = write!(row, "<td{attributes}>{}</td>", cell(item));
        }
        self
    }

    fn write(self, html: &mut String) {
        let _ = writeln!(html, "<div class=\"wide\"><table>\n<thead><tr>{}</tr></thead>\n<tbody>", self.head);
        for (_, row) in self.rows {
            let _ = writeln!(html, "<tr>{row}</tr>");
        }
        html.push_str("</tbody>\n</table></div>\n");
    }
}

/// Returns a change in per cent, with its sign.
fn signed(change: f64) -> String {
    let size = text::percent(change.abs());
    if change < 0.0 { format!("−{size}") } else { format!("+{size}") }
}
