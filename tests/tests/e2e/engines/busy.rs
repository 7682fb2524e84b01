//! Functions that use all the processor time that they can get.

mod long {
    use std::time::Duration;

    use serde_json::json;
    use tests::{
        classroom::{all_at_once, change, python},
        demo::Demo,
    };

    const SPIN: &str = "
import time
def handle(event, context):
    until = time.monotonic() + (15 if event.path == '/spin' else 0)
    while time.monotonic() < until:
        pass
    return 'done'
";

    #[test]
    fn heavy_cpu_load_causes_no_elections_or_false_node_failures() {
        let demo = Demo::builder().nodes(3).controllers(3).start();
        demo.wait("three voters", || {
            demo.nodes().iter().all(|node| node["votes"] == true)
        });
        let client = demo.client().with_timeout(Duration::from_secs(120));
        let names: Vec<_> = (0..30).map(|number| format!("busy-{number}")).collect();
        for name in &names {
            let mut function = python(name, "openfaas-fn", SPIN);
            function["envVars"] = json!({"exec_timeout": "2m"});
            change(&client, "POST", "/system/functions", &function);
        }
        let events = || {
            let log = |node: &String| std::fs::read_to_string(demo.node_file(node, "log")).unwrap();
            let logs: String = demo.node_names().iter().map(log).collect();
            ["became the leader", " as down"].map(|event| logs.matches(event).count())
        };
        let before = events();
        assert!(before[0] > 0, "elections are logged");
        // The first round of calls only starts the functions, so that they are all busy at once in the second round.
        for path in ["", "spin"] {
            all_at_once(&names, |name| {
                assert_eq!(client.get(&format!("/function/{name}/{path}")).text(), "done")
            });
        }
        assert_eq!(events(), before);
    }
}
