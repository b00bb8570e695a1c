"""A certificate authority for the API server and the nodes."""

from pathlib import Path

from harness import run


class Authority:
    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self.certificate = directory / "ca.crt"
        self.key = directory / "ca.key"
        run("openssl", "genrsa", "-out", self.key, "2048")
        subject = ["-subj", "/CN=test", "-addext", "keyUsage=keyCertSign"]
        run("openssl", "req", "-x509", "-key", self.key, *subject, "-out", self.certificate)

    def issue(self, name: str, alternative_names: list[str]) -> tuple[Path, Path]:
        """Returns a certificate and its key."""
        certificate = self.directory / f"{name}.crt"
        key = self.directory / f"{name}.key"
        run("openssl", "genrsa", "-out", key, "2048")
        issuer: list[str | Path] = ["-CA", self.certificate, "-CAkey", self.key]
        extensions = ["-addext", "basicConstraints=CA:FALSE", "-addext", f"subjectAltName={','.join(alternative_names)}"]
        run("openssl", "req", "-x509", "-key", key, "-subj", f"/CN={name}", *issuer, *extensions, "-out", certificate)
        return certificate, key
