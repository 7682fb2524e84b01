// Keeps a program from hearing that this computer's interfaces change.
//
// Chromium drops all requests under way when they do, and they do with each container and each Docker network. The browsers of
// users are on other computers, and notice none of that.

#define _GNU_SOURCE
#include <linux/netlink.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

int bind(int socket, const struct sockaddr *address, socklen_t length) {
    struct sockaddr_nl unsubscribed;
    if (length == sizeof unsubscribed && address->sa_family == AF_NETLINK) {
        unsubscribed = *(const struct sockaddr_nl *)address;
        unsubscribed.nl_groups = 0;
        address = (const struct sockaddr *)&unsubscribed;
    }
    return syscall(SYS_bind, socket, address, length);
}
