use super::*;

const STACK: &str = r#"
version: 1.0
provider:
  name: openfaas
  gateway: http://127.0.0.1:8080
configuration:
  templates:
    - name: node22
functions:
  url-ping:
    lang: python3
    handler: ./url-ping
    image: ${REGISTRY:-docker.io/me}/url-ping:${TAG:-latest}
    skip_build: true
    build_args: {A: 1}
    environment:
      on: yes
      port: 8080
      ratio: 0.10
      empty:
      text: "a b"
    limits:
      memory: 40Mi
      cpu: 0.5
    readonly_root_filesystem: true
    x-something-new: [1, 2]
  gif-maker:
    image: gif
  fn1_x:
    image: x
"#;

fn stack(text: &str) -> Result<Stack, Message> {
    Stack::parse(
        text,
        Some(&|name: &str| {
            if name == "TAG" {
                "2.0".to_owned()
            } else {
                String::new()
            }
        }),
    )
}

#[test]
fn stack_file_is_parsed_as_in_faas_cli() {
    let stack = stack(STACK).unwrap();
    assert_eq!(stack.gateway(), Some("http://127.0.0.1:8080"));
    let functions = stack.functions();
    assert_eq!(functions.len(), 3);
    let ping = &functions["url-ping"];
    assert_eq!(ping.image.as_deref(), Some("docker.io/me/url-ping:2.0"));
    assert_eq!(ping.readonly_root_filesystem, Some(true));
    let environment = ping.environment.as_ref().unwrap();
    let value = |key: &str| environment[key].as_deref();
    assert_eq!(
        (
            value("port"),
            value("ratio"),
            value("empty"),
            value("text"),
            value("on")
        ),
        (Some("8080"), Some("0.10"), None, Some("a b"), Some("yes"))
    );
    let limits = ping.limits.as_ref().unwrap();
    assert_eq!(
        (limits.memory.as_deref(), limits.cpu.as_deref()),
        (Some("40Mi"), Some("0.5"))
    );
}

#[test]
fn capitalised_keys_are_accepted_and_typos_are_reported() {
    let text = STACK.replace("    environment:", "    Environment:");
    let functions = stack(&text).unwrap().functions();
    assert_eq!(
        functions["url-ping"].environment.as_ref().unwrap()["port"].as_deref(),
        Some("8080")
    );
    assert_eq!(unused_keys(&text), [""; 0]);
    let text = STACK.replace("    environment:", "    enviroment:");
    let warnings = unused_keys(&text);
    assert!(
        warnings.len() == 1
            && warnings[0].contains("`enviroment`")
            && warnings[0].ends_with("did you mean `environment`?"),
        "{warnings:?}"
    );
}

#[test]
fn every_ignored_key_causes_a_warning() {
    let text = "provider: {name: openfaas, network: n}\n\
                defaults: &defaults {image: x, Labels: {}}\n\
                configuraton: {}\n\
                configuration: {cpy: [a]}\n\
                functions:\n  a:\n    <<: *defaults\n    Skip_build: true\n    copy: [a]\n    registry_auth: x\n    \
                limits: {memroy: 1Mi}\n    requests: {nvidia.com/gpu: 1}\n";
    stack(text).unwrap();
    assert_eq!(
        unused_keys(text),
        [
            "unknown key `configuraton` is ignored; did you mean `configuration`?",
            "provider: `network` is not supported and has no effect",
            "configuration: unknown key `cpy` is ignored; did you mean `copy`?",
            "functions.a: unknown key `Skip_build` is ignored; did you mean `skip_build`?",
            "functions.a: `copy` has no effect here: move it to `configuration`",
            "functions.a: `registry_auth` is not supported and has no effect",
            "functions.a.limits: unknown key `memroy` is ignored; did you mean `memory`?",
            "functions.a.requests: `nvidia.com/gpu` is not supported and has no effect",
        ]
    );
}

#[test]
fn variable_substitution_can_be_switched_off() {
    let stack = Stack::parse(STACK, None).unwrap();
    let functions = stack.functions();
    assert_eq!(
        functions["url-ping"].image.as_deref(),
        Some("${REGISTRY:-docker.io/me}/url-ping:${TAG:-latest}")
    );
}

#[test]
fn parse_errors_report_the_line_or_cause() {
    let rows = [
        (
            "provider:\n  name: openfaas\nfunctions:\n  a:\n    image: x\n   b: y\n",
            "line 6",
        ),
        (
            "provider:\n  name: openfaas\nfunctions:\n  a:\n    secrets: one\n",
            "line 5",
        ),
        (
            "provider:\n  name: openfaas\nfunctions:\n  a:\n    image: x\n  a:\n    image: y\n",
            "line 6",
        ),
        (
            "provider:\n  name: openfaas\nfunctions:\n  a:\n    image: ${x\n",
            "line 5",
        ),
        ("provider:\n  name: faas\n", "must be `openfaas`"),
        ("functions:\n  a:\n    image: x\n", "provider.name is missing"),
        ("version: 2.0\nprovider:\n  name: openfaas\n", "version 2.0"),
    ];
    for (text, expected) in rows {
        let error = stack(text).unwrap_err();
        assert!(error.contains(expected), "{text}: {error}");
    }
}

#[test]
fn encoding_and_editor_quirks_do_not_affect_parsing() {
    let clean = r#"
version: 1.0
provider:
  name: openfaas
functions:
  hello:
    image: "bramble/sh:latest"
    environment:
      greeting: "Grüße"
"#;
    let windows = clean.replace('\n', "\r\n");
    let latin1 = windows.chars().map(|letter| u8::try_from(letter).unwrap());
    let notepad = format!("\u{feff}{windows}");
    let utf16 = notepad.encode_utf16().flat_map(u16::to_le_bytes);
    let curly_quotes = clean.replace(": \"", ": “").replace("\"\n", "”\n");
    let non_breaking_spaces = clean.replace("  ", "\u{a0} ");
    let read = |bytes: &[u8]| Stack::parse(&yaml::decode_leniently(bytes).0, None);
    let expected = read(clean.as_bytes());
    assert!(expected.is_ok(), "{expected:?}");
    for saved in [
        latin1.collect(),
        utf16.collect(),
        notepad.into_bytes(),
        curly_quotes.into_bytes(),
        non_breaking_spaces.into_bytes(),
        format!("```yaml{clean}```\n").into_bytes(),
    ] {
        assert_eq!(read(&saved), expected, "{saved:?}");
    }
}

const HEAD: &str = "provider:\n  name: openfaas\nfunctions:\n";

#[test]
fn referenced_variables_and_files_are_listed_but_not_read() {
    let listing = StackListing::parse(
        format!("{STACK}    lang: node\n    handler: ./fn1\n    environment_file: [Cargo.toml]\n    lables: {{a: “${{PATH}}”}}\n").as_bytes(),
    );
    assert_eq!(listing.problem, None);
    assert_eq!(Vec::from_iter(&listing.variables), ["PATH", "REGISTRY", "TAG"]);
    let [first, _, ping] = &listing.functions[..] else {
        panic!("{listing:?}");
    };
    assert_eq!(first.handler.as_deref(), Some("./fn1"));
    assert_eq!(first.environment_files, ["Cargo.toml"]);
    assert_eq!(first.deployment.env_vars, None);
    assert_eq!(ping.deployment.image, "docker.io/me/url-ping:latest");
    assert_eq!(ping.handler, None, "skip_build is set");
    let notes = listing.notes.join("\n");
    assert!(
        notes.contains("curly") && notes.contains("did you mean `labels`?"),
        "{notes}"
    );

    let path = StackListing::parse(format!("{HEAD}  a:\n    fprocess: echo ${{PATH}}.\n").as_bytes());
    assert_eq!(
        path.functions[0].deployment.env_process.as_deref(),
        Some("echo .")
    );
}

#[test]
fn oversized_or_deeply_nested_files_are_rejected() {
    let long = "x".repeat(50_000);
    let aliases = vec!["*x"; 99].join(",");
    let many: String = (0..=100).map(|at| format!("  f{at}: {{image: x}}\n")).collect();
    let nested = |depth: usize, inner: &str| format!("{}{inner}{}", "[".repeat(depth), "]".repeat(depth));
    let chain = (1..40).map(|at| format!("    x{at}: &x{at} {}\n", nested(6, &format!("*x{}", at - 1))));
    let chain: String = chain.collect();
    for (functions, expected) in [
        (format!("  a:\n    x: {}", nested(60, "")), "too large or complex"),
        (format!("  a:\n    x0: &x0 a\n{chain}"), "too large or complex"),
        (
            format!("  a:\n    image: {}", "${a:-".repeat(20_000)),
            "not a valid substitution",
        ),
        (
            format!("  a:\n    image: &x {long}\n    secrets: [{aliases}]\n"),
            "too large or complex",
        ),
        (format!("  a:\n    other: {}", "[".repeat(20_000)), "line 5"),
        (many, "more than 100 functions"),
        (String::new(), NO_FUNCTIONS),
    ] {
        // Half the stack size of a node's threads.
        let thread = std::thread::Builder::new().stack_size(512 << 10);
        let read = thread.spawn(move || StackListing::parse(format!("{HEAD}{functions}").as_bytes()));
        let listing = read.unwrap().join().unwrap();
        let problem = listing.problem.unwrap();
        assert!(problem.contains(expected), "{expected}: {problem}");
        assert!(listing.functions.is_empty() && listing.text.starts_with(HEAD));
    }
}

#[test]
fn booleans_may_be_quoted_and_entries_may_be_blank() {
    let text = "provider: {name: openfaas}\nfunctions:\n  blank:\n  quoted: {skip_build: 'true'}\n";
    let functions = Stack::parse(text, None).unwrap().functions();
    assert_eq!(functions["blank"], StackFunction::default());
    assert_eq!(functions["quoted"].skip_build, Some(true));

    let template: Template = yaml::read("build_options:\n  - name: dev\n    packages:\n").unwrap();
    assert!(template.build_options.unwrap()[0].packages.is_empty());
    for text in ["", "# nothing\n", "---\n# nothing\n"] {
        assert_eq!(yaml::read::<EnvironmentFile>(text).unwrap().environment, None);
    }
}
