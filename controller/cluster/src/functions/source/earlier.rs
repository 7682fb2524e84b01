//! The earlier versions of a function's source code. For a pupil's function, they are compressed while the class is
//! closed.
//!
//! A school's classes keep tens of thousands of versions that differ by a line or two. Compression keeps them small in
//! a controller's memory and in each snapshot. The next save decompresses the function's versions.

#[cfg(test)]
mod tests;

use std::{
    io::{BufReader, Read as _, Write as _},
    sync::Arc,
};

use api::FunctionName;
use base64::{Engine as _, engine::general_purpose::STANDARD};
use flate2::{Compression, read::DeflateDecoder, write::DeflateEncoder};
use serde::{Deserialize, Serialize};

use super::{MAX_VERSIONS_BYTES, SourceVersion, bytes};
use crate::{
    FunctionAction,
    state::{State, apply::Change},
};

/// The amount of source code that one command compresses, limited so that applying it does not stall a slow Pi.
const BYTES_PER_COMMAND: usize = 512 << 10;

/// The size limit for decompressed JSON, needed because backups are untrusted. JSON escaping can turn one byte of
/// source code into six.
const MAX_JSON_BYTES: u64 = 8 * MAX_VERSIONS_BYTES as u64;

/// Earlier versions of source code.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged)]
pub enum EarlierSources {
    /// The versions, oldest first.
    Plain(Vec<Arc<SourceVersion>>),
    /// The list of versions, compressed.
    Compressed {
        /// The size of the source code before compression. This size counts towards the namespace's share, so that
        /// usage does not depend on the compressor.
        bytes: usize,
        /// The list as JSON, deflated and encoded as base64.
        deflated: Arc<str>,
    },
}

impl Default for EarlierSources {
    fn default() -> Self {
        Self::Plain(Vec::new())
    }
}

impl From<Vec<Arc<SourceVersion>>> for EarlierSources {
    fn from(versions: Vec<Arc<SourceVersion>>) -> Self {
        Self::Plain(versions)
    }
}

impl EarlierSources {
    /// Whether there are no versions.
    pub fn is_empty(&self) -> bool {
        matches!(self, Self::Plain(versions) if versions.is_empty())
    }

    /// Returns the versions, oldest first.
    pub fn versions(&self) -> Vec<Arc<SourceVersion>> {
        match self {
            Self::Plain(versions) => versions.clone(),
            Self::Compressed { deflated, .. } => inflate(deflated).unwrap_or_default(),
        }
    }

    /// Returns the versions that can be read without decompressing them.
    pub(crate) fn uncompressed(&self) -> &[Arc<SourceVersion>] {
        match self {
            Self::Plain(versions) => versions,
            Self::Compressed { .. } => &[],
        }
    }

    /// Returns the size of the source code of all versions.
    pub(crate) fn bytes(&self) -> usize {
        match self {
            Self::Plain(versions) => bytes(versions),
            Self::Compressed { bytes, .. } => *bytes,
        }
    }

    fn can_be_compressed(&self) -> bool {
        !self.uncompressed().is_empty()
    }

    fn compressed(&self) -> Option<Self> {
        let mut encoder = DeflateEncoder::new(Vec::new(), Compression::default());
        encoder.write_all(&serde_json::to_vec(self).ok()?).ok()?;
        Some(Self::Compressed {
            bytes: self.bytes(),
            deflated: STANDARD.encode(encoder.finish().ok()?).into(),
        })
    }
}

fn inflate(deflated: &str) -> Option<Vec<Arc<SourceVersion>>> {
    let deflated = STANDARD.decode(deflated).ok()?;
    let json = DeflateDecoder::new(deflated.as_slice()).take(MAX_JSON_BYTES);
    serde_json::from_reader(BufReader::new(json)).ok()
}

/// Returns the action that compresses the next few functions of closed classes, if any are left.
pub fn next_compression(state: &State) -> Option<FunctionAction> {
    let due = state.functions().iter().filter(|(name, function)| {
        function.earlier_sources.can_be_compressed() && state.is_in_closed_class(name.namespace())
    });
    let (mut names, mut total) = (Vec::new(), 0);
    for (name, function) in due {
        names.push(name.clone());
        total += function.earlier_sources.bytes();
        if total >= BYTES_PER_COMMAND {
            break;
        }
    }
    (!names.is_empty()).then_some(FunctionAction::CompressSources { names })
}

impl Change<'_> {
    pub(crate) fn compress_sources(&mut self, names: &[FunctionName]) {
        for name in names {
            if let Some(function) = self.state.functions.get_mut(name)
                && function.earlier_sources.can_be_compressed()
                && let Some(compressed) = function.earlier_sources.compressed()
            {
                Arc::make_mut(function).earlier_sources = compressed;
            }
        }
    }
}
