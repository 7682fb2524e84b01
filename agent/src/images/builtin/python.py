"""Tells as JSON which files the Python that runs this needs. Modules whose names begin like an argument are left out."""

import ctypes
import glob
import json
import os
import ssl
import sys
import sysconfig

if sys.version_info < (3, 9):
    sys.exit("its version is %d.%d" % sys.version_info[:2])


class Loaded(ctypes.Structure):
    """The beginning of what the loader tells of a program or library: `struct dl_phdr_info`."""

    _fields_ = [("address", ctypes.c_void_p), ("name", ctypes.c_char_p)]


libraries = []


@ctypes.CFUNCTYPE(ctypes.c_int, ctypes.POINTER(Loaded), ctypes.c_size_t, ctypes.c_void_p)
def note(loaded, size, data):
    libraries.append(os.fsdecode(loaded.contents.name))
    return 0


folders = [sysconfig.get_path("stdlib"), sysconfig.get_path("platstdlib")]
for module in glob.glob(glob.escape(folders[1]) + "/lib-dynload/*.so"):
    if not os.path.basename(module).startswith(tuple(sys.argv[1:])):
        try:
            ctypes.CDLL(module, os.RTLD_LAZY)
        except OSError:
            pass  # A library of it is not installed: here, too, nobody can import it.
ctypes.CDLL(None).dl_iterate_phdr(note, None)

# Conda's Python looks for time zones only in its own folders.
folders += filter(os.path.isdir, (sysconfig.get_config_var("TZPATH") or "").split(os.pathsep))

json.dump(
    {
        "version": " ".join(sys.version.split()),
        "program": sys.executable,
        "folders": folders,
        "libraries": libraries,
        "multiarch": sysconfig.get_config_var("MULTIARCH") or "none",
        "suffix": sysconfig.get_config_var("EXT_SUFFIX"),
        "certificates": ssl.get_default_verify_paths().openssl_cafile,
    },
    sys.stdout,
)
