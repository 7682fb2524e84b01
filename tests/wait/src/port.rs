//! Ports for servers that cannot be started on port 0.

use std::{
    net::{TcpListener, UdpSocket},
    sync::atomic::{AtomicU16, Ordering},
};

/// Returns a free TCP port that no other running test will be given. The port is below the kernel's ephemeral range.
pub fn free_port() -> u16 {
    static NEXT_OFFSET: AtomicU16 = AtomicU16::new(0);
    let ports = 10_000..30_000;
    // Concurrent test processes start at different offsets in the range.
    let first = u64::from(std::process::id()) * 64;
    loop {
        let next = first + u64::from(NEXT_OFFSET.fetch_add(1, Ordering::Relaxed));
        let port = ports.start + u16::try_from(next % ports.len() as u64).expect("the offset is small");
        // Keep the UDP port with the same number bound until this process exits. It acts as a lock that stops other
        // test processes from choosing the TCP port.
        if let Ok(claim) = UdpSocket::bind(("127.0.0.1", port))
            && TcpListener::bind(("0.0.0.0", port)).is_ok()
        {
            std::mem::forget(claim);
            return port;
        }
    }
}
