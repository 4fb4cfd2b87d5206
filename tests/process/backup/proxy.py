"""An HTTP proxy in front of an S3 server, which adds faults and TLS."""

import http.client
import http.server
import ssl
import threading
import time


class Proxy(http.server.ThreadingHTTPServer):
    """Passes requests on, unless fault(request) names something else to do.

    That is an error as (status, code) or (status, code, message), a word that serve() knows, or a function that
    rewrites the server's (status, headers, data).
    """

    def __init__(self, endpoint, fault=lambda request: None, tls=False):
        super().__init__(("127.0.0.1", 0), ProxyRequest)
        self.endpoint, self.fault = endpoint, fault
        self.url = f"{'https' if tls else 'http'}://127.0.0.1:{self.server_port}"
        if tls:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain("proxy.pem", "proxy.key")
            self.socket = context.wrap_socket(self.socket, server_side=True)
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def handle_error(self, request, client_address):
        """Clients hang up on faults."""


class ProxyRequest(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def log_message(self, *args):
        pass

    def reply(self, status, body, headers=(), cut=0):
        self.send_response(status)
        for name, value in headers:
            self.send_header(name, value)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body[:len(body) - cut])

    def serve(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        fault = self.server.fault(self)
        if isinstance(fault, tuple):
            status, code, *message = fault
            error = f"<Error><Code>{code}</Code><Message>{''.join(message)}</Message></Error>"
            return self.reply(status, error.encode() if code else b"<html/>")
        self.close_connection = isinstance(fault, str)
        if fault == "stall":
            return self.rfile.read()
        server = http.client.HTTPConnection(self.server.endpoint.removeprefix("http://"))
        server.request(self.command, self.path, body, {k: v for k, v in self.headers.items() if k != "Expect"})
        answer = server.getresponse()
        data = answer.read()
        server.close()
        headers = [(k, v) for k, v in answer.getheaders() if k.lower() == "content-range"]
        if fault == "trickle":  # at 4 KiB a second
            self.reply(answer.status, data, headers, cut=len(data))
            for at in range(0, len(data), 512):
                self.wfile.write(data[at:at + 512])
                time.sleep(0.125)
        elif callable(fault):
            status, headers, data = fault(answer.status, headers, data)
            self.reply(status, data, headers)
        elif fault != "lose":
            self.reply(answer.status, data[:-1] if fault == "shorten" else data, headers, cut=fault == "cut")

    do_GET = do_PUT = do_DELETE = serve
