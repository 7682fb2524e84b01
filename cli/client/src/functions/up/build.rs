//! Builds an image on the bramble, using the protocol of OpenFaaS's remote builder. The CLI uploads one archive, and
//! receives the build log and the result.

use std::{
    collections::BTreeMap,
    fs,
    hash::{Hash as _, Hasher},
    io,
    path::PathBuf,
    pin::pin,
    time::{Duration, UNIX_EPOCH},
};

use api::functions::templates::{self, TEMPLATES, Template};
use futures_util::TryStreamExt;
use http::{HeaderMap, HeaderValue, Method, header};
use http_body_util::BodyExt;
use serde::Deserialize;
use tokio::{
    io::{AsyncBufRead, AsyncBufReadExt},
    time::timeout,
};
use tokio_util::io::StreamReader;

use super::{
    folder::{self, Files},
    source,
};
use crate::{
    api_client::full_body,
    connection::connect::Api,
    failure::{Exit, Failure},
    functions::stack::{self, BuildOption, StackFunction},
    output::{human, out::Out, table},
    project_file::ProjectFile,
};

/// The Dockerfile build argument that lists additional packages.
const PACKAGES_ARG: &str = "ADDITIONAL_PACKAGE";

/// How long to wait for a response before explaining the delay.
const WAITING_NOTICE_DELAY: Duration = Duration::from_secs(10);

/// The build context of an image.
#[derive(Debug)]
pub(crate) struct Context {
    files: BTreeMap<String, Content>,
    arguments: BTreeMap<String, String>,
}

/// The content of a file.
#[derive(Debug)]
enum Content {
    /// A file on this computer.
    File(PathBuf),
    /// Text that is compiled into this program.
    Text(&'static str),
    /// Text that was prepared for this build.
    Prepared(String),
}

/// A progress message from the builder.
#[derive(Debug, Deserialize)]
struct BuildUpdate {
    #[serde(default)]
    log: Option<Vec<String>>,
    #[serde(default)]
    status: String,
    #[serde(default)]
    error: String,
}

impl Context {
    /// Combines the files of `function` with the files of the template `lang`. A template in the working directory
    /// takes precedence over a built-in template.
    ///
    /// # Errors
    /// A [`Failure`] that names the missing file or template and suggests a fix.
    pub(super) fn new(
        lang: &str,
        function: &StackFunction,
        function_files: Files,
        out: &Out,
    ) -> Result<Self, Failure> {
        let mut files = BTreeMap::new();
        let mut options = Vec::new();
        let prefix = if lang.eq_ignore_ascii_case("dockerfile") {
            if !function_files.contains_key("Dockerfile") {
                return Err(Failure::not_found("the function's folder contains no Dockerfile"));
            }
            String::new()
        } else if let Some((folder, template)) = stack::source::template(lang) {
            let template_files = folder::files(&folder, out)?.into_iter();
            files.extend(template_files.map(|(path, file)| (path, Content::File(file))));
            options = template.build_options.unwrap_or_default();
            template.handler_folder.unwrap_or_else(|| "function".to_owned()) + "/"
        } else {
            let template_files = built_in_template(lang, &function_files)?.files.iter();
            files.extend(template_files.map(|(path, text)| ((*path).to_owned(), Content::Text(text))));
            "function/".to_owned()
        };
        let function_files = function_files.into_iter();
        files.extend(function_files.map(|(path, file)| (format!("{prefix}{path}"), Content::File(file))));
        Ok(Self {
            files,
            arguments: arguments(function, &options)?,
        })
    }

    /// Combines a folder's files with `dockerfile`, which replaces any existing Dockerfile.
    pub(crate) fn with_dockerfile(
        folder_files: Files,
        dockerfile: String,
        arguments: BTreeMap<String, String>,
    ) -> Self {
        let folder_files = folder_files
            .into_iter()
            .map(|(path, file)| (path, Content::File(file)));
        let mut files: BTreeMap<_, _> = folder_files.collect();
        files.insert("Dockerfile".to_owned(), Content::Prepared(dockerfile));
        Self { files, arguments }
    }

    /// Feeds the build arguments and the files' contents to `hasher`, apart from those of Git and of editors.
    pub(super) fn hash_contents(&self, hasher: &mut impl Hasher) {
        self.arguments.hash(hasher);
        for (path, content) in &self.files {
            if let Content::File(location) = content
                && !source::is_temporary(path)
                && !path.split('/').any(|name| name == ".git")
            {
                let file = ProjectFile::read(location).ok();
                (path, file.map(|file| (file.is_executable(), file.content))).hash(hasher);
            }
        }
    }

    /// Returns the body of the build request for `image`, which is a tar archive.
    fn pack(&self, image: &str) -> io::Result<Vec<u8>> {
        let settings = serde_json::json!({"image": image, "buildArgs": self.arguments});
        let mut archive = tar::Builder::new(Vec::new());
        let mut add = |path: &str, mode: u32, modified: u64, content: &[u8]| {
            let mut header = tar::Header::new_gnu();
            header.set_size(u64::try_from(content.len()).unwrap_or(u64::MAX));
            header.set_mode(mode);
            header.set_mtime(modified);
            archive.append_data(&mut header, path, content)
        };
        add(
            "com.openfaas.docker.config",
            0o644,
            0,
            settings.to_string().as_bytes(),
        )?;
        for (path, content) in &self.files {
            let path = format!("context/{path}");
            match content {
                Content::Text(text) => add(&path, 0o644, 0, text.as_bytes())?,
                Content::Prepared(text) => add(&path, 0o644, 0, text.as_bytes())?,
                Content::File(location) => {
                    let file = ProjectFile::read(location)?;
                    let mode = if file.is_executable() { 0o755 } else { 0o644 };
                    // Web servers use the modification time to validate browser caches.
                    let modified = fs::metadata(location)?.modified()?.duration_since(UNIX_EPOCH);
                    add(&path, mode, modified.unwrap_or_default().as_secs(), &file.content)?;
                }
            }
        }
        archive.into_inner()
    }

    /// Builds `image` on the bramble and prints the log.
    pub(crate) async fn build(&self, api: &Api, image: &str, out: &Out) -> Result<(), Failure> {
        let request = self.pack(image);
        let request = request.map_err(|error| Failure::failed(format!("cannot send {image}: {error}")))?;
        let headers = HeaderMap::from_iter([
            (
                header::CONTENT_TYPE,
                HeaderValue::from_static("application/octet-stream"),
            ),
            (header::ACCEPT, HeaderValue::from_static("application/x-ndjson")),
        ]);
        let length = u64::try_from(request.len()).unwrap_or(u64::MAX);
        out.note(format!("Building: {image} from {}.", human::bytes(length)));
        let mut response = pin!(api.open(Method::POST, "/build", headers, full_body(request)));
        let response = match timeout(WAITING_NOTICE_DELAY, &mut response).await {
            Ok(response) => response?,
            Err(_) => {
                out.note("Waiting: the network is slow, or another build is ahead in the queue.");
                response.await?
            }
        };
        if !response.status().is_success() {
            return Err(api.refusal(response).await);
        }
        let data = response.into_body().into_data_stream().map_err(io::Error::other);
        follow(StreamReader::new(data), out).await
    }
}

/// Returns the built-in template `lang`, if it can build a function from `files`.
fn built_in_template(lang: &str, files: &Files) -> Result<&'static Template, Failure> {
    let template = templates::nearest(lang).ok_or_else(|| {
        let names: Vec<&str> = TEMPLATES.iter().map(|template| template.name).collect();
        Failure::not_found(format!(
            "template {lang} was not found: fetch it with `faas-cli template store pull {lang}`, or use a \
             built-in template: {}",
            names.join(", ")
        ))
    })?;
    if let Some(list) = source::packages(files) {
        return Err(Failure::usage(format!(
            "{list} lists packages, which require Internet access and a template from the OpenFaaS store, \
             such as python3-http or node22: fetch one with `faas-cli template store pull NAME`"
        )));
    }
    // Without a handler, the image would run the template's example.
    let handler = template.runtime.map(|runtime| runtime.handler());
    if let Some(handler) = handler.filter(|handler| !files.contains_key(*handler)) {
        return Err(Failure::not_found(format!(
            "the function's folder contains no {handler}"
        )));
    }
    Ok(template)
}

/// Returns the Dockerfile's build arguments. `options` are the package groups that the template defines.
fn arguments(function: &StackFunction, options: &[BuildOption]) -> Result<BTreeMap<String, String>, Failure> {
    let configured = function.build_args.iter().flatten();
    let mut arguments: BTreeMap<String, String> = configured
        .map(|(name, value)| (name.clone(), value.clone().unwrap_or_default()))
        .collect();
    let mut packages: Vec<String> = arguments.remove(PACKAGES_ARG).into_iter().collect();
    for option in function.build_options.iter().flatten() {
        let group = options.iter().find(|group| group.name == *option);
        let group = group.ok_or_else(|| {
            Failure::usage(format!(
                "build_options: the template has no option named `{option}`"
            ))
        })?;
        packages.extend(group.packages.iter().cloned());
    }
    if !packages.is_empty() {
        arguments.insert(PACKAGES_ARG.to_owned(), packages.join(" "));
    }
    Ok(arguments)
}

/// Prints the log of a build until it finishes.
async fn follow(response: impl AsyncBufRead + Unpin, out: &Out) -> Result<(), Failure> {
    let interrupted = |reason: String| {
        Failure::new(
            Exit::Unreachable,
            format!("the build was interrupted{reason}. Run the command again."),
        )
    };
    let mut lines = response.lines();
    loop {
        let line = lines.next_line().await;
        let line = line.map_err(|error| interrupted(format!(": {error}")))?;
        let line = line.ok_or_else(|| interrupted(String::new()))?;
        let Ok(update) = serde_json::from_str::<BuildUpdate>(&line) else {
            continue;
        };
        for text in update.log.iter().flatten() {
            out.note(table::plain(text.trim_end()));
        }
        match update.status.as_str() {
            "success" => return Ok(()),
            "failed" | "failure" => {
                return Err(Failure::failed(format!("the build failed: {}", update.error)));
            }
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use std::{
        io::Read as _,
        os::unix::fs::{MetadataExt as _, PermissionsExt},
        path::Path,
    };

    use super::*;

    fn write_files(folder: &Path, files: &[(&str, u32)]) -> Files {
        let write = |(name, mode): &(&str, u32)| {
            let path = folder.join(name);
            fs::write(&path, format!("my {name}")).unwrap();
            fs::set_permissions(&path, fs::Permissions::from_mode(*mode)).unwrap();
            ((*name).to_owned(), path)
        };
        files.iter().map(write).collect()
    }

    /// Returns the path, mode and content of each file in the build request.
    fn request_files(context: &Context) -> Vec<(String, u32, String)> {
        let request = context.pack("hello:latest").unwrap();
        let mut archive = tar::Archive::new(request.as_slice());
        let entries = archive.entries().unwrap().map(|entry| {
            let mut entry = entry.unwrap();
            let mut text = String::new();
            entry.read_to_string(&mut text).unwrap();
            let path = entry.path().unwrap().display().to_string();
            (path, entry.header().mode().unwrap(), text)
        });
        entries.collect()
    }

    #[test]
    fn handler_replaces_the_template_example() {
        let folder = tempfile::tempdir().unwrap();
        let function_files = write_files(folder.path(), &[("handler.py", 0o600), ("dice.py", 0o600)]);
        let function = StackFunction {
            build_args: Some([("A".to_owned(), Some("1".to_owned()))].into()),
            ..StackFunction::default()
        };
        let context = Context::new("python3-http", &function, function_files, &Out::detect()).unwrap();
        let files = request_files(&context);
        let paths: Vec<&str> = files.iter().map(|(path, ..)| path.as_str()).collect();
        assert_eq!(
            paths,
            [
                "com.openfaas.docker.config",
                "context/Dockerfile",
                "context/current",
                "context/function/dice.py",
                "context/function/handler.py",
                "context/template.yml"
            ]
        );
        let settings: serde_json::Value = serde_json::from_str(&files[0].2).unwrap();
        assert_eq!(
            settings,
            serde_json::json!({"image": "hello:latest", "buildArgs": {"A": "1"}})
        );
        assert_eq!(files[4].2, "my handler.py");
    }

    #[test]
    fn dockerfile_context_preserves_executable_bits_and_mtimes() {
        let folder = tempfile::tempdir().unwrap();
        let function_files = write_files(folder.path(), &[("Dockerfile", 0o600), ("run.sh", 0o700)]);
        let function = StackFunction::default();
        let context = Context::new("Dockerfile", &function, function_files, &Out::detect()).unwrap();
        let files = request_files(&context);
        let modes: Vec<(&str, u32)> = files
            .iter()
            .map(|(path, mode, _)| (path.as_str(), *mode))
            .collect();
        assert_eq!(
            modes[1..],
            [("context/Dockerfile", 0o644), ("context/run.sh", 0o755)]
        );
        let request = context.pack("hello:latest").unwrap();
        let mut archive = tar::Archive::new(request.as_slice());
        let program = archive.entries().unwrap().last().unwrap().unwrap();
        let modified = fs::metadata(folder.path().join("run.sh")).unwrap().mtime();
        assert_eq!(i64::try_from(program.header().mtime().unwrap()), Ok(modified));
    }

    #[test]
    fn unbuildable_functions_fail_with_a_helpful_error() {
        let folder = tempfile::tempdir().unwrap();
        fs::write(folder.path().join("packages"), "requests").unwrap();
        let packages = ("requirements.txt".to_owned(), folder.path().join("packages"));
        for (lang, files, expected) in [
            ("ruby", Files::new(), "faas-cli template store pull ruby"),
            ("dockerfile", Files::new(), "no Dockerfile"),
            ("python3", Files::new(), "no handler.py"),
            ("python3", [packages].into(), "require Internet access"),
        ] {
            let function = StackFunction::default();
            let failure = Context::new(lang, &function, files, &Out::detect()).unwrap_err();
            assert!(failure.message.contains(expected), "{}", failure.message);
        }
    }

    #[test]
    fn build_options_expand_to_the_template_packages() {
        let options = [BuildOption {
            name: "dev".to_owned(),
            packages: vec!["make".to_owned(), "gcc".to_owned()],
        }];
        let mut function = StackFunction {
            build_args: Some([(PACKAGES_ARG.to_owned(), Some("curl".to_owned()))].into()),
            build_options: Some(vec!["dev".to_owned()]),
            ..StackFunction::default()
        };
        assert_eq!(
            arguments(&function, &options).unwrap()[PACKAGES_ARG],
            "curl make gcc"
        );
        function.build_options = Some(vec!["debug".to_owned()]);
        assert!(
            arguments(&function, &options)
                .unwrap_err()
                .message
                .contains("`debug`")
        );
    }

    #[tokio::test]
    async fn final_status_line_determines_the_build_result() {
        let working = r#"{"log":["Step 1/3"],"image":"","status":"in_progress"}"#;
        for (last, expected) in [
            (r#"{"log":null,"image":"hello:latest","status":"success"}"#, None),
            (
                r#"{"status":"failed","error":"no such file"}"#,
                Some("no such file"),
            ),
            ("", Some("interrupted")),
        ] {
            let response = format!("{working}\n{last}");
            let outcome = follow(response.as_bytes(), &Out::detect()).await;
            let message = outcome.err().map(|failure| failure.message);
            let is_expected = match (&message, expected) {
                (Some(message), Some(expected)) => message.contains(expected),
                (message, expected) => message.is_none() && expected.is_none(),
            };
            assert!(is_expected, "{last}: {message:?}");
        }
    }
}
