//! Reads responses with values that the engine's client rejects: it only knows those of one version of Docker.

use bollard::errors::Error;
use serde::de::DeserializeOwned;
use serde_json::Value;
use serde_path_to_error::Segment;

/// Reads a rejected response again, and treats each unknown word in it as a missing value.
pub(crate) fn read<T: DeserializeOwned>(response: Result<T, Error>) -> Result<T, Error> {
    let Err(Error::JsonDataError { contents, .. }) = response else { return response };
    let mut json: Value = serde_json::from_str(&contents)?;
    loop {
        let error = match serde_path_to_error::deserialize(&json) {
            Ok(value) => return Ok(value),
            Err(error) => error,
        };
        let rejected = error.path().iter().try_fold(&mut json, |value, segment| match segment {
            Segment::Seq { index } => value.get_mut(index),
            Segment::Map { key } => value.get_mut(key),
            Segment::Enum { .. } | Segment::Unknown => None,
        });
        match rejected {
            Some(word) if word.is_string() => *word = Value::Null,
            _ => return Err(error.into_inner().into()),
        }
    }
}

#[cfg(test)]
mod tests {
    use bollard::models::{ContainerInspectResponse, ContainerStateStatusEnum, ContainerSummary};

    use super::*;

    fn rejected<T: DeserializeOwned>(contents: &str) -> Result<T, Error> {
        assert!(serde_json::from_str::<T>(contents).is_err());
        read(Err(Error::JsonDataError { message: String::new(), column: 0, contents: contents.to_owned() }))
    }

    #[test]
    fn containers_that_podman_calls_stopped_keep_their_exit_code() {
        let contents = r#"{"State":{"Status":"stopped","ExitCode":3,"Health":{"Status":"stopped"}}}"#;
        let state = rejected::<ContainerInspectResponse>(contents).unwrap().state.unwrap();
        assert_eq!((state.status, state.exit_code), (Some(ContainerStateStatusEnum::STOPPED), Some(3)));
    }

    #[test]
    fn unknown_words_are_ignored_but_other_structures_are_errors() {
        let list: Vec<ContainerSummary> = rejected(r#"[{"State":"initialized"},{"State":"running"}]"#).unwrap();
        assert!(list[0].state.is_none());
        assert!(list[1].state.is_some());
        assert!(rejected::<ContainerInspectResponse>(r#"{"State":7}"#).is_err());
        assert!(rejected::<Vec<ContainerSummary>>(r#"["word"]"#).is_err());
    }
}
