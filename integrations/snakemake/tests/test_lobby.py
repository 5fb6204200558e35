"""When gathered steps are started."""

from types import SimpleNamespace

from lab.commands import PATIENCE, eventually
from snakemake_executor_plugin_tombolo import lobby


def test_steps_that_become_ready_behind_a_batch_are_gathered(monkeypatch):
    monkeypatch.setattr(lobby, "PATIENCE", 10 * PATIENCE)
    started, asked, backed_up = [], [], {"busy"}
    room = lobby.Lobby(started.append, lambda kind: asked.append(kind) or kind in backed_up)
    first, other, second = (SimpleNamespace(kind=it) for it in ("busy", "free", "busy"))
    try:
        room.add(first)
        room.add(other)
        room.release_soon()
        eventually(lambda: asked.count("busy") > 1)
        assert started == [[other]]
        room.add(second)
        room.release_soon()
        backed_up.clear()
        eventually(lambda: len(started) == 2)
        assert started[1] == [first, second]
    finally:
        room.release()
