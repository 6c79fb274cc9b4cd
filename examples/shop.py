#!/usr/bin/env python3
"""A web shop on 127.0.0.1 to try load tests on. Usage: shop.py [PORT]

It answers 200 to everything, except that /stock can take only 40 requests per second, and /payments about 3.
A payment that waits keeps one of the connections that /account needs too.
After a request for /plant-slowdown, /search becomes slow 10 s into the next test.
"""

import sys
import threading
import time
from contextlib import suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer


class Database:
    """Answers one query at a time. A query that has to wait for over 2 s times out."""

    def __init__(self, query_seconds: float) -> None:
        self.query_seconds = query_seconds
        self.lock = threading.Lock()
        self.free_at = 0.0

    def query(self) -> bool:
        """Waits for the answer, and returns whether there was one."""
        with self.lock:
            now = time.monotonic()
            wait = max(self.free_at - now, 0) + self.query_seconds
            is_answered = wait <= 2
            if is_answered:
                self.free_at = now + wait
        time.sleep(min(wait, 2))
        return is_answered


class Shop(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    stock = Database(query_seconds=0.025)
    ledger = Database(query_seconds=0.3)
    connections = threading.Semaphore(6)
    is_planted: bool = False
    slow_from: float | None = None

    def handle(self) -> None:
        # An aborted test hangs up on its open requests.
        with suppress(ConnectionError):
            super().handle()

    def respond(self) -> None:
        self.rfile.read(int(self.headers.get("Content-Length", 0)))
        if self.path == "/plant-slowdown":
            Shop.is_planted, Shop.slow_from = True, None
        if not self.query():
            self.send_error(503)
            return
        time.sleep(self.search_seconds() if self.path.startswith("/search") else 0.005)
        self.send_response(200)
        self.send_header("Content-Length", "3")
        self.end_headers()
        self.wfile.write(b"ok\n")

    do_GET = do_POST = do_DELETE = respond

    def query(self) -> bool:
        """Waits for the database that the request needs, if any. Returns False after a timeout."""
        if self.path.startswith("/stock"):
            return self.stock.query()
        if not self.path.startswith(("/account", "/payments")):
            return True
        if not self.connections.acquire(timeout=2):
            return False
        is_answered = self.path.startswith("/account") or self.ledger.query()
        self.connections.release()
        return is_answered

    def search_seconds(self) -> float:
        if not Shop.is_planted:
            return 0.03
        if Shop.slow_from is None:
            Shop.slow_from = time.monotonic() + 10
        return 0.4 if time.monotonic() >= Shop.slow_from else 0.03

    def log_message(self, format: str, *args: object) -> None:
        """Logs nothing, because the shop shares its terminal with the test."""


if __name__ == "__main__":
    ThreadingHTTPServer.request_queue_size = 128
    server = ThreadingHTTPServer(("127.0.0.1", int(sys.argv[1]) if sys.argv[1:] else 8080), Shop)
    print(f"http://127.0.0.1:{server.server_port}", flush=True)
    server.serve_forever()
