//! nginx as a plain reverse proxy.

use std::{
    net::SocketAddr,
    path::Path,
    process::{Command, Stdio},
};

use anyhow::{Context as _, Result, bail};

use crate::process::{self, Process};

/// Which of the proxy's connections use TLS.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Tls<'a> {
    None,
    /// Serves TLS with the key and certificate in this directory.
    FromClients(&'a Path),
    ToUpstream,
}

/// Creates `directory` and starts nginx in it.
pub(crate) fn start(directory: &Path, upstream: SocketAddr, tls: Tls<'_>) -> Result<(Process, SocketAddr)> {
    start_with(Command::new("nginx"), directory, upstream, tls)
}

/// Starts nginx with a custom `command`.
pub(crate) fn start_with(
    mut command: Command,
    directory: &Path,
    upstream: SocketAddr,
    tls: Tls<'_>,
) -> Result<(Process, SocketAddr)> {
    std::fs::create_dir(directory)?;
    let address = process::free_address();
    let (listen, scheme) = match tls {
        Tls::None => (format!("{address}"), "http"),
        Tls::ToUpstream => (format!("{address}"), "https"),
        Tls::FromClients(home) => {
            let home = home.display();
            let files = format!("ssl_certificate {home}/certificate.pem; ssl_certificate_key {home}/key.pem");
            (format!("{address} ssl; {files}"), "http")
        }
    };
    // Stream bodies with the same chunk size as the gateway.
    let config = format!(
        "worker_processes 2; daemon off; pid {dir}/pid; error_log {dir}/error.log; worker_rlimit_nofile 4096;
         events {{ worker_connections 4096; }}
         http {{
           access_log off; client_body_temp_path {dir}/a; proxy_temp_path {dir}/b; fastcgi_temp_path {dir}/c;
           uwsgi_temp_path {dir}/d; scgi_temp_path {dir}/e; keepalive_requests 1000000;
           client_max_body_size 0; proxy_request_buffering off; proxy_max_temp_file_size 0;
           client_body_buffer_size 64k; proxy_buffers 4 64k;
           ssl_protocols TLSv1.3; proxy_ssl_protocols TLSv1.3; ssl_conf_command Ciphersuites TLS_AES_128_GCM_SHA256;
           upstream function {{ server {upstream}; keepalive 256; keepalive_requests 1000000; }}
           server {{
             listen {listen};
             location / {{ proxy_pass {scheme}://function; proxy_http_version 1.1; proxy_set_header Connection \"\"; }}
           }}
         }}",
        dir = directory.display(),
    );
    let path = directory.join("nginx.conf");
    std::fs::write(&path, config)?;
    let started = command
        .arg("-c")
        .arg(&path)
        .arg("-p")
        .arg(directory)
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn();
    let mut process = Process(started.context("`nginx` is missing: apt-get install nginx-light")?);
    if process.wait_until_listening(address)? {
        return Ok((process, address));
    }
    bail!(
        "nginx is not listening: {}",
        std::fs::read_to_string(directory.join("error.log"))?
    )
}
