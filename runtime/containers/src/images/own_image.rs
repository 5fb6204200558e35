//! Images that consist of this program, for demonstrations and tests: nobody has to pull them.

use std::io;

use bollard::Docker;
use bollard::errors::Error;
use bollard::query_parameters::{CreateImageOptionsBuilder, RemoveImageOptions};
use driver::program::FOLDER;
use futures::TryStreamExt as _;
use futures::future::BoxFuture;

use crate::engine::errors::{is_missing, message};
use crate::engine::finding::connect;
use crate::namespace::program::Program;
use crate::{EngineError, find_engine};

/// Creates an image that runs this program with `args`.
///
/// # Errors
/// If there is no engine on this machine, or it refuses the image.
pub fn create_image<'a>(name: &'a str, args: &'a [&'a str]) -> BoxFuture<'a, Result<(), EngineError>> {
    Box::pin(async move {
        let program = Program::current().map_err(EngineError::Program)?;
        let args: Vec<_> = args.iter().map(|arg| (*arg).to_owned()).collect();
        let command = serde_json::to_string(&program.command(&args)).unwrap_or_default();
        let packing = tokio::task::spawn_blocking(move || pack(&program));
        let archive = packing.await.map_err(io::Error::other).flatten().map_err(EngineError::Program)?;
        let (repository, tag) = name.rsplit_once(':').unwrap_or((name, "latest"));
        let options = CreateImageOptionsBuilder::default().from_src("-").repo(repository).tag(tag);
        let options = options.changes(vec![format!("ENTRYPOINT {command}")]).build();
        let creating = async |docker: &Docker| {
            let body = bollard::body_full(archive.into());
            docker.create_image(Some(options), Some(body), None).try_for_each(|_| async { Ok(()) }).await
        };
        with_engine(creating).await
    })
}

/// Removes an image; a missing one is no error.
///
/// # Errors
/// If there is no engine on this machine, or a container uses the image.
pub fn remove_image<'a>(name: &'a str) -> BoxFuture<'a, Result<(), EngineError>> {
    Box::pin(async move {
        with_engine(async |docker: &Docker| match docker.remove_image(name, None::<RemoveImageOptions>, None).await {
            Err(error) if !is_missing(&error) => Err(error),
            _ => Ok(()),
        })
        .await
    })
}

async fn with_engine(act: impl AsyncFnOnce(&Docker) -> Result<(), Error>) -> Result<(), EngineError> {
    let path = find_engine()?;
    let result = async { act(&connect(&path).await?).await };
    result.await.map_err(|error| EngineError::Unusable { path, reason: message(&error) })
}

/// Returns an archive with the program's files.
fn pack(program: &Program) -> io::Result<Vec<u8>> {
    let mut archive = tar::Builder::new(Vec::new());
    // Docker reads no sparse files.
    archive.sparse(false);
    for (name, source) in program.files() {
        archive.append_path_with_name(source, format!("{}/{name}", FOLDER.trim_start_matches('/')))?;
    }
    archive.into_inner()
}
