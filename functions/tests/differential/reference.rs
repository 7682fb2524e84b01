//! Runs the cases on Flask, Express, Python and Node.js, through the wrappers in `wrappers/`.

use std::collections::BTreeMap;
use std::env;
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use percent_encoding::percent_decode_str;
use tempfile::TempDir;

use crate::client::{self, Outcome};
use crate::table::{Case, Function, path};
use crate::{support, write_files};

/// The install locations of the pinned Flask and Express versions.
pub(crate) struct Frameworks {
    python: PathBuf,
    node_modules: String,
}

/// A server process, which is stopped on drop.
struct Server(Child);

impl Drop for Server {
    fn drop(&mut self) {
        _ = self.0.kill();
        _ = self.0.wait();
    }
}

impl Frameworks {
    /// Finds the frameworks, and installs them on first use.
    pub(crate) fn find() -> Self {
        let run_tool = |arguments: [&str; 3]| {
            let mut tool = Command::new(path("../../../scripts/tool"));
            let output = tool.args(arguments).stderr(Stdio::inherit()).output().unwrap();
            assert!(output.status.success(), "cannot run {}", arguments[0]);
            String::from_utf8(output.stdout).unwrap().trim().to_owned()
        };
        Self {
            python: run_tool(["python-with-flask", "-c", "import sys; print(sys.executable)"]).into(),
            node_modules: run_tool(["node-with-express", "-p", "process.env.NODE_PATH"]),
        }
    }

    /// Returns the template's response to each case of `function`.
    pub(crate) fn run(&self, function: &Function) -> Vec<Outcome> {
        let folder = TempDir::new().unwrap();
        write_files(&folder.path().join("function"), function);
        let command = |program: &Path, wrapper: &str| {
            let mut command = Command::new(program);
            command
                .arg(path("wrappers").join(wrapper))
                .current_dir(folder.path())
                .env_clear()
                .env("PATH", env::var_os("PATH").unwrap())
                .env("LANG", "C.UTF-8")
                .env("NODE_PATH", &self.node_modules)
                .envs(&function.env);
            command
        };
        let classic = |program: &Path, wrapper: &str| {
            let run = |case| run_classic(command(program, wrapper), function, case);
            function.cases.iter().map(run).collect()
        };
        let node = Path::new("node");
        match function.template.as_str() {
            "python3" => classic(&self.python, "classic.py"),
            "node" => classic(node, "classic.cjs"),
            "node22" => serve(&mut command(node, "on_express.cjs"), function),
            template => serve(command(&self.python, "on_flask.py").arg(template), function),
        }
    }
}

fn serve(command: &mut Command, function: &Function) -> Vec<Outcome> {
    let port = wait::free_port();
    command
        .arg(port.to_string())
        .stdout(Stdio::null())
        .stderr(Stdio::null());
    let mut server = Server(command.spawn().unwrap());
    wait::until("the wrapper to listen", || {
        let exit = server.0.try_wait().unwrap();
        assert_eq!(
            exit, None,
            "{}: the wrapper did not start",
            function.cases[0].name
        );
        TcpStream::connect(("127.0.0.1", port))
    });
    function
        .cases
        .iter()
        .map(|case| client::send(port, case))
        .collect()
}

/// Starts one process for a request, as the classic watchdog does with `combine_output=false`.
fn run_classic(mut command: Command, function: &Function, case: &Case) -> Outcome {
    let body = case.body.as_deref().unwrap_or_default();
    let mut variables = BTreeMap::new();
    for (name, value) in case.headers.iter().filter_map(|line| line.split_once(':')) {
        let capitalised = |word: &str| word[..1].to_uppercase() + &word[1..].to_lowercase();
        let words: Vec<String> = name.split('-').map(capitalised).collect();
        variables
            .entry(words.join("_"))
            .or_insert(value.trim().to_owned());
    }
    let (path, query) = case.target.split_once('?').unwrap_or((&case.target, ""));
    let mut set = |name: &str, value: &str| variables.insert(name.to_owned(), value.to_owned());
    set("Method", &case.method);
    set("Host", "function");
    set("Path", &percent_decode_str(path).decode_utf8_lossy());
    set("ContentLength", &body.len().to_string());
    set("Content_Length", &body.len().to_string());
    if !query.is_empty() {
        set("Query", query);
    }
    command.envs(
        variables
            .iter()
            .map(|(name, value)| (format!("Http_{name}"), value)),
    );
    let output = support::run(&mut command, body);
    if !output.status.success() {
        return Outcome {
            status: 500,
            headers: vec!["x-error-page: 1".to_owned()],
            body: Vec::new(),
        };
    }
    // Without `content_type`, the classic watchdog copies the request's content type or guesses one, so the test does
    // not compare that header.
    let content_type = function.env.get("content_type");
    Outcome {
        status: 200,
        headers: content_type
            .iter()
            .map(|content_type| format!("content-type: {content_type}"))
            .collect(),
        body: output.stdout,
    }
}
