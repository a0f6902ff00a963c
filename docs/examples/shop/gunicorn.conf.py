"""gunicorn reads this file from the current directory."""

import os
from typing import Any

bind = f"0.0.0.0:{os.environ.get('SHOP_PORT', 8080)}"


def post_worker_init(worker: Any) -> None:
    worker.wsgi.start()
