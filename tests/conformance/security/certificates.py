"""Certificates, key stores and tokens of one run, good and wrong, made by OpenSSL and keytool."""

import base64
import json
import subprocess
import time

PASSWORD = "store-secret"
ISSUER = "https://issuer.example"
AUDIENCE = "kafka"

# Subject of the server's certificate, and the names by which clients know it.
SERVER = "/C=DE/O=Ottla/OU=Brokers/CN=node"
HERE = "subjectAltName=DNS:localhost,IP:127.0.0.1"

# An authority signs whatever it is asked to, for any time.
AUTHORITY = """
[ca]
default_ca = authority
[authority]
database = {folder}/{name}.index
new_certs_dir = {folder}
rand_serial = yes
default_md = sha256
policy = any_name
copy_extensions = copy
unique_subject = no
[any_name]
countryName = optional
organizationName = optional
organizationalUnitName = optional
commonName = supplied
"""


def run(*command, data=b""):
    done = subprocess.run([str(part) for part in command], input=data, capture_output=True)
    assert done.returncode == 0, f"{command}: {done.stdout.decode()}{done.stderr.decode()}"
    return done.stdout


def encoded(data):
    return base64.urlsafe_b64encode(data).rstrip(b"=").decode()


def day(offset):
    """A time as certificates have it, this many days from now."""
    return time.strftime("%y%m%d%H%M%SZ", time.gmtime(time.time() + offset * 86400))


class Certificates:
    """Files in a folder. `NAME.crt` is a certificate, `NAME.key` its key, `NAME.pem` both with the authority's."""

    def __init__(self, folder):
        self.folder = folder
        for authority in ("root", "stranger"):
            self._authority(authority)
        self._issue("server", SERVER, HERE)
        self._issue("elsewhere", "/O=Ottla/CN=elsewhere.example", "subjectAltName=DNS:elsewhere.example")
        self._issue("expired-server", "/O=Ottla/CN=node", HERE, days=(-9, -2))
        self._issue("alice", "/C=DE/O=Ottla/OU=People/CN=Alice")
        self._issue("expired", "/O=Ottla/CN=Alice", days=(-9, -2))
        self._issue("foreign", "/O=Ottla/CN=Alice", authority="stranger")
        self._stores()
        run("openssl", "genrsa", "-out", self.path("tokens.key"), "2048")
        self._keys()

    def path(self, name):
        return str(self.folder / name)

    def text(self, name):
        return (self.folder / name).read_text()

    def _key(self, name):
        run("openssl", "genpkey", "-algorithm", "EC", "-pkeyopt", "ec_paramgen_curve:P-256", "-out", self.path(f"{name}.key"))

    def _authority(self, name):
        self._key(name)
        (self.folder / f"{name}.index").touch()
        (self.folder / f"{name}.cnf").write_text(AUTHORITY.format(folder=self.folder, name=name))
        subject = ["-subj", f"/O=Ottla/CN={name}", "-addext", "basicConstraints=critical,CA:true"]
        subject += ["-addext", "keyUsage=critical,keyCertSign"]
        run("openssl", "req", "-x509", "-new", "-key", self.path(f"{name}.key"), "-days", "30", *subject, "-out", self.path(f"{name}.crt"))

    def _issue(self, name, subject, extension=None, days=(-1, 30), authority="root"):
        self._key(name)
        extensions = ["-addext", extension] if extension else []
        wish = run("openssl", "req", "-new", "-key", self.path(f"{name}.key"), "-subj", subject, *extensions)
        signer = ["-config", self.path(f"{authority}.cnf"), "-cert", self.path(f"{authority}.crt"), "-keyfile", self.path(f"{authority}.key")]
        times = ["-startdate", day(days[0]), "-enddate", day(days[1])]
        run("openssl", "ca", "-batch", "-notext", *signer, *times, "-in", "/dev/stdin", "-out", self.path(f"{name}.crt"), data=wish)
        chain = [self.text(part) for part in (f"{name}.key", f"{name}.crt", f"{authority}.crt")]
        (self.folder / f"{name}.pem").write_text("".join(chain))

    def _pkcs12(self, name):
        run("openssl", "pkcs12", "-export", "-name", name, "-in", self.path(f"{name}.pem"), "-passout", f"pass:{PASSWORD}",
            "-out", self.path(f"{name}.p12"))

    def for_server(self, name, subject=SERVER, names=HERE):
        """A key store with a new certificate of the server, which has the old one's names unless told otherwise."""
        self._issue(name, subject, names)
        self._pkcs12(name)
        return self.path(f"{name}.p12")

    def _stores(self):
        """The server's certificate in both of Java's formats, and the authority's in a trust store."""
        for name in ("server", "alice"):
            self._pkcs12(name)
        run("keytool", "-importkeystore", "-noprompt", "-srckeystore", self.path("server.p12"), "-srcstorepass", PASSWORD,
            "-destkeystore", self.path("server.jks"), "-deststoretype", "JKS", "-deststorepass", PASSWORD)
        run("keytool", "-importcert", "-noprompt", "-alias", "root", "-file", self.path("root.crt"), "-storetype", "PKCS12",
            "-keystore", self.path("trust.p12"), "-storepass", PASSWORD)

    def _keys(self):
        modulus = run("openssl", "rsa", "-in", self.path("tokens.key"), "-noout", "-modulus").decode().strip().split("=")[1]
        key = {"kty": "RSA", "kid": "one", "use": "sig", "alg": "RS256", "n": encoded(bytes.fromhex(modulus)), "e": "AQAB"}
        (self.folder / "keys.json").write_text(json.dumps({"keys": [key]}))

    def token(self, subject, signed=True, **claims):
        """A token for a principal, which is valid for an hour unless the claims say otherwise."""
        now = int(time.time())
        claims = {"sub": subject, "iss": ISSUER, "aud": AUDIENCE, "scope": "kafka", "iat": now - 5, "exp": now + 3600} | claims
        header = {"alg": "RS256", "kid": "one"} if signed else {"alg": "none"}
        text = ".".join(encoded(json.dumps(part).encode()) for part in (header, claims))
        signature = run("openssl", "dgst", "-sha256", "-sign", self.path("tokens.key"), data=text.encode()) if signed else b""
        return f"{text}.{encoded(signature)}"

    def bad_tokens(self):
        """Tokens that no server may take, by what is wrong with them."""
        now = int(time.time())
        good = self.token("alice")
        head, _, signature = good.split(".")
        forged = encoded(json.dumps({"sub": "admin", "iss": ISSUER, "aud": AUDIENCE, "iat": now, "exp": now + 3600}).encode())
        return {
            "expired": self.token("alice", iat=now - 7200, exp=now - 3600),
            "for others": self.token("alice", aud="payments"),
            "of another issuer": self.token("alice", iss="https://elsewhere.example"),
            "unsigned": self.token("alice", signed=False),
            "with other claims than were signed": f"{head}.{forged}.{signature}",
        }
