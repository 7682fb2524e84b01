//! Gives `bramble doctor` access to the node on this machine.

use std::{env, path::PathBuf};

use api::doctor::Report;
use client::{LocalNode, LocalPaths};
use futures_util::future::LocalBoxFuture;

use crate::builtin;

/// The settings file that a node on the SD card image uses. It is generated at boot.
const CARD_SETTINGS: &str = "/run/bramble/bramble.toml";

struct ThisMachine(node::doctor::LocalNode);

pub(crate) fn open(paths: LocalPaths) -> Box<dyn LocalNode> {
    let prepared = Some(PathBuf::from(CARD_SETTINGS)).filter(|file| file.exists());
    // Missing built-in functions are not an error here, because the self-test's Docker check reports them.
    let builtin_dir = env::current_exe()
        .ok()
        .and_then(|program| builtin::dir(&program).ok());
    let (settings, settings_problems) = node::card::read(paths.settings.or(prepared));
    Box::new(ThisMachine(node::doctor::LocalNode {
        state: paths.state,
        settings,
        settings_problems,
        root: paths.root,
        builtin_dir: builtin_dir.unwrap_or_else(|| "/usr/lib/bramble".into()),
    }))
}

impl LocalNode for ThisMachine {
    fn name(&self) -> String {
        self.0.name()
    }

    fn test<'a>(
        &'a self,
        ask: LocalBoxFuture<'a, Option<bool>>,
    ) -> LocalBoxFuture<'a, Result<Report, String>> {
        Box::pin(async move {
            let test = self.0.test().await.map_err(|error| error.to_string())?;
            let blinked = if test.is_light_unconfirmed() {
                ask.await
            } else {
                None
            };
            Ok(test.finish(blinked).await)
        })
    }
}
