//! Environment variables of a container, and references to them.

use rear_proto::gpu::{NO_DEVICES, VISIBLE_DEVICES};
use rear_proto::pod::{Container, Value};

use crate::pod::{PodSpec, content};

/// Most bytes of a variable or an argument, as in Linux, and of all variables of a container. References multiply texts.
const MAX_TEXT: usize = 128 << 10;
const MAX_VARIABLES: usize = 2 << 20;

/// The variables of a container, in order.
pub struct Variables(Vec<(String, String)>);

impl Variables {
    /// Computes the values.
    ///
    /// # Errors
    /// A sentence for the borrower, if a value is missing, too long or no text.
    pub fn of(spec: &PodSpec, container: &Container) -> Result<Self, String> {
        let mut variables = Self(Vec::new());
        for variable in &container.env {
            let value = match &variable.value {
                Value::Text(text) => variables.expand(text)?,
                other => {
                    let bytes = content(spec, other)?;
                    String::from_utf8(bytes)
                        .map_err(|_| format!("the value of variable {} is not text", variable.name))?
                }
            };
            variables.0.retain(|(name, _)| *name != variable.name);
            variables.0.push((variable.name.clone(), value));
            if variables.0.iter().map(|(_, value)| value.len()).sum::<usize>() > MAX_VARIABLES {
                return Err(format!("the variables of container '{}' exceed {MAX_VARIABLES} bytes", container.name));
            }
        }
        Ok(variables)
    }

    /// Replaces each `$(NAME)` of a known variable; `$$` stands for `$`.
    ///
    /// # Errors
    /// A sentence for the borrower, if the result is too long.
    pub fn expand(&self, text: &str) -> Result<String, String> {
        let mut expanded = String::new();
        let mut rest = text;
        while let Some(at) = rest.find('$') {
            if expanded.len() > MAX_TEXT {
                return Err(format!(
                    "a variable or argument exceeds {MAX_TEXT} bytes after its $(NAME) references are expanded"
                ));
            }
            expanded.push_str(&rest[..at]);
            rest = &rest[at + 1..];
            let name = rest.strip_prefix('(').and_then(|inner| inner.split_once(')'));
            let value = name.and_then(|(name, after)| Some((self.get(name)?, after)));
            if let Some((value, after)) = value {
                expanded.push_str(value);
                rest = after;
            } else {
                expanded.push('$');
                rest = rest.trim_prefix('$');
            }
        }
        Ok(expanded + rest)
    }

    /// Returns the value of a variable.
    pub fn get(&self, name: &str) -> Option<&str> {
        self.0.iter().find(|(known, _)| known == name).map(|(_, value)| value.as_str())
    }

    /// Returns them as the engine takes them. Where NVIDIA's runtime is the default, a variable of the borrower or of the image
    /// would open GPUs that no contract has.
    pub fn to_engine(&self) -> Vec<String> {
        let own = self
            .0
            .iter()
            .map(|(name, value)| (name.as_str(), value.as_str()))
            .filter(|(name, _)| *name != VISIBLE_DEVICES);
        own.chain([(VISIBLE_DEVICES, NO_DEVICES)]).map(|(name, value)| format!("{name}={value}")).collect()
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use crate::pod::sample;
    use rear_proto::pod::{Pod, Variable};

    use super::*;

    #[test]
    fn references_to_known_variables_are_replaced() {
        let variable = |name: &str, value| Variable { name: name.into(), value };
        let text = |text: &str| Value::Text(text.into());
        let container = Container {
            env: vec![
                variable("HOST", text("db")),
                variable("URL", text("http://$(HOST):$(PORT)/")),
                variable("PORT", text("80")),
                variable(VISIBLE_DEVICES, text("all")),
                variable("HOST", text("other")),
                variable("ME", Value::PodName),
            ],
            ..Container::default()
        };
        let spec = sample(Pod::single(container.clone()));
        let variables = Variables::of(&spec, &container).unwrap();
        assert_eq!(
            variables.to_engine(),
            ["URL=http://db:$(PORT)/", "PORT=80", "HOST=other", "ME=web-1", "NVIDIA_VISIBLE_DEVICES=void"]
        );
        assert_eq!(variables.expand("$(PORT) $$(PORT) $ $(NONE) $(PORT").unwrap(), "80 $(PORT) $ $(NONE) $(PORT");
    }
    #[test]
    fn references_that_multiply_texts_are_refused() {
        let text = |name: &str, text: String| Variable { name: name.into(), value: Value::Text(text) };
        let env = vec![text("A", "x".repeat(1000)), text("B", "$(A)".repeat(100)), text("C", "$(B)".repeat(100))];
        let container = Container { env, ..Container::default() };
        let spec = sample(Pod::single(container.clone()));
        assert!(Variables::of(&spec, &container).err().unwrap().contains("exceeds 131072 bytes"));
    }
}
