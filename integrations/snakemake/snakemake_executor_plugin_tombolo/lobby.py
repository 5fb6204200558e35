"""Gathers steps that become ready one after another, as they do while a batch runs."""

import threading
import time
from collections.abc import Callable, Hashable

from .sharing import MOST_STEPS
from .submission import Submission

# Seconds to wait for another step, which is less than a container takes to start.
PAUSE = 0.3
# Seconds after which steps have waited long enough, whatever else happens.
PATIENCE = 10


class Lobby:
    def __init__(self, start: Callable[[list[Submission]], None], is_backed_up: Callable[[Hashable], bool]) -> None:
        """`is_backed_up` tells whether earlier steps of a kind lack capacity, so that further ones couldn't start."""
        self._start = start
        self._is_backed_up = is_backed_up
        self._waiting: dict[Hashable, list[Submission]] = {}
        self._deadline = 0.0
        self._timer: threading.Timer | None = None
        self._lock = threading.RLock()

    def add(self, submission: Submission) -> None:
        """Keeps a step until its batch is full, or until the next call of `release` or `release_soon`."""
        with self._lock:
            self._stop_timer()
            if not self._waiting:
                self._deadline = time.monotonic() + PATIENCE
            batch = self._waiting.setdefault(submission.kind, [])
            batch.append(submission)
            if len(batch) == MOST_STEPS:
                self._start(self._waiting.pop(submission.kind))

    def waiting(self) -> list[Submission]:
        with self._lock:
            return [submission for batch in self._waiting.values() for submission in batch]

    def release(self) -> None:
        with self._lock:
            self._stop_timer()
            for kind in list(self._waiting):
                self._start(self._waiting.pop(kind))

    def release_soon(self) -> None:
        with self._lock:
            self._stop_timer()
            if time.monotonic() >= self._deadline:
                self.release()
            elif self._waiting:
                self._timer = threading.Timer(PAUSE, self._release_startable)
                self._timer.start()

    def _release_startable(self) -> None:
        kinds = {it.kind for it in self.waiting()}
        startable = [it for it in kinds if not self._is_backed_up(it)]
        with self._lock:
            # Further steps may have come meanwhile.
            if self._timer is threading.current_thread():
                for kind in startable:
                    if kind in self._waiting:
                        self._start(self._waiting.pop(kind))
                self.release_soon()

    def _stop_timer(self) -> None:
        if self._timer:
            self._timer.cancel()
            self._timer = None
