"""Checks whether an access point answers."""

import socket

# Seconds. Short, since a round waits for it, and the next round tries again.
PROBE_TIMEOUT = 2


def answers(protocol, address, port):
    if protocol == "UDP":
        return True
    try:
        with socket.create_connection((address, port), PROBE_TIMEOUT) as connection:
            # The node accepts a connection at once, and holds it until the container listens. Only HTTP has a harmless
            # question; a server with TLS reacts to it, too, at least by closing the connection.
            if protocol == "HTTP_HTTPS":
                connection.sendall(b"HEAD / HTTP/1.0\r\n\r\n")
                connection.recv(1)
    except ConnectionResetError:
        return True
    except OSError:
        return False
    return True
