"""A stand-in for sottod's read-only API, for states and sizes that real daemons cannot provide.

Tests change `responses` (the `data` of each path) and `errors`, and call add_event().
"""

import base64
import collections
import datetime
import http.server
import json
import socketserver
import threading
import time
import urllib.parse
from typing import Any

Json = dict[str, Any]
DAY_S = 86400
KEY, NEW_KEY = "d946-5898", "7b1c-02ef"


def utc(offset_s: float = 0) -> str:
    moment = datetime.datetime.fromtimestamp(time.time() + offset_s, datetime.timezone.utc)
    return moment.isoformat(timespec="milliseconds").replace("+00:00", "Z")


def member(name: str, number: int) -> Json:
    return {"name": name, "self": number == 0, "state": "alive", "since_s": 7200 + number,
            "addresses": [f"10.0.{number // 200}.{number % 200 + 11}:7950"],
            "tags": {"role": name.split("-")[0], "zone": f"fra-{number % 3 + 1}"},
            "incarnation": {"boot_number": 3, "counter": 1}, "boot_id": f"{number:016x}",
            "rtt_s": 0.0003 + number * 0.0001 if number else None, "suspected_by": [],
            "dies_in_s": None, "certificate_sha256": f"{number:02x}"[-2:] * 32,
            "certificate_not_after": utc((300 + number) * DAY_S), "version": "0.9.0"}


def instance(service: str, host: Json, status: str = "passing", reason: str | None = None) -> Json:
    return {"service": service, "id": service, "member": host["name"],
            "member_state": host["state"], "address": host["addresses"][0].split(":")[0],
            "port": 8080, "weight": 1, "labels": {"version": "v7"}, "status": status,
            "reason": reason, "served": status == "passing" and host["state"] == "alive"}


def healthy_cluster(names: list[str]) -> Json:
    members = [member(name, number) for number, name in enumerate(names)]
    tested = names[:100]
    return {
        "/v1/members": members,
        "/v1/status": {
            "cluster": "edge", "node": names[0], "version": "0.9.0", "up_s": 7200,
            "health": "healthy", "notes": [], "findings": [], "ready": True, "boot_id": "01",
            "views": {"agree": len(names) - 1, "known": len(names) - 1},
            "standing": {"isolated": False, "minority": False},
            "advertised": members[0]["addresses"], "key": {"id": KEY, "algorithm": "AES-256-GCM"},
            "frames": {"sent": 0, "received": 0, "dropped": {}}, "store": {"ok": True}},
        "/v1/keys/status": {
            "active": {"generation": 4, "id": KEY, "activated_at": utc(-12 * DAY_S)},
            "next": None, "retiring": [], "blocked": None, "key_agreed": True,
            "next_rotation_at": utc(18 * DAY_S), "security": {"unmet": [], "exposed": []},
            "members": [{"name": name, "state": "alive", "living": True, "held": 4, "sealing": 4,
                         "held_id": KEY, "sealing_id": KEY, "trouble": None, "seen_s": 2}
                        for name in names]},
        "/v1/keys/history": [{"at": utc(-12 * DAY_S), "actor": names[0], "action": action,
                              "generation": 4, "id": KEY} for action in ("activate", "prepare")],
        "/v1/certs/members": [
            {"member": one["name"], "state": "alive", "issuer": "CN=edge CA", "expiry": "ok",
             "not_after": one["certificate_not_after"], "renewal": utc(200 * DAY_S),
             "ca_key": "yes" if one["self"] else "no"} for one in members],
        "/v1/reach": {"members": tested, "silent": [], "differs": [], "findings": [],
                      "rows": {a: {b: "udp" for b in tested if b != a} for a in tested}},
        "/v1/services": [instance(one["tags"]["role"], one) for one in members],
        "/v1/state": [],
        "/v1/vips": [],
        "/v1/leases": {"state": "no_voters", "voters": [], "leases": []},
    }


class FakeNode(socketserver.ThreadingUnixStreamServer):
    daemon_threads = True

    def __init__(self, path: str, names: list[str]) -> None:
        super().__init__(path, _Handler)
        self.responses = healthy_cluster(names)
        self.errors: dict[str, tuple[int, str, str]] = {}  # by path: HTTP status, code, detail
        self.ages_s: dict[str, float] = {}  # by path: how old `as_of` is
        self.stalled: set[str] = set()  # the paths that get no response
        self.cases: dict[str, list[Json]] = {}  # by member
        self.events: list[Json] = []
        self.requests: collections.Counter[str] = collections.Counter()
        self.changed = threading.Condition()
        self.is_closed = False
        self.stream_generation = 0
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()

    def close(self) -> None:
        with self.changed:
            self.is_closed = True
            self.changed.notify_all()
        self.shutdown()
        self.server_close()

    def close_streams(self) -> None:
        with self.changed:
            self.stream_generation += 1
            self.changed.notify_all()

    def add_event(self, event: str, subject: str, age_s: float = 0, **fields: Any) -> None:
        with self.changed:
            self.events.append({"seq": len(self.events) + 1, "t": utc(-age_s), "event": event,
                                "member": subject, "by": [], "detail": "", **fields})
            self.changed.notify_all()

    def add_user_event(self, sender: str, title: str, payload: str, **fields: Any) -> None:
        self.add_event("user_event", sender, name=title, payload=payload, lamport=len(self.events),
                       payload_base64=base64.b64encode(payload.encode()).decode(), **fields)

    def add_finding(self, code: str, level: str, layer: str, text: str, **fields: Any) -> None:
        self.responses["/v1/status"]["findings"].append(
            {"code": code, "level": level, "layer": layer, "text": text, "members": [],
             "command": f"sotto explain {code}", **fields})

    def kill(self, name: str, age_s: float = 0, evidence: str = "no UDP or TCP reply") -> None:
        """Changes every response as the death of a member would."""
        observer = self.responses["/v1/status"]["node"]
        for path, key in (("members", "name"), ("certs/members", "member")):
            next(one for one in self.responses[f"/v1/{path}"] if one[key] == name).update(
                state="dead", since_s=age_s)
        next(one for one in self.responses["/v1/keys/status"]["members"]
             if one["name"] == name).update(state="dead", living=False)
        for one in self.responses["/v1/services"]:
            if one["member"] == name:
                one.update(member_state="dead", served=False)
        reach = self.responses["/v1/reach"]
        if name in reach["members"]:
            reach["members"].remove(name)
            del reach["rows"][name]
            for row in reach["rows"].values():
                del row[name]
        self.add_finding("MEMBER_DEAD", "yellow", "network", f"{name} is dead", members=[name],
                         command=f"sotto members show {name}")
        self.cases[name] = [{"began": utc(-age_s - 4), "ended": utc(-age_s), "end": "died",
                             "accusers": [{"name": observer, "said": "suspect", "text": evidence}]}]
        self.add_event("suspected", name, age_s + 4, by=[observer], detail=evidence)
        self.add_event("died", name, age_s, by=[observer], detail=evidence)

    def data_of(self, path: str, query: dict[str, str]) -> Any:
        """Returns None for a path that this daemon does not know."""
        if path == "/v1/events" and "since" in query:
            return self.events[int(query["since"]) - 1:][:int(query["limit"])]
        if path == "/v1/events":
            return self.events[-int(query["limit"]):]
        if path.startswith("/v1/members/"):
            name = urllib.parse.unquote(path.removeprefix("/v1/members/"))
            return next(({**one, "cases": self.cases.get(name, [])}
                         for one in self.responses["/v1/members"] if one["name"] == name), None)
        if path == "/v1/state" and path in self.responses:
            return [one for one in self.responses[path] if one["member"] == query["member"]]
        return self.responses.get(path)


class _Handler(http.server.BaseHTTPRequestHandler):
    server: FakeNode

    def log_message(self, format: str, *args: Any) -> None:
        pass

    def do_GET(self) -> None:
        node, target = self.server, urllib.parse.urlsplit(self.path)
        query = dict(urllib.parse.parse_qsl(target.query))
        node.requests[target.path] += 1
        try:
            if target.path == "/v1/stream":
                self.stream(int(query["since"]))
            elif target.path in node.stalled:
                with node.changed:
                    node.changed.wait_for(lambda: node.is_closed)
            else:
                self.respond(target.path, node.data_of(target.path, query))
        except ConnectionError:
            pass  # sotto-web has stopped

    def respond(self, path: str, data: Any) -> None:
        status = 200
        body = {"schema": "sotto.fake/1", "as_of": utc(-self.server.ages_s.get(path, 0)),
                "data": data, "observer": self.server.responses["/v1/status"]["node"]}
        if path == "/v1/events":
            body["next"] = data[-1]["seq"] + 1 if data else 1
        if data is None or path in self.server.errors:
            status, code, detail = self.server.errors.get(
                path, (404, "API_UNKNOWN_CALL", "unknown route"))
            body = {"status": status, "code": code, "title": code, "detail": detail}
        text = json.dumps(body).encode()
        self.send_response(status)
        self.send_header("Content-Length", str(len(text)))
        self.end_headers()
        self.wfile.write(text)

    def stream(self, since: int) -> None:
        node = self.server
        generation = node.stream_generation

        def has_ended() -> bool:
            return node.is_closed or node.stream_generation != generation
        self.send_response(200)
        self.send_header("Content-Type", "text/event-stream")
        self.end_headers()
        while True:
            with node.changed:
                node.changed.wait_for(lambda: has_ended() or len(node.events) >= since, 10)
                if has_ended():
                    return
                fresh = node.events[since - 1:]
            since += len(fresh)
            self.wfile.write(("".join(
                f"id: {event['seq']}\nevent: event\ndata: {json.dumps(event)}\n\n"
                for event in fresh) or ": idle\n\n").encode())
