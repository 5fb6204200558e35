//! Ranges for random values, written as `5ms..20ms`, or `5ms` for a single value; plain numbers need no quotes.

use std::{fmt, marker::PhantomData};

use kernel::{Quantity, Rng, Span};
use serde::{Deserialize, Deserializer, de};

/// A range from the least to the most, both included.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Range<T> {
    /// The lower bound.
    pub least: T,
    /// The upper bound.
    pub most: T,
}

impl<T: Copy> Range<T> {
    /// Returns a range with a single value.
    pub const fn just(value: T) -> Self {
        Self { least: value, most: value }
    }
}

/// A type whose values can be drawn at random.
pub trait Draw: Copy + PartialOrd {
    /// Draws a value from the least to the most.
    fn between(least: Self, most: Self, rng: &mut Rng) -> Self;

    /// Parses a value.
    ///
    /// # Errors
    /// Returns the reason if the text is invalid.
    fn read(text: &str) -> Result<Self, String>;
}

impl Draw for u64 {
    fn between(least: Self, most: Self, rng: &mut Rng) -> Self {
        least.saturating_add(rng.below(most.saturating_sub(least).saturating_add(1)))
    }

    fn read(text: &str) -> Result<Self, String> {
        text.parse().map_err(|_| format!("'{text}' is not a whole number from 0 to {}", Self::MAX))
    }
}

impl Draw for u32 {
    fn between(least: Self, most: Self, rng: &mut Rng) -> Self {
        Self::try_from(u64::between(least.into(), most.into(), rng)).unwrap_or(most)
    }

    fn read(text: &str) -> Result<Self, String> {
        text.parse().map_err(|_| format!("'{text}' is not a whole number from 0 to {}", Self::MAX))
    }
}

impl Draw for Span {
    fn between(least: Self, most: Self, rng: &mut Rng) -> Self {
        Self(u64::between(least.0, most.0, rng))
    }

    fn read(text: &str) -> Result<Self, String> {
        text.parse().map_err(|error: kernel::ParseSpanError| error.to_string())
    }
}

/// Draws whole thousandths, such as millicores.
impl Draw for Quantity {
    fn between(least: Self, most: Self, rng: &mut Rng) -> Self {
        Self::millis(u64::between(least.to_millis(), most.to_millis(), rng))
    }

    fn read(text: &str) -> Result<Self, String> {
        text.parse().map_err(|error: kernel::ParseQuantityError| error.to_string())
    }
}

impl<T: Draw> Range<T> {
    /// Draws a value.
    pub fn draw(&self, rng: &mut Rng) -> T {
        T::between(self.least, self.most, rng)
    }

    fn read(text: &str) -> Result<Self, String> {
        let (least, most) = text.split_once("..").unwrap_or((text, text));
        let least = T::read(least.trim())?;
        let most = T::read(most.trim())?;
        if least > most {
            Err(format!("the range '{text}' must begin with the lower value"))
        } else {
            Ok(Self { least, most })
        }
    }
}

impl<'de, T: Draw> Deserialize<'de> for Range<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(TextOrNumber(PhantomData))
    }
}

struct TextOrNumber<T>(PhantomData<T>);

impl<T: Draw> de::Visitor<'_> for TextOrNumber<T> {
    type Value = Range<T>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a value, or a range such as \"1..5\" or \"5ms..20ms\"")
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<Range<T>, E> {
        Range::read(text).map_err(E::custom)
    }

    fn visit_i64<E: de::Error>(self, number: i64) -> Result<Range<T>, E> {
        Range::read(&number.to_string()).map_err(E::custom)
    }

    fn visit_u64<E: de::Error>(self, number: u64) -> Result<Range<T>, E> {
        Range::read(&number.to_string()).map_err(E::custom)
    }

    fn visit_f64<E: de::Error>(self, number: f64) -> Result<Range<T>, E> {
        // A float is formatted as the shortest text that reads back the same, as the user wrote it.
        Range::read(&number.to_string()).map_err(E::custom)
    }
}
