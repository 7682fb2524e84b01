//! Tests that invalid client certificates, server certificates and TLS versions are rejected.

use std::sync::Arc;

use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::{TcpListener, TcpStream},
};
use transport::{Authority, Client, Peer};

use crate::{get, listen, node};

#[tokio::test]
async fn node_from_another_bramble_is_refused() {
    let listener = listen(node(&Authority::create().unwrap())).await;
    let stranger = Client::new(node(&Authority::create().unwrap()));
    let error = stranger.request(listener.peer, get("/who")).await.unwrap_err();
    assert!(error.is_safe_to_retry(), "{error:?}");
}

/// Sends a request with a custom TLS configuration. Returns the response, or the reason for the rejection.
async fn connect(peer: Peer, config: rustls::ClientConfig) -> Result<String, String> {
    let socket = TcpStream::connect(peer.address)
        .await
        .map_err(|e| e.to_string())?;
    let name = format!("{}.bramble", peer.id).try_into().unwrap();
    let stream = tokio_rustls::TlsConnector::from(Arc::new(config))
        .connect(name, socket)
        .await;
    // In TLS 1.3 the client learns that it was refused only when it reads.
    let mut stream = stream.map_err(|e| e.to_string())?;
    let request = b"GET /who HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\n";
    stream.write_all(request).await.map_err(|e| e.to_string())?;
    let mut response = String::new();
    stream
        .read_to_string(&mut response)
        .await
        .map_err(|e| e.to_string())?;
    if response.is_empty() {
        Err("closed".to_owned())
    } else {
        Ok(response)
    }
}

fn roots(authority: &Authority) -> rustls::RootCertStore {
    let mut roots = rustls::RootCertStore::empty();
    roots.add(authority.certificate().clone()).unwrap();
    roots
}

type ClientConfigBuilder = rustls::ConfigBuilder<rustls::ClientConfig, rustls::client::WantsClientCert>;

fn client_config(authority: &Authority) -> ClientConfigBuilder {
    rustls::ClientConfig::builder_with_provider(Arc::new(transport::default_provider()))
        .with_protocol_versions(&[&rustls::version::TLS13])
        .unwrap()
        .with_root_certificates(roots(authority))
}

#[tokio::test]
async fn client_without_a_certificate_is_refused() {
    let authority = Authority::create().unwrap();
    let listener = listen(node(&authority)).await;
    let config = client_config(&authority).with_no_client_auth();
    let refusal = connect(listener.peer, config).await.unwrap_err();
    assert!(refusal.contains("CertificateRequired"), "{refusal}");
}

/// Signs a certificate for `name` with an unrelated subject key, which a real authority would never do.
fn forge_certificate(
    authority: &Authority,
    name: String,
) -> (
    rustls_pki_types::CertificateDer<'static>,
    rustls_pki_types::PrivateKeyDer<'static>,
) {
    let key = rcgen::KeyPair::generate().unwrap();
    let authority_key = rcgen::KeyPair::from_pem(&authority.key_pem()).unwrap();
    let issuer = rcgen::Issuer::from_ca_cert_der(authority.certificate(), authority_key).unwrap();
    let certificate = rcgen::CertificateParams::new([name])
        .unwrap()
        .signed_by(&key, &issuer)
        .unwrap();
    let key = rustls_pki_types::PrivatePkcs8KeyDer::from(key.serialize_der());
    (certificate.der().clone(), key.into())
}

#[tokio::test]
async fn client_certificate_with_wrong_node_id_is_refused() {
    let authority = Authority::create().unwrap();
    let listener = listen(node(&authority)).await;
    let victim = node(&authority).id();
    let (certificate, key) = forge_certificate(&authority, format!("{victim}.bramble"));
    let config = client_config(&authority)
        .with_client_auth_cert(vec![certificate], key)
        .unwrap();
    let refusal = connect(listener.peer, config).await.unwrap_err();
    assert!(
        refusal.contains("AccessDenied") || refusal.contains("certificate"),
        "{refusal}"
    );
}

#[tokio::test]
async fn server_certificate_with_wrong_node_id_is_refused() {
    let authority = Authority::create().unwrap();
    let victim = node(&authority).id();
    let (certificate, key) = forge_certificate(&authority, format!("{victim}.bramble"));
    let mut config = rustls::ServerConfig::builder_with_provider(Arc::new(transport::default_provider()))
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(vec![certificate], key)
        .unwrap();
    config.alpn_protocols = vec![b"h2".to_vec()];
    let socket = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let peer = Peer {
        id: victim,
        address: socket.local_addr().unwrap(),
    };
    let impostor = tokio::spawn(async move {
        let (stream, _) = socket.accept().await.unwrap();
        tokio_rustls::TlsAcceptor::from(Arc::new(config))
            .accept(stream)
            .await
            .is_ok()
    });
    let error = Client::new(node(&authority))
        .request(peer, get("/who"))
        .await
        .unwrap_err();
    assert!(error.is_safe_to_retry());
    assert!(!impostor.await.unwrap());
}

#[tokio::test]
async fn tls_1_2_is_refused() {
    let authority = Authority::create().unwrap();
    let listener = listen(node(&authority)).await;
    // A TLS 1.2 ClientHello: version, random, no session, one cipher suite, no compression, and signature algorithms.
    let mut hello = vec![0x16, 3, 3, 0, 55, 1, 0, 0, 51, 3, 3];
    hello.extend([7; 32]);
    hello.extend([0, 0, 2, 0xc0, 0x2b, 1, 0]);
    hello.extend([0, 8, 0, 13, 0, 4, 0, 2, 4, 3]);
    let mut socket = TcpStream::connect(listener.peer.address).await.unwrap();
    socket.write_all(&hello).await.unwrap();
    let mut response = Vec::new();
    socket.read_to_end(&mut response).await.unwrap();
    // The response is the fatal TLS alert `protocol_version`.
    assert_eq!(response, [0x15, 3, 3, 0, 2, 2, 70]);
}

#[tokio::test]
async fn client_refuses_a_server_with_an_unexpected_node_id() {
    let authority = Authority::create().unwrap();
    let listener = listen(node(&authority)).await;
    let expected = Peer {
        id: node(&authority).id(),
        ..listener.peer
    };
    let error = Client::new(node(&authority))
        .request(expected, get("/who"))
        .await
        .unwrap_err();
    assert!(error.is_safe_to_retry());
}
