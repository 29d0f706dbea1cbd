"""Collects cosignatures of witnesses for the checkpoints of this sidecar's logs.

* All witnesses get the same checkpoint. They get a newer one when enough of them have cosigned it
  or after `STALL_S`, so that slow witnesses sign the same checkpoint as fast ones.
* Each pair of log and witness has its own task, so a slow or dead witness delays no other. It is
  retried with growing pauses. Each retry first asks which checkpoint the witness remembers, because
  a proof is only worth calculating for a witness that answers. Requests and the rounds of the
  follower never wait for this.
* A cosignature counts if it verifies under a key with the role witness in the current trust
  document. When there are enough, the checkpoint is written beside the log, and the process that
  writes the log verifies it.
* If a witness remembers another history or a longer log, the gate is latched (EG706, EG707). The
  witness must prove this with a checkpoint that this instance's own key signed, because anybody
  could claim it.

Source: C2SP tlog-witness.
"""

import asyncio
import contextlib
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from sidecar.audit.format import checkpoints
from sidecar.audit.news import News
from sidecar.audit.read import rollback_check
from sidecar.audit.read.consistency_prover import ConsistencyProver
from sidecar.audit.read.prover import PrunedError
from sidecar.core.decision.snapshot import Hold, HoldKind
from sidecar.core.envelope import PublicKey
from sidecar.core.log import cosignature
from sidecar.core.log.checkpoint import Checkpoint
from sidecar.core.log.cosignature import WitnessPolicy
from sidecar.core.log.note import NoteKey
from sidecar.core.reason import ProtocolError
from sidecar.runtime.host.clock import Clock
from sidecar.runtime.sync.witness_client import (
    NoResponseError,
    WitnessClient,
    WitnessError,
    WitnessReply,
)
from sidecar.runtime.telemetry import logs
from sidecar.runtime.telemetry.logs import Log

STALL_S = 3.0
QUIET_S = 10.0  # longest wait for the announcement of a checkpoint while all are cosigned
PAUSE_MAX_S = 30.0
QUERY_MAX_S = 1.0  # longest wait for witnesses before the sidecar follows the peers


@dataclass(slots=True)
class _Target:
    """The checkpoint that all witnesses are asked to sign, and the cosignatures so far."""

    raw: bytes
    checkpoint: Checkpoint
    since: float  # seconds of the event loop's clock
    cosignatures: dict[PublicKey, bytes] = field(default_factory=dict)


class _LogState:
    """The state of cosigning for one log."""

    def __init__(self, key: NoteKey, folder: Path) -> None:
        self.key = key
        self.folder = folder
        self.prover = ConsistencyProver(folder)
        self.proving = asyncio.Lock()
        self.writing = asyncio.Lock()
        self.target: _Target | None = None
        self.cosigned_size = 0  # records under the newest checkpoint with enough cosignatures
        self.condition = asyncio.Condition()

    async def wait_for_target(self, previous: _Target | None) -> _Target:
        """Wait for a checkpoint with more records than the previous one."""
        min_size = 0 if previous is None else previous.checkpoint.size + 1
        async with self.condition:
            while self.target is None or self.target.checkpoint.size < min_size:
                await self.condition.wait()
            return self.target


class CosignatureCollector:
    """Has the checkpoints of all logs cosigned.

    Args:
        logs: Folder of each log by the name of the log.
        public: Public half of the key that signs the logs.
        witnesses: Connections to the witnesses.
        witness_policy: Returns the witnesses that the current trust document accepts.
        place_hold: Places a hold at the gate.
        log: Gets errors, including which witness failed.
        clock: Both clocks.
        period_s: How often to check for a new checkpoint, seconds.
    """

    def __init__(
        self,
        logs: Mapping[str, Path],
        public: PublicKey,
        witnesses: Sequence[WitnessClient],
        *,
        witness_policy: Callable[[], WitnessPolicy],
        place_hold: Callable[[Hold], None],
        log: Log,
        clock: Clock,
        period_s: float,
    ) -> None:
        self._logs = [_LogState(NoteKey(name, public), folder) for name, folder in logs.items()]
        self._witnesses = witnesses
        self._witness_policy = witness_policy
        self._place_hold = place_hold
        self._log = log
        self._clock = clock
        self._period_s = period_s
        self._last_errors: dict[
            tuple[str, str], str
        ] = {}  # (witness, log) -> last error that was logged
        self._found_rollback = False

    async def query_witnesses(self) -> None:
        """Ask every witness what it remembers. `run` asks slow witnesses again."""
        queries = [
            self._query_witness(log_state, witness)
            for log_state in self._logs
            for witness in self._witnesses
        ]
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(QUERY_MAX_S):
                await asyncio.gather(*queries)

    async def run(self, news: News | None = None) -> None:
        """Collect cosignatures until cancelled; return at once if there are no witnesses.

        Args:
            news: Announces new checkpoints. Without it, the files are read in each period.
        """
        if not self._witnesses:
            return
        async with asyncio.TaskGroup() as tasks:
            for log_state in self._logs:
                tasks.create_task(self._choose_targets(log_state, news))
                for witness in self._witnesses:
                    tasks.create_task(self._run_witness(log_state, witness))

    async def finish(self, limit_s: float) -> None:
        """Have the last checkpoints cosigned when the sidecar ends; take at most `limit_s`."""
        if not self._witnesses:
            return
        async with asyncio.TaskGroup() as tasks:
            task = tasks.create_task(self.run())
            with contextlib.suppress(TimeoutError, OSError, ProtocolError):
                async with asyncio.timeout(limit_s):
                    await asyncio.gather(
                        *(self._wait_until_cosigned(log_state) for log_state in self._logs)
                    )
            task.cancel()

    async def _wait_until_cosigned(self, log_state: _LogState) -> None:
        raw = await asyncio.to_thread(checkpoints.read_raw, log_state.folder)
        size = 0 if raw is None else checkpoints.verify(raw, log_state.key).size
        async with log_state.condition:
            await log_state.condition.wait_for(
                lambda: log_state.cosigned_size >= size or self._found_rollback
            )

    async def _choose_targets(self, log_state: _LogState, news: News | None) -> None:
        """Choose the checkpoint to be cosigned, until a rollback is found."""
        now = asyncio.get_running_loop().time
        while not self._found_rollback:
            target, seen, is_done = log_state.target, 0 if news is None else news.count, False
            if (
                target is None
                or log_state.cosigned_size >= target.checkpoint.size
                or now() - target.since > STALL_S
            ):
                is_done = await self._target_newest(log_state, now())
            await asyncio.sleep(self._period_s)
            if news is not None and is_done:
                await news.wait(seen, QUIET_S)

    async def _target_newest(self, log_state: _LogState, now: float) -> bool:
        """Choose the newest checkpoint; return True instead if it is cosigned already."""
        try:
            raw = await asyncio.to_thread(checkpoints.read_raw, log_state.folder)
            checkpoint = None if raw is None else checkpoints.verify(raw, log_state.key)
        except (OSError, ProtocolError):
            return False  # the journal reports the error and holds the gate
        if raw is None or checkpoint is None or checkpoint.size <= log_state.cosigned_size:
            return checkpoint is not None
        if log_state.target is None or log_state.target.checkpoint != checkpoint:
            async with log_state.condition:
                log_state.target = _Target(raw, checkpoint, now)
                log_state.condition.notify_all()
        return False

    async def _run_witness(self, log_state: _LogState, witness: WitnessClient) -> None:
        """Have one witness cosign each target."""
        old_size, pause_s, target = -1, self._period_s, None
        while not self._found_rollback:
            if old_size < 0:
                old_size = await self._query_witness(log_state, witness)
            target = await log_state.wait_for_target(target)
            if old_size >= 0 and await self._request_cosignature(
                log_state, witness, old_size, target
            ):
                old_size = target.checkpoint.size
                pause_s = self._period_s
                continue
            old_size, target = -1, None
            await asyncio.sleep(pause_s)
            pause_s = min(2 * pause_s, PAUSE_MAX_S)

    async def _query_witness(self, log_state: _LogState, witness: WitnessClient) -> int:
        """Return how many records the witness has cosigned; -1 if it does not answer."""
        try:
            raw = await witness.fetch_checkpoint(log_state.key.name)
            remembered = None if raw is None else checkpoints.verify(raw, log_state.key)
        except NoResponseError as error:
            self._log_error(log_state, witness, error)
            return -1
        except (WitnessError, ProtocolError):
            # Unsupported, or not a checkpoint of ours. The answer to the next `add` shows the size.
            return 0
        if remembered is None:
            return 0
        return remembered.size if await self._check_extends(log_state, witness, remembered) else -1

    async def _check_extends(
        self, log_state: _LogState, witness: WitnessClient, remembered: Checkpoint
    ) -> bool:
        """Check that the log extends the checkpoint that a witness remembers."""
        try:
            await asyncio.to_thread(
                rollback_check.check_extends, log_state.folder, remembered, log_state.key
            )
        except OSError as error:
            self._log_error(log_state, witness, error)
            return False
        except ProtocolError as error:
            self._found_rollback = True
            self._log_error(log_state, witness, error)
            self._place_hold(Hold(error.reason, HoldKind.LATCHED))
            return False
        return True

    async def _request_cosignature(
        self, log_state: _LogState, witness: WitnessClient, old_size: int, target: _Target
    ) -> bool:
        try:
            answer = await self._send_target(log_state, witness, old_size, target)
            if answer.size is not None:  # it knows a newer state: repeat with a proof from there
                answer = await self._send_target(log_state, witness, answer.size, target)
            await self._add_cosignatures(log_state, target, answer)
        except (WitnessError, ProtocolError, PrunedError, OSError) as error:
            self._log_error(log_state, witness, error)
            return False
        if self._last_errors.pop((witness.url, log_state.key.name), None) is not None:
            self._log.info(logs.WITNESS, url=witness.url, log=log_state.key.name)
        return True

    async def _send_target(
        self, log_state: _LogState, witness: WitnessClient, old_size: int, target: _Target
    ) -> WitnessReply:
        if old_size > target.checkpoint.size:
            raise WitnessError(f"claims to have cosigned {old_size} records, more than the log has")
        # Shielded: even if this task is cancelled, no other task may use the prover before it has
        # finished.
        proof = await asyncio.shield(self._prove_growth(log_state, old_size, target.checkpoint))
        return await witness.add_checkpoint(old_size, proof, target.raw)

    async def _prove_growth(
        self, log_state: _LogState, old_size: int, checkpoint: Checkpoint
    ) -> list[bytes]:
        async with log_state.proving:
            return await log_state.prover.prove(old_size, checkpoint)

    async def _add_cosignatures(
        self, log_state: _LogState, target: _Target, answer: WitnessReply
    ) -> None:
        if answer.is_inconsistent or answer.size is not None:
            raise WitnessError("claims that this log does not extend the one that it has cosigned")
        policy = self._witness_policy()
        keys = policy.usable(self._clock().wall)
        _, cosignatures = cosignature.find_cosignatures(target.raw + answer.lines, keys)
        if not cosignatures:
            raise WitnessError("did not sign with a key of role witness")
        target.cosignatures |= {item.key.public: item.line.encode() for item in cosignatures}
        if len(target.cosignatures.keys() & keys) >= policy.threshold:
            await asyncio.shield(self._write_cosigned(log_state, target))

    async def _write_cosigned(self, log_state: _LogState, target: _Target) -> None:
        async with log_state.writing:
            if target.checkpoint.size <= log_state.cosigned_size:
                return
            cosigned = target.raw + b"".join(target.cosignatures.values())
            await asyncio.to_thread(checkpoints.write_cosigned, log_state.folder, cosigned)
            log_state.cosigned_size = target.checkpoint.size
        async with log_state.condition:
            log_state.condition.notify_all()

    def _log_error(self, log_state: _LogState, witness: WitnessClient, error: Exception) -> None:
        pair = (witness.url, log_state.key.name)
        if self._last_errors.get(pair) != str(error):
            self._last_errors[pair] = str(error)
            self._log.complain(f"witness, of the log {log_state.key.name}", witness.url, error)
