"""The writes of Google's XML API, in front of fake-gcs-server.

The emulator serves XML reads, listings and deletions, but takes writes only through the JSON API. This front translates
them, so the emulator still decides every precondition. Multipart uploads are kept here, because the emulator has none.
"""

import sys
import threading
import uuid
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qsl, unquote, urlencode, urlsplit
from xml.etree import ElementTree
from xml.sax.saxutils import escape

CODES = {404: "NoSuchKey", 412: "PreconditionFailed", 416: "InvalidRange"}
FORWARDED_HEADERS = ["Content-Range", "ETag", "Last-Modified", "x-goog-generation"]


class Front(ThreadingHTTPServer):
    request_queue_size = 128

    def __init__(self, emulator_port):
        super().__init__(("127.0.0.1", 0), Handler)
        self.emulator_port = emulator_port
        self.uploads = {}
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def handle_error(self, request, client_address):
        # Tests kill nodes that have connections open.
        if not isinstance(sys.exc_info()[1], ConnectionError):
            super().handle_error(request, client_address)


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def log_message(self, *_):
        pass

    def serve(self):
        url = urlsplit(self.path)
        bucket, _, key = map(unquote, url.path[1:].partition("/"))
        query = dict(parse_qsl(url.query, keep_blank_values=True))
        length = int(self.headers.get("Content-Length", 0))
        body = self.rfile.read(length)
        if len(body) < length:
            self.close_connection = True
        elif "uploads" in query:
            self.begin_or_list_uploads(key, query)
        elif "uploadId" in query:
            self.continue_upload(bucket, key, query, body)
        elif self.command == "PUT":
            self.respond(self.write(bucket, key, body), headers={"ETag": '"object"'})
        else:
            self.forward()

    do_GET = do_HEAD = do_PUT = do_POST = do_DELETE = serve

    def ask_emulator(self, method, path, body=None, headers=()):
        connection = HTTPConnection("127.0.0.1", self.server.emulator_port, timeout=60)
        try:
            connection.request(method, path, body, dict(headers))
            response = connection.getresponse()
            return response, response.read()
        finally:
            connection.close()

    def forward(self):
        headers = {name: self.headers[name] for name in ["Range"] if name in self.headers}
        response, body = self.ask_emulator(self.command, self.path, headers=headers)
        names = FORWARDED_HEADERS + ["Content-Length"] * (self.command == "HEAD")
        self.respond(response.status, body, {name: response.headers[name] for name in names if name in response.headers})

    def write(self, bucket, key, body):
        query = {"uploadType": "media", "name": key}
        if "x-goog-if-generation-match" in self.headers:
            query["ifGenerationMatch"] = self.headers["x-goog-if-generation-match"]
        return self.ask_emulator("POST", f"/upload/storage/v1/b/{bucket}/o?{urlencode(query)}", body)[0].status

    def begin_or_list_uploads(self, key, query):
        if self.command == "POST":
            upload = uuid.uuid4().hex
            self.server.uploads[upload] = (key, {})
            content = f"<UploadId>{upload}</UploadId>"
        else:
            content = "".join(
                f"<Upload><Key>{escape(name)}</Key><UploadId>{upload}</UploadId></Upload>"
                for upload, (name, _) in list(self.server.uploads.items())
                if name.startswith(query["prefix"])
            )
        self.respond(200, f"<Result>{content}</Result>".encode())

    def continue_upload(self, bucket, key, query, body):
        if query["uploadId"] not in self.server.uploads:
            return self.respond(404)
        _, parts = self.server.uploads[query["uploadId"]]
        if self.command == "PUT":
            parts[query["partNumber"]] = body
            return self.respond(200, headers={"ETag": '"part"'})
        del self.server.uploads[query["uploadId"]]
        if self.command == "DELETE":
            return self.respond(200)
        whole = b"".join(parts[number.text] for number in ElementTree.fromstring(body).iter("PartNumber"))
        return self.respond(self.write(bucket, key, whole), b'<Result><ETag>"object"</ETag></Result>')

    def respond(self, status, body=b"", headers=()):
        if status in CODES:
            body, headers = f"<Error><Code>{CODES[status]}</Code></Error>".encode(), {}
        self.send_response(status)
        for name, value in ({"Content-Length": len(body)} | dict(headers)).items():
            self.send_header(name, value)
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(body)
