"""Real peers whose accounts are in a folder, with the shared account of the first release."""

import json
import socket

from sidecar.core import canonical
from sidecar.core.peers import redis_keys
from sidecar.deployment.scaffold import accounts
from sidecar.runtime.host import clock
from sidecar.runtime.sync.resp_commands import encode
from tests.cli.operator_session import Operator
from tests.support import builders
from tests.support.valkey import HOST, ValkeyServer

ADMINISTRATOR = "user admin on >admin ~* &* +@all"
# The rules of the first release, which refuse SCAN, GETRANGE and UNLINK.
FIRST_RULES = {
    "reader": "%R~eg:{D}:* &eg:{D}:push -@all +get +hget +hvals +echo +ping +subscribe "
    "+unsubscribe (%RW~eg:{D}:reports %RW~eg:{D}:heads -@all +hset)",
    "writer": "%RW~eg:{D}:* &eg:{D}:push -@all +get +hget +hvals +echo +ping +set +hset +publish "
    "(%RW~eg:{D}:reports -@all +hdel) (%RW~eg:{D}:proof:* -@all +hdel +del)",
}


def first_accounts(folder, domain, prefix="", extra=""):
    """Write the two passwords, and return the lines of the accounts."""
    accounts.create_passwords(folder, FIRST_RULES)
    lines = []
    for name, rules in FIRST_RULES.items():
        password = accounts.read_password(folder / accounts.password_file(name))
        filled = rules.replace("{D}", f"{{{domain}}}") + (extra if name == "writer" else "")
        lines.append(
            f"user {prefix}{name} reset on #{canonical.digest(password.encode())} {filled}"
        )
    return lines


class Server(ValkeyServer):
    def client_arguments(self):
        return {"username": "admin", "password": "admin"}

    def accepts(self, name, password):
        with socket.create_connection((HOST, self.port), timeout=5) as connection:
            connection.sendall(encode([("AUTH", name, password)]))
            return connection.recv(3) == b"+OK"


class Deployment(Operator):
    """Three servers with these options, and a folder with authority.yaml."""

    def __init__(self, folder, stack, options, writer="writer"):
        servers = [Server(folder / f"peer-{number}", options) for number in range(3)]
        for server in servers:
            stack.callback(server.stop)
            server.start()
        super().__init__(folder, servers)
        self.config = self.write_config(username=writer, passwordFile="passwords/writer")

    def accounts(self, *options):
        return self.fleet.run("peers", "accounts", "--config", self.config, *options)

    def logins(self):
        rows = json.loads(self.accounts("-o", "json").stdout)["accounts"]
        return {row["name"]: set(row["peers"].values()) for row in rows}

    def findings(self, check):
        done = self.fleet.run("check", "--config", self.config, "--only", check, "-o", "json")
        return json.loads(done.stdout)["findings"]

    def beat(self, note):
        """Store the beat of a running authority, and the note with its version."""
        now = clock.now().wall
        key_id = builders.signer(builders.Role.BEAT).key_id
        trust = self.fleet.trust
        raw = builders.beat_bytes(trust, builders.make_epoch(builders.make_trust()), issued_at=now)
        self.on_peers("SET", redis_keys.beat_key("test", key_id), raw)
        if note:
            self.on_peers("SET", redis_keys.build_key("test", key_id), f"{now} {note}")
