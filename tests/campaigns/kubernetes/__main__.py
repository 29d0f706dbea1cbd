"""Start the control plane of the tests by hand.

python -m tests.campaigns.kubernetes                       # until Ctrl-C; prints how to reach it
python -m tests.campaigns.kubernetes kubectl get pods -A   # for one command
python -m tests.campaigns.kubernetes --install bash        # with the chart, for one shell
"""

import argparse
import shlex
import signal
import subprocess
import sys
import tempfile
from contextlib import suppress
from pathlib import Path

from tests.campaigns.kubernetes.control_plane import ControlPlane
from tests.campaigns.kubernetes.release import Release


def main():
    parser = argparse.ArgumentParser(
        "python -m tests.campaigns.kubernetes",
        description=__doc__,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.add_argument("--install", action="store_true", help="install the chart with new keys")
    parser.add_argument("command", nargs=argparse.REMAINDER)
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    with (
        suppress(KeyboardInterrupt),
        tempfile.TemporaryDirectory(prefix="epochgate-cluster-") as folder,
        ControlPlane(folder) as cluster,
    ):
        if options.install:
            Release(cluster, Path(folder, "trust")).install()
        if options.command:
            return subprocess.call(options.command, env=cluster.environment)
        sys.stdout.write(f"Kubernetes 1.{cluster.minor} runs until Ctrl-C. In another shell:\n")
        for name in ("KUBECONFIG", "PATH"):
            sys.stdout.write(f"export {name}={shlex.quote(cluster.environment[name])}\n")
        sys.stdout.flush()
        signal.pause()
    return 0


if __name__ == "__main__":
    sys.exit(main())
