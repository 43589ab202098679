"""Ports for servers whose address must be known before they start. All other servers are given port 0."""
import atexit
import socket


def reserved_port():
    """Returns a loopback port that the system gives to nobody else until this process ends.

    The socket that holds it does not listen. Connections are therefore refused until a server binds the port with
    SO_REUSEADDR, as Concerto, etcd, nginx and Slurm do.
    """
    holder = socket.socket()
    atexit.register(holder.close)
    holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    holder.bind(("127.0.0.1", 0))
    return holder.getsockname()[1]
