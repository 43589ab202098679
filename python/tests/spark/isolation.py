"""Moves a process that is going to start Spark into a network namespace that has only the loopback interface."""
import ctypes
import fcntl
import os
import pathlib
import socket
import struct
import sys

NEW_NETWORK, NEW_USER = 0x40000000, 0x10000000
SET_INTERFACE_FLAGS, UP = 0x8914, 0x1


def isolate():
    """Returns None, or the reason why there is no namespace. Call it before any thread is started."""
    libc, user, group = ctypes.CDLL(None, use_errno=True), os.getuid(), os.getgid()
    try:
        if libc.unshare(NEW_NETWORK) != 0:
            if libc.unshare(NEW_USER | NEW_NETWORK) != 0:
                raise OSError(os.strerror(ctypes.get_errno()))
            for name, text in (("setgroups", "deny"), ("uid_map", f"{user} {user} 1"),
                               ("gid_map", f"{group} {group} 1")):
                pathlib.Path("/proc/self", name).write_text(text)
        with socket.socket() as handle:
            fcntl.ioctl(handle, SET_INTERFACE_FLAGS, struct.pack("16sH22x", b"lo", UP))
    except OSError as error:
        return f"cannot create a network namespace: {error}"
    os.environ.update(SPARK_LOCAL_IP="127.0.0.1", SPARK_LOCAL_HOSTNAME="127.0.0.1", AWS_EC2_METADATA_DISABLED="true",
                      PYSPARK_PYTHON=sys.executable)
    return None
