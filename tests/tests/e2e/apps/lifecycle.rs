//! Starting an app's services.

use super::start_with_operator;

const SHARED: &str = "services:
  writer:
    image: debian-tools:test
    command: sh -c 'echo run >>/d/runs'
    volumes: [files:/d]
  reader:
    image: debian-tools:test
    command: [sleep, infinity]
    stop_signal: SIGKILL
    volumes: ['files:/d:ro', '/srv/media:/media:ro']
    depends_on:
      writer: {condition: service_completed_successfully}
volumes:
  files:
";

#[test]
fn a_read_only_volume_can_be_read_and_survives_the_apps_removal() {
    let Some((bramble, operator)) = start_with_operator() else {
        return;
    };
    operator.file("compose.yaml", SHARED);
    for runs in ["1", "2"] {
        operator.succeeds("app up --name files");
        assert_eq!(bramble.exec("files", "wc -l </d/runs"), runs);
        assert_eq!(
            bramble.exec("files", "touch /d/new /media/new 2>&1 | grep -c Read-only"),
            "2"
        );
        operator.succeeds("app remove files");
        bramble.wait("Docker's volumes to be removed", || {
            bramble.engine(0).docker(&["volume", "ls", "-q"]) == Ok(String::new())
        });
    }
}
