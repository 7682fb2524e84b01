use std::{fs, process::Command};

use rustls::{
    ClientConfig, ServerConfig, SupportedProtocolVersion,
    pki_types::PrivateKeyDer,
    sign::{CertifiedKey, SingleCertAndKey},
    version::{TLS12, TLS13},
};
use tokio_rustls::{TlsAcceptor, TlsConnector};

use super::*;

/// Two certificate authorities with the same name, and a certificate for `broker` that has no extensions and is signed
/// by the first.
struct Files(tempfile::TempDir);

impl Files {
    fn new() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let key = "-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes";
        for command in [
            format!("req -x509 {key} -subj /CN=authority -keyout ca.key -out ca.crt"),
            format!("req -x509 {key} -subj /CN=authority -keyout other.key -out other.crt"),
            format!("req {key} -subj /CN=broker -keyout broker.key -out broker.csr"),
            "x509 -req -in broker.csr -CA ca.crt -CAkey ca.key -CAcreateserial -days 1 -out broker.crt"
                .to_owned(),
        ] {
            let mut openssl = Command::new("openssl");
            let output = openssl.args(command.split(' ')).current_dir(&folder).output();
            assert!(output.unwrap().status.success(), "{command}");
        }
        Self(folder)
    }

    fn read(&self, name: &str) -> Vec<u8> {
        fs::read(self.0.path().join(name)).unwrap()
    }

    fn certificate(&self) -> CertificateDer<'static> {
        CertificateDer::from_pem_slice(&self.read("broker.crt")).unwrap()
    }

    fn trusting(&self, name: &str) -> KnownCertVerifier {
        KnownCertVerifier::read(&self.read(name), Arc::new(transport::default_provider())).unwrap()
    }

    /// Returns whether a TLS handshake succeeds when the client trusts the file `trusted`, and the server uses the
    /// broker's certificate with the private key `key`.
    async fn connects(&self, version: &'static SupportedProtocolVersion, trusted: &str, key: &str) -> bool {
        let provider = Arc::new(transport::default_provider());
        let key = PrivateKeyDer::from_pem_slice(&self.read(key)).unwrap();
        let key = provider.key_provider.load_private_key(key).unwrap();
        let identity = SingleCertAndKey::from(CertifiedKey::new(vec![self.certificate()], key));
        let server = ServerConfig::builder_with_provider(Arc::clone(&provider));
        let server = server.with_protocol_versions(&[version]).unwrap();
        let server = server
            .with_no_client_auth()
            .with_cert_resolver(Arc::new(identity));
        let client = ClientConfig::builder_with_provider(provider);
        let client = client.with_protocol_versions(&[version]).unwrap().dangerous();
        let client = client.with_custom_certificate_verifier(Arc::new(self.trusting(trusted)));
        let client = TlsConnector::from(Arc::new(client.with_no_client_auth()));
        let (client_io, server_io) = tokio::io::duplex(1 << 16);
        let connects = client.connect("broker".try_into().unwrap(), client_io);
        let (connected, _) = tokio::join!(connects, TlsAcceptor::from(Arc::new(server)).accept(server_io));
        connected.is_ok()
    }
}

#[tokio::test]
async fn x509_v1_certificates_are_verified() {
    let files = Files::new();
    for version in [&TLS12, &TLS13] {
        for trusted in ["broker.crt", "ca.crt"] {
            assert!(files.connects(version, trusted, "broker.key").await, "{trusted}");
            assert!(!files.connects(version, trusted, "other.key").await, "{trusted}");
        }
        assert!(!files.connects(version, "other.crt", "broker.key").await);
    }
}

#[test]
fn only_pinned_certificates_skip_name_and_date_checks() {
    let files = Files::new();
    let now = UnixTime::now().as_secs();
    for (host, time) in [("elsewhere", now), ("broker", 0), ("broker", now + 2 * 86_400)] {
        let time = UnixTime::since_unix_epoch(Duration::from_secs(time));
        let is_accepted = |trusted| {
            let (known, host) = (files.trusting(trusted), host.try_into().unwrap());
            known
                .verify_server_cert(&files.certificate(), &[], &host, &[], time)
                .is_ok()
        };
        assert!(
            !is_accepted("ca.crt") && is_accepted("broker.crt"),
            "{host} {time:?}"
        );
    }
}
