//! Faults in the format of scenario files: a flat table with the kind as a word, and the values for this kind.

use kernel::Span;
use serde::Deserialize;

use super::{Fault, FaultKind, FaultTarget, LinkSpec, Range, Schedule, invalid::Invalid};

/// The duration of a fault without an end: a year exceeds the length of any run.
const FOR_GOOD: Span = Span::secs(365 * 86_400);
/// The keys for the properties of a link.
const LINK_KEYS: [&str; 5] = ["latency", "lost", "twice", "late", "bandwidth"];

/// A `[[faults]]` table.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub(super) struct FaultTable {
    kind: Kind,
    who: Option<String>,
    count: Option<Count>,
    at: Option<Span>,
    every: Option<Range<Span>>,
    rolling: Option<Range<Span>>,
    lasts: Option<Range<Span>>,
    latency: Option<Range<Span>>,
    lost: Option<u64>,
    twice: Option<u64>,
    late: Option<u64>,
    bandwidth: Option<u64>,
    by: Option<Range<Span>>,
    sync: Option<Range<Span>>,
    percent: Option<u64>,
}

/// The number of targets at a time.
#[derive(Debug, Clone, Copy, Deserialize)]
#[serde(untagged, expecting = "expected a number or \"all\"")]
enum Count {
    Number(u32),
    All(All),
}

#[derive(Debug, Clone, Copy, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum All {
    All,
}

/// The words for kinds of faults.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Kind {
    Partition,
    Hold,
    Crash,
    Bounce,
    Churn,
    Sleep,
    Return,
    Slow,
    Lossy,
    Duplicate,
    Reorder,
    Narrow,
    SkewedClock,
    FullDisk,
    SlowDisk,
    LostDisk,
    Liar,
    Upgrade,
    Reprice,
    Withdraw,
    Remove,
    Deal,
    Propose,
    Publish,
    HttpOutage,
}

impl Kind {
    const fn name(self) -> &'static str {
        match self {
            Self::Partition => "partition",
            Self::Hold => "hold",
            Self::Crash => "crash",
            Self::Bounce => "bounce",
            Self::Churn => "churn",
            Self::Sleep => "sleep",
            Self::Return => "return",
            Self::Slow => "slow",
            Self::Lossy => "lossy",
            Self::Duplicate => "duplicate",
            Self::Reorder => "reorder",
            Self::Narrow => "narrow",
            Self::SkewedClock => "skewed-clock",
            Self::FullDisk => "full-disk",
            Self::SlowDisk => "slow-disk",
            Self::LostDisk => "lost-disk",
            Self::Liar => "liar",
            Self::Upgrade => "upgrade",
            Self::Reprice => "reprice",
            Self::Withdraw => "withdraw",
            Self::Remove => "remove",
            Self::Deal => "deal",
            Self::Propose => "propose",
            Self::Publish => "publish",
            Self::HttpOutage => "http-outage",
        }
    }

    /// Returns the keys that this kind of fault can't do without.
    const fn required_keys(self) -> &'static [&'static str] {
        match self {
            Self::Bounce | Self::Churn | Self::Return | Self::Upgrade | Self::Remove | Self::Deal | Self::Publish => {
                &[]
            }
            Self::Partition
            | Self::Hold
            | Self::Crash
            | Self::Sleep
            | Self::FullDisk
            | Self::LostDisk
            | Self::Withdraw
            | Self::Propose
            | Self::HttpOutage => &["lasts"],
            Self::Slow => &["lasts", "latency"],
            Self::Lossy => &["lasts", "lost"],
            Self::Duplicate => &["lasts", "twice"],
            Self::Reorder => &["lasts", "late"],
            Self::Narrow => &["lasts", "bandwidth"],
            Self::SkewedClock => &["lasts", "by"],
            Self::SlowDisk => &["lasts", "sync"],
            Self::Liar => &["lasts", "percent"],
            Self::Reprice => &["percent"],
        }
    }

    fn supports(self, key: &str) -> bool {
        let required = self.required_keys();
        // A fault of a link may also change the link's other properties.
        let changes_link = required.iter().any(|key| LINK_KEYS.contains(key));
        required.contains(&key) || changes_link && LINK_KEYS.contains(&key) || self == Self::Churn && key == "lasts"
    }
}

impl FaultTable {
    /// Converts the table to a fault. `line` has the link's usual properties, `nodes` is the total number of nodes.
    pub(super) fn read(self, link: LinkSpec, nodes: u32) -> Result<Fault, Invalid> {
        self.check_keys()?;
        let when = match (self.at, self.every, self.rolling) {
            (Some(at), None, None) => Schedule::At(at),
            (None, Some(pauses), None) => Schedule::Every(pauses),
            (at, None, Some(pauses)) => Schedule::Rolling(at.unwrap_or(Span::ZERO), pauses),
            (Some(_), Some(_), _) => return Err(Invalid::new("every", "cannot be combined with 'at'")),
            (None, Some(_), Some(_)) => return Err(Invalid::new("rolling", "cannot be combined with 'every'")),
            (None, None, None) => {
                return Err(Invalid::new("kind", "the fault has no start time: add 'at', 'every' or 'rolling'"));
            }
        };
        let Self { kind, latency, lost, twice, late, bandwidth, .. } = self;
        let link = LinkSpec {
            latency: latency.unwrap_or(link.latency),
            lost: lost.unwrap_or(link.lost),
            twice: twice.unwrap_or(link.twice),
            late: late.unwrap_or(link.late),
            bandwidth: bandwidth.unwrap_or(link.bandwidth),
        };
        // `check_keys` has checked that all necessary values are there.
        let nothing = Range::just(Span::ZERO);
        let trouble = match kind {
            Kind::Partition => FaultKind::Partition,
            Kind::Hold => FaultKind::Hold,
            Kind::Crash => FaultKind::Crash,
            Kind::Bounce => FaultKind::Bounce,
            Kind::Churn => FaultKind::Churn,
            Kind::Sleep => FaultKind::Sleep,
            Kind::Return => FaultKind::Return,
            Kind::Slow | Kind::Lossy | Kind::Duplicate | Kind::Reorder | Kind::Narrow => FaultKind::Line(link),
            Kind::SkewedClock => FaultKind::Skew(self.by.unwrap_or(nothing)),
            Kind::FullDisk => FaultKind::FullDisk,
            Kind::SlowDisk => FaultKind::SlowDisk(self.sync.unwrap_or(nothing)),
            Kind::LostDisk => FaultKind::LostDisk,
            Kind::Liar => FaultKind::Lie(self.percent.unwrap_or(0)),
            Kind::Upgrade => FaultKind::Upgrade,
            Kind::Reprice => FaultKind::Reprice(self.percent.unwrap_or(0)),
            Kind::Withdraw => FaultKind::Withdraw,
            Kind::Remove => FaultKind::Remove,
            Kind::Deal => FaultKind::Deal,
            Kind::Propose => FaultKind::Propose,
            Kind::Publish => FaultKind::Publish,
            Kind::HttpOutage => FaultKind::HttpOutage,
        };
        let default = if kind == Kind::Churn { FOR_GOOD } else { Span::ZERO };
        let count = match self.count {
            None => 1,
            Some(Count::Number(count)) => count,
            Some(Count::All(All::All)) => nodes,
        };
        Ok(Fault {
            when,
            lasts: self.lasts.unwrap_or(Range::just(default)),
            who: self.who.as_deref().map_or(FaultTarget::Anybody, FaultTarget::read),
            count,
            trouble,
        })
    }

    fn check_keys(&self) -> Result<(), Invalid> {
        let keys = [
            ("lasts", self.lasts.is_some()),
            ("latency", self.latency.is_some()),
            ("lost", self.lost.is_some()),
            ("twice", self.twice.is_some()),
            ("late", self.late.is_some()),
            ("bandwidth", self.bandwidth.is_some()),
            ("by", self.by.is_some()),
            ("sync", self.sync.is_some()),
            ("percent", self.percent.is_some()),
        ];
        let kind = self.kind.name();
        for (key, is_there) in keys {
            if !is_there && self.kind.required_keys().contains(&key) {
                return Err(Invalid::new("kind", format!("'{kind}' requires '{key}', which is missing")));
            }
            if is_there && !self.kind.supports(key) {
                return Err(Invalid::new(key, format!("'{kind}' does not support '{key}'")));
            }
        }
        Ok(())
    }
}
