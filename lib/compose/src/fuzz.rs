//! The properties that the fuzz target and the tests check.

use api::{
    apps::{MountSource, Project},
    v1::Verdict,
};

use crate::paths;

/// Reads `project`, and returns whether it is accepted.
///
/// # Panics
/// If the project is rejected without a reason, or if the resulting model is not safe for a node to use.
pub fn is_accepted(project: &Project) -> bool {
    let reading = crate::read(None, project);
    let findings = reading.check.findings;
    let has_obstacle = findings.iter().any(|finding| finding.verdict <= Verdict::Missing);
    assert_eq!(reading.model.is_none(), has_obstacle, "{findings:?}");
    let Some(model) = reading.model else {
        return false;
    };
    for name in model.services.keys().chain(model.volumes.keys()) {
        assert!(paths::is_name(name), "{name}");
    }
    for service in model.services.values() {
        for name in service.depends_on.keys() {
            assert!(model.services.contains_key(name), "{name}");
        }
        for mount in &service.mounts {
            assert!(
                mount.target.starts_with('/') && !mount.target.contains("/../"),
                "{mount:?}"
            );
            if let MountSource::Volume { name, .. } = &mount.source {
                assert!(model.volumes.contains_key(name), "{name}");
            }
        }
    }
    true
}
