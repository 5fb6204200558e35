//! Money and prices, exact to a millionth of the currency, and the price of a partition.

use std::{fmt, str::FromStr};

use kernel::{Resource, Resources};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

/// Millionths of a currency's unit in one unit.
const MICROS: u64 = 1_000_000;
/// The signs that people write instead of a currency's code.
pub(crate) const CURRENCY_SIGNS: [(&str, &str); 3] = [("$", "USD"), ("€", "EUR"), ("£", "GBP")];

/// An amount of money in millionths of its currency's unit; prints as a decimal (`0.1`, `2.5`).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct Money(pub u64);

/// An ISO 4217 currency code: three capital letters.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Currency([u8; 3]);

/// The period that a price is for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Period {
    /// 60 seconds.
    Minute,
    /// 60 minutes.
    Hour,
    /// 24 hours.
    Day,
    /// 30 days.
    Month,
}

/// The price of a whole flavour per period, and the resources that determine the price of a part.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Price {
    /// The amount for the whole base.
    pub amount: Money,
    /// The currency.
    pub currency: Currency,
    /// The period.
    pub period: Period,
    /// The priced resources. A partition costs its largest share of any of them.
    pub priced: Vec<Resource>,
}

/// An amount of money per period, as in ceilings, offers and selectors.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rate {
    /// The amount.
    pub amount: Money,
    /// The currency.
    pub currency: Currency,
    /// The period.
    pub period: Period,
}

/// A relay's surcharge on a price, in millionths of the price; prints as per cent (`2.5%`).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct Margin(pub u32);

impl Margin {
    /// Returns a relay's price for a contract that costs it `inner`, rounded up to a millionth; `None` if that is too
    /// large.
    pub fn on(self, inner: Money) -> Option<Money> {
        let charged = (u128::from(inner.0) * (u128::from(MICROS) + u128::from(self.0))).div_ceil(u128::from(MICROS));
        u64::try_from(charged).ok().map(Money)
    }

    /// Returns the most that a relay may pay if its own price must not exceed `outer`. Rounds down, so that its price
    /// stays within that.
    pub fn off(self, outer: Money) -> Money {
        let most = u128::from(outer.0) * u128::from(MICROS) / (u128::from(MICROS) + u128::from(self.0));
        Money(u64::try_from(most).unwrap_or(u64::MAX))
    }
}

impl fmt::Display for Margin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // A millionth of the price is a ten-thousandth of a per cent.
        write!(f, "{}%", Money(u64::from(self.0) * 100))
    }
}

impl FromStr for Margin {
    type Err = ParsePriceError;

    fn from_str(text: &str) -> Result<Self, ParsePriceError> {
        let wrong =
            || ParsePriceError::new(text, "a margin in per cent, such as 2.5%, with at most four decimal places");
        let percent: Money = text.trim().strip_suffix('%').ok_or_else(wrong)?.trim().parse().map_err(|_| wrong())?;
        if !percent.0.is_multiple_of(100) {
            return Err(wrong());
        }
        u32::try_from(percent.0 / 100).map(Self).map_err(|_| wrong())
    }
}

impl Serialize for Margin {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if serializer.is_human_readable() { serializer.collect_str(self) } else { self.0.serialize(serializer) }
    }
}

impl<'de> Deserialize<'de> for Margin {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        if deserializer.is_human_readable() {
            String::deserialize(deserializer)?.parse().map_err(de::Error::custom)
        } else {
            u32::deserialize(deserializer).map(Self)
        }
    }
}

impl Money {
    /// Returns this amount × `part` ÷ `whole`, rounded up to a millionth, or `None` if that is too large.
    fn share(self, part: u128, whole: u128) -> Option<Self> {
        if whole == 0 || whole >= 1 << 126 || part >= 1 << 126 {
            return None;
        }
        if let Some(product) = part.checked_mul(self.0.into()) {
            return u64::try_from(product.div_ceil(whole)).ok().map(Self);
        }
        // Long multiplication, bit by bit. It is exact in 128 bits because the remainder stays below `whole`, which is
        // a quantity and so far below 2^126.
        let mut quotient = 0u128;
        let mut remainder = 0u128;
        for bit in (0..u64::BITS).rev() {
            quotient = quotient.checked_mul(2)?;
            remainder *= 2;
            if self.0 >> bit & 1 == 1 {
                remainder += part;
            }
            quotient = quotient.checked_add(remainder / whole)?;
            remainder %= whole;
        }
        let rounded = if remainder == 0 { quotient } else { quotient.checked_add(1)? };
        u64::try_from(rounded).ok().map(Self)
    }

    /// Returns this amount plus `percent` per cent, and at least a hundred-thousandth more: a ceiling for an offer with
    /// this price.
    pub fn with_tolerance(self, percent: u64) -> Self {
        let tolerance = (u128::from(self.0) * u128::from(percent)).div_ceil(100).max(10);
        Self(u64::try_from(u128::from(self.0) + tolerance).unwrap_or(u64::MAX))
    }
}

impl Currency {
    /// The euro.
    pub const EUR: Self = Self(*b"EUR");
}

impl Period {
    const ALL: [(Self, &'static str, &'static str); 4] = [
        (Self::Minute, "min", "minute"),
        (Self::Hour, "h", "hour"),
        (Self::Day, "d", "day"),
        (Self::Month, "mo", "month"),
    ];

    /// Returns the name, as in JSON and intents.
    pub fn name(self) -> &'static str {
        Self::ALL.iter().find(|(period, ..)| *period == self).map_or("hour", |(_, _, name)| name)
    }

    /// Returns the abbreviation after the slash of a rate (`h` in `0.10EUR/h`).
    pub fn sign(self) -> &'static str {
        Self::ALL.iter().find(|(period, ..)| *period == self).map_or("h", |(_, sign, _)| sign)
    }

    /// Returns the length in seconds.
    pub const fn seconds(self) -> u64 {
        match self {
            Self::Minute => 60,
            Self::Hour => 3600,
            Self::Day => 86_400,
            Self::Month => 30 * 86_400,
        }
    }
}

impl Price {
    /// Returns the price of a partition per period: the whole price × the largest share of the base among the priced
    /// resources, rounded up to a millionth of the currency.
    ///
    /// Resources that the base doesn't have are ignored. Returns `None` if the amount is too large.
    pub fn of(&self, partition: &Resources, base: &Resources) -> Option<Rate> {
        let mut amount = Money(0);
        for &resource in &self.priced {
            let whole = base.of(resource).nanos();
            if whole > 0 {
                amount = amount.max(self.amount.share(partition.of(resource).nanos(), whole)?);
            }
        }
        Some(Rate { amount, currency: self.currency, period: self.period })
    }
}

impl Rate {
    /// Returns whether this rate is within `ceiling`, or `None` if the currencies differ.
    ///
    /// Rates over different periods are compared exactly, per second.
    pub fn within(&self, ceiling: &Self) -> Option<bool> {
        if self.currency != ceiling.currency {
            return None;
        }
        let own = u128::from(self.amount.0) * u128::from(ceiling.period.seconds());
        let most = u128::from(ceiling.amount.0) * u128::from(self.period.seconds());
        Some(own <= most)
    }
}

/// The error for text that is not a valid amount, currency, period or rate.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("'{text}' is not {what}")]
pub struct ParsePriceError {
    text: String,
    what: &'static str,
}

impl ParsePriceError {
    fn new(text: &str, what: &'static str) -> Self {
        Self { text: text.chars().take(64).collect(), what }
    }
}

impl fmt::Display for Money {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let units = self.0 / MICROS;
        let micros = self.0 % MICROS;
        if micros == 0 {
            return write!(f, "{units}");
        }
        let fraction = format!("{micros:06}");
        write!(f, "{units}.{}", fraction.trim_end_matches('0'))
    }
}

impl FromStr for Money {
    type Err = ParsePriceError;

    fn from_str(text: &str) -> Result<Self, ParsePriceError> {
        let wrong = || ParsePriceError::new(text, "an amount of money, such as 0.10, with at most six decimal places");
        if has_thousands_comma(text) {
            return Err(ParsePriceError::new(text, "a clear amount: write 1000 for a thousand, or 1.000 for one"));
        }
        let (units, fraction) = text.split_once(['.', ',']).unwrap_or((text, ""));
        let digits = |part: &str| part.bytes().all(|byte| byte.is_ascii_digit());
        let fraction = fraction.trim_end_matches('0');
        if matches!(text, "" | "." | ",") || !digits(units) || !digits(fraction) || fraction.len() > 6 {
            return Err(wrong());
        }
        let units: u64 = if units.is_empty() { 0 } else { units.parse().map_err(|_| wrong())? };
        let micros: u64 = format!("{fraction:0<6}").parse().map_err(|_| wrong())?;
        units.checked_mul(MICROS).and_then(|amount| amount.checked_add(micros)).map(Self).ok_or_else(wrong)
    }
}

/// Returns whether a comma could separate thousands, as in `1,000`. Otherwise it is a decimal comma, as in `0,125`.
fn has_thousands_comma(amount: &str) -> bool {
    let Some((before, after)) = amount.split_once(',') else { return false };
    let is_below_one = before.bytes().all(|digit| digit == b'0');
    !is_below_one && after.len() == 3
}

impl Serialize for Money {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if serializer.is_human_readable() { serializer.collect_str(self) } else { self.0.serialize(serializer) }
    }
}

impl<'de> Deserialize<'de> for Money {
    /// Reads text or a number from human-readable formats, and millionths from the wire.
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct TextOrNumber;
        impl de::Visitor<'_> for TextOrNumber {
            type Value = Money;
            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("an amount of money such as 0.10")
            }
            fn visit_str<E: de::Error>(self, text: &str) -> Result<Money, E> {
                text.parse().map_err(E::custom)
            }
            fn visit_u64<E: de::Error>(self, number: u64) -> Result<Money, E> {
                number.to_string().parse().map_err(E::custom)
            }
            fn visit_i64<E: de::Error>(self, number: i64) -> Result<Money, E> {
                number.to_string().parse().map_err(E::custom)
            }
            fn visit_f64<E: de::Error>(self, number: f64) -> Result<Money, E> {
                number.to_string().parse().map_err(E::custom)
            }
        }
        if deserializer.is_human_readable() {
            deserializer.deserialize_any(TextOrNumber)
        } else {
            u64::deserialize(deserializer).map(Self)
        }
    }
}

impl fmt::Display for Currency {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|&letter| write!(f, "{}", char::from(letter)))
    }
}

impl fmt::Debug for Currency {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Currency({self})")
    }
}

impl FromStr for Currency {
    type Err = ParsePriceError;

    fn from_str(text: &str) -> Result<Self, ParsePriceError> {
        match *text.as_bytes() {
            [a, b, c] if [a, b, c].iter().all(u8::is_ascii_uppercase) => Ok(Self([a, b, c])),
            _ => Err(ParsePriceError::new(text, "a currency of three capital letters, such as EUR")),
        }
    }
}

impl Serialize for Currency {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if serializer.is_human_readable() { serializer.collect_str(self) } else { self.0.serialize(serializer) }
    }
}

impl<'de> Deserialize<'de> for Currency {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        if deserializer.is_human_readable() {
            String::deserialize(deserializer)?.parse().map_err(de::Error::custom)
        } else {
            let letters = <[u8; 3]>::deserialize(deserializer)?;
            if letters.iter().all(u8::is_ascii_uppercase) {
                Ok(Self(letters))
            } else {
                Err(de::Error::custom("not a currency of three capital letters"))
            }
        }
    }
}

impl FromStr for Period {
    type Err = ParsePriceError;

    fn from_str(text: &str) -> Result<Self, ParsePriceError> {
        Self::ALL
            .iter()
            .find(|(_, sign, name)| *sign == text || *name == text)
            .map(|(period, ..)| *period)
            .ok_or_else(|| ParsePriceError::new(text, "a period: minute, hour, day or month"))
    }
}

impl fmt::Display for Rate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}/{}", self.amount, self.currency, self.period.sign())
    }
}

impl FromStr for Rate {
    type Err = ParsePriceError;

    /// Parses `0.10EUR/h`, `0,10 €/h` or `$0.10/h`.
    fn from_str(text: &str) -> Result<Self, ParsePriceError> {
        // A shell replaces the `$0` of an unquoted price with its own name, so the error mentions quotes.
        let wrong = ParsePriceError::new(text, "a price, such as 0.10EUR/h or '$0.10/h' (in single quotes)");
        let Some((money, period)) = text.rsplit_once('/') else { return Err(wrong) };
        let Some((amount, currency)) = split_money(money) else { return Err(wrong) };
        Ok(Self { amount: amount.parse()?, currency, period: period.parse()? })
    }
}

/// Splits text into an amount and the currency that stands before or after it.
fn split_money(text: &str) -> Option<(&str, Currency)> {
    let amount = text.trim_matches(|letter: char| !letter.is_ascii_digit() && letter != '.' && letter != ',');
    let mut currency = text.strip_prefix(amount).or(text.strip_suffix(amount))?.trim();
    if let Some((_, code)) = CURRENCY_SIGNS.iter().find(|(sign, _)| *sign == currency) {
        currency = code;
    }
    Some((amount, currency.parse().ok()?))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn euros(amount: &str) -> Price {
        Price {
            amount: amount.parse().unwrap(),
            currency: "EUR".parse().unwrap(),
            period: Period::Hour,
            priced: vec![Resource::Cpu, Resource::Memory],
        }
    }

    fn of(cpu: &str, memory: &str) -> Resources {
        Resources { cpu: cpu.parse().unwrap(), memory: memory.parse().unwrap(), ..Resources::default() }
    }

    #[test]
    fn a_share_is_rounded_up_also_if_its_product_exceeds_128_bits() {
        for unit in [1, 1 << 100] {
            assert_eq!(Money(u64::MAX - 1).share(unit, 3 * unit), Some(Money(u64::MAX / 3)));
            assert_eq!(Money(u64::MAX).share(2 * unit, unit), None);
        }
    }

    #[test]
    fn a_partition_pays_by_its_largest_share() {
        let base = of("4", "8Gi");
        assert_eq!(euros("0.80").of(&of("1", "1Gi"), &base).unwrap().to_string(), "0.2EUR/h");
        assert_eq!(euros("0.80").of(&of("1", "4Gi"), &base).unwrap().to_string(), "0.4EUR/h");
        assert_eq!(euros("0.80").of(&base, &base).unwrap().amount, Money(800_000));
    }

    #[test]
    fn prices_round_up_to_a_millionth() {
        assert_eq!(euros("1").of(&of("1", "0"), &of("3", "0")).unwrap().amount, Money(333_334));
        assert_eq!(euros("0.000001").of(&of("1m", "0"), &of("64", "0")).unwrap().amount, Money(1));
    }

    #[test]
    fn the_largest_amounts_stay_exact() {
        let all = of("9223372036854775807", "1");
        let price = Price { amount: Money(u64::MAX), ..euros("0") };
        assert_eq!(price.of(&all, &all).unwrap().amount, Money(u64::MAX));
    }

    #[test]
    fn rates_compare_over_periods_and_never_over_currencies() {
        let rate = |text: &str| text.parse::<Rate>().unwrap();
        assert_eq!(rate("1EUR/h").within(&rate("24EUR/d")), Some(true));
        assert_eq!(rate("1.000001EUR/h").within(&rate("24EUR/d")), Some(false));
        assert_eq!(rate("1EUR/h").within(&rate("2USD/h")), None);
    }

    #[test]
    fn money_prints_and_parses_round_trip() {
        for text in ["0", "0.1", "2.5", "0.000001", "18446744073709.551615"] {
            assert_eq!(text.parse::<Money>().unwrap().to_string(), text);
        }
        for text in ["", ".", "-1", "1e3", "0.0000001", ",", "99999999999999999999"] {
            assert!(text.parse::<Money>().is_err(), "{text}");
        }
    }

    #[test]
    fn prices_have_everyday_spellings() {
        for (text, meant) in [
            ("$0.50/h", "0.5USD/h"),
            ("0,50EUR/h", "0.5EUR/h"),
            ("0,125 €/hour", "0.125EUR/h"),
            ("£2/day", "2GBP/d"),
            ("CHF 12,5/d", "12.5CHF/d"),
            ("1.000EUR/h", "1EUR/h"),
        ] {
            assert_eq!(text.parse::<Rate>().unwrap().to_string(), meant);
        }
    }

    #[test]
    fn unclear_prices_are_refused() {
        let amounts = ["1,000EUR/h", "$12,500/h", "$1,000.50/h", "1.000,50EUR/h", "1,000,000EUR/h", "1 000EUR/h"];
        let currencies = ["$1EUR/h", "-$1/h", "$-1/h", "$/h", "1/h", "C$1/h"];
        let after_a_shell = ["zsh.50/h", "/bin/bash.50/h", ".50/h"];
        for text in [&amounts[..], &currencies, &after_a_shell].concat() {
            assert!(text.parse::<Rate>().is_err(), "{text}");
        }
    }

    #[test]
    fn selectors_tell_a_decimal_comma_from_the_end_of_a_filter() {
        let selector: crate::Selector = "price<=0,50€/h,cpu>=2,price in $0.1/h..$1/h".parse().unwrap();
        assert_eq!(selector, "price<=0.5EUR/h, cpu>=2, price in 0.1USD/h..1USD/h".parse().unwrap());
    }
}
