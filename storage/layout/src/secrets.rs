//! Finds the secrets in commands and other text by their surroundings. One without a telling name, or a URL around it, isn't found.

use std::ops::Range;

use super::secret_names::{is_secret, is_secret_parameter};

/// The name of the login in a URL.
const LOGIN: &str = "login";
/// The word before a name and its value in `aws configure set`, `npm config set` and the like.
const SET: &str = "set";
const QUOTES: [char; 2] = ['"', '\''];

/// The place of a secret in a text, or of a variable or placeholder that stands for one.
pub(super) struct Found {
    pub(super) name: String,
    pub(super) range: Range<usize>,
}

/// Searches a script or a line of a log. The places are in order, but may overlap.
pub(super) fn in_text(text: &str) -> Vec<Found> {
    let mut found: Vec<_> = text.match_indices("://").filter_map(|(at, _)| login(text, at)).collect();
    let mut start = 0;
    for part in text.split_inclusive(|c| !is_in_name(c)) {
        let name = part.trim_end_matches(|c| !is_in_name(c));
        // No value is looked for after other names, so that the time doesn't grow with the square of the length.
        if may_name_secret(name) {
            found.extend(named_value(text, start..start + name.len()));
        }
        start += part.len();
    }
    found.sort_by_key(|found| found.range.start);
    found
}

/// Searches an argument of a program. No shell splits it, so a value reaches to its end.
pub(super) fn in_argument(earlier: &[String], word: &str) -> Vec<Found> {
    let previous = earlier.last().map_or("", String::as_str);
    let is_setting = matches!(earlier, [.., verb, _] if verb == SET);
    let is_name = |name: &str| name.chars().all(is_in_name);
    if is_script_option(previous) {
        return in_text(word);
    }
    if (previous.starts_with('-') || is_setting) && is_name(previous) && is_option_value(previous, word) {
        return vec![Found { name: previous.to_owned(), range: 0..word.len() }];
    }
    match word.split_once('=') {
        Some((name, value)) if is_name(name.trim_start_matches('+')) && is_secret(name, value) => {
            vec![Found { name: name.to_owned(), range: name.len() + 1..word.len() }]
        }
        Some(_) | None => in_text(word),
    }
}

/// Returns whether a value only says where the secret comes from, as `$TOKEN`, `$(cat file)` and `ana:{password}` do.
pub(super) fn is_reference(value: &str) -> bool {
    if value.starts_with('`') || value.starts_with("$(") || value.starts_with("$$(") {
        return true;
    }
    // A resolver of OmegaConf, such as `${oc.env:TOKEN}`, unless it has a default.
    if let Some((resolver, name)) = value.trim_start_matches('$').trim_prefix("{").trim_suffix("}").split_once(':')
        && value.starts_with('$')
        && resolver.ends_with("env")
    {
        return name.chars().all(is_in_name);
    }
    let password = value.split_once(':').map_or(value, |(_, password)| password).trim_matches(QUOTES);
    let bare = password.trim_start_matches('$');
    if let Some(name) = bare.strip_prefix('{').and_then(|rest| rest.strip_suffix('}')) {
        return name.chars().all(is_in_name);
    }
    // A password may start with `$` too, but names of variables rarely mix upper and lower case.
    let has_one_case =
        !bare.contains(char::is_lowercase) || !bare.contains(|c: char| c.is_uppercase() || c.is_numeric());
    bare != password && has_one_case && bare.chars().all(|c| c.is_ascii_alphanumeric() || c == '_')
}

fn is_in_name(c: char) -> bool {
    c.is_ascii_alphanumeric() || "_-.".contains(c)
}

fn may_name_secret(name: &str) -> bool {
    is_user_option(name) || is_secret_parameter(name, "anyValue1")
}

fn is_user_option(name: &str) -> bool {
    matches!(name, "-u" | "--user")
}

/// Recognises `-c` and `-lc`.
fn is_script_option(word: &str) -> bool {
    word.starts_with('-') && !word.starts_with("--") && word.ends_with('c')
}

fn is_option_value(option: &str, value: &str) -> bool {
    // curl takes `ana:password`, and Docker `1000:1000`.
    let is_login = value.contains(':') && !value.contains("://") && value.starts_with(char::is_alphabetic);
    !value.starts_with('-') && (is_secret(option, value) || is_user_option(option) && is_login)
}

/// Finds the login of the URL that has its `://` at this offset.
fn login(text: &str, at: usize) -> Option<Found> {
    let start = at + "://".len();
    let url = text[start..].split(char::is_whitespace).next()?;
    let authority = url.split('/').next()?;
    let is_port = |rest: &str| rest.starts_with(['$', '{', ':']) || !rest.contains(char::is_alphabetic);
    let length = match (authority.rfind('@'), authority.split_once(':')) {
        (Some(length), _) => length,
        // People paste passwords with a slash as they are.
        (None, Some((_, rest))) if !is_port(rest) && !authority.starts_with('[') => url.find('@')?,
        (None, _) => return None,
    };
    let is_account = text[..at].ends_with("ssh") && !url[..length].contains(':');
    let is_image = url[length..].starts_with("@sha256:");
    (!is_account && !is_image).then(|| Found { name: LOGIN.to_owned(), range: start..start + length })
}

/// Finds the secret after a name, in `name=x`, `--name x`, `set name x`, `?name=x`, `"name": "x"` or `'Name: Bearer x'`.
fn named_value(text: &str, place: Range<usize>) -> Option<Found> {
    let (before, name, after) = (&text[..place.start], &text[place.clone()], &text[place.end..]);
    let opening = before.chars().next_back().filter(|c| QUOTES.contains(c));
    let starts_script = before.trim_end_matches(QUOTES).split_whitespace().next_back().is_some_and(is_script_option);
    let closed = opening.and_then(|quote| after.trim_start_matches('\\').strip_prefix(quote));
    let enclosing = opening.filter(|_| closed.is_none() && !starts_script);
    let is_parameter = before.ends_with(['?', '&']) && !before.ends_with("&&");
    let next = closed.unwrap_or(after);
    let spaced = next.trim_start_matches([' ', '\t']);
    let is_setting = before.split_whitespace().next_back() == Some(SET);

    let mut is_option = false;
    let (skipped, value) = if let Some(rest) = next.strip_prefix('=').filter(|rest| !rest.starts_with('=')) {
        if is_parameter {
            (rest, rest.split(|c: char| c.is_whitespace() || "&#\"'".contains(c)).next()?)
        } else if let Some(quote) = enclosing {
            (rest, until_quote(rest, quote))
        } else {
            shell_word(rest)
        }
    } else if let Some(rest) = spaced.strip_prefix(['=', ':']).map(str::trim_start) {
        let is_header = next.starts_with(':') && closed.is_none() && (enclosing.is_some() || before.is_empty());
        if is_header || name.eq_ignore_ascii_case("authorization") && closed.is_none() {
            let rest = without_scheme(rest);
            (rest, until_quote(rest, enclosing.unwrap_or('\n')))
        } else if rest.trim_start_matches('\\').starts_with(QUOTES) {
            let (rest, value) = shell_word(rest);
            (&rest[value.len() - without_scheme(value).len()..], without_scheme(value))
        } else {
            return None;
        }
    } else if (name.starts_with('-') || is_setting) && next.starts_with([' ', '\t', ',']) {
        is_option = true;
        let rest = next.trim_start_matches([' ', '\t', ',']);
        shell_word(rest.strip_prefix("\\\n").map_or(rest, str::trim_start))
    } else {
        return None;
    };

    let is_secret = match (is_option, is_parameter) {
        (true, _) => is_option_value(name, value),
        (false, true) => is_secret_parameter(name, value),
        (false, false) => is_secret(name, value),
    };
    let start = text.len() - skipped.len();
    is_secret.then(|| Found { name: name.to_owned(), range: start..start + value.len() })
}

fn without_scheme(value: &str) -> &str {
    match value.split_once(' ') {
        Some((scheme, rest)) if ["bearer", "basic", "token"].contains(&&*scheme.to_lowercase()) => rest,
        Some(_) | None => value,
    }
}

/// Returns the text after an opening quotation mark, if there is one, and the word at its start.
fn shell_word(text: &str) -> (&str, &str) {
    for (opening, quote) in [("\"", '"'), ("'", '\''), ("\\\"", '"')] {
        if let Some(rest) = text.strip_prefix(opening) {
            let value = until_quote(rest, quote);
            return (rest, if opening.len() > 1 { value.trim_end_matches('\\') } else { value });
        }
    }
    let is_end = |&(at, c): &(usize, char)| {
        let closes_outer_quote = QUOTES.contains(&c) && ends_word(&text[at + 1..]);
        !text[..at].ends_with('\\') && (c.is_whitespace() || ";&|)".contains(c) || closes_outer_quote)
    };
    (text, &text[..text.char_indices().find(is_end).map_or(text.len(), |(at, _)| at)])
}

/// Returns the text before the quotation mark that ends its word, or else all of it.
fn until_quote(text: &str, quote: char) -> &str {
    let end = text.match_indices(quote).find(|(at, _)| ends_word(&text[at + 1..]));
    &text[..end.map_or(text.len(), |(at, _)| at)]
}

fn ends_word(rest: &str) -> bool {
    let rest = rest.trim_start_matches(QUOTES);
    rest.chars().next().is_none_or(|c| c.is_whitespace() || ";&|)<>,]}".contains(c))
}
