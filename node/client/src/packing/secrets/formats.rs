//! Recognises the formats of tokens, private keys and login files.

/// The fewest letters of an encoded key or invitation, even if a mail has broken its line.
const MIN_ENCODED: usize = 40;
/// Login files in JSON, INI or TOML: a text that marks the format, and the fields that hold its secrets.
const BRACKETED_LOGINS: [(&str, &[&str]); 10] = [
    // Google Cloud, Azure, registries of images, and Kaggle.
    (r#""service_account""#, &["private_key", "private_key_id"]),
    (r#""authorized_user""#, &["refresh_token", "client_secret"]),
    (r#""tenant"#, &["clientSecret", "client_secret", "password"]),
    (r#""auths""#, &["auth", "identitytoken", "password"]),
    (r#"{"username":"#, &["key"]),
    // AWS, Hugging Face, rclone, crates.io and PyPI.
    ("secret_access_key", &["aws_secret_access_key", "secret_access_key"]),
    ("hf_token", &["hf_token"]),
    (r#"token = {"access_token""#, &["access_token"]),
    (r#"token = "cio"#, &["token"]),
    ("pypi-", &["password"]),
];
/// The same in YAML, for Kubernetes and GitHub's `gh`.
const YAML_LOGINS: [(&str, &[&str]); 2] =
    [("\ncontexts:", &["client-key-data", "token", "password"]), (" oauth_token: gh", &["oauth_token"])];
/// The starts of the tokens of Hugging Face, GitHub, GitLab, PyPI and language models.
const TOKEN_PREFIXES: [&str; 7] = ["hf_", "ghp_", "gho_", "github_pat_", "glpat-", "pypi-", "sk-"];
/// The fewest letters and digits in a row that such a token has. The name of a function has shorter parts, or only one case.
const MIN_RANDOM: usize = 20;
/// The ends of the names of fields that hold secrets.
const SECRET_FIELDS: [&str; 7] = ["token", "secret", "password", "passwd", "pass", "key", "auth"];

/// Returns the first key, token or invitation of Tombolo.
pub(super) fn own_token(text: &str) -> Option<&str> {
    if !text.contains("tombolo") {
        return None;
    }
    text.split(|letter| !is_in_token(letter)).find(|word| is_own_token(word))
}

fn is_own_token(word: &str) -> bool {
    let after = |prefix| word.split_once(prefix).map_or("", |(_, secret)| secret);
    let keys = [("tombolo-key-", 64), ("tombolo-token-", 64), ("hf_tombolo", 32)];
    // Placeholders and the anchors of headings don't have both cases.
    let is_encoded = |secret: &str| {
        secret.len() >= MIN_ENCODED && secret.contains(char::is_lowercase) && secret.contains(char::is_uppercase)
    };
    keys.into_iter().any(|(prefix, digits)| is_hex(after(prefix), digits))
        || ["tombolo-join-", "tombolo-partner-"].into_iter().map(after).any(is_encoded)
}

pub(super) fn is_hex(word: &str, digits: usize) -> bool {
    word.len() == digits && word.bytes().all(|digit| digit.is_ascii_hexdigit())
}

/// Returns whether a text has a private key in the format of PEM, OpenSSH, PGP, age, PuTTY or JWK.
pub(super) fn has_private_key(text: &str) -> bool {
    let is_age_key =
        |rest: &str| rest.bytes().take_while(|letter| is_in_token(char::from(*letter))).count() >= MIN_ENCODED;
    let after = |label: &'static str| places_of(label, text).map(move |at| &text[at + label.len()..]);
    after("PRIVATE KEY").any(is_armoured_key)
        || after("AGE-SECRET-KEY-").any(is_age_key)
        || text.starts_with("PuTTY-User-Key-File-")
        || text.starts_with('{') && has_field(text, (r#""kty""#, &["d"]))
}

/// Examines what follows a label. Programs that read keys have the labels too, but no key between them.
fn is_armoured_key(rest: &str) -> bool {
    let Some(rest) = rest.trim_start_matches(" BLOCK").trim_start().strip_prefix("----") else { return false };
    let Some((body, end)) = rest.split_once("----") else { return false };
    let mut words = body.split(|letter: char| !letter.is_ascii_alphanumeric() && !matches!(letter, '+' | '/'));
    end.trim_start_matches(['-', ' ']).starts_with("END") && words.any(|word| word.len() >= MIN_ENCODED)
}

/// Returns whether bytes start like a private key in DER: a sequence of a version and an algorithm, a modulus or a scalar.
pub(super) fn is_binary_key(bytes: &[u8]) -> bool {
    let ([0x30, 0x82, _, _, content @ ..] | [0x30, 0x81, _, content @ ..] | [0x30, _, content @ ..]) = bytes else {
        return false;
    };
    matches!(content, [2, 1, 0, 0x30, _, 6, ..] | [2, 1, 0, 2, 0x81 | 0x82, ..] | [2, 1, 1, 4, 0x20 | 0x30 | 0x42, ..])
}

/// Returns whether a text has the format of a common tool's login file.
pub(super) fn is_login(text: &str) -> bool {
    let mut lines = text.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with(['#', ';']));
    let Some(first) = lines.next() else { return false };
    let is_netrc = first.starts_with("machine ") && text.split_whitespace().take(5).any(|word| word == "password");
    let is_for_git = first.starts_with("http") && first.trim_end_matches('/').matches('/').count() == 2;
    is_netrc
        || has_token(text)
        || is_for_git && has_url_with_password(first)
        || text.contains(":_auth") && text.lines().any(|line| line.starts_with("//") && has_secret_value(line))
        || first.starts_with(['{', '[']) && BRACKETED_LOGINS.into_iter().any(|login| has_field(text, login))
        || YAML_LOGINS.into_iter().any(|login| has_field(text, login))
}

/// Returns whether a text has a token of a common service.
fn has_token(text: &str) -> bool {
    let mut places = TOKEN_PREFIXES.iter().flat_map(|prefix| places_of(prefix, text).map(move |at| (at, prefix)));
    places.any(|(at, prefix)| {
        let word = text[at + prefix.len()..].split(|letter| !is_in_token(letter)).next().unwrap_or_default();
        !text[..at].ends_with(is_in_token) && word.split(['-', '_']).any(is_random)
    })
}

/// Most files have no match, and `contains` finds that out many times faster.
fn places_of(mark: &str, text: &str) -> impl Iterator<Item = usize> {
    let matches = text.contains(mark).then(|| text.match_indices(mark));
    matches.into_iter().flatten().map(|(at, _)| at)
}

fn is_random(run: &str) -> bool {
    run.len() >= MIN_RANDOM && run.contains(char::is_lowercase) && run.contains(char::is_uppercase)
}

/// Returns whether settings in any format have a field that is named like a secret, or a URL with a password.
pub(super) fn has_secret_value(text: &str) -> bool {
    let text = text.to_ascii_lowercase();
    filled_fields(&text).any(|name| SECRET_FIELDS.iter().any(|end| name.ends_with(end))) || has_url_with_password(&text)
}

fn has_url_with_password(text: &str) -> bool {
    let authorities = text.split("://").skip(1).filter_map(|rest| rest.split(['/', ' ', '\n']).next());
    let mut logins = authorities.filter_map(|authority| authority.rsplit_once('@')?.0.split_once(':'));
    logins.any(|(_, password)| is_filled(password))
}

fn has_field(text: &str, (mark, names): (&str, &[&str])) -> bool {
    text.contains(mark) && filled_fields(text).any(|name| names.contains(&name))
}

/// Returns the names of the fields that have a value, in JSON, YAML, INI, TOML or a file of variables.
fn filled_fields(text: &str) -> impl Iterator<Item = &str> {
    let fields = text.split(['\n', ',', '{']).filter_map(|field| {
        // The names in npm's settings have colons.
        if field.starts_with("//") { field.split_once('=') } else { field.split_once([':', '=']) }
    });
    fields.filter(|(_, value)| is_filled(value)).map(|(name, _)| name.trim().trim_matches(['"', '\'']))
}

/// Returns whether a value is more than a placeholder, or a reference to a variable.
fn is_filled(value: &str) -> bool {
    let value = value.trim().trim_start_matches(['"', '\'']);
    !value.is_empty() && !value.starts_with(['$', '<', '}']) && !matches!(value, "null" | "true" | "false")
}

const fn is_in_token(letter: char) -> bool {
    letter.is_ascii_alphanumeric() || matches!(letter, '-' | '_')
}
