"""`tombolo shell` in a real terminal, and commands that enter a job's task."""

import fcntl
import os
import pty
import struct
import subprocess
import termios
import time
from contextlib import contextmanager, suppress
from urllib.request import urlopen

from lab.commands import PATIENCE, eventually


class Terminal:
    def __init__(self, process, outer):
        self.process, self.outer, self.screen = process, outer, ""

    def type(self, keys):
        os.write(self.outer, keys.encode())

    def resize(self, columns, rows):
        fcntl.ioctl(self.outer, termios.TIOCSWINSZ, struct.pack("4H", rows, columns, 0, 0))

    def shows(self, text):
        with suppress(OSError):
            while piece := os.read(self.outer, 1 << 16):
                self.screen += piece.decode(errors="replace")
        return text in self.screen

    def expect(self, text):
        try:
            eventually(lambda: self.shows(text))
        finally:
            print(self.screen)
        self.screen = self.screen.partition(text)[2]


def options(mira):
    size = ["--cpu", "500m", "--memory", "256Mi"]
    return ["shell", "--name", "app", "--image", mira.image("tools"), *size, "--no-tools", "--in", "."]


@contextmanager
def shell(mira):
    outer, inner = pty.openpty()
    os.set_blocking(outer, False)
    command = ["setsid", "--ctty", mira.program, *options(mira)]
    process = subprocess.Popen(command, cwd=mira.folder, env=mira.environment, stdin=inner, stdout=inner, stderr=inner)
    os.close(inner)
    try:
        terminal = Terminal(process, outer)
        terminal.expect("brings your files back")
        yield terminal
    finally:
        process.kill()
        process.wait()
        os.close(outer)


def test_a_shell_outlives_its_terminal_and_returns_files_without_overwriting_local_changes(mira):
    for name in ["remote", "both"]:
        mira.write(name, "old\n")
    with shell(mira) as terminal:
        terminal.type("word=kept; echo new >remote; echo new >both; echo $((6*7))\r")
        terminal.expect("42")
    mira.write("both", "mine\n")

    with shell(mira) as terminal:
        terminal.resize(91, 17)
        terminal.type("until [ $(stty size | tr -d ' ') = 1791 ]; do usleep 9999; done; (echo is $word; exec cat)\r")
        terminal.expect("is kept")
        terminal.type("\x03")
        terminal.expect("^C")
        # A command that runs out of memory only ends itself.
        terminal.type("python3 -c 'import time; x = b\"x\" * 10**9; time.sleep(60)'; echo code $?; exit 3\r")
        terminal.expect("code 137")
        assert terminal.process.wait(PATIENCE) == 3
    assert [mira.read(name) for name in ["remote", "both", "both.app"]] == ["new", "mine", "new"]
    eventually(lambda: "app" not in mira("job", "list"))


def test_a_terminal_loses_the_modes_of_a_program_when_it_leaves_and_gets_them_when_it_returns(mira):
    with shell(mira) as terminal:
        terminal.type("printf '\\033[?1049h\\033[?1000h%s' $((6*7)); sleep 600\r")
        terminal.expect("h42")
        terminal.process.terminate()
        terminal.expect("\x1b[?1000l\x1b[?1049l")
    with shell(mira) as terminal:
        for text in ["\x1b[?1049h", "42", "\x1b[?1000h"]:
            terminal.expect(text)


def test_exit_asks_before_it_stops_programs(mira):
    mira.write("notes", "old\n")
    mira.write("train", "trap 'echo saved >notes; exit' TERM; touch /tmp/up; while :; do sleep 1; done\n")
    with shell(mira) as terminal:
        terminal.type("setsid sh train & until [ -e /tmp/up ]; do sleep 1; done; exit\r")
        terminal.expect("still running: sh")
        terminal.type("\r")
        terminal.expect("to attach again")
    with shell(mira) as terminal:
        terminal.type("echo $((6*7))x; exit 3\r")
        terminal.expect("42x")
        terminal.expect("[y/N]")
        terminal.type("y\r")
        assert terminal.process.wait(PATIENCE) == 3
    assert mira.read("notes") == "saved"


def test_a_detached_shell_has_a_log_and_is_not_idle_while_its_port_is_used(mira):
    mira.write("index.html", "hello\n")
    mira(*options(mira), "--port", "8888", "--idle", "5s", "--detach", "--", "sh", "-c", "echo up; httpd -f -p 8888")
    address = mira.address()
    eventually(lambda: urlopen(f"http://{address}", timeout=PATIENCE).read())
    for _ in range(20):
        assert urlopen(f"http://{address}", timeout=PATIENCE).read() == b"hello\n"
        time.sleep(1)
    assert mira("job", "logs", "app") == "up"
    assert "no terminal and no work" in mira.attempt("job", "attach", "app").stderr


def test_the_notice_of_the_owner_appears_and_the_files_arrive(mira, lender, request):
    mira.write("notes", "old\n")
    with shell(mira) as terminal:
        terminal.type("echo new >notes; echo $((6*7))\r")
        terminal.expect("42")
        request.addfinalizer(lambda: lender("lend", "--resume"))
        lender("lend", "--pause")
        terminal.expect("the owner has paused lending")
        assert terminal.process.wait(PATIENCE) == 0
    assert mira.read("notes") == "new"


def test_an_idle_shell_ends_with_the_files_that_exec_has_written_in_its_folder(mira):
    mira.write("notes", "old\n")
    mira(*options(mira), "--idle", "15s", "--detach")
    eventually(lambda: mira("exec", "app/1", "--", "sh", "-c", "test -e notes && echo $TOMBOLO_TASK | tee notes"))
    assert "no terminal and no work" in mira.attempt("job", "attach", "app").stderr
    assert mira.read("notes") == "1"


def test_a_shell_returns_hidden_files_and_more_than_its_disk_limit(mira):
    mira.write("notes", "old\n")
    script = "echo new | tee notes .hidden; truncate -s 300M large"
    mira(*options(mira), "--disk", "64Mi", "--detach", "--", "sh", "-c", script)
    mira.attempt("job", "attach", "app")
    assert [mira.read(name) for name in ["notes", ".hidden"]] == ["new", "new"]
    assert (mira.folder / "large").stat().st_size == 300 << 20
