//! `bramble up` deploys a function completely or not at all, and says what it replaces.

use std::{
    fs::{self, File},
    process::Child,
};

use serde_json::{Value, json};
use tests::demo::Demo;

use super::operator::{CommandResult, Operator};

const SOURCE: &str = "/api/v1/functions/openfaas-fn/site/source";

const BROKEN: &str = "def handle(event, context)\n    return 'broken'\n";

struct Shop {
    demo: Demo,
    operator: Operator,
}

fn handler(response: &str) -> String {
    format!("def handle(event, context):\n    return '{response}'\n")
}

impl Shop {
    fn start() -> Self {
        let shop = Self {
            demo: Demo::builder().nodes(1).engine("process").start(),
            operator: Operator::new(),
        };
        shop.operator.log_in(&shop.demo);
        shop.list("shop", &["site", "api"]);
        shop.write("shop/site/handler.py", &handler("site"));
        shop.write("shop/api/handler.py", &handler("api"));
        shop
    }

    fn write(&self, path: &str, text: &str) {
        fs::create_dir_all(self.operator.home.path().join(path).parent().unwrap()).unwrap();
        self.operator.write_file(path, text);
    }

    fn remove(&self, path: &str) {
        fs::remove_file(self.operator.home.path().join(path)).unwrap();
    }

    /// Writes the stack file of `project`.
    fn list(&self, project: &str, functions: &[&str]) {
        let entry = |name: &&str| format!("{name}: {{lang: python3-http, handler: {name}}}");
        let functions = Vec::from_iter(functions.iter().map(entry)).join(", ");
        let text = format!("provider: {{name: openfaas}}\nfunctions: {{{functions}}}\n");
        self.write(&format!("{project}/stack.yaml"), &text);
    }

    fn call(&self, name: &str) -> String {
        self.demo.client().post(&format!("/function/{name}"), "").text()
    }

    fn latest(&self, name: &str) -> Value {
        self.demo.function(name)["trial"]["latest"].clone()
    }

    #[track_caller]
    fn expect(&self, line: &str, code: i32, texts: &[&str]) -> CommandResult {
        let result = self.operator.run(line);
        let has = |text: &&str| result.out.contains(*text) || result.err.contains(*text);
        assert!(result.code == code && texts.iter().all(has), "{line}: {result:?}");
        result
    }
}

fn renamed_bundles_do_not_pile_up(shop: &Shop) {
    for number in 0..6 {
        let script = format!("app-{number}.js");
        shop.write(
            &format!("shop/site/{script}"),
            &number.to_string().repeat(1_500_000),
        );
        shop.write("shop/site/index.html", &script);
        shop.expect("up shop --filter site", 0, &[]);
        let data = shop.demo.client().get(SOURCE).json()["data"].clone();
        assert_eq!(Vec::from_iter(data.as_object().unwrap().keys()), [&script]);
        shop.remove(&format!("shop/site/{script}"));
    }
    shop.expect(
        "up shop --dry-run",
        0,
        &["site: would remove app-5.js.", "api: no changes."],
    );
    shop.expect("up shop", 0, &["site: removed app-5.js.", "Deployed: api, site."]);
}

fn folder_past_a_limit_changes_nothing(shop: &Shop) {
    let before = [shop.latest("api"), shop.latest("site")];
    shop.write("shop/api/handler.py", &handler("api 2"));
    shop.write("shop/site/film", &"x".repeat(9 << 20));
    let result = shop.expect(
        "up shop",
        1,
        &["nothing was deployed: site: ", "8 MiB", "--build"],
    );
    assert!(!result.err.contains("sign in"), "{result:?}");
    assert_eq!([shop.latest("api"), shop.latest("site")], before);
    shop.remove("shop/site/film");
}

fn broken_code_fails_and_the_previous_version_serves(shop: &Shop) {
    shop.write("shop/site/handler.py", BROKEN);
    let texts = [
        "handler.py, line 1",
        "previous version",
        "failed to deploy: site; deployed: api",
    ];
    shop.expect("up shop", 1, &texts);
    assert_eq!([shop.call("site"), shop.call("api")], ["site", "api 2"]);
    shop.write("shop/site/handler.py", &handler("site"));
    shop.write("fresh/handler.py", BROKEN);
    shop.expect("up fresh", 1, &["handler.py, line 1", "No earlier version"]);
}

fn replaced_edit_can_be_brought_back(shop: &Shop) {
    shop.expect("up shop --filter site", 0, &[]);
    let edit = json!({"files": {"handler.py": handler("edited")}}).to_string();
    assert_eq!(shop.demo.client().send("PUT", SOURCE, edit).status, 200);
    let rollback = format!("rollback site {}", shop.latest("site"));
    shop.expect("up shop", 0, &["an edit that admin made", &rollback]);
    assert_eq!(shop.call("site"), "site");
    shop.expect(&rollback, 0, &[]);
    assert_eq!(shop.call("site"), "edited");
}

fn only_the_stacks_own_functions_are_named_when_they_leave(shop: &Shop) {
    shop.list("blog", &["posts"]);
    shop.write("blog/posts/handler.py", &handler("posts"));
    for line in ["up blog", "up shop --filter api"] {
        let result = shop.expect(line, 0, &[]);
        assert!(!result.err.contains("bramble remove"), "{result:?}");
    }
    shop.list("shop", &["api"]);
    shop.expect("up shop", 0, &["`bramble remove site`"]);
}

#[test]
fn up_deploys_each_function_completely_or_not_at_all() {
    let shop = Shop::start();
    shop.expect("up shop", 0, &["site: created the function."]);
    renamed_bundles_do_not_pile_up(&shop);
    folder_past_a_limit_changes_nothing(&shop);
    broken_code_fails_and_the_previous_version_serves(&shop);
    replaced_edit_can_be_brought_back(&shop);
    only_the_stacks_own_functions_are_named_when_they_leave(&shop);
}

/// Ends a command that would otherwise outlive a failed test.
struct Running(Child);

impl Drop for Running {
    fn drop(&mut self) {
        _ = self.0.kill();
        _ = self.0.wait();
    }
}

#[test]
fn watch_deploys_only_what_changed_and_survives_mistakes() {
    let shop = Shop::start();
    let log = shop.operator.home.path().join("watch.log");
    let file = File::create(&log).unwrap();
    let mut command = shop.operator.command(&["up", "shop", "--watch"]);
    command.stdout(file.try_clone().unwrap()).stderr(file);
    let _running = Running(command.spawn().unwrap());
    let output = || fs::read_to_string(&log).unwrap_or_default();
    let wait_for_output = |text: &str| shop.demo.wait(text, || output().contains(text));
    let wait_for_response = |name: &str, text: &str| shop.demo.wait(text, || shop.call(name) == text);
    // Like many editors, this saves to another file and renames that.
    let save = |path: &str, text: &str| {
        let home = shop.operator.home.path();
        shop.write(&format!("{path}~"), text);
        fs::rename(home.join(format!("{path}~")), home.join(path)).unwrap();
    };
    wait_for_output("Watching for changes");

    shop.write("shop/api/handler.py~", "a backup");
    save("shop/site/handler.py", BROKEN);
    wait_for_output("handler.py, line 1");
    assert_eq!(shop.call("site"), "site");
    save("shop/site/handler.py", &handler("fixed"));
    wait_for_response("site", "fixed");

    save("shop/stack.yaml", "functions: [");
    wait_for_output("bramble: stack.yaml");
    shop.write("shop/extra/handler.py", &handler("extra"));
    shop.list("shop", &["api", "extra"]);
    wait_for_response("extra", "extra");
    wait_for_output("`bramble remove site`");
    assert_eq!(output().matches("Deploying: api.").count(), 1, "{}", output());
}
