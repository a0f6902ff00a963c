"""Ed25519 (RFC 8032), ECDSA on P-256 (FIPS 186-4) and DER, for make_protocol_vectors.py.

The code is slow and not constant-time, and its ECDSA nonces are public. Use it only for vectors.
"""

import base64
import hashlib

Point = tuple[int, int]


def der(tag: int, *parts: bytes) -> bytes:
    content = b"".join(parts)
    if len(content) < 0x80:
        return bytes([tag, len(content)]) + content
    length = len(content).to_bytes((len(content).bit_length() + 7) // 8, "big")
    return bytes([tag, 0x80 | len(length)]) + length + content


def sequence(*parts: bytes) -> bytes:
    return der(0x30, *parts)


def octets(*parts: bytes) -> bytes:
    return der(0x04, *parts)


def bits(content: bytes) -> bytes:
    return der(0x03, b"\0", content)


def integer(value: int) -> bytes:
    return der(0x02, value.to_bytes(value.bit_length() // 8 + 1, "big"))


def oid(text: str) -> bytes:
    first, second, *rest = map(int, text.split("."))
    content = b""
    for arc in (40 * first + second, *rest):
        shifts = range(7 * ((max(arc.bit_length(), 1) - 1) // 7), -1, -7)
        content += bytes(arc >> shift & 0x7F | (0x80 if shift else 0) for shift in shifts)
    return der(0x06, content)


def pem(label: str, data: bytes) -> bytes:
    text = base64.b64encode(data).decode()
    lines = [text[at:at + 64] for at in range(0, len(text), 64)]
    return "\n".join([f"-----BEGIN {label}-----", *lines, f"-----END {label}-----\n"]).encode()


class Ed25519Key:
    P = 2**255 - 19
    ORDER = 2**252 + 27742317777372353535851937790883648493
    D = -121665 * pow(121666, -1, P) % P
    BASE = (0x216936D3CD6E53FEC0A4E231FDD6DC5C692CC7609525A7B2C9562D608F25D51A,
            4 * pow(5, -1, P) % P)
    algorithm = sequence(oid("1.3.101.112"))

    def __init__(self, seed: bytes) -> None:
        digest = hashlib.sha512(seed).digest()
        self._scalar = int.from_bytes(digest[:32], "little") & (2**254 - 8) | 2**254
        self._prefix = digest[32:]
        self._public = self._times_base(self._scalar)
        self.public_der = sequence(self.algorithm, bits(self._public))
        self.pem = pem("PRIVATE KEY", sequence(integer(0), self.algorithm, octets(octets(seed))))

    def _add(self, a: Point, b: Point) -> Point:
        t = self.D * a[0] * b[0] * a[1] * b[1]
        return ((a[0] * b[1] + a[1] * b[0]) * pow(1 + t, -1, self.P) % self.P,
                (a[1] * b[1] + a[0] * b[0]) * pow(1 - t, -1, self.P) % self.P)

    def _times_base(self, scalar: int) -> bytes:
        point = (0, 1)
        for bit in f"{scalar:b}":
            point = self._add(point, point)
            if bit == "1":
                point = self._add(point, self.BASE)
        return (point[1] | (point[0] & 1) << 255).to_bytes(32, "little")

    def _hash(self, data: bytes) -> int:
        return int.from_bytes(hashlib.sha512(data).digest(), "little") % self.ORDER

    def sign(self, message: bytes) -> bytes:
        nonce = self._hash(self._prefix + message)
        r = self._times_base(nonce)
        s = (nonce + self._hash(r + self._public + message) * self._scalar) % self.ORDER
        return r + s.to_bytes(32, "little")

    def sign_for_x509(self, message: bytes) -> bytes:
        return self.sign(message)


class P256Key:
    P = 2**256 - 2**224 + 2**192 + 2**96 - 1
    ORDER = 0xFFFFFFFF00000000FFFFFFFFFFFFFFFFBCE6FAADA7179E84F3B9CAC2FC632551
    BASE = (0x6B17D1F2E12C4247F8BCE6E563A440F277037D812DEB33A0F4A13945D898C296,
            0x4FE342E2FE1A7F9B8EE7EB4A7C0F9E162BCE33576B315ECECBB6406837BF51F5)
    algorithm = sequence(oid("1.2.840.10045.4.3.2"))

    def __init__(self, seed: bytes) -> None:
        self._scalar = int.from_bytes(seed, "big")
        x, y = self._times_base(self._scalar)
        curve = oid("1.2.840.10045.3.1.7")
        kind = sequence(oid("1.2.840.10045.2.1"), curve)
        point = bits(b"\4" + (x << 256 | y).to_bytes(64, "big"))
        self.public_der = sequence(kind, point)
        private = sequence(integer(1), octets(seed), der(0xA0, curve), der(0xA1, point))
        self.sec1_pem = pem("EC PRIVATE KEY", private)  # RFC 5915
        self.pem = pem("PRIVATE KEY", sequence(integer(0), kind, octets(private)))

    def _add(self, a: Point, b: Point) -> Point:
        rise, run = (3 * a[0] ** 2 - 3, 2 * a[1]) if a == b else (b[1] - a[1], b[0] - a[0])
        slope = rise * pow(run, -1, self.P)
        x = (slope**2 - a[0] - b[0]) % self.P
        return x, (slope * (a[0] - x) - a[1]) % self.P

    def _times_base(self, scalar: int) -> Point:
        point = self.BASE
        for bit in f"{scalar:b}"[1:]:
            point = self._add(point, point)
            if bit == "1":
                point = self._add(point, self.BASE)
        return point

    def sign_with(self, message: bytes, nonce: int) -> tuple[int, int]:
        r = self._times_base(nonce)[0] % self.ORDER
        digest = int.from_bytes(hashlib.sha256(message).digest(), "big")
        return r, (digest + r * self._scalar) * pow(nonce, -1, self.ORDER) % self.ORDER

    def _sign_low(self, message: bytes) -> tuple[int, int]:
        nonce = int.from_bytes(hashlib.sha256(b"nonce" + message).digest(), "big")
        r, s = self.sign_with(message, nonce)
        return r, min(s, self.ORDER - s)

    def sign(self, message: bytes, high_s: bool = False) -> bytes:
        r, s = self._sign_low(message)
        return (r << 256 | (self.ORDER - s if high_s else s)).to_bytes(64, "big")

    def sign_for_x509(self, message: bytes) -> bytes:
        return sequence(*map(integer, self._sign_low(message)))


Key = Ed25519Key | P256Key


def signed(key: Key, body: bytes) -> bytes:
    """A certificate or a certificate request."""
    return sequence(body, key.algorithm, bits(key.sign_for_x509(body)))


def self_check() -> None:
    """The first test of RFC 8032, section 7.1, and the message "sample" of RFC 6979, A.2.5."""
    seed = bytes.fromhex("9d61b19deffd5a60ba844af492ec2cc44449c5697b326919703bac031cae7f60")
    assert Ed25519Key(seed).sign(b"").hex() == (
        "e5564300c360ac729086e2cc806e828a84877f1eb8e5d974d873e06522490155"
        "5fb8821590a33bacc61e39701cf9b46bd25bf5f0595bbe24655141438e7a100b")
    key = P256Key(bytes.fromhex("c9afa9d845ba75166b5c215767b1d6934e50c3db36e89b127b8a622b120f6721"))
    nonce = 0xA6E3C57DD01ABE90086538398355DD4C3B17AA873382B0F24D6129493D8AAD60
    assert key.sign_with(b"sample", nonce) == (
        0xEFD48B2AACB6A8FD1140DD9CD45E81D69D2C877B56AAF991C34D0EA84EAF3716,
        0xF7CB1C942D657C41D436C7A1B6E29F65F3E900DBB9AFF4064DC4AB2F843ACDA8)
