//! Lists of indices in a short format: `0-12,40`, or `none`.

use std::{fmt, str::FromStr};

/// The most indices in a text.
const MOST: usize = 10_000_000;

/// Sorted indices without duplicates.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Indices(Vec<u32>);

/// A text that is not a list of indices.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("'{0}' is not a list of numbers: use numbers and ranges such as 0-12,40, or the word 'none'")]
pub struct ParseIndicesError(String);

impl Indices {
    /// Creates a list from indices in any order.
    pub fn new(mut indices: Vec<u32>) -> Self {
        indices.sort_unstable();
        indices.dedup();
        Self(indices)
    }

    /// Returns the indices.
    pub fn into_inner(self) -> Vec<u32> {
        self.0
    }
}

impl fmt::Display for Indices {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.0.is_empty() {
            return f.write_str("none");
        }
        for (at, run) in self.0.chunk_by(|a, b| a.checked_add(1) == Some(*b)).enumerate() {
            let comma = if at == 0 { "" } else { "," };
            match run {
                [one] => write!(f, "{comma}{one}")?,
                [first, .., last] => write!(f, "{comma}{first}-{last}")?,
                [] => {}
            }
        }
        Ok(())
    }
}

impl FromStr for Indices {
    type Err = ParseIndicesError;

    fn from_str(text: &str) -> Result<Self, ParseIndicesError> {
        let error = || ParseIndicesError(text.to_owned());
        if text.trim() == "none" {
            return Ok(Self::default());
        }
        let mut indices: Vec<u32> = Vec::new();
        for part in text.split(',') {
            let (first, last) = part.split_once('-').unwrap_or((part, part));
            let read = |text: &str| text.trim().parse::<u32>().map_err(|_| error());
            let first = read(first)?;
            let last = read(last)?;
            let further = last.checked_sub(first).ok_or_else(error)?;
            if indices.len().saturating_add(usize::try_from(further).unwrap_or(MOST)) >= MOST {
                return Err(error());
            }
            indices.extend(first..=last);
        }
        Ok(Self::new(indices))
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn indices_are_formatted_as_ranges() {
        for (indices, text) in [
            (vec![], "none"),
            (vec![3], "3"),
            (vec![7, 3], "3,7"),
            (vec![0, 1, 2, 3, 40], "0-3,40"),
            (vec![1, 2, 4, 5, u32::MAX - 1, u32::MAX], "1-2,4-5,4294967294-4294967295"),
        ] {
            assert_eq!(Indices::new(indices).to_string(), text);
        }
    }

    #[test]
    fn invalid_indices_are_refused() {
        for text in ["", ",", "1,", "a", "3-1", "-1", "1--2", "1-2-3", "0-4294967295", "99999999999"] {
            assert!(text.parse::<Indices>().is_err(), "{text}");
        }
        assert_eq!(" 1 , 3-4".parse::<Indices>().unwrap(), Indices::new(vec![1, 3, 4]));
    }

    proptest! {
        #[test]
        fn indices_round_trip(numbers in proptest::collection::vec(0..200u32, 0..60)) {
            let indices = Indices::new(numbers);
            prop_assert_eq!(indices.to_string().parse::<Indices>().unwrap(), indices);
        }

        #[test]
        fn any_text_parses_or_fails_without_panic(text in ".{0,40}") {
            let _ = text.parse::<Indices>();
        }
    }
}
