"""The packages that a borrower's own uv installs for her workloads. They come from a folder of wheels, not from an index."""

import zipfile

import pytest
from lab.commands import eventually, output_of
from lab.nodes import WAIT

PACKAGES = ["--packages", "requirements.txt"]
# uv has this backend built in, so it needs no index.
BACKEND = '[build-system]\nrequires = ["uv_build"]\nbuild-backend = "uv_build"\n'


def write_wheel(folder, name, code, platform="any", version=1):
    """Creates a package with a command of the same name, which calls its function `main`."""
    folder.mkdir(exist_ok=True)
    with zipfile.ZipFile(folder / f"{name}-{version}-py3-none-{platform}.whl", "w") as wheel:
        wheel.writestr(f"{name}.py", code)
        info = f"{name}-{version}.dist-info"
        wheel.writestr(f"{info}/METADATA", f"Metadata-Version: 2.1\nName: {name}\nVersion: {version}\n")
        wheel.writestr(f"{info}/WHEEL", "Wheel-Version: 1.0\nRoot-Is-Purelib: true\n")
        wheel.writestr(f"{info}/entry_points.txt", f"[console_scripts]\n{name} = {name}:main\n")
        wheel.writestr(f"{info}/RECORD", "")


@pytest.fixture
def mira(mira):
    # The tests' images have the system's Python.
    mira.environment |= {"XDG_CACHE_HOME": str(mira.data.with_suffix(".cache")), "UV_PYTHON": "/usr/bin/python3"}
    write_wheel(mira.folder / "wheels", "greet", "def main(): print('hello')")
    mira.write("requirements.txt", "--no-index\n--find-links wheels\ngreet\n")
    return mira


def test_a_job_has_its_packages_and_their_commands_beside_those_of_the_image(mira):
    script = "greet; python -c 'import greet; greet.main()'; command -v initdb"
    first = mira.job("--rm", *PACKAGES, "--setup", "greet", "--", script, image="dev")
    assert output_of(first).split() == ["hello", "hello", "/usr/lib/postgresql/15/bin/initdb"]
    assert "installing" in first.stderr and "hello" in first.stderr

    second = mira.job("--rm", *PACKAGES, "--", "greet")
    assert output_of(second) == "hello"
    assert "installing" not in second.stderr

    write_wheel(mira.folder / "wheels", "farewell", "def main(): print('bye')")
    mira.write("requirements.txt", "--no-index\n--find-links wheels\ngreet\nfarewell\n")
    assert output_of(mira.job("--rm", *PACKAGES, "--", "greet; farewell")).split() == ["hello", "bye"]


def test_the_own_package_is_read_from_the_folder_that_is_sent(mira):
    mira.write("pyproject.toml", f'[project]\nname = "own"\nversion = "1"\nscripts.own = "own:main"\n{BACKEND}')
    for word in ["first", "edited"]:
        mira.write("src/own/__init__.py", f"def main(): print('{word}')")
        ran = mira.job("--rm", *PACKAGES, "--in", ".", "--", "own")
        assert output_of(ran) == word
    assert "installing" not in ran.stderr


def test_python_has_a_virtual_environment_even_in_a_login_shell(mira):
    script = "PYTHONNOUSERSITE=1 python -I -c 'import greet, sys; print(sys.prefix)'"
    # This is what Debian's /etc/profile does.
    login = 'PATH=/bin:/usr/bin; for file in /etc/profile.d/*.sh; do . "$file"; done; greet'
    ran = mira.job("--rm", *PACKAGES, "--", f"{script}; {login}")
    assert output_of(ran).split() == ["/opt/packages", "hello"]


def test_a_rebuilt_wheel_and_the_data_of_a_local_package_are_never_outdated(mira):
    mira.write("requirements.txt", "--no-index\n--find-links wheels\ngreet\n./lib\n")
    mira.write("lib/pyproject.toml", f'[project]\nname = "lib"\nversion = "1"\n{BACKEND}')
    mira.write("lib/src/lib/__init__.py", "print(open(__path__[0] + '/data').read())")
    for wheel, data in [("first", "one"), ("first", "two"), ("rebuilt", "two")]:
        write_wheel(mira.folder / "wheels", "greet", f"def main(): print('{wheel}')")
        mira.write("lib/src/lib/data", data)
        assert output_of(mira.job("--rm", *PACKAGES, "--", "greet; python -c 'import lib'")).split() == [wheel, data]


def test_a_second_clone_installs_nothing(mira):
    mira.write("requirements.txt", f"--no-index\n--find-links {mira.folder}/wheels\ngreet\n")
    mira.write("clone/requirements.txt", (mira.folder / "requirements.txt").read_text())
    assert "installing" in mira.job("--rm", *PACKAGES, "--", "greet").stderr
    second = mira.job("--rm", "--packages", "clone/requirements.txt", "--", "greet")
    assert output_of(second) == "hello"
    assert "installing" not in second.stderr


def test_a_repeated_job_has_the_recorded_versions_where_they_fit_and_later_jobs_do_not(mira):
    write_wheel(mira.folder / "wheels", "farewell", "def main(): print('bye')")
    mira.write("requirements.txt", "--no-index\n--find-links wheels\ngreet\nfarewell\n")
    output_of(mira.job(*PACKAGES, "--", "greet; farewell"))
    mira.write("record.json", mira("job", "show", "--json", "app"))
    mira("delete", "--wait", "app")
    for name in ["greet", "farewell"]:
        write_wheel(mira.folder / "wheels", name, "def main(): print('new')", version=2)

    def rerun():
        # A cluster reports no digest of the image, which would count as a difference.
        output = mira("job", "rerun", "record.json", "--force", "--name", "app")
        mira("delete", "--wait", "app")
        return output.split()

    mira("cache", "--free")
    assert rerun() == ["hello", "bye"]
    assert output_of(mira.job("--rm", *PACKAGES, "--", "greet; farewell")).split() == ["new", "new"]
    mira.write("requirements.txt", "--no-index\n--find-links wheels\ngreet\nfarewell>1\n")
    assert rerun() == ["hello", "new"]


@pytest.mark.servers
def test_a_server_has_its_packages(mira):
    mira("submit", "--name", "app", "--image", mira.image("tools"), *PACKAGES, *WAIT)
    assert eventually(lambda: mira("exec", "app", "--", "greet")) == "hello"


def test_a_package_without_a_build_for_the_provider_is_named(mira):
    write_wheel(mira.folder / "wheels", "native", "", platform="win_amd64")
    mira.write("requirements.txt", "--no-index\n--find-links wheels\nnative\n")
    failed = mira.job(*PACKAGES, "--", "true")
    assert failed.returncode == 125
    assert "native" in failed.stderr and "--setup" in failed.stderr


@pytest.mark.differs("apptainer", "Only the program's own error appears.", "Its container has no name server.")
def test_a_failed_task_names_the_hosts_that_were_refused(mira):
    """A failed task names the internet hosts that it wasn't allowed to reach."""
    failed = mira.job("--rm", "--setup", "wget -q http://index.example.org", "--", "true")
    assert "--reach index.example.org" in failed.stderr
