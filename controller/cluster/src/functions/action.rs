//! The actions that change functions, images and secrets.

use std::{collections::BTreeSet, fmt, sync::Arc};

use api::{
    FunctionName, FunctionSpec, NodeId, Platform,
    functions::{
        images::{Cleaned, ImageFacts},
        source::Source,
    },
};
use serde::{Deserialize, Serialize};

use crate::{
    Action,
    functions::{
        data::FileChanges,
        secrets::{SecretName, is_global},
    },
    roles::{Permission, Requirement},
    sealed::Sealed,
    state::{State, action::FeatureAction, apply::Change, command::Expect, outcome::Refusal},
};

/// A change to functions, images and secrets.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FunctionAction {
    /// Deploy or redeploy a function. This always replaces its replicas, because an unchanged image name may now refer
    /// to a newer image.
    PutFunction {
        /// The spec to run.
        spec: Arc<FunctionSpec>,
        /// Whether the function must exist.
        expect: Expect,
    },
    /// Deploy or redeploy a function with source code. This replaces its replicas, unless only the source code differs.
    DeploySource {
        /// The function's spec. The spec's image is the language runtime that runs the source code.
        spec: Arc<FunctionSpec>,
        /// The source code.
        source: Arc<Source>,
        /// Whether the function must exist.
        expect: Expect,
    },
    /// Change the code of a function that runs source code.
    ChangeSource {
        /// The function.
        name: FunctionName,
        /// The new source code, which must be in the function's current language.
        source: Arc<Source>,
        /// The version that was edited, which must still be the current version. `None` skips this check.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        based_on: Option<u64>,
    },
    /// Change a function's data files, or save the files that a console run wrote.
    ChangeFiles {
        /// The function.
        name: FunctionName,
        /// The version that the changes were checked against, which must be the current one.
        based_on: u64,
        /// The changes.
        changes: FileChanges,
    },
    /// Compress the earlier versions of functions' source code.
    CompressSources {
        /// The functions.
        names: Vec<FunctionName>,
    },
    /// Remove a function and its replicas.
    RemoveFunction {
        /// The function.
        name: FunctionName,
    },
    /// Has no effect, but stored logs contain it.
    PutImageFacts {
        /// The image name that functions use.
        image: String,
        /// The image's platforms.
        platforms: BTreeSet<Platform>,
    },
    /// Store the result of looking up a function's image.
    PinImage {
        /// The function.
        function: FunctionName,
        /// The function version that the lookup was for. The image is looked up again for each new version.
        version: u64,
        /// The image, or the reason why it was not found.
        facts: Arc<ImageFacts>,
    },
    /// Register an image that a user pushed to this bramble.
    PutImage {
        /// The image name, as users write it.
        name: String,
        /// The image that the name now refers to.
        facts: Arc<ImageFacts>,
    },
    /// Forget a pushed image.
    RemoveImage {
        /// The image name, as users write it.
        name: String,
    },
    /// Record that a node removed images to free space.
    CleanImages {
        /// The node.
        node: NodeId,
        /// The removed images.
        cleaned: Cleaned,
    },
    /// Create or change a secret.
    PutSecret {
        /// Namespace and name.
        name: SecretName,
        /// The value, encrypted with the bramble's key.
        value: Sealed,
        /// Whether the secret must exist.
        expect: Expect,
    },
    /// Remove a secret.
    RemoveSecret {
        /// Namespace and name.
        name: SecretName,
    },
    /// Store a controller's copy of the key that encrypts secrets.
    PutKey {
        /// The controller.
        node: NodeId,
        /// Id of the key.
        id: String,
        /// The key, encrypted for that controller alone.
        key: Sealed,
    },
}

impl FeatureAction for FunctionAction {
    fn apply(self, change: &mut Change<'_>) -> Result<(), Refusal> {
        match self {
            Self::PutFunction { spec, expect } => change.put_function(spec, expect),
            Self::DeploySource { spec, source, expect } => change.deploy_source(spec, source, expect),
            Self::ChangeSource {
                name,
                source,
                based_on,
            } => change.change_source(&name, source, based_on),
            Self::ChangeFiles {
                name,
                based_on,
                changes,
            } => change.change_files(&name, based_on, changes),
            Self::CompressSources { names } => {
                change.compress_sources(&names);
                Ok(())
            }
            Self::RemoveFunction { name } => change.remove_function(&name),
            Self::PutImageFacts { .. } => Ok(()),
            Self::PinImage {
                function,
                version,
                facts,
            } => change.pin_image(&function, version, facts),
            Self::PutImage { name, facts } => {
                change.put_image(name, facts);
                Ok(())
            }
            Self::RemoveImage { name } => change.remove_image(&name),
            Self::CleanImages { node, cleaned } => {
                change.note_cleaned(node, &cleaned);
                Ok(())
            }
            Self::PutSecret { name, value, expect } => change.put_secret(name, value, expect),
            Self::RemoveSecret { name } => change.remove_secret(&name),
            Self::PutKey { node, id, key } => change.put_key(node, id, key),
        }
    }

    fn requirement<'a>(&'a self, state: &'a State) -> Requirement<'a> {
        match self {
            Self::PutFunction { spec, .. } | Self::DeploySource { spec, .. } => {
                change_requirement(spec).deploying(spec)
            }
            Self::ChangeSource { name, .. } | Self::ChangeFiles { name, .. } => match state.function(name) {
                Some(function) => change_requirement(&function.spec),
                None => Requirement::functions_in([name.namespace()]),
            },
            Self::RemoveFunction { name } | Self::PinImage { function: name, .. } => {
                Requirement::functions_in([name.namespace()])
            }
            Self::PutSecret { name, .. } | Self::RemoveSecret { name } => {
                if is_global(name.namespace(), name.name()) {
                    Requirement::global(Permission::ChangeFunctions)
                } else {
                    Requirement::functions_in([name.namespace()])
                }
            }
            Self::PutImage { .. } | Self::RemoveImage { .. } | Self::PutImageFacts { .. } => {
                Requirement::global(Permission::ChangeFunctions)
            }
            Self::CleanImages { .. } | Self::PutKey { .. } | Self::CompressSources { .. } => {
                Requirement::global(Permission::ChangeNodes)
            }
        }
    }

    fn takes_space(&self) -> bool {
        if let Self::ChangeFiles { changes, .. } = self {
            return changes.source.is_some() || changes.data.values().any(Option::is_some);
        }
        matches!(
            self,
            Self::PutFunction { .. }
                | Self::DeploySource { .. }
                | Self::ChangeSource { .. }
                | Self::PutImage { .. }
                | Self::PutSecret { .. }
        )
    }
}

/// Returns the permission needed to change a function's behaviour. A function that reads a global secret affects the
/// whole bramble.
fn change_requirement(spec: &FunctionSpec) -> Requirement<'_> {
    let namespace = spec.name.namespace();
    if spec.secrets.iter().any(|secret| is_global(namespace, secret)) {
        Requirement::global(Permission::ChangeFunctions)
    } else {
        Requirement::functions_in([namespace])
    }
}

impl State {
    /// Adjusts a deployment's memory request and limit so that its namespace's quota covers them. Other actions are unchanged.
    pub fn adjust_for_quota(&self, mut action: Action) -> Action {
        if let Action::Function(
            FunctionAction::PutFunction { spec, .. } | FunctionAction::DeploySource { spec, .. },
        ) = &mut action
        {
            *spec = self.with_memory_bounds(Arc::clone(spec));
        }
        action
    }
}

impl fmt::Display for FunctionAction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::PutFunction { spec, .. } => write!(f, "put function {}", spec.name),
            Self::DeploySource { spec, .. } => write!(f, "put function {} with its source code", spec.name),
            Self::ChangeSource { name, .. } => write!(f, "change the source code of {name}"),
            Self::ChangeFiles { name, .. } => write!(f, "change the files of {name}"),
            Self::CompressSources { names } => write!(f, "compress the history of {} functions", names.len()),
            Self::RemoveFunction { name } => write!(f, "remove function {name}"),
            Self::PutImageFacts { image, .. } => write!(f, "put facts for image {image}"),
            Self::PinImage { function, facts, .. } => match &facts.problem {
                Some(_) => write!(f, "record that the image of {function} was not found"),
                None => write!(f, "pin the image of {function} to {}", facts.digest),
            },
            Self::PutImage { name, facts } => write!(f, "put image {name}: {}", facts.digest),
            Self::RemoveImage { name } => write!(f, "remove image {name}"),
            Self::CleanImages { node, cleaned } => {
                write!(f, "node {node} removed {} images", cleaned.images.len())
            }
            Self::PutSecret { name, .. } => write!(f, "put secret {name}"),
            Self::RemoveSecret { name } => write!(f, "remove secret {name}"),
            Self::PutKey { node, .. } => write!(f, "give node {node} the bramble's key"),
        }
    }
}
