//! A UDP socket that responds from the address which the client used. Clients discard responses from any other.

use std::{
    io::{self, IoSlice, IoSliceMut},
    net::SocketAddr,
    os::fd::AsRawFd as _,
};

use nix::{
    libc::{in_pktinfo, in6_pktinfo},
    sys::socket::{
        ControlMessage, ControlMessageOwned, MsgFlags, SockaddrStorage, recvmsg, sendmsg, setsockopt, sockopt,
    },
};
use tokio::{io::Interest, net::UdpSocket};

#[derive(Debug)]
pub(in crate::apps) struct Socket(UdpSocket);

/// A client's address, and the address of this node that it used.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Client {
    address: SockaddrStorage,
    local_v4: Option<in_pktinfo>,
    local_v6: Option<in6_pktinfo>,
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

    pub(super) async fn receive(&self, buffer: &mut [u8]) -> io::Result<(usize, Client)> {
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
            let mut client = Client {
                address: received.address.ok_or(io::ErrorKind::InvalidData)?,
                local_v4: None,
                local_v6: None,
            };
            // Index 0 leaves the choice of interface to the routing table.
            for message in received.cmsgs()? {
                match message {
                    ControlMessageOwned::Ipv4PacketInfo(info) => {
                        client.local_v4 = Some(in_pktinfo {
                            ipi_ifindex: 0,
                            ..info
                        })
                    }
                    // A multicast address cannot be a source.
                    ControlMessageOwned::Ipv6PacketInfo(info) if info.ipi6_addr.s6_addr[0] != 0xff => {
                        client.local_v6 = Some(in6_pktinfo {
                            ipi6_ifindex: 0,
                            ..info
                        });
                    }
                    _ => {}
                }
            }
            Ok((received.bytes, client))
        };
        self.0.async_io(Interest::READABLE, receive).await
    }

    pub(super) async fn send(&self, datagram: &[u8], client: &Client) -> io::Result<usize> {
        let send = || {
            // An IPv4 datagram on an IPv6 socket has both, but only the first is usable after a broadcast.
            let source = client.local_v4.as_ref().map(ControlMessage::Ipv4PacketInfo);
            let source = source.or(client.local_v6.as_ref().map(ControlMessage::Ipv6PacketInfo));
            let buffers = [IoSlice::new(datagram)];
            Ok(sendmsg(
                self.0.as_raw_fd(),
                &buffers,
                source.as_slice(),
                MsgFlags::empty(),
                Some(&client.address),
            )?)
        };
        self.0.async_io(Interest::WRITABLE, send).await
    }
}
