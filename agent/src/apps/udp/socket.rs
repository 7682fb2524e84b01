//! A UDP socket that responds from the same local address that the client sent to. Clients discard responses from any
//! other address.

use std::{
    io::{self, IoSlice, IoSliceMut},
    net::{IpAddr, Ipv6Addr, SocketAddr},
    os::fd::AsRawFd as _,
};

use bytes::{Buf as _, BufMut as _};
use nix::{
    libc::{in_addr, in_pktinfo, in6_addr, in6_pktinfo},
    sys::socket::{
        ControlMessage, ControlMessageOwned, MsgFlags, SockaddrStorage, recvmsg, sendmsg, setsockopt, sockopt,
    },
};
use tokio::{io::Interest, net::UdpSocket};

#[derive(Debug)]
pub(in crate::apps) struct Socket(UdpSocket);

/// An encoded [`Client`]. It travels with each datagram, so that only the app's node has to remember clients.
pub(super) type Key = [u8; 40];

/// A client's address, and the local address that the client sent its datagram to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Client {
    address: SocketAddr,
    local: Option<IpAddr>,
}

/// Encodes an IP address as one version byte (4, 6, or 0 for no address) followed by 16 address bytes.
fn put_ip(bytes: &mut &mut [u8], ip: Option<IpAddr>) {
    let (version, bits) = match ip {
        Some(IpAddr::V4(ip)) => (4, ip.to_ipv6_mapped().to_bits()),
        Some(IpAddr::V6(ip)) => (6, ip.to_bits()),
        None => (0, 0),
    };
    bytes.put_u8(version);
    bytes.put_u128(bits);
}

fn get_ip(bytes: &mut &[u8]) -> Option<IpAddr> {
    match (bytes.get_u8(), Ipv6Addr::from_bits(bytes.get_u128())) {
        (4, ip) => Some(ip.to_canonical()),
        (6, ip) => Some(ip.into()),
        _ => None,
    }
}

impl Client {
    fn key(self) -> Key {
        let mut key: Key = [0; size_of::<Key>()];
        let mut bytes = &mut key[..];
        put_ip(&mut bytes, Some(self.address.ip()));
        bytes.put_u16(self.address.port());
        bytes.put_u32(match self.address {
            SocketAddr::V4(_) => 0,
            SocketAddr::V6(address) => address.scope_id(),
        });
        put_ip(&mut bytes, self.local);
        key
    }

    fn from_key(key: &Key) -> Option<Self> {
        let mut bytes = &key[..];
        let mut address = SocketAddr::new(get_ip(&mut bytes)?, bytes.get_u16());
        let scope = bytes.get_u32();
        if let SocketAddr::V6(address) = &mut address {
            address.set_scope_id(scope);
        }
        Some(Self {
            address,
            local: get_ip(&mut bytes),
        })
    }
}

impl Socket {
    pub(in crate::apps) async fn bind(addresses: &[SocketAddr]) -> io::Result<Self> {
        let socket = UdpSocket::bind(addresses).await?;
        setsockopt(&socket, sockopt::Ipv4PacketInfo, &true)?;
        if socket.local_addr()?.is_ipv6() {
            setsockopt(&socket, sockopt::Ipv6RecvPacketInfo, &true)?;
        }
        Ok(Self(socket))
    }

    pub(super) async fn receive(&self, buffer: &mut [u8]) -> io::Result<(usize, Key)> {
        let receive = || {
            let (mut buffers, mut control) = (
                [IoSliceMut::new(buffer)],
                nix::cmsg_space!(in_pktinfo, in6_pktinfo),
            );
            let received = recvmsg(
                self.0.as_raw_fd(),
                &mut buffers,
                Some(&mut control),
                MsgFlags::empty(),
            )?;
            let from: SockaddrStorage = received.address.ok_or(io::ErrorKind::InvalidData)?;
            let v4 = from.as_sockaddr_in().map(|from| SocketAddr::V4((*from).into()));
            let v6 = from.as_sockaddr_in6().map(|from| SocketAddr::V6((*from).into()));
            let mut client = Client {
                address: v4.or(v6).ok_or(io::ErrorKind::InvalidData)?,
                local: None,
            };
            for message in received.cmsgs()? {
                match message {
                    // An IPv4 datagram on an IPv6 socket carries both kinds of packet info, but only the IPv4 kind is
                    // usable after a broadcast.
                    ControlMessageOwned::Ipv4PacketInfo(info) => {
                        client.local = Some(info.ipi_spec_dst.s_addr.to_ne_bytes().into());
                    }
                    // Skip multicast addresses, which cannot be the source address of a response.
                    ControlMessageOwned::Ipv6PacketInfo(info) if info.ipi6_addr.s6_addr[0] != 0xff => {
                        client.local = client.local.or(Some(info.ipi6_addr.s6_addr.into()));
                    }
                    _ => {}
                }
            }
            Ok((received.bytes, client.key()))
        };
        self.0.async_io(Interest::READABLE, receive).await
    }

    pub(super) async fn send(&self, datagram: &[u8], key: &Key) -> io::Result<usize> {
        let client = Client::from_key(key).ok_or(io::ErrorKind::InvalidInput)?;
        let send = || {
            let (v4, v6);
            // Index 0 leaves the choice of interface to the routing table.
            let source = match client.local {
                Some(IpAddr::V4(local)) => {
                    v4 = in_pktinfo {
                        ipi_ifindex: 0,
                        ipi_spec_dst: in_addr {
                            s_addr: u32::from_ne_bytes(local.octets()),
                        },
                        ipi_addr: in_addr { s_addr: 0 },
                    };
                    Some(ControlMessage::Ipv4PacketInfo(&v4))
                }
                Some(IpAddr::V6(local)) => {
                    v6 = in6_pktinfo {
                        ipi6_ifindex: 0,
                        ipi6_addr: in6_addr {
                            s6_addr: local.octets(),
                        },
                    };
                    Some(ControlMessage::Ipv6PacketInfo(&v6))
                }
                None => None,
            };
            let buffers = [IoSlice::new(datagram)];
            Ok(sendmsg(
                self.0.as_raw_fd(),
                &buffers,
                source.as_slice(),
                MsgFlags::empty(),
                Some(&SockaddrStorage::from(client.address)),
            )?)
        };
        self.0.async_io(Interest::WRITABLE, send).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn client_addresses_round_trip_through_the_key() {
        for (address, local) in [
            ("10.0.0.9:4711", Some("10.0.0.1")),
            ("[::ffff:10.0.0.9]:4711", Some("10.0.0.1")),
            ("[fe80::9%3]:53", Some("fe80::1")),
            ("[fd00::9]:53", None),
        ] {
            let client = Client {
                address: address.parse().unwrap(),
                local: local.map(|local| local.parse().unwrap()),
            };
            assert_eq!(Client::from_key(&client.key()), Some(client));
        }
    }
}
