//! The certificate authorities that the operating system trusts, for connections to hosts outside the bramble.

use rustls::RootCertStore;

/// Loads the system's root certificates, or returns `None` if there are none. This blocks and uses megabytes of memory,
/// so call it only when a connection needs them, and never from an async task.
pub fn system_roots() -> Option<RootCertStore> {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
    (!roots.is_empty()).then_some(roots)
}
