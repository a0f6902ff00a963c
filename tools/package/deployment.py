"""The release's files for containers: the Helm chart, and the Compose and sidecar examples."""

import gzip
from pathlib import Path

from package import archive, build, stamp
from package.prefix import Entry

_EXAMPLES = ("docs/examples/compose/compose.yaml", "docs/examples/kubernetes/sidecar.yaml")


def files(release: str) -> list[Entry]:
    """The chart has the layout of `helm package`."""
    top = Path(build.ROOT, "tools/package/helm")
    chart = archive.tar((Entry(str(path.relative_to(top)), path.read_bytes())
                         for path in top.glob("sotto/**/*") if path.is_file()),
                        stamp.source_time(build.ROOT))
    return [Entry(f"sotto-{release}-chart.tgz", gzip.compress(chart, mtime=0)),
            *(Entry(Path(path).name, Path(build.ROOT, path).read_bytes()) for path in _EXAMPLES)]
