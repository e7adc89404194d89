"""Uses a node as programs in Python do: python ipfshttpclient_scenario.py http://127.0.0.1:5001

The client insists on a release between 0.4.23 and 0.8.0. Everything that the script stores is new, so any node will do.
"""

import io
import json
import os
import pathlib
import sys
import tempfile
import traceback
import urllib.parse

import ipfshttpclient


def fails(words, call):
    """The call must fail, and tell these words."""
    try:
        call()
    except ipfshttpclient.exceptions.ErrorResponse as error:
        assert words in str(error), f"{words!r} isn't in {error}"
        return
    raise AssertionError(f"no error with {words!r}")


def version_and_id(client):
    assert client.version()["Version"]
    assert client.id()["ID"]


def blocks(client):
    content = os.urandom(1000)
    key = client.block.put(io.BytesIO(content))["Key"]
    assert client.block.get(key) == content
    assert client.block.stat(key)["Size"] == 1000
    fails("produced block is over 2MiB", lambda: client.block.put(io.BytesIO(os.urandom((2 << 20) + 1))))


def files(client):
    assert client.add_bytes(b"hello world") == "Qmf412jQZiuVUtdgnB36FXFX7xg5V6KEbSJ4dpQuhkLyfD"
    assert client.cat("Qmf412jQZiuVUtdgnB36FXFX7xg5V6KEbSJ4dpQuhkLyfD", offset=6, length=3) == b"wor"
    value = {"name": os.urandom(8).hex()}
    assert client.get_json(client.add_json(value)) == value
    assert client.add_str("hällo") == client.add_bytes("hällo".encode())
    content = os.urandom(5 << 20)
    assert client.cat(client.add_bytes(content)) == content


def directories(client):
    with tempfile.TemporaryDirectory() as folder:
        top = pathlib.Path(folder, "top")
        (top / "below").mkdir(parents=True)
        (top / "empty").mkdir()
        secret = os.urandom(8).hex()
        (top / "a b+c.txt").write_text(secret)
        (top / "below" / "ü.txt").write_text("b")
        added = client.add(str(top), recursive=True)
        by_name = {entry["Name"]: entry["Hash"] for entry in added}
        assert set(by_name) == {"top", "top/a b+c.txt", "top/below", "top/below/ü.txt", "top/empty"}, by_name
        links = client.ls(by_name["top"])["Objects"][0]["Links"]
        assert [(link["Name"], link["Type"]) for link in links] == [("a b+c.txt", 2), ("below", 1), ("empty", 1)]
        target = pathlib.Path(folder, "target")
        target.mkdir()
        client.get(by_name["top"], target=str(target))
        assert (target / by_name["top"] / "a b+c.txt").read_text() == secret
        one = client.add(str(top / "a b+c.txt"), wrap_with_directory=True)
        assert one[-1]["Name"] == "" and one[0]["Name"] == "a b+c.txt", one
        only = client.add(str(top / "a b+c.txt"), only_hash=True)
        assert only["Hash"] == by_name["top/a b+c.txt"]


def values(client):
    leaf = client.dag.put(io.BytesIO(json.dumps({"number": 7, "name": os.urandom(8).hex()}).encode()))["Cid"]["/"]
    root = client.dag.put(io.BytesIO(json.dumps({"leaf": {"/": leaf}}).encode()))["Cid"]["/"]
    assert client.dag.get(root).as_json()["leaf"] == {"/": leaf}
    assert client.dag.get(root + "/leaf/number").as_json() == 7
    place = client.dag.resolve(root + "/leaf/number")
    assert (place["Cid"]["/"], place["RemPath"]) == (leaf, "number")
    car = client.dag.export(root)
    assert client.dag.imprt(io.BytesIO(car))["Root"]["Cid"]["/"] == root
    client.pin.rm(root)


def pins(client):
    cid = client.add_bytes(os.urandom(300_000))
    assert client.pin.ls(cid)["Keys"][cid]["Type"] == "recursive"
    assert cid in client.pin.ls(type="recursive")["Keys"]
    other = client.add_bytes(os.urandom(10))
    client.pin.rm(other)
    assert client.pin.update(cid, other)["Pins"] == [cid, other]
    fails("is not pinned", lambda: client.pin.ls(cid))
    assert client.pin.add(cid)["Pins"] == [cid]
    assert all(pin["Ok"] for pin in client.pin.verify(cid, verbose=True))
    assert client.pin.rm(cid)["Pins"] == [cid]
    assert client.pin.rm(other)["Pins"] == [other]
    fails("not pinned or pinned indirectly", lambda: client.pin.rm(cid))


def repository(client):
    loose = client.block.put(io.BytesIO(os.urandom(100)))["Key"]
    assert client.repo.stat()["NumObjects"] > 0
    assert any(ref["Ref"] == loose for ref in client.unstable.refs.local())
    assert loose in [line["Key"]["/"] for line in client.repo.gc()]


def main():
    if len(sys.argv) != 2:
        sys.exit("usage: python ipfshttpclient_scenario.py http://HOST:PORT")
    address = urllib.parse.urlsplit(sys.argv[1])
    failed = 0
    with ipfshttpclient.connect(f"/ip4/{address.hostname}/tcp/{address.port}/http") as client:
        for step in [version_and_id, blocks, files, directories, values, pins, repository]:
            try:
                step(client)
                print(f"ok      {step.__name__}")
            except Exception:
                failed += 1
                print(f"FAILED  {step.__name__}\n{traceback.format_exc()}")
    sys.exit(1 if failed else 0)


if __name__ == "__main__":
    main()
