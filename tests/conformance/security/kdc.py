"""MIT's KDC for one realm, on a loopback port and in a temporary directory."""

import os
from pathlib import Path

from harness import Process, free_ports, run

REALM = "OTTLA.TEST"
ENCRYPTION_TYPES = [
    "aes256-cts-hmac-sha1-96",
    "aes128-cts-hmac-sha1-96",
    "aes256-cts-hmac-sha384-192",
    "aes128-cts-hmac-sha256-128",
    "arcfour-hmac",
]


class Kdc(Process):
    """A KDC that is running once this is constructed."""

    def __init__(self, directory: Path) -> None:
        self.config = directory / "krb5.conf"
        [port] = free_ports(1)
        address = f"127.0.0.1:{port}"
        self.config.write_text(
            f"[libdefaults]\ndefault_realm = {REALM}\nrdns = false\ndns_canonicalize_hostname = false\ndns_lookup_kdc = false\n"
            f"allow_rc4 = true\nallow_weak_crypto = true\npermitted_enctypes = {' '.join(ENCRYPTION_TYPES)}\n"
            f"[realms]\n{REALM} = {{\nkdc = {address}\nkdc_listen = {address}\nkdc_tcp_listen = {address}\n"
            f"database_name = {directory}/principals\nkey_stash_file = {directory}/master-key\n}}\n"
        )
        environment = os.environ | {
            "KRB5_CONFIG": str(self.config),
            "KRB5_KDC_PROFILE": str(self.config),
            "PATH": os.environ["PATH"] + ":/usr/sbin",
        }
        super().__init__(directory, port, ["krb5kdc", "-n"], environment, name="kdc")
        run("kdb5_util", "create", "-s", "-P", "master", env=self.environment)
        self.start()

    def admin(self, command: str) -> None:
        run("kadmin.local", *command.split(), env=self.environment)

    def add(self, principal: str) -> str:
        """Creates a principal with keys of every type, and returns a login module that uses its keytab."""
        keytab = self.folder / f"{principal.replace('/', '-')}.keytab"
        types = ",".join(f"{name}:normal" for name in ENCRYPTION_TYPES)
        self.admin(f"addprinc -randkey +requires_preauth {principal}")
        self.admin(f"ktadd -k {keytab} -e {types} {principal}")
        options = f'useKeyTab=true storeKey=true keyTab="{keytab}" principal="{principal}@{REALM}"'
        return f"com.sun.security.auth.module.Krb5LoginModule required {options};"
