"""What needs care when containers run under somebody's account, without root."""

import pytest
from lab.commands import output_of, run
from test_shells import options


@pytest.fixture
def mira(borrow, lender_with):
    return borrow(lender_with("apptainer"))


def test_ssh_reaches_a_shell_as_any_user_and_with_a_terminal(mira):
    mira.environment["XDG_CACHE_HOME"] = str(mira.folder.with_suffix(".cache"))
    mira(*options(mira), "--detach")
    settings = mira.folder.with_suffix(".ssh")
    settings.write_text(mira("ssh-config"))
    assert run("ssh", "-F", settings, "app.tombolo", "pwd") == "/job/work"
    assert run("ssh", "-F", settings, "dev@app.tombolo", "id -un") == "nobody"
    assert run("ssh", "-F", settings, "-tt", "app.tombolo", "tty").startswith("/dev/pts/")


def test_a_job_without_a_network_does_not_learn_the_accounts_proxy(mira):
    assert output_of(mira.job("--", "echo ${ftp_proxy-none}")) == "none"


def test_a_job_without_a_network_does_not_learn_the_machines_name_servers(mira):
    assert output_of(mira.job("--", "wc -c </etc/resolv.conf")) == "0"
