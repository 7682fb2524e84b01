"""Prints the properties of this Python that decide which wheels it can use."""

import json
import os
import sys
import sysconfig

# The kernel's architecture would be wrong for a 32-bit system on a 64-bit kernel.
machine = (sysconfig.get_config_var("MULTIARCH") or os.uname().machine).split("-")[0]
glibc = os.confstr("CS_GNU_LIBC_VERSION") if "CS_GNU_LIBC_VERSION" in os.confstr_names else None
facts = {
    "version": f"{sys.version_info.major}.{sys.version_info.minor}",
    "patch": sys.version_info.micro,
    "machine": {"arm": "armv7l", "i386": "i686"}.get(machine, machine),
    "glibc": int(glibc.split(".")[1]) if glibc else 0,
}
json.dump(facts, sys.stdout)
