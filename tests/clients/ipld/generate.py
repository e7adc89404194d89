"""Prints random values as dag-json, each with the dag-cbor that libipld makes of it.

    pip install libipld==3.5.0
    python tests/clients/ipld/generate.py > crates/ipfs/files/golden/libipld.json
"""

import base64
import json
import math
import random
import struct

import libipld

chance = random.Random(1)

# Raw, dag-pb and dag-cbor with SHA-256. libipld takes the bytes of a CID for a link.
LINK_STARTS = tuple(bytes([1, codec, 0x12, 32]) for codec in (0x55, 0x70, 0x71))
# Where the head of a number gets longer.
EDGES = [0, 23, 24, 255, 256, 2**16 - 1, 2**16, 2**32 - 1, 2**32, 2**63 - 1, 2**63, 2**64 - 1]


def text():
    return "".join(chance.choices('abZ09 "\\\n\0é水🦀', k=chance.choice([0, 1, 1, 2, 2, 3, 5, 24])))


def integer():
    number = chance.choice([chance.choice(EDGES), chance.getrandbits(chance.randint(1, 64))])
    return chance.choice([number, -1 - number])


def fraction():
    (number,) = struct.unpack(">d", chance.randbytes(8))
    return chance.choice([number if math.isfinite(number) else 0.5, 2.0 ** chance.randint(-1074, 1023)])


def value(depth):
    kinds = [
        text,
        integer,
        fraction,
        lambda: chance.choice([None, False, True]),
        # No CID begins with this byte.
        lambda: (b"\xff" + chance.randbytes(23))[: chance.choice([0, 1, 2, 3, 23, 24])],
        lambda: chance.choice(LINK_STARTS) + chance.randbytes(32),
    ]
    if depth:
        kinds.append(lambda: [value(depth - 1) for _ in range(chance.randrange(7))])
        kinds.append(lambda: {text(): value(depth - 1) for _ in range(chance.randrange(7))})
    return chance.choice(kinds)()


def bytes_or_link(data):
    if data.startswith(LINK_STARTS):
        return {"/": libipld.encode_cid(data)}
    return {"/": {"bytes": base64.b64encode(data).decode().rstrip("=")}}


def fixture(data):
    cbor = libipld.encode_dag_cbor(data)
    assert libipld.decode_dag_cbor(cbor) == data
    return json.dumps({"cbor": cbor.hex(), "json": json.dumps(data, default=bytes_or_link)})


values = [EDGES, [-1 - edge for edge in EDGES]] + [value(3) for _ in range(298)]
print("[\n" + ",\n".join(map(fixture, values)) + "\n]")
