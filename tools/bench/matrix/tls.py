"""TLS sessions in memory, whose secrets go to a key log."""

import contextlib
import ssl
import tempfile
from pathlib import Path

from .system import output_of


class TlsEnd:
    """The client or the server of a session."""

    def __init__(self, context: ssl.SSLContext) -> None:
        self.incoming = ssl.MemoryBIO()
        self.outgoing = ssl.MemoryBIO()
        is_server = context.protocol == ssl.PROTOCOL_TLS_SERVER
        self.session = context.wrap_bio(self.incoming, self.outgoing, server_side=is_server)

    def continue_handshake(self, received: bytes) -> bytes:
        """Returns what this end sends next."""
        self.incoming.write(received)
        with contextlib.suppress(ssl.SSLWantReadError):
            self.session.do_handshake()
        return self.outgoing.read()

    def encrypt(self, data: bytes) -> bytes:
        self.session.write(data)
        return self.outgoing.read()


class Tls:
    """The settings of a broker with a new self-signed certificate, and of its clients."""

    def __init__(self, key_log: Path) -> None:
        self.server = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        self.client = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        self.client.minimum_version = ssl.TLSVersion.TLSv1_3
        self.client.check_hostname = False
        # Python appends to a key log.
        key_log.unlink(missing_ok=True)
        self.client.keylog_filename = str(key_log)
        with tempfile.TemporaryDirectory() as folder:
            key, certificate = Path(folder, "key.pem"), Path(folder, "certificate.pem")
            request = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=broker".split()
            output_of("openssl", *request, "-keyout", key, "-out", certificate)
            self.server.load_cert_chain(certificate, key)
            self.client.load_verify_locations(certificate)
