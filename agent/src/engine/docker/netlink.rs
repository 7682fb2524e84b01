//! Asks the kernel whether the firewall or this machine's addresses have changed. That takes microseconds, whereas
//! listing either costs about as much as starting a function.

use std::os::fd::OwnedFd;

use rustix::{
    io::{Errno, read, write},
    net::{
        AddressFamily, Protocol, SocketFlags, SocketType, bind,
        netlink::{NETFILTER, SocketAddrNetlink},
        socket_with,
    },
};

const NFT_MSG_NEWGEN: u16 = 0x0a0f;
const NFT_MSG_GETGEN: u16 = 0x0a10;
const NFTA_GEN_ID: u16 = 1;
const NLM_F_REQUEST: u16 = 1;
const RTMGRP_IPV4_IFADDR: u32 = 0x10;

fn open(protocol: Option<Protocol>) -> Option<OwnedFd> {
    let flags = SocketFlags::CLOEXEC | SocketFlags::NONBLOCK;
    socket_with(AddressFamily::NETLINK, SocketType::RAW, flags, protocol).ok()
}

/// Reads the counter that nftables increments with every change to any rule.
#[derive(Debug, Default)]
pub(super) struct RuleCounter(Option<OwnedFd>);

impl RuleCounter {
    /// Returns the count, or `None` if the kernel does not provide it.
    pub(super) fn read(&mut self) -> Option<u32> {
        // A failure drops the socket, so that a late response cannot be mistaken for the next one.
        let socket = self.0.take().or_else(|| open(Some(NETFILTER)))?;
        // A netlink header of 16 bytes, and an empty netfilter header.
        let mut request = [0_u8; 20];
        request[..4].copy_from_slice(&20_u32.to_ne_bytes());
        request[4..6].copy_from_slice(&NFT_MSG_GETGEN.to_ne_bytes());
        request[6..8].copy_from_slice(&NLM_F_REQUEST.to_ne_bytes());
        write(&socket, &request).ok()?;
        // The same headers, and the first attribute's length, type and value.
        let mut response = [0_u8; 28];
        let length = read(&socket, &mut response[..]).ok()?;
        if length < response.len()
            || response[4..6] != NFT_MSG_NEWGEN.to_ne_bytes()
            || response[22..24] != NFTA_GEN_ID.to_ne_bytes()
        {
            return None;
        }
        self.0 = Some(socket);
        response.last_chunk().copied().map(u32::from_be_bytes)
    }
}

/// Notices changes to this machine's IPv4 addresses.
#[derive(Debug, Default)]
pub(super) struct AddressWatch(Option<OwnedFd>);

impl AddressWatch {
    /// Returns `false` only if the addresses are certainly the same as at the previous call.
    pub(super) fn may_have_changed(&mut self) -> bool {
        if let Some(socket) = &self.0
            && read(socket, &mut [0_u8; 1][..]) == Err(Errno::AGAIN)
        {
            return false;
        }
        let group = SocketAddrNetlink::new(0, RTMGRP_IPV4_IFADDR);
        self.0 = open(None).filter(|socket| bind(socket, &group).is_ok());
        true
    }
}
