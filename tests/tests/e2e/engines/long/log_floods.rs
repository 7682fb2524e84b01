//! A function that prints in an endless loop.

use serde_json::json;
use tests::demo::Demo;

#[test]
fn excess_log_output_is_dropped_but_the_last_line_is_kept() {
    let demo = Demo::builder().nodes(1).start();
    let handler = "def handle(event, context):\n    for _ in range(200):\n        print(('x' * 99 + '\\n') * 1000, end='')\n    print('the end')\n    return 'ok'\n";
    demo.deploy(json!({
        "service": "flood",
        "envVars": {"exec_timeout": "2m"},
        "source": {"runtime": "python", "files": {"handler.py": handler}},
    }));
    demo.wait_for_ready("flood", 1);
    assert_eq!(demo.client().get("/function/flood").text(), "ok");
    let log = demo.wait("the last line", || {
        let log = demo.client().get("/system/logs?name=flood&tail=1000").text();
        log.contains("the end").then_some(log)
    });
    assert!(log.contains("lines were dropped because the function prints too fast"));
}
