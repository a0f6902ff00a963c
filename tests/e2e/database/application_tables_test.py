"""Starts hosts and replicas on a database that has an application's tables."""

import base64
import os
import pathlib
import re
import unittest

from local_cluster import Cluster, Host, free_port, skip_without_root, temporary_directory
from lock_databases import MariadbServer, PostgresServer
from waiting import Failure, wait_for

SHARED = "ClusterEncryptionKey"
SYSTEMS = "(Name VARCHAR(64) PRIMARY KEY, Value VARCHAR(1024))"
DISCOVERY = ("(Id VARCHAR(26) PRIMARY KEY, Type VARCHAR(64), ClusterName VARCHAR(64), Hostname "
             "VARCHAR(512), GossipPort INTEGER, Port INTEGER, CreateAt BIGINT, LastPingAt BIGINT)")
OWN_SCHEMA = "CREATE SCHEMA sotto AUTHORIZATION sotto"


def new_key():
    return base64.b64encode(os.urandom(32)).decode()


class ServerCase(unittest.TestCase):
    @classmethod
    def start_server(cls, kind):
        skip_without_root()
        folder = cls.enterClassContext(temporary_directory())
        os.chmod(folder, 0o755)
        cls.server = kind(cls.enterClassContext(Cluster(folder)), pathlib.Path(folder, "db"))
        cls.addClassCleanup(cls.server.crash)
        cls.url = kind.url(cls.server.directory, "app")

    def setUp(self):
        self.cluster = self.enterContext(
            Cluster(self.enterContext(temporary_directory()), profile="local"))
        self.cluster.host("a").settings["store.poll"] = "200ms"
        self.key = new_key()

    def sql(self, script):
        return self.server.sql(script).strip()

    def add_systems(self, table):
        self.sql(f"CREATE TABLE {table} {SYSTEMS};"
                 f"INSERT INTO {table} VALUES ('Version', '9'), ('{SHARED}', '{self.key}')")

    def init(self, start=True):
        return self.cluster.init("a", "--store", self.url, start=start)

    def schema_sql(self):
        return self.cluster.local("a", "store", "schema", "--store", self.url)

    def replica_command(self, name):
        cluster, ca = self.cluster, f"{self.cluster.folder}/ca"
        cluster.create_secrets(name)
        cluster.place(name, Host(environment={
            "SOTTO_NODE__CLUSTER": "edge", "SOTTO_NODE__NAME": name,
            "SOTTO_NODE__STATE_DIR": str(cluster.home(name)),
            "SOTTO_GOSSIP__BIND": f"127.0.0.1:{free_port()}", "SOTTO_STORE__URL": self.url,
            "SOTTO_SYNC__TLS__CA": f"{ca}/ca.crt", "SOTTO_SYNC__TLS__CA_KEY": f"{ca}/ca.key",
            "SOTTO_STORE__POLL": "200ms", "SOTTO_STORE__CREATE": "true"}))
        return [cluster.programs.sottod], cluster.host(name).environment

    def start_replica(self, name):
        self.cluster.spawn(name, *self.replica_command(name))
        wait_for(f"{name} answers", lambda: self.cluster.alive(name),
                 details=self.cluster.log_tails)

    def doctor(self, node="a"):
        config = () if self.cluster.host(node).environment else ("--config",
                                                                 self.cluster.config(node))
        return self.cluster.data(node, *config, "doctor", "--only", "database")[0]

    def wait_for_key(self, key):
        query = (f"{self.FIND_TABLES} SELECT Name FROM ClusterKeys JOIN ClusterMembers ON "
                 f"GenerationSealing = Generation WHERE Value = '{key}' ORDER BY Name")
        wait_for("all nodes use the key", lambda: self.sql(query).split() == self.cluster.names,
                 interval_s=0.2, details=self.cluster.log_tails)

    def follow_advice(self, text):
        self.sql(re.search(r"`((?:ALTER|CREATE|GRANT|DELETE) [^`]*)`", text)[1])

    def check_twins_are_refused(self, systems, discovery):
        """The application has these two tables, in another letter case than sotto's."""
        self.cluster.init("b")
        source = f"sqlite:{next(self.cluster.home('b').rglob('sotto.db'))}"
        copy = ("store", "copy", "--cluster", "edge", "--from", source, "--to", self.url)
        for command in (self.init, lambda: self.sql(self.schema_sql()),
                        lambda: self.cluster.local("b", *copy)):
            self.assertRaisesRegex(Failure, "CREATE VIEW", command)
        refusal = self.cluster.execute(*self.replica_command("r1"))
        self.assertEqual(refusal.returncode, 78, refusal.stderr)
        self.assertEqual(self.sql("SELECT count(*) FROM information_schema.tables "
                                  "WHERE table_schema IN ('app', 'public')"), "2")
        self.follow_advice(refusal.stderr.replace('\\"', '"'))
        self.cluster.stop("b")
        self.cluster.names.clear()
        self.start_replica("r1")
        self.wait_for_key(self.key)
        wait_for("the row", lambda: self.sql(f"SELECT count(*) FROM {discovery}") == "1")
        self.cluster.run("r1", "keys", "rotate", "--now")
        self.assertNotIn(self.key, self.sql(f"SELECT * FROM {systems}"))
        self.assertEqual(self.doctor("r1")["level"], "ok")

    def check_a_column_needs_a_default(self):
        for text in ("CREATE VIEW", "or insert the row"):
            refusal = self.cluster.execute(*self.replica_command("r1"))
            self.assertEqual(refusal.returncode, 78, refusal.stderr)
            self.assertIn(text, refusal.stderr)
            self.assertIn("NOT NULL columns defaults", refusal.stderr)
            self.assertNotRegex(refusal.stderr, "dmesg|store schema")
            if text == "CREATE VIEW":
                self.follow_advice(refusal.stderr.replace('\\"', '"'))

    def check_doctor_repairs_twins(self):
        self.sql(self.schema_sql())
        self.init()
        finding = self.doctor()
        self.assertEqual(finding["level"], "WARN")
        self.follow_advice(finding["fix"])
        self.wait_for_key(self.key)
        self.assertEqual(self.doctor()["level"], "ok")

    def expect_follows(self, table):
        self.wait_for_key(self.key)
        key = new_key()
        self.sql(f"UPDATE {table} SET Value = '{key}' WHERE Name = '{SHARED}'")
        self.wait_for_key(key)


class PostgresTest(ServerCase):
    FIND_TABLES = "SET search_path = sotto, chat, public;"

    @classmethod
    def setUpClass(cls):
        cls.start_server(PostgresServer)
        cls.server.sql("CREATE ROLE app LOGIN")

    def setUp(self):
        super().setUp()
        self.server.sql("DROP DATABASE app WITH (FORCE); CREATE DATABASE app OWNER sotto", "")

    def add_application(self, schema, is_granted=True):
        self.sql(f"CREATE SCHEMA IF NOT EXISTS {schema}")
        self.add_systems(f"{schema}.Systems")
        self.sql(f"CREATE TABLE {schema}.ClusterDiscovery {DISCOVERY};"
                 f"INSERT INTO {schema}.ClusterDiscovery (Id, Type) VALUES ('x', 'chat')")
        if is_granted:
            self.sql(f"GRANT USAGE ON SCHEMA {schema} TO sotto;"
                     f"GRANT ALL ON ALL TABLES IN SCHEMA {schema} TO sotto")

    def set_path(self, path, role="sotto"):
        self.sql(f"ALTER ROLE {role} IN DATABASE app SET search_path = {path}")

    def tables(self, name="systems"):
        return self.sql(f"SELECT schemaname FROM pg_tables WHERE tablename = '{name}' "
                        "ORDER BY 1").split()

    def expect_application_works(self):
        """It may share sotto's login."""
        rows = self.sql("\\connect app sotto\nSELECT Value FROM Systems WHERE Name = 'Version';"
                        "SELECT Id FROM ClusterDiscovery WHERE Type = 'chat'")
        self.assertEqual(rows.split(), ["9", "x"])

    def check_host(self, schema):
        output = self.init()
        self.assertIn("Using the existing key", output)
        self.assertNotIn("Warning", output)
        self.check_cluster(schema, "a")

    def check_replicas(self, schema):
        self.start_replica("r1")
        self.start_replica("r2")
        self.cluster.wait_for_members()
        self.check_cluster(schema, "r1")

    def check_cluster(self, schema, node):
        self.expect_follows(f"{schema}.Systems")
        self.expect_application_works()
        self.assertEqual(self.tables() + self.tables("clusterdiscovery"), [schema, schema])
        self.assertRegex(self.doctor(node)["text"], r"read in [^;]*$")

    def test_hosts_and_replicas_use_the_applications_tables(self):
        for schema in ("public", "chat"):
            for has_own_schema in (False, True):
                for check in (self.check_host, self.check_replicas):
                    with self.subTest(schema, own=has_own_schema, check=check.__name__):
                        self.doCleanups()
                        self.setUp()
                        self.add_application(schema)
                        if has_own_schema:
                            self.sql(OWN_SCHEMA)
                        if schema != "public":
                            self.set_path(f'"$user", public, {schema}')
                        check(schema)

    def test_a_repair_and_a_copy_hide_nothing(self):
        self.add_application("public")
        self.sql(OWN_SCHEMA)
        self.cluster.init("a")
        self.cluster.local("a", "store", "copy", "--cluster", "edge", "--to", self.url, "--from",
                           f"sqlite:{next(self.cluster.home('a').rglob('sotto.db'))}")
        self.expect_application_works()
        self.cluster.stop("a")
        self.cluster.host("a").settings["store.url"] = self.url
        self.cluster.start("a")
        self.sql("DROP TABLE sotto.ClusterKeys")
        self.cluster.attempt("a", "keys", "verify", "--repair")
        wait_for("the table is back", lambda: self.tables("clusterkeys"), interval_s=0.2)
        self.expect_application_works()

    def test_a_host_names_a_table_outside_the_search_path(self):
        self.add_application("chat", is_granted=False)
        self.sql(OWN_SCHEMA)
        output = self.init()
        self.assertIn("chat.systems, because the role sotto does not search that schema", output)
        self.assertIn("chat.systems", self.doctor()["text"])
        self.assertIn("stop all nodes first", output)
        self.cluster.stop("a")
        self.follow_advice(output)
        self.sql(self.schema_sql())
        self.cluster.start("a")
        self.expect_follows("chat.Systems")
        self.expect_application_works()
        self.cluster.run("a", "keys", "rotate", "--now")
        finding = self.doctor()
        self.assertEqual(finding["level"], "WARN")
        self.assertIn("sotto.systems still holds a key that this cluster has used", finding["text"])
        self.sql("INSERT INTO sotto.Systems VALUES ('Version', '1')")  # another program uses it
        self.assertEqual(self.doctor()["level"], "ok")
        self.sql("DELETE FROM sotto.Systems WHERE Name = 'Version'")
        self.follow_advice(finding["fix"])
        self.assertEqual(self.sql("SELECT Name FROM sotto.Systems"), "")
        # The application's table now hides sotto's, and must not be renamed.
        self.assertEqual(self.doctor()["level"], "ok")

    def test_a_host_names_a_missing_usage_privilege(self):
        self.add_application("chat", is_granted=False)
        self.sql(f"{OWN_SCHEMA}; GRANT ALL ON ALL TABLES IN SCHEMA chat TO sotto")
        self.set_path('chat, "$user", public')
        output = self.init()
        self.assertIn("chat.systems, because the role sotto lacks the USAGE privilege", output)
        self.assertIn("`GRANT USAGE ON SCHEMA chat TO sotto;`", output)
        self.assertNotIn("search_path", output)
        self.cluster.stop("a")
        self.follow_advice(output)
        self.cluster.start("a")
        self.expect_follows("chat.Systems")
        self.expect_application_works()

    def test_a_replica_names_a_table_outside_the_search_path(self):
        self.add_application("chat")
        argv, environment = self.replica_command("r1")
        refusal = self.cluster.execute(argv, {**environment, "SOTTO_STORE__CREATE": "false"})
        self.assertRegex(refusal.stderr, "DB_TABLE_MISSING.*chat.systems|chat.systems.*DB_TABLE_")
        self.start_replica("r1")
        self.assertRegex(self.cluster.log("r1"),
                         "systems_table_ignored.*chat.systems.*DELETE FROM public.systems")

    def test_no_table_is_hidden_from_another_role(self):
        self.add_application("chat")
        self.set_path("public, chat", role="app")
        refusal = self.cluster.execute(*self.replica_command("r1"))
        self.assertIn("would hide chat.systems from the role app", refusal.stderr)
        with self.assertRaisesRegex(Failure, "would hide chat.systems from the role app"):
            self.sql(self.schema_sql())
        self.assertEqual(self.tables(), ["chat"])
        self.follow_advice(refusal.stderr)
        self.sql(self.schema_sql())
        self.start_replica("r1")
        self.check_cluster("chat", "r1")

    def set_server_path(self, path):
        self.sql(f"ALTER SYSTEM SET search_path = {path}; SELECT pg_reload_conf()")
        expected = '"$user", public' if path == "DEFAULT" else path
        wait_for("the server has the path", lambda: self.sql("SHOW search_path") == expected)

    def test_no_table_is_hidden_on_the_servers_search_path(self):
        self.add_application("chat", is_granted=False)
        self.addCleanup(self.set_server_path, "DEFAULT")
        self.set_server_path("public, chat")
        reason = "would hide chat.systems from the roles with default settings"
        self.assertIn(reason, self.cluster.execute(*self.replica_command("r1")).stderr)
        self.set_path("public")
        with self.assertRaisesRegex(Failure, reason):
            self.sql(self.schema_sql())
        self.assertEqual(self.tables(), ["chat"])

    def test_a_role_that_finds_an_earlier_table_is_no_obstacle(self):
        self.add_application("chat")
        self.add_application("legacy")
        self.set_path("chat, public, legacy", role="app")
        with self.assertRaisesRegex(Failure, "or change the search path of the role app"):
            self.sql(self.schema_sql())
        self.sql("GRANT USAGE ON SCHEMA chat TO app")
        self.init()
        self.assertEqual(self.tables(), ["chat", "legacy", "public"])

    def test_another_clusters_schema_is_no_obstacle(self):
        self.sql("CREATE SCHEMA a AUTHORIZATION sotto; CREATE SCHEMA b AUTHORIZATION sotto")
        self.set_path("b, a", role="app")
        self.set_path("a")
        self.sql(f"{self.schema_sql()} CREATE TABLE a.Posts (Id INTEGER)")
        self.set_path("b")
        with self.assertRaisesRegex(Failure, "would hide a.systems"):
            self.sql(self.schema_sql())
        self.sql(f"DROP TABLE a.Posts; INSERT INTO a.Systems VALUES ('{SHARED}', '{self.key}')")
        self.init()
        self.assertEqual(self.tables() + self.tables("clusterkeys"), ["a", "b"] * 2)
        self.assertNotIn("which hides", self.doctor()["text"])

    def test_a_refused_creation_keeps_its_code(self):
        self.add_application("chat")
        self.sql("CREATE SCHEMA closed; GRANT USAGE ON SCHEMA closed TO sotto")
        self.set_path("closed")
        self.cluster.init("a")
        source = f"sqlite:{next(self.cluster.home('a').rglob('sotto.db'))}"
        with self.assertRaisesRegex(Failure, "(?s)DB_PERMISSION.*chat.systems"):
            self.cluster.local("a", "store", "copy", "--cluster", "edge", "--to", self.url,
                               "--from", source)
        refusal = self.cluster.execute(*self.replica_command("r1"))
        self.assertRegex(refusal.stderr, "DB_PERMISSION.*chat.systems")

    def test_the_schema_sql_follows_the_roles_search_path(self):
        self.add_application("chat", is_granted=False)
        self.sql("CREATE SCHEMA sotto; CREATE SCHEMA admin; ALTER DATABASE app SET search_path = x")
        self.set_path('"$user", chat')
        path = self.sql(f"SET search_path = admin; {self.schema_sql() * 2} SHOW search_path")
        self.assertEqual((path, self.tables("clusterkeys")), ("admin", ["sotto"]))
        self.check_host("chat")

    def test_the_schema_sql_ignores_the_administrators_search_path(self):
        self.add_application("public", is_granted=False)
        self.sql("CREATE SCHEMA admin")
        self.set_path("admin", role="postgres")
        self.sql(self.schema_sql())
        self.check_host("public")

    def test_a_table_without_privileges_is_reported_and_not_hidden(self):
        self.add_application("public", is_granted=False)
        self.sql(f"{OWN_SCHEMA}; GRANT ALL ON Systems TO sotto")
        self.start_replica("r1")
        wait_for("the replica says why it finds no members",
                 lambda: "permission denied for table clusterdiscovery" in " ".join(
                     self.cluster.attempt("r1", "status").stdout.split()),
                 interval_s=0.2, details=self.cluster.log_tails)
        self.sql(self.schema_sql())
        self.start_replica("r2")
        self.check_cluster("public", "r2")

    def test_a_view_is_not_hidden(self):
        self.add_application("chat")
        self.sql(f"{OWN_SCHEMA}; CREATE VIEW Systems AS SELECT * FROM chat.Systems;"
                 "GRANT ALL ON Systems TO sotto")
        self.assertNotIn("Warning", self.init())
        self.expect_follows("chat.Systems")

    def test_an_unrelated_table_with_another_letter_case_is_named(self):
        self.sql('CREATE TABLE "Systems" ("Name" text, "Planets" integer)')
        self.assertIn('public."Systems", because its name differs', self.init(start=False))

    def add_quoted(self, table, columns):
        self.sql(f'CREATE TABLE "{table}" ' + re.sub(r"(\(|, )([A-Z]\w+)", r'\1"\2"', columns))

    def add_quoted_systems(self):
        self.add_quoted("Systems", SYSTEMS)
        self.sql(f"""INSERT INTO "Systems" VALUES ('{SHARED}', '{self.key}')""")

    def test_quoted_tables_get_no_twins(self):
        self.add_quoted_systems()
        self.add_quoted("ClusterDiscovery", DISCOVERY)
        self.check_twins_are_refused('"Systems"', '"ClusterDiscovery"')

    def test_a_column_without_a_default_is_explained(self):
        self.add_quoted("Systems", "(Id INTEGER NOT NULL, Name TEXT, Value TEXT)")
        self.check_a_column_needs_a_default()

    def test_the_schema_sql_skips_only_the_nodes_own_schema(self):
        self.sql("CREATE ROLE deployer LOGIN; ALTER DATABASE app OWNER TO deployer;"
                 "CREATE SCHEMA chat AUTHORIZATION app")
        self.set_path("chat, public")
        script = f"\\connect app deployer\n{self.schema_sql()}"
        self.assertRaisesRegex(Failure, "schema chat. Have its owner app", self.sql, script)
        self.sql("ALTER SCHEMA chat OWNER TO sotto")
        self.sql(script)
        self.assertEqual(self.tables(), ["public"])

    def test_the_schema_sql_advises_creating_the_schema_in_the_url(self):
        self.url += "&schema=chat"
        with self.assertRaisesRegex(Failure, "First run: CREATE SCHEMA chat") as refusal:
            self.sql(self.schema_sql())
        self.sql(re.search("First run: (CREATE SCHEMA chat.*;)", str(refusal.exception))[1])
        self.sql(self.schema_sql())
        self.assertEqual(self.tables(), ["chat"])

    def test_a_quoted_discovery_table_stops_only_a_role_that_would_create_another(self):
        self.add_application("public")
        self.sql("DROP TABLE ClusterDiscovery")
        self.add_quoted("ClusterDiscovery", DISCOVERY)
        self.assertRaisesRegex(Failure, "CREATE VIEW public.clusterdiscovery", self.init)
        self.assertEqual(self.cluster.execute(*self.replica_command("r1")).returncode, 78)
        self.sql("ALTER DATABASE app OWNER TO app")
        self.assertIn("may not create sotto's tables", self.init())

    def test_doctor_gives_the_repair_for_twins(self):
        self.add_quoted_systems()
        self.sql(f"CREATE TABLE Systems {SYSTEMS}")
        self.check_doctor_repairs_twins()

    def test_the_schema_sql_names_the_owner_if_the_administrator_may_not_grant(self):
        self.sql("CREATE ROLE admin LOGIN; ALTER DATABASE app OWNER TO admin;"
                 "CREATE SCHEMA chat AUTHORIZATION app; SET ROLE app;"
                 f"CREATE TABLE chat.Systems {SYSTEMS};"
                 f"INSERT INTO chat.Systems VALUES ('{SHARED}', '{self.key}')")
        self.set_path('chat, "$user", public')
        script = f"\\connect app admin\n{self.schema_sql()}"
        self.assertRaisesRegex(Failure, "the owner app run `GRANT USAGE", self.sql, script)
        self.sql("GRANT pg_read_all_data TO admin")  # its GRANT now only warns
        with self.assertRaisesRegex(Failure, "the owner app run `GRANT SELECT") as refusal:
            self.sql(script)
        self.assertEqual(self.tables() + self.tables("clusterkeys"), ["chat"])
        grants = re.findall("`(GRANT [^`]*)`", str(refusal.exception))
        self.sql(f"\\connect app app\n{' '.join(grants)}\n{script}")
        self.init()
        self.expect_follows("chat.Systems")

    def test_the_schema_sql_serves_the_role_that_the_login_acts_as(self):
        self.sql("CREATE ROLE acting; GRANT acting TO sotto; CREATE SCHEMA acting;"
                 "ALTER ROLE sotto IN DATABASE app SET role = acting")
        self.sql(self.schema_sql())
        self.init()
        self.assertEqual(self.tables(), ["acting"])

    def test_the_role_must_use_the_schema_in_the_url(self):
        self.add_application("chat", is_granted=False)
        self.url += "&schema=chat&pgbouncer=true&connection_limit=1"
        self.assertRaisesRegex(Failure, "ALTER ROLE sotto", self.sql, self.schema_sql())
        with self.assertRaisesRegex(Failure, "ALTER ROLE sotto") as refusal:
            self.init()
        self.follow_advice(str(refusal.exception))
        self.sql(self.schema_sql())
        self.check_host("chat")
        self.cluster.local("a", "--config", self.cluster.config("a"), "config", "check")

    def test_a_host_joins_with_its_own_url_and_replaces_no_key(self):
        self.init()
        token = self.cluster.invite("a", "b")
        with self.assertRaisesRegex(Failure, "no member of cluster edge uses"):
            self.cluster.join("b", token, "--store", self.url.replace("/app?", "/copy?"))
        keys = "SELECT * FROM ClusterKeys; SELECT * FROM Systems"
        before = self.sql(keys)
        self.cluster.join("b", token, "--store", self.url)
        self.cluster.wait_for_members()
        self.assertEqual(self.sql(keys), before)
        self.cluster.run("b", "keys", "rotate")
        self.assertNotEqual(self.sql(keys), before)

    def test_a_rejoin_replaces_no_key_in_the_members_database(self):
        self.cluster.host("a").settings["store.poll"] = "10m"
        self.init()
        self.cluster.join("b", self.cluster.invite("a", "b"), "--store", self.url, start=False)
        token = self.cluster.invite("a", "b")
        # As if the members had just replaced the key that the issuer hands out.
        self.sql("UPDATE ClusterKeys SET KeyId = '0123-4567'")
        self.assertIn("Rejoined", self.cluster.join("b", token, "--rejoin", start=False))
        self.assertEqual(self.sql("SELECT KeyId FROM ClusterKeys"), "0123-4567")

    def hide_tables(self):
        """Leaves the database as 0.9.0 did."""
        self.add_application("public", is_granted=False)
        self.sql(f"{OWN_SCHEMA}; SET ROLE sotto; CREATE TABLE Systems {SYSTEMS};"
                 f"CREATE TABLE ClusterDiscovery {DISCOVERY}")

    def repair_hidden_tables(self, node="a"):
        finding = self.doctor(node)
        self.assertEqual(finding["level"], "WARN")
        for name in ("systems", "clusterdiscovery"):
            self.assertRegex(finding["text"], rf"\w+\.{name}, which hides \w+\.{name}")
            self.assertEqual(len(self.tables(name)), 2)
        self.follow_advice(finding["fix"])
        self.expect_application_works()

    def test_doctor_gives_the_repair_for_hidden_tables(self):
        self.hide_tables()
        self.start_replica("r1")
        self.start_replica("r2")
        self.cluster.wait_for_members()
        self.repair_hidden_tables("r1")
        self.start_replica("r3")
        self.cluster.wait_for_members()
        self.check_cluster("public", "r1")

    def test_the_repair_keeps_an_encrypted_key(self):
        self.hide_tables()
        self.init(start=False)
        kek = f"{self.cluster.folder}/kek"
        self.cluster.local("a", "kek", "generate", "--to", kek)
        self.cluster.host("a").settings["encryption.kek"] = f"file:{kek}"
        self.cluster.environment["SOTTO_ENCRYPTION__KEK"] = f"file:{kek}"
        self.cluster.start("a")
        self.repair_hidden_tables()
        self.cluster.run("a", "keys", "rotate")
        self.cluster.run("a", "keys", "verify")
        self.assertEqual(self.sql(f"SELECT Value FROM Systems WHERE Name = '{SHARED}'"), self.key)

    def test_doctor_finds_tables_that_are_hidden_from_another_role(self):
        self.add_application("chat", is_granted=False)
        self.init()
        self.set_path("public, chat", role="app")
        self.repair_hidden_tables()
        self.cluster.stop("a")
        self.cluster.start("a")
        self.check_cluster("chat", "a")


class MariadbTest(ServerCase):
    FIND_TABLES = ""

    @classmethod
    def setUpClass(cls):
        cls.start_server(MariadbServer)

    def setUp(self):
        super().setUp()
        self.server.sql("DROP DATABASE app; CREATE DATABASE app; DROP TABLE IF EXISTS copy.Systems;"
                        "DROP USER IF EXISTS sotto@localhost, sotto; CREATE USER sotto;"
                        "GRANT SELECT ON app.* TO sotto; GRANT SELECT ON copy.* TO sotto", "")

    def test_the_schema_sql_acts_on_the_database_in_the_url(self):
        self.add_systems("Systems")
        self.assertIn("may not create sotto's tables", self.init(start=False))
        self.server.sql(self.schema_sql(), "copy")
        self.assertEqual(self.sql("SHOW TABLES IN copy"), "")
        self.cluster.start("a")
        self.expect_follows("Systems")

    def test_a_column_without_a_default_is_explained(self):
        self.sql("GRANT ALL ON app.* TO sotto; CREATE TABLE systems "
                 "(Id INTEGER NOT NULL, Name VARCHAR(64), Value VARCHAR(1024))")
        self.check_a_column_needs_a_default()

    def test_tables_in_lower_case_get_no_twins(self):
        self.sql(f"GRANT ALL ON app.* TO sotto; CREATE TABLE clusterdiscovery {DISCOVERY}")
        self.add_systems("systems")
        self.check_twins_are_refused("systems", "clusterdiscovery")

    def test_doctor_gives_the_repair_for_twins(self):
        self.add_systems("systems")
        self.sql(f"CREATE TABLE Systems {SYSTEMS}")
        self.check_doctor_repairs_twins()

    def test_other_tables_are_named_and_a_view_selects_one(self):
        self.sql("GRANT ALL ON app.* TO sotto; CREATE TABLE systems (Name VARCHAR(64))")
        self.add_systems("copy.Systems")
        output = self.init(start=False)
        self.assertIn("app.systems, because its name differs in letter case", output)
        self.assertIn("copy.Systems, because store.url names another database", output)
        self.sql("DROP TABLE Systems; CREATE VIEW Systems AS SELECT Name, Value FROM copy.Systems")
        self.cluster.start("a")
        self.expect_follows("copy.Systems")
