"""A company's CA, made with the openssl command, and volumes that change as a Secret does."""

import itertools
import pathlib
import shutil
import subprocess
import threading
import time

from waiting import Failure

P256 = "ec -pkeyopt ec_paramgen_curve:P-256"
P384 = "ec -pkeyopt ec_paramgen_curve:P-384"
RSA = "rsa:2048"
PATTERN = "dns:{name}.shop.corp.example"

_AS_CA = "-addext basicConstraints=critical,CA:TRUE -addext keyUsage=critical,keyCertSign,cRLSign"
_CONFIG = ("[ca]\ndefault_ca=c\n[c]\ndatabase=index\nnew_certs_dir=.\nrand_serial=yes\n"
           "unique_subject=no\ndefault_md=sha256\npolicy=p\n[p]\nCN=optional\n")


def _asn1_time(from_now_s: float) -> str:
    return time.strftime("%y%m%d%H%M%SZ", time.gmtime(time.time() + from_now_s))


class CompanyPki:
    """A root and an issuing CA. Any thread may issue."""

    def __init__(self, folder: str, key: str = P256) -> None:
        self.folder = pathlib.Path(folder, "company")
        self.folder.mkdir(0o700)
        self._key, self._numbers, self._lock = key, itertools.count(), threading.Lock()
        (self.folder / "index").touch()
        (self.folder / "ca.cnf").write_text(_CONFIG)
        self.replace_root()

    def _openssl(self, words: str) -> None:
        done = subprocess.run(["openssl", *words.split()], cwd=self.folder, capture_output=True,
                              text=True, check=False)
        if done.returncode != 0:
            raise Failure(f"openssl {words}: {done.stderr}")

    def replace_root(self) -> None:
        self._openssl(f"req -x509 -newkey {self._key} -nodes -keyout root.key -out root.crt "
                      f"-days 3650 -subj /CN=CorpRoot {_AS_CA}")
        self.replace_intermediate()

    def replace_intermediate(self) -> None:
        with self._lock:
            self._openssl(f"req -x509 -newkey {self._key} -nodes -keyout int.key -out int.crt "
                          f"-days 1800 -subj /CN=CorpIssuing{next(self._numbers)} {_AS_CA} "
                          "-CA root.crt -CAkey root.key")

    def issue(self, node: str, key: str = P256, *, names: str = "", valid_s: float = 86_400,
              start_s: float = -1, usage: str = "serverAuth,clientAuth",
              chain: bool = True) -> None:
        """Replaces ca.crt, tls.crt and tls.key in the node's volume, by swapping one link."""
        volume = self.folder / node
        with self._lock:
            data = volume / f"..{next(self._numbers)}"
            data.mkdir(parents=True)
            (self.folder / "ext").write_text(
                f"keyUsage=critical,digitalSignature\nextendedKeyUsage={usage}\n"
                f"subjectAltName={names or f'DNS:{node}.shop.corp.example'}\n")
            self._openssl(f"req -new -newkey {key} -nodes -keyout {data}/tls.key -out csr "
                          f"-subj /CN={node}")
            self._openssl("ca -batch -notext -config ca.cnf -cert int.crt -keyfile int.key -in csr "
                          f"-extfile ext -out crt -startdate {_asn1_time(start_s)} "
                          f"-enddate {_asn1_time(valid_s)}")
            (data / "tls.crt").write_text("".join(
                (self.folder / name).read_text() for name in ("crt", "int.crt")[:1 + chain]))
        shutil.copy(self.folder / "root.crt", data / "ca.crt")
        (volume / "..new").symlink_to(data.name)
        (volume / "..new").replace(volume / "..data")
        for name in "ca.crt", "tls.crt", "tls.key":
            if not (volume / name).is_symlink():
                (volume / name).symlink_to(f"..data/{name}")

    def revocation_list(self, *nodes: str) -> str:
        """Revokes the certificates in these volumes, and returns the issuing CA's list."""
        as_ca = "ca -config ca.cnf -cert int.crt -keyfile int.key"
        with self._lock:
            for node in nodes:
                self._openssl(f"{as_ca} -revoke {node}/tls.crt")
            self._openssl(f"{as_ca} -gencrl -crldays 30 -out crl")
            return (self.folder / "crl").read_text()

    def settings(self, node: str) -> dict[str, str]:
        return {f"sync.tls.{key}": f"{self.folder}/{node}/{name}"
                for key, name in (("ca", "ca.crt"), ("cert", "tls.crt"), ("key", "tls.key"))}

    def serial(self, node: str) -> int:
        """The serial number of the certificate in the node's volume."""
        text = subprocess.check_output(
            ["openssl", "x509", "-noout", "-serial", "-in", f"{self.folder}/{node}/tls.crt"],
            text=True)
        return int(text.partition("=")[2], 16)
