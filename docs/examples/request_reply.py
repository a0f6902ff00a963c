#!/usr/bin/env python3
"""Request and reply over topics. A request starts with the name of the topic for its reply.

    request_reply.py SOCKET         answers each request with its text in upper case
    request_reply.py SOCKET TEXT    sends a request and prints the first reply
"""

import contextlib
import sys
import time
import uuid

from sotto_client import Client, SottoError

TOPIC = "uppercase"


def serve(sotto: Client) -> None:
    for item in sotto.subscribe(TOPIC):
        if item.kind == "ready":
            print("ready", flush=True)
        elif item.kind == "message":
            reply_topic, _, text = item.payload.decode(errors="replace").partition(" ")
            try:
                sotto.publish(reply_topic, text.upper())
            except SottoError as error:
                print(error, file=sys.stderr)


def request(sotto: Client, text: str, timeout: float = 10.0) -> str:
    """Asks again after sottod has restarted, so a request must be safe to repeat."""
    reply_topic = f"reply/{uuid.uuid4().hex}"
    deadline = time.monotonic() + timeout
    with sotto.subscribe(reply_topic) as replies, contextlib.suppress(TimeoutError):
        while item := replies.read(deadline - time.monotonic()):
            if item.kind == "ready":  # the servers now know where to reply
                sotto.publish(TOPIC, f"{reply_topic} {text}")
            elif item.kind == "message":
                return item.payload.decode()
    raise TimeoutError(f"no reply within {timeout:g} s")


if __name__ == "__main__":
    if len(sys.argv) > 2:
        print(request(Client(sys.argv[1]), sys.argv[2]))
    else:
        serve(Client(sys.argv[1]))
