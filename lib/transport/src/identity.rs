//! A node's identity: its key, the certificate that makes it a member of a bramble, and that bramble's authority.
//!
//! Stored as three PEM files in one directory, readable by their owner only. The key never leaves the node.

use std::{
    fs, io,
    io::Write as _,
    path::{Path, PathBuf},
};

use api::{NodeId, encoding::checksum};
use base64::prelude::{BASE64_STANDARD, Engine as _};
use durable::replace;
use hmac::{Hmac, KeyInit as _, Mac as _};
use rcgen::{CertificateParams, KeyPair, PublicKeyData};
use rustls_pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer, pem::PemObject};
use sha2::Sha256;

use crate::{Authority, AuthorityError, tls::Configs, verify};

const KEY_FILE: &str = "key.pem";
const CERTIFICATE_FILE: &str = "certificate.pem";
const AUTHORITY_FILE: &str = "authority.pem";

/// An error in creating, loading or saving a node's key or certificate.
#[derive(Debug, thiserror::Error)]
pub enum IdentityError {
    /// The key could not be created or used.
    #[error("failed to generate the node's key")]
    Key(#[source] rcgen::Error),
    /// A file could not be read.
    #[error("failed to read `{path}`")]
    Read {
        /// The file.
        path: PathBuf,
        /// The cause.
        #[source]
        source: io::Error,
    },
    /// A file could not be written.
    #[error("failed to write `{path}`")]
    Write {
        /// The file.
        path: PathBuf,
        /// The cause.
        #[source]
        source: io::Error,
    },
    /// A file does not have the expected contents.
    #[error("`{path}` is damaged: it contains no PEM-encoded {what}")]
    Damaged {
        /// The file.
        path: PathBuf,
        /// The expected content.
        what: &'static str,
    },
    /// The certificate is for another key.
    #[error("the certificate belongs to node {subject}, but the key belongs to node {key_owner}")]
    KeyMismatch {
        /// The node that owns the key.
        key_owner: NodeId,
        /// The node in the certificate.
        subject: NodeId,
    },
    /// The certificate's name, signature or purpose is not valid for a node.
    #[error("the certificate of node {node} is not valid in this bramble")]
    InvalidCertificate {
        /// The node in the certificate.
        node: NodeId,
        /// The cause.
        #[source]
        source: rustls::Error,
    },
}

/// A node's private key (P-256), which may not have a certificate yet.
pub struct NodeKey {
    key: KeyPair,
    id: NodeId,
}

impl std::fmt::Debug for NodeKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("NodeKey")
            .field("id", &self.id)
            .finish_non_exhaustive()
    }
}

impl Clone for NodeKey {
    fn clone(&self) -> Self {
        let key = KeyPair::try_from(self.key.serialized_der()).expect("a key reads back what it wrote");
        Self { key, id: self.id }
    }
}

impl NodeKey {
    /// Generates a key, and with it a new node id.
    ///
    /// # Errors
    /// [`IdentityError::Key`] if the system provides no random numbers.
    pub fn generate() -> Result<Self, IdentityError> {
        KeyPair::generate()
            .map(Self::from_pair)
            .map_err(IdentityError::Key)
    }

    fn from_pair(key: KeyPair) -> Self {
        let id = NodeId::from_public_key(&key.subject_public_key_info());
        Self { key, id }
    }

    /// Reads the key from `directory`, as written by [`save`](Self::save) or [`Identity::save`].
    ///
    /// # Errors
    /// [`IdentityError::Read`] and [`IdentityError::Damaged`].
    pub fn load(directory: &Path) -> Result<Self, IdentityError> {
        let path = directory.join(KEY_FILE);
        let text = read(&path)?;
        KeyPair::from_pem(&text)
            .map(Self::from_pair)
            .map_err(|_| IdentityError::Damaged {
                path,
                what: "private key",
            })
    }

    /// Writes the key into `directory`, which is created if it does not exist.
    ///
    /// # Errors
    /// [`IdentityError::Write`].
    pub fn save(&self, directory: &Path) -> Result<(), IdentityError> {
        write(directory, KEY_FILE, &self.key.serialize_pem())
    }

    /// Returns the node id derived from this key.
    pub fn id(&self) -> NodeId {
        self.id
    }

    /// Creates the self-signed certificate that a node presents before it has joined.
    pub(crate) fn self_signed(&self) -> Result<CertificateDer<'static>, IdentityError> {
        let params = CertificateParams::new([verify::san_of(self.id)]).map_err(IdentityError::Key)?;
        let certificate = params.self_signed(&self.key).map_err(IdentityError::Key)?;
        Ok(certificate.der().clone())
    }

    pub(crate) fn private_key(&self) -> PrivateKeyDer<'static> {
        PrivateKeyDer::from(PrivatePkcs8KeyDer::from(self.key.serialize_der()))
    }

    /// Creates a certificate request for [`Authority::issue`] (PKCS #10, DER).
    ///
    /// # Errors
    /// [`IdentityError::Key`] if signing fails.
    pub fn request(&self) -> Result<Vec<u8>, IdentityError> {
        let request = CertificateParams::default()
            .serialize_request(&self.key)
            .map_err(IdentityError::Key)?;
        Ok(request.der().to_vec())
    }
}

/// The identity of a certified node: everything that [`serve`](crate::serve) and [`Client`](crate::Client) need.
#[derive(Debug)]
pub struct Identity {
    key: NodeKey,
    certificate: CertificateDer<'static>,
    authority: CertificateDer<'static>,
    pub(crate) configs: Configs,
}

impl Identity {
    /// Combines a key, its certificate and the authority's certificate (both DER), and checks that they match.
    ///
    /// # Errors
    /// [`IdentityError::KeyMismatch`] or [`IdentityError::InvalidCertificate`].
    pub fn new(
        key: NodeKey,
        certificate: CertificateDer<'static>,
        authority: CertificateDer<'static>,
    ) -> Result<Self, IdentityError> {
        let invalid = |source| IdentityError::InvalidCertificate { node: key.id, source };
        let public_key = verify::public_key_of(&certificate).map_err(invalid)?;
        let subject = NodeId::from_public_key(&public_key);
        if subject != key.id {
            return Err(IdentityError::KeyMismatch {
                key_owner: key.id,
                subject,
            });
        }
        let configs = Configs::new(&key.private_key(), &certificate, &authority).map_err(invalid)?;
        Ok(Self {
            key,
            certificate,
            authority,
            configs,
        })
    }

    /// Generates an identity that `authority` certifies directly, without the join protocol.
    ///
    /// # Errors
    /// [`AuthorityError::Create`] if the system provides no random numbers.
    pub fn issued_by(authority: &Authority) -> Result<Self, AuthorityError> {
        let key = KeyPair::generate()
            .map(NodeKey::from_pair)
            .map_err(AuthorityError::Create)?;
        let certificate = authority.certify(key.id, &key.key)?;
        Ok(Self::new(key, certificate, authority.certificate().clone())
            .expect("what an authority certifies, it recognises"))
    }

    /// Reads an identity from the directory that [`save`](Self::save) wrote.
    ///
    /// # Errors
    /// Returns an [`IdentityError`] that names the missing, corrupt or mismatched file.
    pub fn load(directory: &Path) -> Result<Self, IdentityError> {
        let key = NodeKey::load(directory)?;
        let certificate = |file, what| {
            let path = directory.join(file);
            CertificateDer::from_pem_slice(read(&path)?.as_bytes())
                .map_err(|_| IdentityError::Damaged { path, what })
        };
        Self::new(
            key,
            certificate(CERTIFICATE_FILE, "certificate")?,
            certificate(AUTHORITY_FILE, "certificate")?,
        )
    }

    /// Writes `key.pem`, `certificate.pem` and `authority.pem` into `directory`, each atomically.
    ///
    /// # Errors
    /// [`IdentityError::Write`].
    pub fn save(&self, directory: &Path) -> Result<(), IdentityError> {
        self.key.save(directory)?;
        write(directory, CERTIFICATE_FILE, &pem(&self.certificate))?;
        write(directory, AUTHORITY_FILE, &pem(&self.authority))
    }

    /// The node's id.
    pub fn id(&self) -> NodeId {
        self.key.id
    }

    pub(crate) fn private_key(&self) -> PrivateKeyDer<'static> {
        self.key.private_key()
    }

    /// Derives a secret for `purpose` from this node's private key.
    ///
    /// # Panics
    /// Never, because HMAC accepts keys of any length.
    pub fn derive(&self, purpose: &str) -> [u8; 32] {
        let private = self.key.private_key();
        let mut mac = Hmac::<Sha256>::new_from_slice(private.secret_der()).expect("takes any key");
        mac.update(purpose.as_bytes());
        mac.finalize().into_bytes().into()
    }

    /// Returns the authority's certificate as DER.
    pub fn authority(&self) -> &CertificateDer<'static> {
        &self.authority
    }

    /// Returns this node's certificate as DER.
    pub fn certificate(&self) -> &CertificateDer<'static> {
        &self.certificate
    }
}

fn read(path: &Path) -> Result<String, IdentityError> {
    let read = fs::read_to_string(path).and_then(|file| {
        let text = checksum::check(&file).map(str::to_owned);
        text.ok_or_else(|| io::Error::new(io::ErrorKind::InvalidData, "the checksum does not match"))
    });
    read.map_err(|source| IdentityError::Read {
        path: path.to_owned(),
        source,
    })
}

/// Atomically writes a checksummed file that only its owner can read.
fn write(directory: &Path, file: &str, text: &str) -> Result<(), IdentityError> {
    let path = directory.join(file);
    let text = checksum::add(text);
    fs::create_dir_all(directory)
        .and_then(|()| replace(&path, 0o600, |file| file.write_all(text.as_bytes())))
        .map_err(|source| IdentityError::Write { path, source })
}

/// Encodes a certificate as PEM (RFC 7468).
fn pem(certificate: &CertificateDer<'_>) -> String {
    let text = BASE64_STANDARD.encode(certificate);
    let mut out = String::from("-----BEGIN CERTIFICATE-----\n");
    let mut rest = text.as_str();
    while !rest.is_empty() {
        let (line, more) = rest.split_at(rest.len().min(64));
        out.push_str(line);
        out.push('\n');
        rest = more;
    }
    out.push_str("-----END CERTIFICATE-----\n");
    out
}
