//! The wildcards of POSIX in the path of an output: `*`, `?` and `[…]`.
//!
//! Shells match letters outside ASCII according to their locale. So the container collects at least what a pattern matches, and this
//! machine decides.

use std::{
    fmt::Write as _,
    ops::RangeInclusive,
    path::{Path, PathBuf},
};

use worker::command::quoted;

/// An absolute path with wildcards.
#[derive(Debug)]
pub(crate) struct Pattern {
    /// The parts between its slashes.
    names: Vec<Vec<Token>>,
}

#[derive(Debug, PartialEq, Eq)]
enum Token {
    Letter(char),
    AnyText,
    Set { is_negated: bool, ranges: Vec<RangeInclusive<char>> },
}

impl Pattern {
    /// Returns `None` for a path without wildcards.
    pub(crate) fn new(path: &str) -> Option<Self> {
        let names: Vec<_> = path.split('/').filter(|name| !matches!(*name, "" | ".")).map(tokens).collect();
        names.iter().any(|name| literal(name).is_none()).then_some(Self { names })
    }

    /// Returns the folder before the first wildcard.
    pub(crate) fn folder(&self) -> PathBuf {
        let mut folder = PathBuf::from("/");
        folder.extend(self.names.iter().map_while(|name| literal(name)));
        folder
    }

    /// Returns whether an absolute path matches, or is in a folder that does.
    pub(crate) fn covers(&self, path: &Path) -> bool {
        let mut names = path.iter().skip(1).map(|name| Vec::from_iter(name.to_string_lossy().chars()));
        self.names.iter().all(|tokens| names.next().is_some_and(|name| matches(tokens, &name)))
    }

    /// Returns a word that `sh` expands to all matches, and perhaps to more.
    pub(crate) fn for_shell(&self) -> String {
        let mut word = String::new();
        for name in &self.names {
            word.push('/');
            for token in name {
                match token {
                    Token::Letter(letter) => word += &quoted(&letter.to_string()),
                    Token::AnyText => word.push('*'),
                    Token::Set { is_negated: false, ranges } if ranges.iter().all(is_plain) => {
                        let _ = write!(word, "[{}]", String::from_iter(ranges.iter().cloned().flatten()));
                    }
                    Token::Set { .. } => word += "?*",
                }
            }
        }
        word
    }
}

/// Returns whether a range only has letters that need no quotes between brackets.
fn is_plain(range: &RangeInclusive<char>) -> bool {
    !range.is_empty() && range.clone().all(|letter| letter.is_ascii_alphanumeric() || "*_".contains(letter))
}

fn literal(tokens: &[Token]) -> Option<String> {
    let letters = tokens.iter().map(|token| match token {
        Token::Letter(letter) => Some(*letter),
        Token::AnyText | Token::Set { .. } => None,
    });
    letters.collect()
}

fn tokens(name: &str) -> Vec<Token> {
    let letters = Vec::from_iter(name.chars());
    let mut rest = letters.as_slice();
    let mut tokens = Vec::new();
    loop {
        let (token, after) = match rest {
            [] => return tokens,
            ['*', after @ ..] => (Token::AnyText, after),
            ['?', after @ ..] => (Token::Set { is_negated: true, ranges: Vec::new() }, after),
            ['[', after @ ..] => set(after).unwrap_or((Token::Letter('['), after)),
            ['\\', letter, after @ ..] | [letter, after @ ..] => (Token::Letter(*letter), after),
        };
        tokens.push(token);
        rest = after;
    }
}

/// Reads what follows a `[`, and returns the rest too; `None` if the bracket isn't closed.
fn set(letters: &[char]) -> Option<(Token, &[char])> {
    let is_negated = matches!(letters, ['!' | '^', ..]);
    let mut rest = &letters[usize::from(is_negated)..];
    let mut ranges = Vec::new();
    loop {
        let (range, after) = match rest {
            [] => return None,
            [']', after @ ..] if !ranges.is_empty() => return Some((Token::Set { is_negated, ranges }, after)),
            [first, '-', last, after @ ..] if *last != ']' => (*first..=*last, after),
            [letter, after @ ..] => (*letter..=*letter, after),
        };
        ranges.push(range);
        rest = after;
    }
}

fn matches(tokens: &[Token], name: &[char]) -> bool {
    if name.first() == Some(&'.') && tokens.first() != Some(&Token::Letter('.')) {
        return false;
    }
    // For each length: whether the tokens so far match that much of the name.
    let mut reached = Vec::from_iter((0..=name.len()).map(|length| length == 0));
    for token in tokens {
        let before = std::mem::replace(&mut reached, vec![false; name.len() + 1]);
        reached[0] = before[0] && *token == Token::AnyText;
        for (at, letter) in name.iter().enumerate() {
            reached[at + 1] = match token {
                Token::AnyText => before[at + 1] || reached[at],
                Token::Letter(wanted) => before[at] && wanted == letter,
                Token::Set { is_negated, ranges } => {
                    before[at] && ranges.iter().any(|range| range.contains(letter)) != *is_negated
                }
            };
        }
    }
    reached[name.len()]
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    #[test]
    fn wildcards_match_as_in_posix() {
        for (pattern, matching, other) in [
            ("/w/*.txt", "/w/a b.txt", "/w/.a.txt"),
            ("/w/*.txt", "/w/folder.txt/.inside", "/w/folder/a.txt"),
            ("/w/x.tx[*t]", "/w/x.txt", "/w/x.txt2"),
            ("/w/a[[]1].tx[*t]", "/w/a[1].txt", "/w/a1.txt"),
            ("/w/chunk[*s]/*.txt", "/w/chunks/a.txt", "/w/chunks"),
            ("/w/?", "/w/é", "/w/ab"),
            ("/w/[!a-c]", "/w/d", "/w/b"),
            ("/w/[]-]", "/w/]", "/w/a"),
            (r"/w/\**{a,b}", "/w/*x{a,b}", "/w/*xa"),
            ("/w/.*", "/w/.a", "/v/.a"),
        ] {
            let compiled = Pattern::new(pattern).unwrap();
            assert!(compiled.covers(Path::new(matching)), "{pattern} {matching}");
            assert!(!compiled.covers(Path::new(other)), "{pattern} {other}");
        }
        assert!(Pattern::new("/w/a[1").is_none());
    }

    #[test]
    fn only_wildcards_are_special_for_the_shell() {
        let pattern = Pattern::new("/a b/$(x)*[*1-3][é;]").unwrap();
        assert_eq!(pattern.for_shell(), "/a' 'b/'$''('x')'*[*123]?*");
        assert_eq!(pattern.folder(), Path::new("/a b"));
    }
}
