//! Checks the variables of an image.

/// Returns whether an entry of an image's `Env` has the form `NAME=VALUE`.
pub fn is_variable(entry: &str) -> bool {
    !entry.contains('\0') && entry.split_once('=').is_some_and(|(name, _)| !name.trim().is_empty())
}

/// Checks the `Env` of an image. Podman completes an entry without a value, such as `AWS_*`, from its own variables.
///
/// # Errors
/// A sentence for the borrower.
pub fn check_variables(image: &str, entries: &[String]) -> Result<(), String> {
    let Some(entry) = entries.iter().find(|entry| !is_variable(entry)) else { return Ok(()) };
    let entry = entry.escape_debug().to_string();
    Err(format!("image '{image}' has the malformed variable '{entry:.60}': rebuild it with `ENV NAME=VALUE`"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_variable_of_an_image_needs_a_name_and_a_value() {
        let check = |entry: &str| check_variables("web", &["PATH=/bin".to_owned(), entry.to_owned()]);
        for valid in ["EMPTY=", "app.profile=a=b"] {
            assert_eq!(check(valid), Ok(()));
        }
        for malformed in ["TOKEN", "*", "", "=value", " =value", "A=\0"] {
            assert!(check(malformed).is_err(), "{malformed}");
        }
    }
}
