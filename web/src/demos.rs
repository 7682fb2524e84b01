//! The store's demos: short Python functions with packages, from `web/demos/`. They are not in `/store.json`, which lists
//! only images.

use std::collections::BTreeMap;

use api::functions::source::{Runtime, Source};
use axum::Json;
use base64::{Engine as _, engine::general_purpose::STANDARD};
use serde_json::{Value, json};

use crate::{examples::code, texts::Language};

macro_rules! source {
    ($name:literal) => {
        source(
            $name,
            include_str!(concat!("../demos/", $name, "/handler.py")),
            include_str!(concat!("../demos/", $name, "/requirements.txt")),
        )
    };
}

fn source(name: &str, handler: &str, requirements: &str) -> Source {
    Source {
        runtime: Runtime::Python,
        files: BTreeMap::from([
            ("handler.py".to_owned(), code(name, handler, Language::default())),
            ("requirements.txt".to_owned(), requirements.to_owned()),
        ]),
    }
}

/// GET `/ui/demos.json`: each demo's deployment and example request, by name.
pub(crate) async fn list() -> Json<Value> {
    let picture = STANDARD.encode(include_bytes!("../demos/blur-faces/example.jpg"));
    Json(json!({
        "text-to-speech": {
            "deployment": {
                "source": source!("text-to-speech"),
                "envVars": {"handler_template": "bramble", "exec_timeout": "30s"},
                "requests": {"memory": "48Mi"},
                "limits": {"memory": "128Mi"},
                "labels": {"com.openfaas.scale.zero": "true", "com.openfaas.ui.ext": "mp3"},
            },
            "example": {"method": "POST", "body": "Hello from a bramble of Raspberry Pis."},
        },
        "blur-faces": {
            "deployment": {
                "source": source!("blur-faces"),
                // One picture of the largest size takes most of the memory limit.
                "envVars": {
                    "handler_template": "bramble",
                    "exec_timeout": "60s",
                    "max_inflight": "1",
                    "OPENCV_IO_MAX_IMAGE_PIXELS": "25000000",
                },
                "requests": {"memory": "160Mi"},
                "limits": {"memory": "320Mi"},
                "labels": {"com.openfaas.scale.zero": "true"},
            },
            "example": {"method": "POST", "content_type": "image/jpeg", "body_base64": picture},
        },
    }))
}

#[cfg(test)]
mod tests {
    use api::FunctionSpec;

    use super::*;

    #[tokio::test]
    async fn every_demo_is_a_valid_deployment_with_limits() {
        for (name, demo) in list().await.0.as_object().unwrap() {
            let mut deployment = demo["deployment"].clone();
            deployment["service"] = json!(name);
            let spec = FunctionSpec::check(&serde_json::from_value(deployment).unwrap(), "").unwrap();
            assert!(
                spec.exec_timeout().is_some() && spec.ignored_settings().is_empty(),
                "{name}"
            );
        }
    }
}
