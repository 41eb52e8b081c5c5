"""Gives pip the version of this checkout. Everything else is in pyproject.toml."""

import subprocess

from setuptools import setup

version, commit = subprocess.check_output(["sh", "scripts/version"], text=True).split()
setup(version=version, long_description=f"Built from commit {commit}.")
