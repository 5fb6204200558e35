"""How the services of an application find each other, and whom they can't reach."""

import socket
import struct
import threading
from http.server import HTTPServer, SimpleHTTPRequestHandler

import pytest
from lab.commands import eventually, run
from lab.nodes import HOST

ECHO = """
    import socket
    server = socket.socket(type=socket.SOCK_DGRAM)
    server.bind(("", 5353))
    while True:
        text, sender = server.recvfrom(100)
        server.sendto(text.upper(), sender)
"""
ASK = """
    import socket
    client = socket.socket(type=socket.SOCK_DGRAM)
    client.settimeout(2)
    client.sendto(b"hello", ("echo", 5353))
    print(client.recv(100).decode())
"""
# Resets a connection after a "!", and records how the others end.
SINK = """
    import socket, struct
    server = socket.create_server(("", 7000))
    while True:
        with server.accept()[0] as client, open("/tmp/ends", "a") as ends:
            try:
                while (text := client.recv(1)) not in (b"", b"!"):
                    client.send(text)
                client.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", len(text), 0))
            except ConnectionResetError:
                print("reset", file=ends)
"""
PROXY = "server { listen 80; resolver 127.0.0.11; set $name web; location / { proxy_pass http://$name; } }"
DATAGRAMS = """
    services:
      echo: {image: @tools, command: python3 /echo.py, init: true, ports: [5353/udp], volumes: [./echo.py:/echo.py:ro]}
      client: {image: @tools, volumes: [./ask.py:/ask.py:ro]}
"""


def page(borrower, address):
    """Returns the page that the service `client` gets from an address, or nothing."""
    return borrower.sh("client", f"timeout 5 wget -qO- http://{address}/ || true")


def test_services_reach_each_other_by_name(mira):
    mira.submit("services: {web: {image: @nginx, expose: [80]}, client: {image: @tools}}")
    assert eventually(lambda: page(mira, "web")) == "welcome"


def test_a_service_that_is_stopping_can_still_reach_others(mira):
    mira.write("client.sh", "trap 'echo bye | nc sink 7000; exit' TERM; touch /tmp/ready; idle & wait")
    mira.submit("""
        services:
          sink: {image: @tools, command: "nc -ll -p 7000 -e tee -a /tmp/got", init: true}
          client: {image: @tools, command: sh /client.sh, volumes: [./client.sh:/client.sh:ro]}
    """)
    eventually(lambda: mira.sh("client", "test -e /tmp/ready && echo hello | nc sink 7000"))
    mira("stop", "app", "client")
    eventually(lambda: "bye" in mira.sh("sink", "cat /tmp/got"))


@pytest.mark.parametrize("failing", ["client", "server"])
def test_a_broken_connection_does_not_look_complete(mira, failing):
    mira.write("sink.py", SINK)
    mira.submit("""
        services:
          sink: {image: @tools, command: python3 /sink.py, init: true, ports: [7000], volumes: [./sink.py:/sink.py:ro]}
    """)
    eventually(lambda: mira.sh("sink", "echo a | nc 127.0.0.1 7000"))
    with socket.create_connection(mira.address().split(":"), timeout=60) as client:
        assert client.send(b"a") and client.recv(1) == b"a"
        if failing == "server":
            client.send(b"!")
            with pytest.raises(ConnectionResetError):
                client.recv(1)
            return
        client.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    assert eventually(lambda: mira.sh("sink", "cat /tmp/ends")) == "reset"


def test_a_port_needs_no_declaration(mira):
    mira.submit("services: {web: {image: @tools}, client: {image: @tools}}")
    mira.sh("web", "httpd -p 43210 -h /srv")
    assert eventually(lambda: page(mira, "web:43210")) == "welcome"


def test_an_alias_may_have_underscores(mira):
    mira.submit("services: {web: {image: @nginx, networks: {default: {aliases: [my_web]}}}, client: {image: @tools}}")
    assert eventually(lambda: page(mira, "my_web")) == "welcome"


def test_a_name_follows_its_service_through_a_restart(mira):
    mira.submit("services: {web: {image: @nginx}, client: {image: @tools}}")
    eventually(lambda: page(mira, "web"))
    mira.restart("web")
    assert eventually(lambda: page(mira, "web")) == "welcome"


@pytest.mark.differs(
    "kubernetes",
    "It gets a new one, and the services that have looked up the old one get a warning.",
    "Only a Service has a lasting address, and it can't forward all ports.",
)
def test_a_service_keeps_its_address_through_a_restart(mira):
    """A compose service keeps its address when it restarts."""
    mira.submit("services: {web: {image: @nginx}, client: {image: @tools}}")
    address = mira.sh("client", "python3 -c 'import socket; print(socket.gethostbyname(\"web\"))'")
    mira.restart("web")
    eventually(lambda: "'web' has a new address" in mira("intents", "show", "app") or page(mira, address))
    assert page(mira, address) == "welcome"


def test_nginx_follows_a_service_with_docker_s_name_server(mira):
    mira.write("proxy.conf", PROXY)
    mira.submit("""
        services:
          web: {image: @nginx}
          proxy: {image: @nginx, volumes: [./proxy.conf:/etc/nginx/conf.d/default.conf:ro]}
          client: {image: @tools}
    """)
    assert eventually(lambda: page(mira, "proxy")) == "welcome"
    mira.restart("web")
    assert eventually(lambda: page(mira, "proxy")) == "welcome"


def test_services_exchange_datagrams(mira):
    mira.write("echo.py", ECHO)
    mira.write("ask.py", ASK)
    mira.submit(DATAGRAMS)
    assert eventually(lambda: mira.sh("client", "python3 /ask.py")) == "HELLO"


def test_a_local_port_carries_datagrams(mira):
    mira.write("echo.py", ECHO)
    mira.write("ask.py", ASK)
    mira.submit(DATAGRAMS)
    host, port = mira.address().split(":")
    with socket.socket(type=socket.SOCK_DGRAM) as client:
        client.settimeout(2)
        assert eventually(lambda: client.sendto(b"hello", (host, int(port))) and client.recv(100)) == b"HELLO"


def test_depends_on_waits_for_the_healthcheck_of_the_image(mira):
    mira.write("slow.sql", "CREATE TABLE first AS SELECT 'ready' FROM pg_sleep(10)")
    mira.submit("""
        services:
          db:
            image: @postgres
            cpus: 1
            environment: {PGDATA: /tmp/data}
            entrypoint: [sh, -c, "mkdir /tmp/data; exec start-postgres"]
            volumes: [./slow.sql:/first-scripts/slow.sql:ro]
          client:
            image: @tools
            command: [sh, -c, "psql -h db -U postgres -Atc 'TABLE first' >/seen 2>&1; exec idle"]
            depends_on: {db: {condition: service_healthy}}
    """)
    assert eventually(lambda: mira.sh("client", "cat /seen")) == "ready"


def test_depends_on_waits_for_a_service_to_complete(mira):
    mira.submit("""
        services:
          cache: {image: @redis, healthcheck: {test: redis-cli ping, interval: 1s}}
          prepare:
            image: @tools
            command: [sh, -c, "redis-cli -h cache blpop nothing 5 && redis-cli -h cache set state prepared"]
            depends_on: {cache: {condition: service_healthy}}
          client:
            image: @tools
            command: [sh, -c, "redis-cli -h cache --no-raw get state >/seen; exec idle"]
            depends_on: {prepare: {condition: service_completed_successfully}}
    """)
    assert eventually(lambda: mira.sh("client", "cat /seen")) == '"prepared"'


def test_only_services_that_share_a_network_reach_each_other(mira):
    mira.submit("""
        services:
          client: {image: @tools, networks: [front]}
          api: {image: @tools, networks: {front: {aliases: [shop]}, back: {}}}
          db: {image: @tools, networks: {back: {aliases: [sql]}}}
          alone: {image: @tools, network_mode: none}
        networks: {front: {}, back: {internal: true}}
    """)
    for service in ["api", "db"]:
        mira.sh(service, "httpd -p 8000 -h /srv")
    fetch = "timeout 5 wget -qO- http://{}:8000/ || true".format
    assert eventually(lambda: page(mira, "shop:8000")) == "welcome"
    assert eventually(lambda: mira.sh("api", fetch("sql"))) == "welcome"
    assert eventually(lambda: mira.sh("db", fetch("api"))) == "welcome"
    assert not mira.sh("db", fetch("shop"))
    for address in ["db", "sql", *mira.addresses_of("db", seen_by="api")]:
        for stranger in ["client", "alone"]:
            assert not mira.sh(stranger, fetch(address)), (stranger, address)


def test_another_customer_reaches_no_service(mira, borrow, lender):
    mira.submit("services: {web: {image: @nginx}, client: {image: @tools}}")
    eventually(lambda: page(mira, "web"))
    stranger = borrow(lender)
    stranger.submit("services: {client: {image: @tools}, other: {image: @tools}}")
    for address in ["web", *mira.addresses_of("web", seen_by="client")]:
        assert not page(stranger, address), address


def test_a_guest_reaches_no_server_of_the_lender(mira):
    class Handler(SimpleHTTPRequestHandler):
        def do_GET(self):
            self.wfile.write(b"HTTP/1.0 200 OK\r\n\r\nprivate")

    mira.submit("services: {client: {image: @tools}}")
    with HTTPServer((HOST, 0), Handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        address = f"{HOST}:{server.server_port}"
        assert run("curl", "-sS", address) == "private"
        seen = page(mira, address)
        server.shutdown()
    assert not seen


def test_a_guest_gets_no_rights_of_the_lender(mira):
    mira.submit("services: {main: {image: @tools}}")
    assert not mira.sh("main", "find /run/secrets /var/run/secrets -type f 2>/dev/null; true")
    assert mira.sh("main", "mount -t tmpfs none /srv 2>/dev/null || echo refused") == "refused"
