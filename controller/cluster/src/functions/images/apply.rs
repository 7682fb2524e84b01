//! State transitions for resolved, pushed and cleaned-up images.

use std::sync::Arc;

use api::{
    FunctionName, NodeId,
    functions::images::{Cleaned, ImageFacts},
    message,
};

use crate::state::{
    activity::{About, Kind},
    apply::Change,
    outcome::{Refusal, Stale},
};

impl Change<'_> {
    /// Stores the result of an image lookup, if the function is still at `version`. The image then stays pinned until
    /// the next deployment, and later calls may only add details about it.
    pub(crate) fn pin_image(
        &mut self,
        name: &FunctionName,
        version: u64,
        facts: Arc<ImageFacts>,
    ) -> Result<(), Refusal> {
        let function = self.state.functions.get_mut(name);
        let function = function.filter(|function| function.version == version);
        let Some(function) = function else {
            return Err(Refusal::Stale(Stale::Function(name.clone())));
        };
        let before = function.image.as_ref();
        if before.is_some_and(|before| before.problem.is_none() && before.digest != facts.digest) {
            return Err(Refusal::Stale(Stale::Function(name.clone())));
        }
        let had_a_problem = before.is_some_and(|before| before.problem.is_some());
        let problem = facts.problem.clone();
        let image = function.spec.image.clone();
        Arc::make_mut(function).image = Some(facts);
        match problem {
            Some(problem) => {
                let text = message!(
                    "images.function-waiting",
                    "{name} is waiting for its image: {problem}.",
                    name,
                    problem
                );
                self.record(Kind::FunctionWaiting, About::function(name.clone()), text);
            }
            None if had_a_problem => {
                let text = message!("images.found", "Image {image} was found for {name}.", image, name);
                self.record(Kind::Function, About::function(name.clone()), text);
            }
            None => {}
        }
        Ok(())
    }

    pub(crate) fn put_image(&mut self, name: String, facts: Arc<ImageFacts>) {
        let text = message!("images.pushed", "Image {name} was pushed to the bramble.", name);
        self.record(Kind::Image, About::bramble(), text);
        self.state.pushed.insert(name, facts);
    }

    pub(crate) fn remove_image(&mut self, name: &str) -> Result<(), Refusal> {
        if self.state.pushed.remove(name).is_none() {
            return Err(Refusal::NoSuchImage(name.to_owned()));
        }
        let text = message!("images.removed", "Image {name} was removed.", name);
        self.record(Kind::Image, About::bramble(), text);
        Ok(())
    }

    pub(crate) fn note_cleaned(&mut self, node: NodeId, cleaned: &Cleaned) {
        let text = message!(
            "images.cleaned",
            "{node} freed {size} MB by removing unused images: {images}.",
            node = self.state.node_name(node),
            size = cleaned.freed_bytes / 1_000_000,
            images = cleaned.images.join(", ")
        );
        self.record(Kind::Image, About::node(node), text);
    }
}
