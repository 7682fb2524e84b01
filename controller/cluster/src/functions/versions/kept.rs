//! Carries a function's fallbacks through a backup or a move, which both give the function a new version number.

use std::{collections::BTreeMap, sync::Arc};

use api::{FunctionSpec, functions::images::ImageFacts};
use serde::{Deserialize, Serialize};

use crate::{
    functions::{
        Function,
        fallback::{Fallback, Stage},
        source::SourceVersion,
    },
    state::State,
};

/// A fallback, with everything that it needs in order to serve.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct KeptVersion {
    /// The fallback, without the proven version behind it.
    pub fallback: Fallback,
    /// Whether the update has the same settings, so that both run in the same replicas.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub shares_replicas: bool,
    /// Its exact image, because the name may now refer to the update's.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub image: Option<Arc<ImageFacts>>,
    /// Its code and data files.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source: Option<Arc<SourceVersion>>,
}

impl Function {
    /// Returns the function's [fallbacks](Self::fallbacks) in a form that does not depend on its version number.
    pub(crate) fn kept_versions(&self) -> Vec<KeptVersion> {
        let keep = |fallback: &Fallback| KeptVersion {
            fallback: Fallback {
                number: Some(fallback.shown_number()),
                proven: None,
                ..fallback.clone()
            },
            shares_replicas: fallback.version == self.version,
            image: self.older_images.get(&fallback.version).cloned(),
            source: self.older_sources.get(&fallback.version).cloned(),
        };
        self.fallbacks().map(keep).collect()
    }

    /// Returns the settings and the source code that serve instead of the latest version's, if that does not work.
    pub fn serving_instead(&self) -> Option<(&FunctionSpec, Option<&SourceVersion>)> {
        let source = self.older_sources.get(&self.active_fallback()?.version);
        Some((Arc::as_ref(self.target_spec()), source.map(Arc::as_ref)))
    }

    /// Returns the function's spec, and those of its fallbacks and its history.
    pub(crate) fn specs_mut(&mut self) -> Vec<&mut FunctionSpec> {
        let mut specs = vec![&mut self.spec];
        specs.extend(self.history.specs_mut());
        let mut next = self.fallback.as_mut();
        while let Some(fallback) = next {
            specs.push(&mut fallback.spec);
            next = fallback.proven.as_deref_mut();
        }
        specs.into_iter().map(Arc::make_mut).collect()
    }
}

impl State {
    /// Completes `function`, which has a new version number and no replicas yet. `kept` replaces its older versions, and
    /// all versions get the name in its spec.
    pub(crate) fn adopt_versions(&self, function: &mut Function, kept: Vec<KeptVersion>) {
        function.history.renumber(function.version);
        (function.older, function.older_egress) = (BTreeMap::new(), BTreeMap::new());
        (function.older_images, function.older_sources) = (BTreeMap::new(), BTreeMap::new());
        function.fallback = None;
        let name = function.spec.name.clone();
        for spec in function.history.specs_mut() {
            Arc::make_mut(spec).name.clone_from(&name);
        }
        // A backup is untrusted, and a function has at most a fallback and the proven version behind it.
        for kept in kept.into_iter().take(2).rev() {
            let mut fallback = kept.fallback;
            if kept.shares_replicas {
                (fallback.version, fallback.spec) = (function.version, Arc::clone(&function.spec));
            } else {
                fallback.version = fallback.version.min(function.version - 1);
                Arc::make_mut(&mut fallback.spec).name.clone_from(&name);
            }
            if fallback.stage == Stage::Serving {
                fallback.stage = Stage::Starting;
            }
            let (version, spec) = (fallback.version, self.restrict(&fallback.spec, &function.spec));
            function.older.insert(version, Arc::new(spec));
            function
                .older_images
                .extend(kept.image.map(|image| (version, image)));
            function
                .older_sources
                .extend(kept.source.map(|source| (version, source)));
            fallback.proven = function.fallback.take().map(Box::new);
            function.fallback = Some(fallback);
        }
    }
}
