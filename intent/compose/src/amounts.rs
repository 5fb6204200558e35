//! Sizes, times and permissions, as Compose writes them.

use kernel::Quantity;

use crate::field::Field;

/// Reads a size such as `512m` or `1.5GB`, whose units are powers of 1024.
pub(crate) fn bytes(field: &Field<'_>) -> Option<u64> {
    field.parse("a size such as 512m or 2g", parse_bytes)
}

pub(crate) fn parse_bytes(text: &str) -> Option<u64> {
    let (number, unit) = split_number(text);
    let unit = unit.trim_start().to_uppercase();
    let unit = match unit.trim_end_matches('B').trim_end_matches('I') {
        "" => String::new(),
        unit @ ("K" | "M" | "G" | "T") => format!("{unit}i"),
        _ => return None,
    };
    format!("{number}{unit}").parse().ok().map(Quantity::to_units)
}

/// Reads a time such as `1m30s` or `0.5s`, and rounds it up to seconds.
pub(crate) fn seconds(field: &Field<'_>) -> Option<u32> {
    field.parse("a time such as 30s or 1m30s", |text| {
        let mut rest = text;
        let mut seconds = 0.0;
        while !rest.is_empty() && text != "0" {
            let (number, after) = split_number(rest);
            let (unit, after) = after.split_at(after.find(|c: char| !c.is_alphabetic()).unwrap_or(after.len()));
            let units = [("h", 3600.0), ("m", 60.0), ("s", 1.0), ("ms", 1e-3), ("us", 1e-6), ("ns", 1e-9)];
            seconds += number.parse::<f64>().ok()? * units.iter().find(|(name, _)| *name == unit)?.1;
            rest = after;
        }
        // The conversion saturates.
        Some(f64::ceil(seconds) as u32)
    })
}

/// Reads permissions: octal as in `0440` and `0o440`, or decimal.
pub(crate) fn mode(field: &Field<'_>) -> Option<u32> {
    let mode = field.parse("permissions such as 0440", |text| match text.strip_prefix('0') {
        Some(octal) if !octal.is_empty() => u32::from_str_radix(octal.trim_start_matches('o'), 8).ok(),
        _ => text.parse().ok(),
    });
    mode.map(|mode| mode & 0o777)
}

fn split_number(text: &str) -> (&str, &str) {
    text.split_at(text.find(|letter: char| !letter.is_ascii_digit() && letter != '.').unwrap_or(text.len()))
}
