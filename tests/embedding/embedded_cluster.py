"""A cluster whose nodes run docs/examples/daemon instead of sottod."""

from local_cluster import BUILT, Cluster, Node, Programs
from source_tree import BIN

EXAMPLE = Programs(str(BIN.parent / "docs/examples/daemon/catalogd"), BUILT.sotto)


class EmbeddedCluster(Cluster):
    """A host that has its own `programs` runs their sottod."""

    def argv(self, node: Node) -> list[str]:
        if self.host(node).programs:
            return super().argv(node)
        return ["env", f"SOTTO_LOG__FILE={self.home(node)}/server.log",
                self.programs.sottod, self.config(node), str(self.home(node))]

    def log(self, node: Node) -> str:
        path = self.home(node) / "server.log"
        return (path.read_text(errors="replace") if path.exists() else "") + super().log(node)

    def configure(self, node: Node, text: str) -> None:
        with open(self.config(node), "a", encoding="utf-8") as config:
            config.write(text)
