#!/usr/bin/env python3
"""Publishes local files as one release of a data set. Readers find all of them or none.

    publish.py DIRECTORY RELEASE FILE...

They appear in DIRECTORY/RELEASE, and at the same moment DIRECTORY/LATEST names that release.
"""

import os
import shutil
import sys
import uuid

import cairn


def publish(cluster: cairn.Connection, directory: str, release: str, files: list[str]) -> None:
    draft = f"{directory}/.draft-{uuid.uuid4()}"
    cluster.makedirs(draft)
    try:
        for file in files:
            with open(file, "rb") as source, cluster.open(f"{draft}/{os.path.basename(file)}", "xb") as copy:
                shutil.copyfileobj(source, copy)
        with cluster.transaction() as transaction:  # it also syncs the files in the draft
            transaction.require_absent(f"{directory}/{release}")
            transaction.rename(draft, f"{directory}/{release}")
            transaction.put(f"{directory}/LATEST", release.encode())
    except cairn.UnknownOutcome:
        raise  # the draft may yet become the release
    except OSError:
        for name in cluster.listdir(draft):
            cluster.unlink(f"{draft}/{name}")
        cluster.rmdir(draft)
        raise


if __name__ == "__main__":
    if len(sys.argv) < 4:
        sys.exit(__doc__)
    with cairn.connect() as connection:
        try:
            publish(connection, sys.argv[1], sys.argv[2], sys.argv[3:])
        except cairn.Conflict:
            sys.exit(f"release {sys.argv[2]} exists already")
        except OSError as error:
            sys.exit(str(error))
