"""Azurite and fake-gcs-server on the loopback, with static credentials and without telemetry."""

import base64
import hmac
import os
from urllib.parse import urlencode

import requests
from gcs_front import Front
from harness import Process, free_ports

ACCOUNT = "account"
KEY = base64.b64encode(b"a key for tests only").decode()


def sas_token(permissions):
    """A shared access signature for the whole account."""
    fields = {"sp": permissions, "ss": "b", "srt": "sco", "st": "", "se": "2999-01-01T00:00:00Z", "sip": "", "spr": "", "sv": "2019-12-12"}
    signed = "\n".join([ACCOUNT, *fields.values(), ""])
    signature = base64.b64encode(hmac.digest(base64.b64decode(KEY), signed.encode(), "sha256"))
    return urlencode({name: value for name, value in fields.items() if value} | {"sig": signature})


class Azure(Process):
    root = f"abfss://data@{ACCOUNT}.dfs.core.windows.net"

    def __init__(self, folder):
        (port,) = free_ports(1)
        options = ["--disableTelemetry", "--silent", "--inMemoryPersistence", "--skipApiVersionCheck"]
        command = [os.environ["OTTLA_AZURITE"], *options, "--blobHost", "127.0.0.1", "--blobPort", str(port)]
        super().__init__(folder, port, command, {"AZURITE_ACCOUNTS": f"{ACCOUNT}:{KEY}"})
        self.endpoint = f"http://127.0.0.1:{port}/{ACCOUNT}"
        # A client derives a public address for each endpoint that is not named.
        endpoints = f"BlobEndpoint={self.endpoint};DfsEndpoint={self.endpoint}"
        self.connection_string = f"DefaultEndpointsProtocol=http;AccountName={ACCOUNT};AccountKey={KEY};{endpoints}"
        self.variables = {"AZURE_STORAGE_CONNECTION_STRING": self.connection_string}
        self.settings = {"ottla.remote.storage.azure.account.key": KEY}
        self.pyiceberg = {"adls.connection-string": self.connection_string, "adls.account-key": KEY}

    def wait(self):
        super().wait()
        requests.put(f"{self.endpoint}/data?restype=container&{sas_token('cw')}", timeout=60).raise_for_status()


class Google(Process):
    root = "gs://data"

    def __init__(self, folder):
        (port,) = free_ports(1)
        options = ["-scheme", "http", "-backend", "memory", "-log-level", "error", "-public-host", f"127.0.0.1:{port}"]
        super().__init__(folder, port, [os.environ["OTTLA_FAKE_GCS_SERVER"], *options, "-host", "127.0.0.1", "-port", str(port)])
        self.front = Front(port)
        self.endpoint = f"http://127.0.0.1:{self.front.server_port}"
        self.variables = {"STORAGE_EMULATOR_HOST": self.endpoint, "GOOGLE_OAUTH_ACCESS_TOKEN": "token"}
        self.settings = {}
        self.pyiceberg = {
            "gcs.service.host": f"http://127.0.0.1:{port}",
            "gcs.oauth2.token": "token",
            "gcs.oauth2.token-expires-at": "4102444800000",
        }

    def wait(self):
        super().wait()
        requests.post(f"http://127.0.0.1:{self.port}/storage/v1/b", json={"name": "data"}, timeout=60).raise_for_status()

    def kill(self):
        self.front.shutdown()
        super().kill()
