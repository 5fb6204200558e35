//! Rounds hours and amounts for tables.

pub(super) fn rounded(number: f64) -> String {
    match number {
        ..=0.0 => "0".to_owned(),
        ..0.01 => "<0.01".to_owned(),
        _ => format!("{number:.2}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn little_usage_does_not_look_like_none() {
        assert_eq!([0.0, 0.000_001, 0.01, 1204.456].map(rounded), ["0", "<0.01", "0.01", "1204.46"]);
    }
}
