"""A target for HTTP, WebSockets and gRPC on one port, which it prints.

A path such as /wait/200 is answered after that many milliseconds, and /refuse at once with 503. A gRPC call waits for as
many milliseconds as its request names, and fails at once if that is 0.
"""

import base64
import hashlib
import re
import socketserver
import time
from contextlib import suppress

DATA, HEADERS, SETTINGS, PING = 0, 1, 4, 6
ACK = END_STREAM = 1
END_HEADERS = 4


def header_block(*fields: tuple[bytes, bytes]) -> bytes:
    return b"".join(bytes([0, len(name)]) + name + bytes([len(value)]) + value for name, value in fields)


class Handler(socketserver.StreamRequestHandler):
    disable_nagle_algorithm = True

    def handle(self) -> None:
        with suppress(OSError):
            while head := self.read_head():
                if head.startswith("PRI "):
                    self.serve_grpc()
                    return
                if not self.serve_http(head):
                    return

    def read_head(self) -> str:
        head = b""
        while (line := self.rfile.readline()).strip():
            head += line
        return head.decode()

    def serve_http(self, head: str) -> bool:
        """Returns whether the connection can take another request."""
        wait = re.search(r"/wait/(\d+)", head)
        time.sleep(int(wait[1]) / 1000 if wait else 0)
        key = re.search(r"(?i)sec-websocket-key: (\S+)", head)
        if not key or not wait:
            self.wfile.write(b"HTTP/1.1 %d X\r\ncontent-length: 0\r\n\r\n" % (200 if wait else 503))
            return True
        accept = base64.b64encode(hashlib.sha1(f"{key[1]}258EAFA5-E914-47DA-95CA-C5AB0DC85B11".encode()).digest())
        self.wfile.write(b"HTTP/1.1 101 OK\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n")
        self.wfile.write(b"Sec-WebSocket-Accept: %s\r\n\r\n\x81\x02ok" % accept)
        self.rfile.read(1)
        return False

    def serve_grpc(self) -> None:
        self.read_head()
        self.send_frame(SETTINGS, 0, bytes(4))
        while head := self.rfile.read(9):
            kind, flags, stream = head[3], head[4], head[5:]
            body = self.rfile.read(int.from_bytes(head[:3], "big"))
            if kind in (SETTINGS, PING) and not flags & ACK:
                self.send_frame(kind, ACK, stream, body if kind == PING else b"")
            elif kind == DATA and body:
                # After the prefix of five bytes and the field's tag comes a fixed32, unless it is 0.
                self.answer_call(stream, int.from_bytes(body[6:], "little"))

    def answer_call(self, stream: bytes, milliseconds: int) -> None:
        time.sleep(milliseconds / 1000)
        headers = header_block((b":status", b"200"), (b"content-type", b"application/grpc"))
        self.send_frame(HEADERS, END_HEADERS, stream, headers)
        if milliseconds:
            self.send_frame(DATA, 0, stream, bytes(5))
        status = header_block((b"grpc-status", b"0" if milliseconds else b"14"))
        self.send_frame(HEADERS, END_HEADERS | END_STREAM, stream, status)

    def send_frame(self, kind: int, flags: int, stream: bytes, body: bytes = b"") -> None:
        self.wfile.write(len(body).to_bytes(3, "big") + bytes([kind, flags]) + stream + body)


class Server(socketserver.ThreadingTCPServer):
    daemon_threads = True
    request_queue_size = 128


with Server(("127.0.0.1", 0), Handler) as server:
    print(server.server_address[1], flush=True)
    server.serve_forever()
