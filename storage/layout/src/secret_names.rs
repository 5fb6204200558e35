//! Tells from the name of a variable or an option whether its value is a secret.

/// Words that name a secret, also at the end of a longer word, as in `PGPASSWORD`.
const ENDINGS: &str = "password passwd passphrase secret apikey accesskey privatekey sshpass requirepass masterauth \
    credential credentials";
/// Words that often name one, but also have other meanings.
const AMBIGUOUS: &str = "key pass pwd pw pat auth authorization cookie";
/// Words before `key` that make it a secret. Any other key in lower case is usually that of a table, as in `obs_key`.
const KINDS_OF_KEYS: &str = "api access account app auth client deploy encryption licence license master private service \
    session signing ssh subscription anthropic aws azure comet hf openai wandb";
/// The fewest letters and digits in a row that may be a key.
const MIN_KEY: usize = 8;
/// The same without a digit.
const MIN_KEY_OF_LETTERS: usize = 20;
/// Words before `key` or `token` that give it another meaning, as in `--sort-key` and `--eos-token`.
const QUALIFIERS: &str = "no ask per max min eos bos pad unk mask sep cls start end stop special sort primary foreign \
    group join partition cache index batch label text input output target column metric public";
/// Last words of a name that only says something about a secret, as in `TOKEN_FILE`.
const PROPERTIES: &str = "file path dir folder name id env var stdin url type column col field length size limit count";
/// Values that turn something on or off.
const SWITCHES: &str = "true false yes no on off none null auto";
/// The most digits of a number that is no PIN, as in `--pass 2`.
const MAX_DIGITS: usize = 3;

/// Returns whether the value of a variable, an option, a header or a column is a secret.
pub(super) fn is_secret(name: &str, value: &str) -> bool {
    let words = words(name);
    let Some(last) = words.last() else { return false };
    let is_qualified = words.iter().rev().nth(1).is_some_and(|word| has(QUALIFIERS, word));
    if has(PROPERTIES, last) || has(SWITCHES, &value.to_lowercase()) || is_path(value) {
        return false;
    }
    if words.iter().any(|word| ENDINGS.split(' ').any(|ending| word.ends_with(ending))) {
        return !has("no ask", &words[0]);
    }
    // Variables often end with their purpose, as in `HF_TOKEN_READ`. Options such as `--token-dropout` are about something else.
    let is_variable = !name.contains(char::is_lowercase);
    let has_kind = words.iter().any(|word| has(KINDS_OF_KEYS, word));
    if has("key pat", last) && !is_variable && !has_kind && !matches!(name, "--key" | "--pat") {
        return !is_qualified && looks_random(value);
    }
    let is_ambiguous = |word: &String| has(AMBIGUOUS, word) || word.ends_with("token");
    let has_purpose = is_variable && words.iter().any(is_ambiguous) && value.parse::<f64>().is_err();
    (is_ambiguous(last) || has_purpose) && !is_qualified && !is_small_number(value)
}

/// Does the same for a parameter of a URL.
pub(super) fn is_secret_parameter(name: &str, value: &str) -> bool {
    is_secret(name, value) || words(name).last().is_some_and(|last| has("key sig signature", last))
}

/// Splits a name such as `--db.apiKey2` into `db`, `api` and `key`.
fn words(name: &str) -> Vec<String> {
    let mut spaced = String::new();
    let mut previous = ' ';
    for letter in name.chars() {
        if letter.is_ascii_uppercase() && previous.is_ascii_lowercase() {
            spaced.push(' ');
        }
        spaced.push(if letter.is_ascii_alphabetic() { letter.to_ascii_lowercase() } else { ' ' });
        previous = letter;
    }
    spaced.split_whitespace().map(str::to_owned).collect()
}

fn has(list: &str, word: &str) -> bool {
    list.split_whitespace().any(|known| known == word)
}

fn looks_random(value: &str) -> bool {
    let mut runs = value.split(|c: char| !c.is_ascii_alphanumeric());
    runs.any(|run| run.len() >= if run.contains(char::is_numeric) { MIN_KEY } else { MIN_KEY_OF_LETTERS })
}

/// A leading `/` isn't enough, since Base64 has that character.
fn is_path(value: &str) -> bool {
    ["./", "../", "~/"].iter().any(|start| value.starts_with(start))
        || [".pem", ".key", ".json", ".txt"].iter().any(|ending| value.ends_with(ending))
}

/// Also recognises the fields of `sort --key`, such as `2,2nr`.
fn is_small_number(value: &str) -> bool {
    let numbers = value.trim_end_matches(['b', 'f', 'g', 'h', 'n', 'r', 'V']);
    let is_small = |number: &str| number.len() <= MAX_DIGITS && number.parse::<i32>().is_ok();
    numbers.split([',', '.']).all(is_small)
}
