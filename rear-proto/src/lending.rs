//! Lending with a notice: the terms that offers and contracts state, and standby orders.
//!
//! A *guest* is a workload of another domain. Its *notice* is the time that it gets before the provider ends its contract. A
//! *standby order* doesn't fit yet, and asks the provider to make room.

use std::str::FromStr;

use kernel::{Resource, Resources, Span, Time};
use serde::{Deserialize, Serialize};

use crate::{
    flavour::{Flavour, Properties},
    limits::MAX_WORDS,
    refusal::{Code, Refusal},
};

/// A standby order lapses this long after its last repeat. Repeats are at most 30 s apart, so a lost one does no harm.
pub const STANDBY_TIMEOUT: Span = Span::secs(90);

const NOTICE: &str = "lending-notice";
pub(crate) const PREEMPTIBLE: &str = "lending-preemptible";
pub(crate) const SLOTS: &str = "lending-slots";
const YOUNGEST: &str = "lending-youngest";
const LENDABLE: &str = "lending-limit";
const CLOSED: &str = "lending-closed";
const CLOSED_UNTIL: &str = "lending-closed-until";

/// The reason why guests have to leave.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum NoticeCause {
    /// A workload of the machine's own domain needs the room.
    Owner,
    /// The owner has paused lending.
    Pause,
    /// The lending hours are over.
    Hours,
    /// Programs outside Tombolo need the room.
    OutsideUse,
    /// It is another borrower's turn.
    Turn,
}

impl NoticeCause {
    const ALL: [Self; 5] = [Self::Owner, Self::Pause, Self::Hours, Self::OutsideUse, Self::Turn];

    /// Returns whether somebody is waiting for the guests to leave. The lending hours end at a fixed time, so nobody
    /// gains if a guest leaves earlier.
    pub const fn is_urgent(self) -> bool {
        match self {
            Self::Owner | Self::Pause | Self::OutsideUse | Self::Turn => true,
            Self::Hours => false,
        }
    }

    /// Returns its name in JSON and in the properties of offers.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Owner => "Owner",
            Self::Pause => "Pause",
            Self::Hours => "Hours",
            Self::OutsideUse => "OutsideUse",
            Self::Turn => "Turn",
        }
    }

    /// Returns the explanation that a borrower reads.
    pub const fn sentence(self) -> &'static str {
        match self {
            Self::Owner => "the owner needs the machine",
            Self::Pause => "the owner has paused lending",
            Self::Hours => "the lending hours are over",
            Self::OutsideUse => "the owner's programs are using the machine",
            Self::Turn => "it is another borrower's turn",
        }
    }
}

/// A period in which a machine takes no guests.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Closed {
    /// The reason.
    pub cause: NoticeCause,
    /// Its end by the provider's clock, if that is known.
    pub until: Option<Time>,
}

impl Closed {
    /// Creates a period.
    pub const fn new(cause: NoticeCause, until: Option<Time>) -> Self {
        Self { cause, until }
    }

    /// Tells a borrower why, and for how long, a lender lends nothing.
    pub fn sentence(self, lender: &str, now: Time) -> String {
        let state =
            if self.cause == NoticeCause::Hours { "is outside its lending hours" } else { "has paused lending" };
        let left = self.until.map(|until| Span::secs(now.until(until).as_secs().div_ceil(60).max(1) * 60).rounded());
        format!("{lender} {state}{}", left.map_or_else(String::new, |left| format!(" for another {left}")))
    }
}

/// What the properties of an offer say about its guests. The default describes an offer with firm contracts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct LendingTerms {
    /// The notice that new guests get; `None` if their contracts are firm.
    pub notice: Option<Span>,
    /// The amounts that guests with a notice hold.
    pub preemptible: Resources,
    /// The amounts that jobs hold, and could hand over to another user of their own domain.
    pub slots: Resources,
    /// When the newest of these guests arrived. Other domains don't see it.
    pub youngest: Option<Time>,
    /// The most that other domains may have of the available amounts. They only see the result.
    pub lendable: Option<Resources>,
    /// Set while the machine takes no guests.
    pub closed: Option<Closed>,
}

impl LendingTerms {
    /// Reads the terms. A malformed value counts as absent, and an unknown reason for being closed as a pause.
    pub fn read(properties: &Properties) -> Self {
        let amounts = |name| properties.additional.get(name).and_then(|text| parse_amounts(text));
        let closed = properties.additional.get(CLOSED).map(|name| Closed {
            cause: NoticeCause::ALL.into_iter().find(|cause| cause.name() == name).unwrap_or(NoticeCause::Pause),
            until: parse(properties, CLOSED_UNTIL).map(Time),
        });
        Self {
            notice: parse(properties, NOTICE),
            preemptible: amounts(PREEMPTIBLE).unwrap_or_default(),
            slots: amounts(SLOTS).unwrap_or_default(),
            youngest: parse(properties, YOUNGEST).map(Time),
            lendable: amounts(LENDABLE),
            closed,
        }
    }

    /// Replaces the terms in the properties. It leaves out those that would exceed the limit on the number of properties.
    pub fn write(&self, properties: &mut Properties) {
        let values = [
            (NOTICE, self.notice.map(|notice| notice.to_string())),
            (LENDABLE, self.lendable.as_ref().map(print_amounts)),
            (PREEMPTIBLE, (!self.preemptible.is_zero()).then(|| print_amounts(&self.preemptible))),
            (CLOSED, self.closed.map(|closed| closed.cause.name().to_owned())),
            (CLOSED_UNTIL, self.closed.and_then(|closed| closed.until).map(|until| until.0.to_string())),
            (YOUNGEST, self.youngest.map(|since| since.0.to_string())),
            (SLOTS, (!self.slots.is_zero()).then(|| print_amounts(&self.slots))),
        ];
        properties.additional.retain(|known, _| values.iter().all(|(name, _)| name != known));
        // A supernode adds one more property, the zone.
        let room = (MAX_WORDS - 1).saturating_sub(properties.additional.len());
        let present = values.into_iter().filter_map(|(name, value)| Some((name.to_owned(), value?)));
        properties.additional.extend(present.take(room));
    }
}

impl Flavour {
    /// Returns the offer as it would be if all guests with a notice had left.
    #[must_use]
    pub fn without_guests(&self) -> Self {
        let preemptible = LendingTerms::read(&self.properties).preemptible;
        Self { available: self.available.saturating_add(&preemptible).min(&self.base), ..self.clone() }
    }

    /// Returns the offer with the most that a standby order could get, if jobs of the buyer's own domain made room too.
    #[must_use]
    pub fn after_turns(&self) -> Self {
        let mut offer = self.without_guests();
        offer.available = offer.available.saturating_add(&LendingTerms::read(&self.properties).slots).min(&self.base);
        offer
    }
}

impl Refusal {
    /// Returns whether this response to a standby order means that the provider is making room for it.
    pub fn is_standby(&self) -> bool {
        self.code() == Code::Unavailable && self.retry_after.is_some()
    }
}

fn parse<T: FromStr>(properties: &Properties, name: &str) -> Option<T> {
    properties.additional.get(name)?.parse().ok()
}

fn print_amounts(amounts: &Resources) -> String {
    Resource::ALL.map(|resource| format!("{resource}={}", amounts.of(resource))).join(",")
}

/// Skips unknown resources, which a later version may add.
fn parse_amounts(text: &str) -> Option<Resources> {
    let mut amounts = Resources::default();
    for pair in text.split(',') {
        let (name, amount) = pair.split_once('=')?;
        if let Some(resource) = Resource::ALL.into_iter().find(|resource| resource.name() == name) {
            *amounts.of_mut(resource) = amount.parse().ok()?;
        }
    }
    Some(amounts)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn properties(pairs: &[(&str, &str)]) -> Properties {
        let additional = pairs.iter().map(|&(name, value)| (name.to_owned(), value.to_owned())).collect();
        Properties { additional, ..Properties::default() }
    }

    fn terms() -> LendingTerms {
        LendingTerms {
            notice: Some(Span::ZERO),
            preemptible: Resources {
                cpu: "1500m".parse().unwrap(),
                memory: "2Gi".parse().unwrap(),
                ..Resources::default()
            },
            slots: Resources::default(),
            youngest: Some(Time(7)),
            lendable: Some(Resources::default()),
            closed: Some(Closed::new(NoticeCause::Hours, Some(Time(9)))),
        }
    }

    #[test]
    fn terms_keep_their_text_and_replace_earlier_ones() {
        let mut written = properties(&[("notice", "mine")]);
        terms().write(&mut written);
        let expected = properties(&[
            ("notice", "mine"),
            ("lending-notice", "0s"),
            ("lending-preemptible", "cpu=1500m,memory=2Gi,pods=0,storage=0,gpu=0"),
            ("lending-youngest", "7"),
            ("lending-limit", "cpu=0,memory=0,pods=0,storage=0,gpu=0"),
            ("lending-closed", "Hours"),
            ("lending-closed-until", "9"),
        ]);
        assert_eq!(written, expected);
        assert_eq!(LendingTerms::read(&written), terms());
        LendingTerms::default().write(&mut written);
        assert_eq!(written, properties(&[("notice", "mine")]));
    }

    #[test]
    fn unknown_and_malformed_values_do_not_hide_the_others() {
        let odd = [(NOTICE, "soon"), (LENDABLE, "cpu"), (PREEMPTIBLE, "cpu=1500m,tpu=1,memory=2Gi"), (CLOSED, "Heat")];
        let closed = Some(Closed::new(NoticeCause::Pause, None));
        let expected = LendingTerms { preemptible: terms().preemptible, closed, ..LendingTerms::default() };
        assert_eq!(LendingTerms::read(&properties(&odd)), expected);
    }

    #[test]
    fn terms_never_give_an_offer_too_many_properties() {
        let additional = (2..MAX_WORDS).map(|number| (format!("p{number}"), String::new())).collect();
        let mut crowded = Properties { additional, ..Properties::default() };
        terms().write(&mut crowded);
        assert_eq!(LendingTerms::read(&crowded), LendingTerms { notice: terms().notice, ..LendingTerms::default() });
    }
}
