"""Borrowers get none of the lender's files and variables. The settings of the lab's Podman add some to every container."""

import pytest
from lab.commands import output_of

SEARCH = "env; cat /run/secrets/* /opt/site/* /etc/site.key /site/* 2>/dev/null; true"


@pytest.fixture
def mira(borrow, lender_with):
    return borrow(lender_with("podman"))


def test_a_job_gets_its_images_variables_and_none_of_podmans_defaults(mira, lender_with):
    seen = output_of(mira.job("--", SEARCH, image="java"))
    assert "app.profile=batch" in seen
    assert "private" not in seen
    ordinary = lender_with("podman").engine("run", "--rm", "--network=none", mira.image("java"), "sh", "-c", SEARCH)
    assert ordinary.count("private") == 5


def test_a_service_gets_only_its_own_secrets(mira):
    mira.write("password", "mine")
    mira.submit("""
        services: {main: {image: @tools, secrets: [password]}}
        secrets: {password: {file: ./password}}
    """)
    assert mira.sh("main", "cat /run/secrets/*") == "mine"
    assert "private" not in mira.sh("main", SEARCH)


@pytest.mark.parametrize("driver", ["docker", "podman", "apptainer"])
def test_an_image_with_a_malformed_variable_is_refused(borrow, lender_with, driver):
    job = borrow(lender_with(driver)).job("--", "env", image="malformed")
    assert job.returncode != 0
    assert "malformed variable 'CONTAINERS_*'" in job.stderr
