"""Stores blocks, files and directories, and notes what the node acknowledged: python store.py http://127.0.0.1:5001 LIST

No write may fail, not even while the cluster elects a leader.
"""

import hashlib
import io
import json
import os
import pathlib
import sys
import tempfile
import urllib.parse

import ipfshttpclient

ROUNDS = 40


def main():
    if len(sys.argv) != 3:
        sys.exit("usage: python store.py http://HOST:PORT LIST")
    address = urllib.parse.urlsplit(sys.argv[1])
    with (
        ipfshttpclient.connect(f"/ip4/{address.hostname}/tcp/{address.port}/http") as client,
        tempfile.TemporaryDirectory() as folder,
        open(sys.argv[2], "a", encoding="utf-8") as notes,
    ):
        inside = pathlib.Path(folder, "a b.bin")

        def note(cid, path, content):
            line = {"cid": cid, "path": path, "sha256": hashlib.sha256(content).hexdigest()}
            notes.write(json.dumps(line) + "\n")

        for number in range(1, ROUNDS + 1):
            block, file = os.urandom(50_000), os.urandom(600_000)
            inside.write_bytes(os.urandom(300))
            note(client.block.put(io.BytesIO(block))["Key"], "", block)
            note(client.add_bytes(file), "", file)
            added = client.add(str(inside), wrap_with_directory=True)
            note(added[-1]["Hash"], "/a%20b.bin", inside.read_bytes())
            print(f"ok      round {number}")


if __name__ == "__main__":
    main()
