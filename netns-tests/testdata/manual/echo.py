#!/usr/bin/env python3
"""Busy TCP connections through a gateway.

echo.py serve        echoes in the background, to clients that come from the VIP
echo.py open HOST    opens the connections, and keeps them busy in the background
echo.py all-work     fails unless every connection gets another reply within the time of its retransmissions
"""
import asyncio
import os
import socket
import sys
import time

CONNECTIONS, PORT, VIP, REPLIES = 100, 7007, "192.168.2.240", "/run/echo.replies"


def detach():
    ready, tell = os.pipe()
    if os.fork():
        os.read(ready, 1)
        os._exit(0)
    os.setsid()
    for fd in range(3):
        os.dup2(os.open(os.devnull, os.O_RDWR), fd)
    os.write(tell, b".")


async def echo(reader, writer):
    while writer.get_extra_info("peername")[0] == VIP and (data := await reader.read(64)):
        writer.write(data)
    writer.close()


async def serve(listener):
    await (await asyncio.start_server(echo, sock=listener, backlog=CONNECTIONS)).serve_forever()


async def ask(sock, replies, k):
    reader, writer = await asyncio.open_connection(sock=sock)
    while True:
        writer.write(b".")
        await reader.readexactly(1)
        os.pwrite(replies, b"%15.3f\n" % time.monotonic(), 16 * k)
        await asyncio.sleep(0.05)


async def keep_busy(socks, replies):
    await asyncio.gather(*(ask(s, replies, k) for k, s in enumerate(socks)), return_exceptions=True)


def all_work(limit):
    began, working = time.monotonic(), 0
    while working < CONNECTIONS and time.monotonic() < began + limit:
        time.sleep(0.1)
        with open(REPLIES) as f:
            working = sum(float(line) > began + 0.2 for line in f)
    print(working, "of", CONNECTIONS, "connections work")
    return working == CONNECTIONS


if sys.argv[1] == "serve":
    listener = socket.create_server(("", PORT), backlog=CONNECTIONS)
    detach()
    asyncio.run(serve(listener))
elif sys.argv[1] == "open":
    socks = [socket.create_connection((sys.argv[2], PORT), 5) for _ in range(CONNECTIONS)]
    replies = os.open(REPLIES, os.O_WRONLY | os.O_CREAT)
    os.write(replies, b"%15.3f\n" % 0 * CONNECTIONS)
    detach()
    asyncio.run(keep_busy(socks, replies))
else:
    sys.exit(not all_work(float(sys.argv[2]) if sys.argv[2:] else 15))
