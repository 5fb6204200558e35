"""Who can open a shell, and what a later command does with it."""

import copy

from lab.commands import PATIENCE, eventually
from test_shells import options, shell


def test_a_user_with_a_token_gets_a_terminal(mira):
    ana = copy.copy(mira)
    ana.environment = mira.environment | {"TOMBOLO_TOKEN": mira("token", "create", "shell", "--scope", "operate")}
    mira.write("notes", "old\n")
    with shell(ana) as terminal:
        terminal.type("echo new >notes; exit\r")
        assert terminal.process.wait(PATIENCE) == 0
    assert mira.read("notes") == "new"


def test_a_shell_refuses_other_options_and_restarts_with_them_and_its_files(mira):
    def inside(script):
        return eventually(lambda: mira("exec", "app/1", "--", "sh", "-c", script))

    mira.write("notes", "old\n")
    mira(*options(mira), "-e", "WORD=kept", "--detach")
    inside("test -e notes && echo edited | tee notes")
    mira.write("added", "here\n")

    refused = mira.attempt("shell", "--name", "app", "--idle", "2h", "--detach")
    assert refused.returncode
    assert "--idle" in refused.stderr
    assert mira.attempt("shell", "--name", "app", "--restart", "--packages", "missing.txt", "--detach").returncode
    assert inside("cat notes") == "edited"

    mira("shell", "--name", "app", "--restart", "--idle", "2h", "--detach")
    assert inside("cat notes added && echo $WORD").split() == ["edited", "here", "kept"]
