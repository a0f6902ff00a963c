"""A cluster whose nodes run docs/examples/server.cc instead of sottod."""

from local_cluster import BUILT, Cluster, Node, Programs
from source_tree import BIN

EXAMPLE = Programs(str(BIN.parent / "docs/examples/server"), BUILT.sotto)


class EmbeddedCluster(Cluster):
    """A host that has its own `programs` runs their sottod."""

    def argv(self, node: Node) -> list[str]:
        if self.host(node).programs:
            return super().argv(node)
        return [self.programs.sottod, self.config(node)]

    def configure(self, node: Node, text: str) -> None:
        with open(self.config(node), "a", encoding="utf-8") as config:
            config.write(text)
