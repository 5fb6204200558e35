//! Replaces `$NAME` and `${NAME:-default}` in a text.

/// The deepest nesting of defaults; people write two or three.
const MAX_DEPTH: usize = 16;

/// The variables of a text.
pub(crate) trait Lookup {
    fn value(&mut self, name: &str) -> Result<Option<String>, String>;

    /// Learns that a variable without a default is not set.
    fn miss(&mut self, name: &str);
}

/// Returns the text with the values of its variables.
pub(crate) fn interpolate(text: &str, lookup: &mut dyn Lookup) -> Result<String, String> {
    fill(text, lookup, 0)
}

fn fill(text: &str, lookup: &mut dyn Lookup, depth: usize) -> Result<String, String> {
    if depth > MAX_DEPTH {
        return Err(format!(
            "variables are nested more than {MAX_DEPTH} deep: put fewer variables inside the default values of other variables"
        ));
    }
    let mut filled = String::new();
    let mut rest = text;
    while let Some((before, after)) = rest.split_once('$') {
        filled.push_str(before);
        if let Some(inner) = after.strip_prefix('{') {
            let (expression, after) = closed(inner).ok_or("'${' has no '}': add it, or write '$$' for a '$'")?;
            filled.push_str(&evaluate(expression, lookup, depth)?);
            rest = after;
            continue;
        }
        let (name, after_name) = split_name(after);
        if name.is_empty() {
            filled.push('$');
            rest = after.trim_prefix('$');
        } else {
            filled.push_str(&evaluate(name, lookup, depth)?);
            rest = after_name;
        }
    }
    Ok(filled + rest)
}

/// Splits a text at the brace that closes an expression.
fn closed(text: &str) -> Option<(&str, &str)> {
    let mut open = 0_usize;
    for (at, letter) in text.char_indices() {
        match letter {
            '{' => open += 1,
            '}' if open == 0 => return Some((&text[..at], &text[at + 1..])),
            '}' => open -= 1,
            _ => {}
        }
    }
    None
}

fn split_name(text: &str) -> (&str, &str) {
    if text.starts_with(|letter: char| letter.is_ascii_digit()) {
        return ("", text);
    }
    text.split_at(text.find(|letter: char| !letter.is_ascii_alphanumeric() && letter != '_').unwrap_or(text.len()))
}

fn evaluate(expression: &str, lookup: &mut dyn Lookup, depth: usize) -> Result<String, String> {
    let invalid =
        || format!("'${{{expression}}}' is not a valid variable: write '${{NAME:-default}}', or '$$' for a '$'");
    let (name, rest) = split_name(expression);
    if name.is_empty() {
        return Err(invalid());
    }
    let value = lookup.value(name)?;
    if rest.is_empty() {
        if value.is_none() {
            lookup.miss(name);
        }
        return Ok(value.unwrap_or_default());
    }
    // With a colon, an empty value counts as none.
    let (value, rest) = match rest.strip_prefix(':') {
        Some(rest) => (value.filter(|value| !value.is_empty()), rest),
        None => (value, rest),
    };
    let (operator, text) = rest.split_at_checked(1).ok_or_else(invalid)?;
    match (operator, value) {
        ("-" | "?", Some(value)) => Ok(value),
        ("-", None) | ("+", Some(_)) => fill(text, lookup, depth + 1),
        ("+", None) => Ok(String::new()),
        ("?", None) => {
            let hint = fill(text, lookup, depth + 1)?;
            let hint = if hint.is_empty() { hint } else { format!(" ({hint})") };
            Err(format!("the variable {name} has no value{hint}: set it in the shell or in .env"))
        }
        _ => Err(invalid()),
    }
}
