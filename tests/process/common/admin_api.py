"""A client of the admin API that checks every exchange against the node's own OpenAPI description."""

import http.client
import json
import socket
import urllib.parse

import jsonschema


def path_of(collection, name, action=""):
    return f"{collection}/{urllib.parse.quote(name, safe='')}" + (f"/{action}" if action else "")


class Api:
    """`address` is the path of the admin socket, or HOST:PORT with a token."""

    def __init__(self, address, token=None):
        self.address, self.token = address, token
        self.description = self.send("GET", "openapi.json")[1]
        self.succeeded = set()

    def send(self, method, path, body=None, key=None):
        connection = http.client.HTTPConnection(self.address if self.token else "skerry", timeout=60)
        headers = {"Idempotency-Key": key} if key else {}
        if self.token:
            headers["Authorization"] = f"Bearer {self.token}"
        else:
            connection.sock = socket.socket(socket.AF_UNIX)
            connection.sock.connect(self.address)
        url = path if path.startswith("/") else f"/api/v1/{path}"
        connection.request(method, url, None if body is None else json.dumps(body), headers)
        response = connection.getresponse()
        answer = json.load(response)
        connection.close()
        return response.status, answer

    def operations(self):
        return {(method.upper(), path[1:]): operation for path, item in self.description["paths"].items()
                for method, operation in item.items() if method != "parameters"}

    def strict(self, part):
        """As JSON Schema, with references resolved and undeclared keys forbidden."""
        if isinstance(part, list):
            return [self.strict(item) for item in part]
        if not isinstance(part, dict):
            return part
        if "$ref" in part:
            kind, name = part["$ref"].split("/")[2:]
            return self.strict(self.description["components"][kind][name])
        part = {key: self.strict(value) for key, value in part.items()}
        if part.get("nullable"):
            part["type"] = [part["type"], "null"]
        if "properties" in part:
            part["additionalProperties"] = False
        return part

    def schema_of(self, message):
        (media,) = self.strict(message)["content"].values()
        return media["schema"]

    def check(self, what, value, message):
        errors = jsonschema.Draft4Validator(self.schema_of(message)).iter_errors(value)
        faults = {f"{error.json_path}: {error.message}" for error in errors}
        assert not faults, f"{what} differs from openapi.json: {faults}"

    def __call__(self, method, path, body=None, status=None, key=None):
        """Without `status`, any success will do. Of an error, the inner object is returned."""
        got, answer = self.send(method, path, body, key)
        assert got == status if status else got < 300, (method, path, body, got, answer)
        parts = path.split("?")[0].split("/")
        route = (method, "/".join("{name}" if i == 1 else part for i, part in enumerate(parts)))
        operation = self.operations()[route]
        self.check(f"the answer to {route}", answer, operation["responses"][str(got) if got < 300 else "default"])
        if got >= 300:
            return answer["error"]
        if body is not None:
            self.check(f"the body of {route}", body, operation["requestBody"])
        self.succeeded.add(route)
        return answer
