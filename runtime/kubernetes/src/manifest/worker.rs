//! The container of a job's worker.

use driver::image::ImageConfig;
use driver::program::{ENTER_VARIABLE, WORKER_ARGS};
use k8s_openapi::api::core::v1::{Container as ContainerObject, EnvVar};
use rear_proto::pod::Container;
use rear_proto::tasks::SKIPPED_ENTRYPOINT_VARIABLE;

use super::literal;
use crate::pod::program;

/// The group that may write to a worker's volume, whose root may belong to root. The user of the image is unknown.
pub(super) const VOLUME_GROUP: u32 = 65_532;

/// Makes a container run the worker, with its own command as that of the tasks.
///
/// # Errors
/// A sentence for the borrower, if the command depends on an image whose configuration is unknown.
pub(super) fn start(
    made: &mut ContainerObject,
    container: &Container,
    image: Option<&ImageConfig>,
) -> Result<(), String> {
    let Container { command, args, .. } = container;
    let escaped = |words: &[String]| words.iter().map(|word| literal(word)).collect::<Vec<_>>();
    let line = match image {
        _ if !command.is_empty() => [command.clone(), args.clone()],
        Some(image) if args.is_empty() => [escaped(&image.entry_point), escaped(&image.args)],
        Some(image) => [escaped(&image.entry_point), args.clone()],
        None => {
            return Err(format!(
                "the provider cannot read the entrypoint of image '{}' from its registry: check the image's name and your login, \
                 or give the job its whole command, without --use-entrypoint",
                container.image
            ));
        }
    };
    if let Some(image) = image.filter(|image| !command.is_empty() && !command.starts_with(&image.entry_point)) {
        let name = SKIPPED_ENTRYPOINT_VARIABLE.to_owned();
        let value = Some(literal(&image.entry_point.join(" ")));
        made.env.get_or_insert_default().push(EnvVar { name, value, value_from: None });
    }
    let enters = EnvVar { name: ENTER_VARIABLE.to_owned(), value: Some("1".to_owned()), value_from: None };
    made.env.get_or_insert_default().push(enters);
    (made.command, made.args) = (Some(program::command(&WORKER_ARGS)), Some(line.concat()));
    program::mount(made);
    Ok(())
}
