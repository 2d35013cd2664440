"""Just enough of a broker on the loopback interface for kcat to consume a log."""

import contextlib
import socketserver
import struct
import threading
from collections.abc import Iterator

from . import wire
from .batches import Log

HOST = "127.0.0.1"
# About the megabyte that a consumer asks for by default.
RECORDS_PER_FETCH = 3000


class StubBroker(socketserver.ThreadingTCPServer):
    daemon_threads = True

    def __init__(self, log: Log, count: int) -> None:
        super().__init__((HOST, 0), ClientHandler)
        self.log = log
        self.count = count
        self.port = self.server_address[1]

    def respond(self, request: bytes) -> bytes:
        key, _, correlation_id = struct.unpack_from(">hhi", request)
        if key == wire.API_VERSIONS.key:
            body = wire.api_versions_response()
        elif key == wire.METADATA.key:
            body = wire.metadata_response(HOST, self.port)
        elif key == wire.FETCH.key:
            offset = wire.fetch_offset(request)
            body = wire.fetch_response(self.count, self.log.read(offset, min(RECORDS_PER_FETCH, self.count - offset)))
        else:
            raise ValueError(f"the stub broker does not know the API {key}")
        return wire.response(correlation_id, body)


class ClientHandler(socketserver.StreamRequestHandler):
    server: StubBroker

    def handle(self) -> None:
        # kcat exits without waiting for its last response.
        with contextlib.suppress(ConnectionError):
            while size := self.rfile.read(4):
                request = self.rfile.read(int.from_bytes(size, "big"))
                self.wfile.write(self.server.respond(request))


@contextlib.contextmanager
def serving(log: Log, count: int) -> Iterator[str]:
    """Serves the first records of a log, and yields the address."""
    with StubBroker(log, count) as broker:
        threading.Thread(target=broker.serve_forever, kwargs={"poll_interval": 0.05}, daemon=True).start()
        try:
            yield f"{HOST}:{broker.port}"
        finally:
            broker.shutdown()
