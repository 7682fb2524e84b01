//! Exports an image from the Docker Engine that the `docker` command would use.

use std::{env, fs::File, io::Write as _, process::Command};

use api::functions::images::Reference;
use bollard::{
    Docker,
    errors::Error,
    query_parameters::{ExportImageOptions, InspectImageOptions},
};
use futures_util::StreamExt as _;

use crate::{
    failure::Failure,
    output::{human, out::Out},
};

/// Returns the address of the current Docker context, such as `unix://…` or `npipe://…`. Contexts are how rootless
/// Docker and Docker Desktop point to their engine.
pub fn docker_context_address() -> Option<String> {
    let arguments = ["context", "inspect", "--format", "{{.Endpoints.docker.Host}}"];
    let output = Command::new("docker").args(arguments).output().ok()?;
    let address = String::from_utf8(output.stdout).ok()?;
    address.contains("://").then(|| address.trim().to_owned())
}

/// Returns Docker's address, or `None` for the system's default.
fn address() -> Result<Option<String>, Failure> {
    let variable = |name: &str| env::var(name).ok().filter(|value| !value.is_empty());
    let address = variable("DOCKER_HOST").or_else(docker_context_address);
    match variable("DOCKER_CONTEXT") {
        // The default engine may have a different image with the same name.
        Some(context) if address.is_none() && context != "default" => Err(Failure::failed(format!(
            "the Docker context {context} was not found; set DOCKER_CONTEXT to a name from `docker context ls`"
        ))),
        _ => Ok(address),
    }
}

/// Saves an image to a temporary file. It cannot be streamed, because an archive lists its platforms at the end.
pub(super) async fn save(name: &str, out: &Out) -> Result<File, Failure> {
    let reference: Reference = name.parse().map_err(|_| {
        Failure::not_found(format!(
            "{name} is neither an existing file nor a valid image name"
        ))
    })?;
    let image = reference.to_string();
    let address = address()?;
    let place = address.as_ref().map_or_else(
        || "on this computer".to_owned(),
        |address| format!("at {address}"),
    );
    let use_a_file = format!("run `docker save {image} -o image.tar` and push that file");
    let docker_failed = |error: Error| match error {
        Error::DockerResponseServerError { status_code: 404, .. } => Failure::not_found(format!(
            "Docker {place} has no image named {image}; run `docker images` to list its images"
        )),
        Error::UnsupportedURISchemeError { .. } => Failure::failed(format!(
            "this command cannot connect to Docker {place}; {use_a_file}"
        )),
        error => Failure::failed(format!(
            "file {name} does not exist, and Docker is not responding {place} ({error}); start Docker, or {use_a_file}"
        )),
    };
    let write_failed = |error: std::io::Error| {
        Failure::failed(format!(
            "cannot save the image in {} ({error}); {use_a_file}",
            env::temp_dir().display()
        ))
    };
    let docker = match &address {
        Some(address) => Docker::connect_with_host(address),
        None => Docker::connect_with_defaults(),
    };
    let docker = docker
        .map_err(docker_failed)?
        .negotiate_version()
        .await
        .map_err(docker_failed)?;
    docker
        .inspect_image(&image, None::<InspectImageOptions>)
        .await
        .map_err(docker_failed)?;

    let mut file = tempfile::tempfile().map_err(write_failed)?;
    let saved: Result<(), Failure> = async {
        let mut archive = std::pin::pin!(docker.export_image(&image, None::<ExportImageOptions>));
        let mut bytes = 0;
        while let Some(chunk) = archive.next().await {
            let chunk =
                chunk.map_err(|error| Failure::failed(format!("Docker cannot export {image}: {error}")))?;
            file.write_all(&chunk).map_err(write_failed)?;
            bytes += chunk.len() as u64;
            out.progress(&format!("reading from Docker: {}", human::bytes(bytes)));
        }
        Ok(())
    }
    .await;
    out.clear_progress();
    saved.map(|()| file)
}
