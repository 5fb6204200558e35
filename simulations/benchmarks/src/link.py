"""A long link that leads back to this machine: link.py ADDRESS DELAY_MS MBIT_PER_S QUEUE_MS LOSS_PERCENT.

Packets to any other address of the network return with their addresses swapped, which keeps their checksums right. Both directions share
the rate and the queue.
"""

import collections
import fcntl
import os
import random
import select
import struct
import subprocess
import sys
import time

TUNSETIFF, IFF_TUN_WITHOUT_HEADER = 0x400454CA, 0x1001

address = sys.argv[1]
delay, rate, queue, loss = map(float, sys.argv[2:])
delay, rate, queue, loss = delay / 1e3, rate * 1e6 / 8, queue / 1e3, loss / 100

device = os.open("/dev/net/tun", os.O_RDWR | os.O_NONBLOCK)
fcntl.ioctl(device, TUNSETIFF, struct.pack("16sH22x", b"far", IFF_TUN_WITHOUT_HEADER))
for command in ["link set lo up", f"address add {address}/24 dev far", "link set far txqueuelen 20000 up"]:
    subprocess.run(["ip", *command.split()], check=True)
print("ready", flush=True)

random.seed(1)
on_the_way, busy_until = collections.deque(), 0.0
while True:
    now = time.monotonic()
    while on_the_way and on_the_way[0][0] <= now:
        os.write(device, on_the_way.popleft()[1])
    try:
        packet = os.read(device, 2048)
    except BlockingIOError:
        select.select([device], [], [], max(on_the_way[0][0] - now, 0.0002) if on_the_way else None)
        continue
    if packet[0] >> 4 == 4 and busy_until - now <= queue and random.random() >= loss:
        busy_until = max(busy_until, now) + len(packet) / rate
        on_the_way.append((busy_until + delay, packet[:12] + packet[16:20] + packet[12:16] + packet[20:]))
