//! Lets a container add folders to its image's `PATH`, as in `PATH=/opt/first:$(PATH):/opt/last`.
//!
//! Other references only know the variables of the pod, and the borrower can't look into an image that only the provider pulls.

use rear_proto::pod::{Container, Value, Variable};

const NAME: &str = "PATH";
const REFERENCE: &str = "$(PATH)";
/// What engines use for an image that sets none.
pub const USUAL: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/// Returns the `PATH` among an image's `NAME=VALUE` entries.
pub fn of_image(variables: &[String]) -> Option<String> {
    variables.iter().rev().find_map(|entry| entry.strip_prefix("PATH=")).map(str::to_owned)
}

/// Returns whether a container needs the `PATH` of its image.
pub fn is_extended(container: &Container) -> bool {
    own_folders(container).is_some()
}

/// Returns the variables of a container, with the image's `PATH` in place of the reference to it.
pub fn resolve(container: &Container, of_image: Option<&str>) -> Vec<Variable> {
    let mut variables = container.env.clone();
    if let Some((position, own)) = own_folders(container) {
        let rest = of_image.unwrap_or(USUAL).replace('$', "$$");
        let folders: Vec<_> = own.split(':').map(|folder| if folder == REFERENCE { &rest } else { folder }).collect();
        variables[position].value = Value::Text(folders.join(":"));
    }
    variables
}

/// Returns the position of the first `PATH` and its folders, if one of them is the reference.
fn own_folders(container: &Container) -> Option<(usize, &str)> {
    let position = container.env.iter().position(|variable| variable.name == NAME)?;
    let Value::Text(text) = &container.env[position].value else { return None };
    text.split(':').any(|folder| folder == REFERENCE).then_some((position, text))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn resolved(paths: &[&str], of_image: Option<&str>) -> Vec<Value> {
        let env = paths.iter().map(|path| Variable { name: NAME.to_owned(), value: text(path) }).collect();
        resolve(&Container { env, ..Container::default() }, of_image)
            .into_iter()
            .map(|variable| variable.value)
            .collect()
    }

    fn text(text: &str) -> Value {
        Value::Text(text.to_owned())
    }

    #[test]
    fn only_a_reference_that_the_pod_cannot_resolve_means_the_image() {
        assert_eq!(resolved(&["/own:$(PATH)"], Some("/opt/conda/bin")), [text("/own:/opt/conda/bin")]);
        assert_eq!(resolved(&["$(PATH):/last"], Some("/c")), [text("/c:/last")]);
        assert_eq!(resolved(&["/own:$(PATH)"], None), [text(&format!("/own:{USUAL}"))]);
        assert_eq!(resolved(&["/a", "/b:$(PATH)"], Some("/c")), [text("/a"), text("/b:$(PATH)")]);
        assert_eq!(resolved(&["/own:$$(PATH)"], Some("/c")), [text("/own:$$(PATH)")]);
    }
}
