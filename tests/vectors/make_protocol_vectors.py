#!/usr/bin/env python3
"""Writes protocol.txt: known answers for statements, vouched certificates, hand-over secrets,
label MACs, the CA key transfer, secrets under the CA and joining.

It follows docs/internals/protocol.md and the .proto files, and shares no code with the library.
tests/gossip/agent/protocol_vectors_test.cc and tests/crypto/ca_secret_test.cc compare the library
with the result.

    ./make_protocol_vectors.py > protocol.txt
"""

import base64
import calendar
import hashlib
import struct
from typing import Callable

import make_frame_vectors as primitives
import signing
from signing import Ed25519Key, Key, P256Key, der, integer, octets, oid, sequence

hkdf: Callable[[bytes, bytes, bytes, int], bytes] = primitives.hkdf
gcm_seal: Callable[[bytes, bytes, bytes, bytes], bytes] = primitives.gcm_seal
x25519: Callable[..., bytes] = primitives.x25519
len8: Callable[[bytes], bytes] = primitives.short
key_id: Callable[[bytes, bytes], bytes] = primitives.key_id
show: Callable[[str, dict[str, bytes]], None] = primitives.show
check_primitives: Callable[[], None] = primitives.self_check

CLUSTER = b"edge-prod"
URI = b"sotto://edge-prod/node/gw-1"
VALIDITY = sequence(der(0x17, b"250101000000Z"), der(0x17, b"350101000000Z"))
NOT_AFTER = calendar.timegm((2035, 1, 1, 0, 0, 0))
TRUE = der(0x01, b"\xff")


def sha256(data: bytes) -> bytes:
    return hashlib.sha256(data).digest()


CA_KEY = Ed25519Key(sha256(b"ca"))
NODE_KEY = Ed25519Key(sha256(b"node"))


# ---- protobuf -----------------------------------------------------------------------------------
def varint(value: int) -> bytes:
    return bytes([value]) if value < 0x80 else bytes([value & 0x7F | 0x80]) + varint(value >> 7)


def number(field: int, value: int) -> bytes:
    return varint(field << 3) + varint(value)


def fixed64(field: int, value: int) -> bytes:
    return varint(field << 3 | 1) + struct.pack("<Q", value)


def fixed32(field: int, value: int) -> bytes:
    return varint(field << 3 | 5) + struct.pack("<I", value)


def blob(field: int, *parts: bytes) -> bytes:
    content = b"".join(parts)
    return varint(field << 3 | 2) + varint(len(content)) + content


# ---- certificates -------------------------------------------------------------------------------
def organization(name: bytes) -> bytes:
    return sequence(der(0x31, sequence(oid("2.5.4.10"), der(0x0C, name))))


def extension(name: str, value: bytes, critical: bool = False) -> bytes:
    return sequence(oid(name), TRUE if critical else b"", octets(value))


def certificate(signer: Key, names: tuple[bytes, bytes], key: Key, *extensions: bytes) -> bytes:
    """`names` are the issuer and the subject."""
    issuer, subject = map(organization, names)
    return signing.signed(signer, sequence(
        der(0xA0, integer(2)), integer(1), signer.algorithm, issuer, VALIDITY, subject,
        key.public_der, der(0xA3, sequence(*extensions))))


def authority() -> bytes:
    return certificate(CA_KEY, (b"ca", b"ca"), CA_KEY,
                       extension("2.5.29.19", sequence(TRUE), critical=True),
                       extension("2.5.29.15", der(0x03, b"\x01\x06"), critical=True),
                       extension("2.5.29.14", octets(b"ca")))


def leaf(key: Key, alternative_name: bytes = der(0x86, URI)) -> bytes:
    usages = sequence(oid("1.3.6.1.5.5.7.3.1"), oid("1.3.6.1.5.5.7.3.2"))
    return certificate(CA_KEY, (b"ca", b"leaf"), key,
                       extension("2.5.29.15", der(0x03, b"\x07\x80"), critical=True),
                       extension("2.5.29.37", usages),
                       extension("2.5.29.35", sequence(der(0x80, b"ca"))),
                       extension("2.5.29.17", sequence(alternative_name)))


# ---- section 3 ----------------------------------------------------------------------------------
def show_statements() -> None:
    """gw-1 signs each kind, and accuses gw-2."""
    nonce, private = sha256(b"boot nonce")[:16], sha256(b"x25519")
    boot_id = sha256(b"sotto/1 boot" + len8(CLUSTER) + len8(b"gw-1") + nonce)[:8]
    # Both probes failed, 2 of 3 relays sent a nack, the score is 4, and 1,500 ms have passed.
    evidence = fixed64(14, 0b111 | 3 << 3 | 2 << 8 | 4 << 13 | 1500 << 32)
    contents = {
        b"alive": blob(7, bytes([10, 0, 3, 11]), struct.pack(">H", 7950)) + blob(8, b"role")
        + blob(8, b"db") + blob(9, nonce) + blob(10, x25519(private)) + number(11, 1)
        + number(12, 1) + fixed64(13, NOT_AFTER) + blob(21, b"0.8.0") + number(22, 5)
        + blob(24, b"KEY_EXPOSED"),
        b"leave": b"", b"suspect": evidence, b"dead": evidence, b"forget": b"",
        b"event": blob(15, blob(1, b"deploy"), blob(2, b"v2"), number(3, 300), number(4, 1),
                       number(5, 10)),
        b"query": blob(16, blob(1, b"load"), blob(2, b"?"), number(3, 301), number(4, 2000),
                       blob(5, b"gw-*"), number(7, 1), number(8, 2)),
        b"answer": blob(17, blob(1, bytes(16)), blob(2, b"gw-2"), blob(4, b"0.5")),
        b"state": blob(23, blob(1, boot_id), fixed64(2, 7 << 32 | 1), blob(3, sha256(b""))),
    }

    def body_of(kind: bytes, signer: bytes) -> bytes:
        is_accusation = kind in (b"suspect", b"dead", b"forget")
        names = blob(3, b"gw-2") + blob(4, b"gw-1") if is_accusation else blob(3, b"gw-1")
        return (number(1, list(contents).index(kind) + 1) + blob(2, CLUSTER) + names
                + fixed64(5, 7 << 32 | 2) + blob(6, sha256(signer)) + contents[kind])

    node = leaf(NODE_KEY)
    show("node", {"certificate": node, "key": NODE_KEY.pem, "boot_nonce": nonce,
                  "x25519_private": private})
    for kind in contents:
        body = body_of(kind, node)
        show("statement", {"kind": kind,
                           "bytes": body + NODE_KEY.sign(b"sotto/1 " + kind + b"\0" + body)})
    key = P256Key(sha256(b"p-256 node"))
    body = body_of(b"alive", leaf(key))
    text = b"sotto/1 alive\0" + body
    show("p256-statement", {"certificate": leaf(key), "bytes": body + key.sign(text),
                            "high_s": body + key.sign(text, high_s=True),
                            "other_kind": body + key.sign(b"sotto/1 leave\0" + body)})


def show_voucher(company_key: Key) -> None:
    company = leaf(company_key, der(0x82, b"gw-1.shop.example"))
    key = P256Key(sha256(b"vouched"))

    def vouched(signed_uri: bytes) -> bytes:
        message = b" " * 64 + b"sotto/1 vouch\0" + signed_uri + b"\0" + key.public_der + company
        voucher = sequence(octets(company), octets(company_key.sign_for_x509(message)))
        return certificate(
            key, (b"sotto", b"sotto"), key, extension("2.5.29.17", sequence(der(0x86, URI))),
            extension("2.25.335751190014299543309817632198796831342", voucher, critical=True))

    show("voucher", {"company": company, "certificate": vouched(URI),
                     "other_name": vouched(b"sotto://edge-prod/node/gw-2")})


# ---- section 4 ----------------------------------------------------------------------------------
def box(key: bytes, labels: tuple[bytes, bytes], fields: list[bytes], secret: bytes) -> bytes:
    """`labels` are those of the commitment and the key. `fields` start with the data label."""
    nonce = sha256(secret)[:12]
    commitment, aes_key = (hkdf(key, nonce, label, 32) for label in labels)
    data = b"".join(struct.pack(">H", len(field)) + field for field in fields)
    return commitment + nonce + gcm_seal(aes_key, nonce, data, secret)


def hand_over_secret(key: bytes) -> bytes:
    return hkdf(key, b"", b"sotto/1 pass" + CLUSTER, 32)


def show_hand_over(size: int, flags: bytes) -> None:
    old, new = sha256(b"old key")[:size], sha256(b"new key")[:size]
    secret = hand_over_secret(old)
    secret_id = hkdf(secret, b"", b"sotto/1 kek-id", 8)
    fields = [b"sotto/1 wrap", b"ClusterEncryptionKey", CLUSTER, secret_id, struct.pack(">Q", 12)]
    wrapped = box(secret, (b"sotto/1 commit", b"sotto/1 wrap-key"), fields, new)
    offer = b":".join([b"sottop1", flags, b"sottok1", base64.urlsafe_b64encode(secret_id)[:-1],
                       b"12", base64.b64encode(wrapped)])
    show("hand-over", {"old_key": old, "secret": secret, "new_key": new, "flags": flags,
                       "offer": offer})


def show_labels() -> None:
    """There is an eviction, a closed leak order and an open one. Only one key covers them all."""
    stale, fresh = sha256(b"old key"), sha256(b"new key")
    covers = {stale: number(3, 0b01), fresh: number(2, 1) + number(3, 0b11)}
    ids = {key: int.from_bytes(key_id(key, CLUSTER), "big") for key in covers}
    keys = sorted(covers, key=lambda key: ids[key])
    body = (fixed64(1, 0x1122334455667788)
            + blob(2, number(1, 1000), fixed64(2, 5), number(3, 1))
            + blob(2, number(1, 2000), fixed64(2, 6))
            + b"".join(blob(3, fixed32(1, ids[key]), covers[key]) for key in keys))
    macs = [hkdf(hand_over_secret(key), b"", b"sotto/1 label %d " % ids[key] + sha256(body), 16)
            for key in keys]
    show("labels", {"stale_key": stale, "fresh_key": fresh,
                    "envelope": number(1, 1) + blob(2, body) + b"".join(blob(3, m) for m in macs)})


def show_ca_key_transfer() -> None:
    receiver, sender = sha256(b"receiver"), sha256(b"sender")
    r, s = x25519(receiver), x25519(sender)
    key = hkdf(x25519(sender, r), r + s, b"sotto/1 transfer-x25519", 32)
    encrypted = box(key, (b"sotto/1 transfer-commit", b"sotto/1 transfer-key"),
                    [b"sotto/1 transfer", b"sotto/1 ca-key"], CA_KEY.pem)
    show("ca-key", {"receiver_private": receiver, "receiver_public": r,
                    "offer": r + NODE_KEY.sign(b"sotto/1 ca-key offer\n" + r),
                    "encrypted": s + encrypted})


def show_secrets_under_ca() -> None:
    """A P-256 key has two PEM formats, and its scalar can start with zeros."""
    seed, scalar, short_scalar = sha256(b"ca"), sha256(b"p-256 ca"), bytes(2) + sha256(b"ca")[2:]
    secret_hash = sha256(sha256(b"token")[:16])
    for raw, ca_key in ((seed, Ed25519Key(seed).pem), (scalar, P256Key(scalar).pem),
                        (scalar, P256Key(scalar).sec1_pem),
                        (short_scalar, P256Key(short_scalar).pem)):
        key = hkdf(raw, b"", b"sotto/1 secret under the CA", 32)
        encrypted = box(key, (b"sotto/1 transfer-commit", b"sotto/1 transfer-key"),
                        [b"sotto/1 transfer", secret_hash], NODE_KEY.pem)
        show("ca-secret", {"ca_key": ca_key, "box_key": key, "secret_hash": secret_hash,
                           "host_key": NODE_KEY.pem, "encrypted": encrypted})


# ---- section 15 ---------------------------------------------------------------------------------
def token_text(secret: bytes, host_key: Key, places: bytes) -> bytes:
    parts = secret + sha256(host_key.public_der)[:16] + places
    return b"sotto1-" + base64.b32encode(parts + sha256(parts)[:4]).rstrip(b"=").lower()


def show_joining() -> None:
    port, name = struct.pack(">H", 7950), b"\x01" + len8(b"sotto.example:7950")
    places = (b"\x04" + bytes([10, 0, 3, 11]) + port
              + b"\x10" + bytes.fromhex("20010db8" + "0" * 23 + "1") + port + name)
    secret = sha256(b"token")[:16]
    show("token", {"secret": secret, "id": sha256(secret)[:8].hex().encode(),
                   "text": token_text(secret, NODE_KEY, places)})

    challenge = sha256(b"exporter").hex().encode()
    attribute = sequence(oid("1.2.840.113549.1.9.7"), der(0x31, der(0x0C, challenge)))
    request = signing.signed(
        NODE_KEY, sequence(integer(0), sequence(), NODE_KEY.public_der, der(0xA0, attribute)))
    show("join-request", {
        "secret": secret, "challenge": challenge, "public_key": NODE_KEY.public_der,
        "bytes": number(1, 1) + blob(2, secret) + blob(3, b"gw-1") + blob(4, request)})

    join_secret = sha256(b"join secret").hex().encode()
    for group in (b"preshared-members", b"preshared-issuers"):
        secret = hkdf(join_secret, group, b"sotto/1 join token", 16)
        host_key = Ed25519Key(hkdf(join_secret, group, b"sotto/1 join host key", 32))
        show("join-secret", {"join_secret": join_secret, "group": group,
                             "token": token_text(secret, host_key, name + b"\x02")})


def main() -> None:
    check_primitives()
    signing.self_check()
    print("# Made by make_protocol_vectors.py. All values are hex. The keys are only for tests.\n")
    show("authority", {"certificate": signing.pem("CERTIFICATE", authority()), "key": CA_KEY.pem})
    show_statements()
    show_voucher(Ed25519Key(sha256(b"company")))
    show_voucher(P256Key(sha256(b"company")))
    for size, flags in ((16, b"-"), (24, b"a"), (32, b"s"), (32, b"as")):
        show_hand_over(size, flags)
    show_labels()
    show_ca_key_transfer()
    show_secrets_under_ca()
    show_joining()


if __name__ == "__main__":
    main()
