//! Compares secrets.

/// Compares in constant time, so that response times don't reveal the token. An empty secret, as from a truncated file, matches
/// nothing.
pub fn same(left: &[u8], right: &[u8]) -> bool {
    !left.is_empty()
        && left.len() == right.len()
        && left.iter().zip(right).fold(0, |differs, (left, right)| differs | (left ^ right)) == 0
}

#[cfg(test)]
mod tests {
    use super::same;

    #[test]
    fn a_missing_secret_does_not_match_an_empty_one() {
        assert_eq!([same(b"", b""), same(b"a", b"b"), same(b"a", b"a")], [false, false, true]);
    }
}
