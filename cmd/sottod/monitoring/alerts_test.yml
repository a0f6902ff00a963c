# promtool test rules alerts_test.yml
rule_files: [alerts.yml]
evaluation_interval: 1m

tests:
  - name: a healthy cluster of three is silent, through a restart and a change of the key
    interval: 1m
    input_series:
      - {series: 'up{job="sotto", instance="a"}', values: "1x60"}
      - {series: 'up{job="sotto", instance="b"}', values: "1x20 0 1x38"}
      - {series: 'up{job="sotto", instance="c"}', values: "1x60"}
      - {series: 'sotto_node_info{job="sotto", instance="a", cluster="edge", node="a"}', values: "1x60"}
      - {series: 'sotto_node_info{job="sotto", instance="b", cluster="edge", node="b"}', values: "1x60"}
      - {series: 'sotto_node_info{job="sotto", instance="c", cluster="edge", node="c"}', values: "1x60"}
      - {series: 'sotto_members{job="sotto", instance="a", state="alive"}', values: "3x20 2 3x38"}
      - {series: 'sotto_members{job="sotto", instance="a", state="dead"}', values: "0x20 1 0x38"}
      - {series: 'sotto_members{job="sotto", instance="c", state="alive"}', values: "3x60"}
      - {series: 'sotto_views_known{job="sotto", instance="a"}', values: "2x60"}
      - {series: 'sotto_views_agreeing{job="sotto", instance="a"}', values: "2x20 1 2x38"}
      - {series: 'sotto_health_findings{job="sotto", instance="a", level="red"}', values: "0x60"}
      - {series: 'sotto_health_findings{job="sotto", instance="a", level="yellow"}', values: "0x20 1x10 0x28"}
      - {series: 'sotto_frames_dropped_total{job="sotto", instance="a", reason="bad_tag"}', values: "7x60"}
      - {series: 'sotto_key_seals_total{job="sotto", instance="a", key_id="11"}', values: "0+100x30"}
      - {series: 'sotto_key_seals_total{job="sotto", instance="a", key_id="22"}', values: "_x31 0+100x28"}
      - {series: 'sotto_key_seals_total{job="sotto", instance="c", key_id="11"}', values: "0+100x32"}
      - {series: 'sotto_key_seals_total{job="sotto", instance="c", key_id="22"}', values: "_x33 0+100x26"}
      - {series: 'sotto_cert_expiry_timestamp_seconds{job="sotto", instance="a", cert="node"}', values: "864000x60"}
      - {series: 'sotto_cert_expiry_timestamp_seconds{job="sotto", instance="a", cert="crl"}', values: "200000x60"}
      - {series: 'sotto_cluster_finding{job="sotto", instance="a", code="DB_REFUSED", subject="a", level="yellow"}', values: "_x21 1x8 stale"}
      - {series: 'sotto_cluster_finding{job="sotto", instance="a", code="MEMBER_DEAD", subject="b", level="yellow"}', values: "_x21 1 stale"}
    alert_rule_test:
      - {eval_time: 21m, alertname: SottoNotScraped, exp_alerts: []}
      - {eval_time: 21m, alertname: SottoMemberDead, exp_alerts: []}
      - {eval_time: 21m, alertname: SottoMembersMissing, exp_alerts: []}
      - {eval_time: 21m, alertname: SottoViewsDiffer, exp_alerts: []}
      - {eval_time: 30m, alertname: SottoWarnings, exp_alerts: []}
      - {eval_time: 30m, alertname: SottoDatabaseDown, exp_alerts: []}
      - {eval_time: 59m, alertname: SottoUnhealthy, exp_alerts: []}
      - {eval_time: 59m, alertname: SottoFramesForged, exp_alerts: []}
      - {eval_time: 59m, alertname: SottoKeysDiffer, exp_alerts: []}
      - {eval_time: 59m, alertname: SottoCertificateEnds, exp_alerts: []}
      - {eval_time: 59m, alertname: SottoRevocationListEnds, exp_alerts: []}

  - name: a node that is down, and dead to the others
    interval: 1m
    input_series:
      - {series: 'up{job="sotto", instance="b"}', values: "1x5 0x20"}
      - {series: 'sotto_node_info{job="sotto", instance="a", cluster="edge", node="a"}', values: "1x25"}
      - {series: 'sotto_cluster_finding{job="sotto", instance="a", code="MEMBER_DEAD", subject="b", level="yellow"}', values: "_x6 1x20"}
    alert_rule_test:
      - eval_time: 9m
        alertname: SottoNotScraped
        exp_alerts:
          - exp_labels: {severity: warning, job: sotto, instance: b}
            exp_annotations:
              summary: "b cannot be scraped"
              description: "The node is down, or Prometheus cannot reach the address in http.bind."
      - eval_time: 9m
        alertname: SottoMemberDead
        exp_alerts:
          - exp_labels: {severity: warning, job: sotto, cluster: edge, subject: b}
            exp_annotations:
              summary: "Cluster edge has lost b"
              description: "The member stopped answering and did not leave. Read its log. A replica drops off the list by itself, and `sotto forget` removes a host that is permanently lost."

  - name: b is a replica that crashes, c is a host that returns, and d is forgotten after a long time
    interval: 30s
    input_series:
      - {series: 'sotto_node_info{job="sotto", instance="a", cluster="edge", node="a"}', values: "1x40"}
      - {series: 'sotto_cluster_finding{job="sotto", instance="a", code="MEMBER_DEAD", subject="b", level="yellow"}', values: "_x20 1 1 stale"}
      - {series: 'sotto_member_state{job="sotto", instance="a", member="b", state="dead"}', values: "0x19 1 1 stale"}
      - {series: 'sotto_cluster_finding{job="sotto", instance="a", code="MEMBER_DEAD", subject="c", level="yellow"}', values: "_x20 1 1 stale"}
      - {series: 'sotto_member_state{job="sotto", instance="a", member="c", state="dead"}', values: "0x19 1 1 0x18"}
      - {series: 'sotto_cluster_finding{job="sotto", instance="a", code="MEMBER_DEAD", subject="d", level="yellow"}', values: "1x21 stale"}
      - {series: 'sotto_member_state{job="sotto", instance="a", member="d", state="dead"}', values: "1x21 stale"}
    alert_rule_test:
      - eval_time: 13m
        alertname: SottoMemberDead
        exp_alerts:
          - exp_labels: {severity: warning, job: sotto, cluster: edge, subject: b}
            exp_annotations:
              summary: "Cluster edge has lost b"
              description: "The member stopped answering and did not leave. Read its log. A replica drops off the list by itself, and `sotto forget` removes a host that is permanently lost."
      - {eval_time: 16m, alertname: SottoMemberDead, exp_alerts: []}

  - name: one node of three stays alone, and only its own cluster says so
    interval: 1m
    input_series:
      - {series: 'sotto_node_info{job="sotto", instance="a", cluster="edge", node="a"}', values: "1x10"}
      - {series: 'sotto_node_info{job="sotto", instance="b", cluster="edge", node="b"}', values: "1x10"}
      - {series: 'sotto_node_info{job="sotto", instance="c", cluster="edge", node="c"}', values: "1x10"}
      - {series: 'sotto_node_info{job="sotto", instance="z", cluster="core", node="z"}', values: "1x10"}
      - {series: 'sotto_members{job="sotto", instance="a", state="alive"}', values: "2x10"}
      - {series: 'sotto_members{job="sotto", instance="b", state="alive"}', values: "2x10"}
      - {series: 'sotto_members{job="sotto", instance="c", state="alive"}', values: "1x10"}
      - {series: 'sotto_members{job="sotto", instance="z", state="alive"}', values: "1x10"}
    alert_rule_test:
      - eval_time: 5m
        alertname: SottoMembersMissing
        exp_alerts:
          - exp_labels: {severity: critical, cluster: edge}
            exp_annotations:
              summary: "A node in cluster edge sees only 1 live member(s)"
              description: "Prometheus can scrape more nodes than that. The network is partitioned, or a node has not joined. Run `sotto status` on each node."

  - name: what a single node tells of itself
    interval: 1m
    input_series:
      - {series: 'sotto_views_known{job="sotto", instance="a"}', values: "4x60"}
      - {series: 'sotto_views_agreeing{job="sotto", instance="a"}', values: "3x60"}
      - {series: 'sotto_health_findings{job="sotto", instance="a", level="red"}', values: "1x60"}
      - {series: 'sotto_health_findings{job="sotto", instance="a", level="yellow"}', values: "2x60"}
      - {series: 'sotto_frames_dropped_total{job="sotto", instance="a", reason="bad_tag"}', values: "0+3x60"}
      - {series: 'sotto_frames_dropped_total{job="sotto", instance="a", reason="replay_old"}', values: "0+3x60"}
      - {series: 'sotto_cert_expiry_timestamp_seconds{job="sotto", instance="a", cert="node"}', values: "86400x60"}
      - {series: 'sotto_cert_expiry_timestamp_seconds{job="sotto", instance="a", cert="crl"}', values: "7200x60"}
      - {series: 'sotto_node_info{job="sotto", instance="a", cluster="edge", node="a"}', values: "1x60"}
      - {series: 'sotto_cluster_finding{job="sotto", instance="a", code="ISOLATED", subject="a", level="red"}', values: "1x60"}
      - {series: 'sotto_cluster_finding{job="sotto", instance="a", code="KEY_PLAIN", subject="a", level="yellow"}', values: "1x60"}
      - {series: 'sotto_cluster_finding{job="sotto", instance="a", code="DB_REFUSED", subject="a", level="yellow"}', values: "1x60"}
    alert_rule_test:
      - eval_time: 3m
        alertname: SottoViewsDiffer
        exp_alerts:
          - exp_labels: {severity: warning, job: sotto, instance: a}
            exp_annotations:
              summary: "The member list of other nodes differs from that of a"
              description: "Member lists normally converge within seconds. Run `sotto reach` to find nodes that cannot reach each other."
      - eval_time: 2m
        alertname: SottoUnhealthy
        exp_alerts:
          - exp_labels: {severity: critical, job: sotto, instance: a, cluster: edge, code: ISOLATED, subject: a, level: red}
            exp_annotations:
              summary: "ISOLATED on a"
              description: "Run `sotto status` on an affected host to see the problem and how to fix it."
      - eval_time: 31m
        alertname: SottoWarnings
        exp_alerts:
          - exp_labels: {severity: warning, job: sotto, instance: a, cluster: edge, code: KEY_PLAIN, subject: a, level: yellow}
            exp_annotations:
              summary: "KEY_PLAIN on a"
              description: "Run `sotto status` on an affected host to see the problem and how to fix it."
      - eval_time: 10m
        alertname: SottoFramesForged
        exp_alerts:
          - exp_labels: {severity: warning, job: sotto, instance: a, reason: bad_tag}
            exp_annotations:
              summary: "a is receiving packets that fail authentication"
              description: "The packets are forged or corrupted in transit. See `sotto explain bad_tag`."
      - eval_time: 0m
        alertname: SottoCertificateEnds
        exp_alerts:
          - exp_labels: {severity: critical, job: sotto, instance: a, cert: node}
            exp_annotations:
              summary: "A certificate on a expires in 1d 0h 0m 0s"
              description: "Run `sotto status` on that host. It names the certificate, and says how to renew it."
      - eval_time: 0m
        alertname: SottoRevocationListEnds
        exp_alerts:
          - exp_labels: {severity: warning, job: sotto, instance: a, cert: crl}
            exp_annotations:
              summary: "A certificate revocation list on a expires in 2h 0m 0s"
              description: "Replace the file in sync.tls.crl with a renewed list, and run `sotto reload`."
      - eval_time: 11m
        alertname: SottoDatabaseDown
        exp_alerts:
          - exp_labels: {severity: warning, job: sotto, instance: a, cluster: edge, subject: a}
            exp_annotations:
              summary: "a cannot use the database"
              description: "The node keeps its current keys, but cannot rotate them. Locks from the database stop there, and so do their jobs. New replicas cannot join without the database. Run `sotto status`."

  - name: a node that stays behind a change of the key
    interval: 1m
    input_series:
      - {series: 'sotto_node_info{job="sotto", instance="a", cluster="edge", node="a"}', values: "1x30"}
      - {series: 'sotto_node_info{job="sotto", instance="b", cluster="edge", node="b"}', values: "1x30"}
      - {series: 'sotto_key_seals_total{job="sotto", instance="a", key_id="22"}', values: "0+9x30"}
      - {series: 'sotto_key_seals_total{job="sotto", instance="b", key_id="11"}', values: "0+9x30"}
    alert_rule_test:
      - {eval_time: 14m, alertname: SottoKeysDiffer, exp_alerts: []}
      - eval_time: 16m
        alertname: SottoKeysDiffer
        exp_alerts:
          - exp_labels: {severity: warning, cluster: edge}
            exp_annotations:
              summary: "Nodes in cluster edge encrypt with 2 different keys"
              description: "A key rotation normally takes seconds. Run `sotto keys status` to find the nodes that use an old key."

  - name: a leaked key that a stopped host keeps alive
    interval: 1m
    input_series:
      - {series: 'sotto_cluster_finding{job="sotto", instance="a", code="KEY_NOT_DESTROYED", subject="a", level="yellow"}', values: "1x10"}
      - {series: 'sotto_cluster_finding{job="sotto", instance="a", code="KEY_PLAIN", subject="a", level="yellow"}', values: "1x10"}
      - {series: 'sotto_node_info{job="sotto", instance="a", cluster="edge", node="a"}', values: "1x40"}
      - {series: 'sotto_unmet_blocked_by{job="sotto", instance="a", code="KEY_NOT_DESTROYED", member="c"}', values: "1x10"}
    alert_rule_test:
      - {eval_time: 2m, alertname: SottoKeyExposed, exp_alerts: []}
      - {eval_time: 2m, alertname: SottoKeyChangeBlocked, exp_alerts: []}
      - eval_time: 6m
        alertname: SottoKeyExposed
        exp_alerts:
          - exp_labels: {severity: critical, job: sotto, instance: a, cluster: edge, code: KEY_NOT_DESTROYED, subject: a, level: yellow}
            exp_annotations:
              summary: "An eviction or leak response is unfinished: KEY_NOT_DESTROYED (a)"
              description: "Run `sotto status`. It names the host that blocks it and the command that helps."
      - eval_time: 6m
        alertname: SottoKeyChangeBlocked
        exp_alerts:
          - exp_labels: {severity: warning, job: sotto, instance: a, cluster: edge, code: KEY_NOT_DESTROYED, member: c}
            exp_annotations:
              summary: "c blocks a key change or an eviction (KEY_NOT_DESTROYED)"
              description: "Run `sotto status` to see the command that helps."

  - name: two clusters whose targets have their own label cluster
    interval: 1m
    input_series:
      - {series: 'sotto_node_info{job="sotto", instance="a", cluster="prod", exported_cluster="edge"}', values: "1x30"}
      - {series: 'sotto_members{job="sotto", instance="a", cluster="prod", state="alive"}', values: "1x30"}
      - {series: 'sotto_key_seals_total{job="sotto", instance="a", cluster="prod", key_id="aa"}', values: "0+100x30"}
      - {series: 'sotto_node_info{job="sotto", instance="b", cluster="prod", exported_cluster="core"}', values: "1x30"}
      - {series: 'sotto_members{job="sotto", instance="b", cluster="prod", state="alive"}', values: "1x30"}
      - {series: 'sotto_key_seals_total{job="sotto", instance="b", cluster="prod", key_id="bb"}', values: "0+100x30"}
      - {series: 'sotto_cluster_finding{job="sotto", instance="b", cluster="prod", code="MEMBER_DEAD", subject="c", level="yellow"}', values: "1x30"}
    alert_rule_test:
      - {eval_time: 20m, alertname: SottoMembersMissing, exp_alerts: []}
      - {eval_time: 20m, alertname: SottoKeysDiffer, exp_alerts: []}
      - eval_time: 20m
        alertname: SottoMemberDead
        exp_alerts:
          - exp_labels: {severity: warning, job: sotto, cluster: prod, exported_cluster: core, subject: c}
            exp_annotations:
              summary: "Cluster core has lost c"
              description: "The member stopped answering and did not leave. Read its log. A replica drops off the list by itself, and `sotto forget` removes a host that is permanently lost."

  - name: an address loses its holder, and a job's lock starts to expire
    interval: 1m
    input_series:
      - {series: 'sotto_node_info{job="sotto", instance="a", cluster="edge"}', values: "1x30"}
      - {series: 'sotto_lock_held{job="sotto", instance="a", lock="vip-web"}', values: "1x10 0x19"}
      - {series: 'sotto_lock_held{job="sotto", instance="a", lock="backup"}', values: "0x30"}
      - {series: 'sotto_lock_expiries_total{job="sotto", instance="a", lock="backup"}', values: "0x10 1+1x19"}
    alert_rule_test:
      - {eval_time: 11m, alertname: SottoLockHasNoHolder, exp_alerts: []}
      - {eval_time: 11m, alertname: SottoLockKeepsExpiring, exp_alerts: []}
      - eval_time: 20m
        alertname: SottoLockHasNoHolder
        exp_alerts:
          - exp_labels: {severity: critical, cluster: edge, lock: vip-web}
            exp_annotations:
              summary: "No host holds lock vip-web"
              description: "Run `sotto status` on the hosts that compete for it. For a virtual IP address, also run `systemctl status sotto-vip@*`."
      - eval_time: 20m
        alertname: SottoLockKeepsExpiring
        exp_alerts:
          - exp_labels: {severity: warning, cluster: edge, lock: backup}
            exp_annotations:
              summary: "Lock backup keeps losing its holder"
              description: "Its holders crash or cannot reach the voters or the database. Search the logs for lock_expired to see which ones."

  - name: each node records some of the expiries of a lock in the database
    interval: 1m
    input_series:
      - {series: 'sotto_node_info{job="sotto", instance="a", cluster="edge"}', values: "1x30"}
      - {series: 'sotto_node_info{job="sotto", instance="b", cluster="edge"}', values: "1x30"}
      - {series: 'sotto_lock_expiries_total{job="sotto", instance="a", lock="backup", granted_by="database"}', values: "0x10 1 2x18"}
      - {series: 'sotto_lock_expiries_total{job="sotto", instance="b", lock="backup", granted_by="database"}', values: "0x14 1 2x14"}
    alert_rule_test:
      - {eval_time: 14m, alertname: SottoLockKeepsExpiring, exp_alerts: []}
      - eval_time: 20m
        alertname: SottoLockKeepsExpiring
        exp_alerts:
          - exp_labels: {severity: warning, cluster: edge, lock: backup}
            exp_annotations:
              summary: "Lock backup keeps losing its holder"
              description: "Its holders crash or cannot reach the voters or the database. Search the logs for lock_expired to see which ones."

  - name: a service loses its last instance
    interval: 1m
    input_series:
      - {series: 'sotto_node_info{job="sotto", instance="a", cluster="edge", node="a"}', values: "1x40"}
      - {series: 'sotto_served_instances{job="sotto", instance="a", service="web"}', values: "1 0x10"}
      - {series: 'sotto_served_instances{job="sotto", instance="a", service="db"}', values: "1x11"}
    alert_rule_test:
      - {eval_time: 2m, alertname: SottoServiceDown, exp_alerts: []}
      - eval_time: 5m
        alertname: SottoServiceDown
        exp_alerts:
          - exp_labels: {severity: critical, job: sotto, instance: a, cluster: edge, service: web, subject: web}
            exp_annotations:
              summary: "Service web has no served instance"
              description: "At least one node sees none. Run `sotto services` to see why each instance is out of service."

  - name: the last instance of a service is removed
    interval: 1m
    input_series:
      - {series: 'sotto_served_instances{job="sotto", instance="a", service="web"}', values: "1x60 stale"}
      - {series: 'sotto_served_instances{job="sotto", instance="a", service="db"}', values: "1x130"}
      - {series: 'sotto_served_instances{job="sotto", instance="down", service="db"}', values: "1x60 stale"}
      - {series: 'sotto_node_info{job="sotto", instance="a"}', values: "1x130"}
    alert_rule_test:
      - {eval_time: 60m, alertname: SottoServiceGone, exp_alerts: []}
      - eval_time: 65m
        alertname: SottoServiceGone
        exp_alerts:
          - exp_labels: {severity: warning, job: sotto, instance: a, service: web}
            exp_annotations:
              summary: "Service web has no instance any more"
              description: "The last instance was removed. `sotto events` shows where. This alert ends after an hour."
      - {eval_time: 125m, alertname: SottoServiceGone, exp_alerts: []}

  - name: a new target label removes no service
    interval: 1m
    input_series:
      - {series: 'sotto_served_instances{job="sotto", instance="a", service="web"}', values: "1x60 stale"}
      - {series: 'sotto_served_instances{job="sotto", instance="a", service="web", team="x"}', values: "_x61 1x10"}
      - {series: 'sotto_node_info{job="sotto", instance="a"}', values: "1x60 stale"}
      - {series: 'sotto_node_info{job="sotto", instance="a", team="x"}', values: "_x61 1x10"}
      # With a target label named "service", Prometheus renames the metric's own label.
      - {series: 'sotto_served_instances{job="sotto", instance="b", service="web"}', values: "1x60 stale"}
      - {series: 'sotto_served_instances{job="sotto", instance="b", service="x", exported_service="web"}', values: "_x61 1x10"}
      - {series: 'sotto_node_info{job="sotto", instance="b"}', values: "1x60 stale"}
      - {series: 'sotto_node_info{job="sotto", instance="b", service="x"}', values: "_x61 1x10"}
    alert_rule_test:
      - {eval_time: 65m, alertname: SottoServiceGone, exp_alerts: []}

  - name: a fresh short-lived certificate or revocation list is silent
    interval: 1m
    input_series:
      - {series: 'sotto_health_findings{job="sotto", instance="a", level="yellow"}', values: "0x10"}
      - {series: 'sotto_cert_expiry_timestamp_seconds{job="sotto", instance="a", cert="node"}', values: "86400x10"}
      - {series: 'sotto_cert_expiry_timestamp_seconds{job="sotto", instance="a", cert="crl"}', values: "86400x10"}
    alert_rule_test:
      - {eval_time: 5m, alertname: SottoCertificateEnds, exp_alerts: []}
      - {eval_time: 5m, alertname: SottoRevocationListEnds, exp_alerts: []}

  - name: only a certificate's own warning escalates
    interval: 1m
    input_series:
      - {series: 'sotto_health_findings{job="sotto", instance="a", level="yellow"}', values: "1x10"}
      - {series: 'sotto_health_finding{job="sotto", instance="a", code="DISK_FULL", level="yellow"}', values: "1x10"}
      - {series: 'sotto_health_finding{job="sotto", instance="a", code="CERT_EXPIRES_SOON", level="yellow"}', values: "_x7 1x3"}
      - {series: 'sotto_cert_expires_soon{job="sotto", instance="a", cert="node"}', values: "_x7 0 0 1 1"}
      - {series: 'sotto_cert_expiry_timestamp_seconds{job="sotto", instance="a", cert="node"}', values: "86400x10"}
      - {series: 'sotto_cert_expiry_timestamp_seconds{job="sotto", instance="a", cert="crl"}', values: "86400x10"}
    alert_rule_test:
      - {eval_time: 5m, alertname: SottoCertificateEnds, exp_alerts: []}
      - {eval_time: 8m, alertname: SottoCertificateEnds, exp_alerts: []}  # the warning is the CA's
      - {eval_time: 9m, alertname: SottoRevocationListEnds, exp_alerts: []}
    promql_expr_test:
      - expr: count(ALERTS{alertname="SottoCertificateEnds"})
        eval_time: 9m
        exp_samples: [{labels: "{}", value: 1}]

  - name: an HTTPS certificate alerts from its note until its renewal, also while scrapes fail
    interval: 1m
    input_series:
      - {series: 'up{job="sotto", instance="a"}', values: "1x9 0x29 1x5"}
      - {series: 'sotto_node_info{job="sotto", instance="a", cluster="edge", node="a"}', values: "1x9 stale _x29 1x5"}
      - {series: 'sotto_https_cert_expiry_timestamp_seconds{job="sotto", instance="a"}', values: "600x9 stale _x29 86400x5"}
      - {series: 'sotto_cluster_finding{job="sotto", instance="a", code="HTTPS_CERT_EXPIRES", subject="a", level="note"}', values: "_x5 1x4 stale"}
      # b is down, but its certificate is valid.
      - {series: 'up{job="sotto", instance="b"}', values: "1x9 0x35"}
      - {series: 'sotto_https_cert_expiry_timestamp_seconds{job="sotto", instance="b"}', values: "86400x9 stale"}
    alert_rule_test:
      - {eval_time: 4m, alertname: SottoHttpsCertificateExpires, exp_alerts: []}
      - eval_time: 6m
        alertname: SottoHttpsCertificateExpires
        exp_alerts:
          - exp_labels: {severity: warning, job: sotto, instance: a}
            exp_annotations:
              summary: "The HTTPS certificate of a expires in 4m 0s"
              description: &renew_https "Prometheus cannot scrape a node with an expired certificate. Replace the files of http.tls.cert and http.tls.key."
      - eval_time: 30m
        alertname: SottoHttpsCertificateExpires
        exp_alerts:
          - exp_labels: {severity: warning, job: sotto, instance: a}
            exp_annotations:
              summary: "The HTTPS certificate of a has expired"
              description: *renew_https
      - {eval_time: 41m, alertname: SottoHttpsCertificateExpires, exp_alerts: []}
    promql_expr_test:
      - expr: count(ALERTS)  # no other alert is even pending
        eval_time: 9m
        exp_samples: [{labels: "{}", value: 1}]

  - name: a dead voter raises no alert about locks
    interval: 1m
    input_series:
      - {series: 'sotto_node_info{job="sotto", instance="a", cluster="edge", node="a"}', values: "1x40"}
      - {series: 'sotto_node_info{job="sotto", instance="b", cluster="edge", node="b"}', values: "1x40"}
      - {series: 'sotto_node_info{job="sotto", instance="c", cluster="edge", node="c"}', values: "1 stale"}
      - {series: 'up{job="sotto", instance="c"}', values: "1 0x39"}
      - {series: 'sotto_cluster_finding{job="sotto", instance="a", code="MEMBER_DEAD", subject="c", level="yellow"}', values: "1x40"}
      - {series: 'sotto_cluster_finding{job="sotto", instance="b", code="MEMBER_DEAD", subject="c", level="yellow"}', values: "1x40"}
      - {series: 'sotto_cluster_finding{job="sotto", instance="a", code="LOCK_VOTER_DOWN", subject="c", level="yellow", cause="MEMBER_DEAD"}', values: "1x40"}
      - {series: 'sotto_cluster_finding{job="sotto", instance="b", code="LOCK_VOTER_DOWN", subject="c", level="yellow", cause="MEMBER_DEAD"}', values: "1x40"}
      - {series: 'sotto_members{job="sotto", instance="a", state="dead"}', values: "1x40"}
      - {series: 'sotto_health_findings{job="sotto", instance="a", level="yellow"}', values: "1x40"}
    promql_expr_test:
      - expr: count by (alertname, subject, service, lock) (ALERTS{alertstate="firing"})
        eval_time: 35m
        exp_samples:
          - {labels: '{alertname="SottoMemberDead", subject="c"}', value: 1}
          - {labels: '{alertname="SottoNotScraped"}', value: 1}

  - name: an isolated voter raises alerts only about itself
    interval: 1m
    input_series:
      - {series: 'sotto_node_info{job="sotto", instance="a", cluster="edge", node="a"}', values: "1x40"}
      - {series: 'sotto_node_info{job="sotto", instance="b", cluster="edge", node="b"}', values: "1x40"}
      - {series: 'sotto_cluster_finding{job="sotto", instance="a", code="MEMBER_DEAD", subject="b", level="yellow"}', values: "1x40"}
      - {series: 'sotto_cluster_finding{job="sotto", instance="b", code="ISOLATED", subject="b", level="red"}', values: "1x40"}
      - {series: 'sotto_cluster_finding{job="sotto", instance="b", code="MEMBER_DEAD", subject="a", level="yellow", cause="ISOLATED"}', values: "1x40"}
      - {series: 'sotto_cluster_finding{job="sotto", instance="b", code="LOCK_NO_MAJORITY", subject="b", level="yellow", cause="ISOLATED"}', values: "1x40"}
      - {series: 'sotto_health_finding{job="sotto", instance="b", code="LOCK_NO_MAJORITY"}', values: "1x40"}
      - {series: 'sotto_health_findings{job="sotto", instance="b", level="red"}', values: "1x40"}
      - {series: 'sotto_members{job="sotto", instance="b", state="alive"}', values: "1x40"}
    promql_expr_test:
      - expr: count by (alertname, subject, service, lock) (ALERTS{alertstate="firing"})
        eval_time: 35m
        exp_samples:
          - {labels: '{alertname="SottoUnhealthy", subject="b"}', value: 1}
          - {labels: '{alertname="SottoMemberDead", subject="b"}', value: 1}

  - name: four incidents raise their own alerts, and a note raises none
    interval: 1m
    input_series:
      - {series: 'sotto_node_info{job="sotto", instance="a", cluster="edge", node="a"}', values: "1x40"}
      - {series: 'sotto_node_info{job="sotto", instance="b", cluster="edge", node="b"}', values: "1x40"}
      - {series: 'sotto_cluster_finding{job="sotto", instance="a", code="DISK_FULL", subject="b", level="yellow"}', values: "1x40"}
      - {series: 'sotto_cluster_finding{job="sotto", instance="b", code="DISK_FULL", subject="b", level="yellow"}', values: "1x40"}
      - {series: 'sotto_cluster_finding{job="sotto", instance="a", code="CLOCK_SKEW", subject="a", level="note"}', values: "1x40"}
      - {series: 'sotto_cluster_finding{job="sotto", instance="a", code="DB_REFUSED", subject="a", level="yellow"}', values: "1x40"}
      - {series: 'sotto_cluster_finding{job="sotto", instance="b", code="DB_REFUSED", subject="b", level="yellow"}', values: "1x40"}
      - {series: 'sotto_sql_up{job="sotto", instance="a"}', values: "0x40"}
      - {series: 'sotto_cluster_finding{job="sotto", instance="a", code="VIP_NO_HOLDER", subject="front", level="yellow"}', values: "1x40"}
      - {series: 'sotto_cluster_finding{job="sotto", instance="b", code="VIP_NO_HOLDER", subject="front", level="yellow"}', values: "1x40"}
      - {series: 'sotto_cluster_finding{job="sotto", instance="a", code="SERVICE_FAILING", subject="web", level="yellow"}', values: "1x40"}
      - {series: 'sotto_cluster_finding{job="sotto", instance="b", code="SERVICE_FAILING", subject="web", level="yellow"}', values: "1x40"}
      - {series: 'sotto_served_instances{job="sotto", instance="a", service="web"}', values: "0x40"}
      - {series: 'sotto_served_instances{job="sotto", instance="b", service="web"}', values: "0x40"}
    promql_expr_test:
      - expr: count by (alertname, subject, service, lock) (ALERTS{alertstate="firing"})
        eval_time: 35m
        exp_samples:
          - {labels: '{alertname="SottoWarnings", subject="b"}', value: 1}
          - {labels: '{alertname="SottoDatabaseDown", subject="a"}', value: 1}
          - {labels: '{alertname="SottoDatabaseDown", subject="b"}', value: 1}
          - {labels: '{alertname="SottoLockHasNoHolder", lock="front"}', value: 1}
          - {labels: '{alertname="SottoServiceDown", service="web", subject="web"}', value: 2}
          - {labels: '{alertname="SottoWarnings", subject="web"}', value: 2}

  - name: the last node of a cluster reports the dead member and the locks
    interval: 1m
    input_series:
      - {series: 'sotto_node_info{job="sotto", instance="a", cluster="edge", node="a"}', values: "1x40"}
      - {series: 'sotto_cluster_finding{job="sotto", instance="a", code="ISOLATED", subject="a", level="red"}', values: "1x40"}
      - {series: 'sotto_cluster_finding{job="sotto", instance="a", code="MEMBER_DEAD", subject="b", level="yellow", cause="ISOLATED"}', values: "1x40"}
      - {series: 'sotto_cluster_finding{job="sotto", instance="a", code="LOCK_NO_MAJORITY", subject="a", level="yellow", cause="ISOLATED"}', values: "1x40"}
    promql_expr_test:
      - expr: count by (alertname, subject, service, lock) (ALERTS{alertstate="firing"})
        eval_time: 35m
        exp_samples:
          - {labels: '{alertname="SottoUnhealthy", subject="a"}', value: 1}
          - {labels: '{alertname="SottoMemberDead", subject="b"}', value: 1}
          - {labels: '{alertname="SottoLocksStopped"}', value: 1}

  - name: one node sees that locks have stopped
    interval: 1m
    input_series:
      - {series: 'sotto_node_info{job="sotto", instance="a", cluster="edge", node="a"}', values: "1x40"}
      - {series: 'sotto_node_info{job="sotto", instance="b", cluster="edge", node="b"}', values: "1x40"}
      - {series: 'sotto_health_finding{job="sotto", instance="a", code="LOCK_NO_MAJORITY"}', values: "1x40"}
    alert_rule_test:
      - {eval_time: 0m, alertname: SottoLocksStopped, exp_alerts: []}
      - eval_time: 2m
        alertname: SottoLocksStopped
        exp_alerts:
          - exp_labels: {severity: critical, cluster: edge}
            exp_annotations:
              summary: "Locks have stopped in cluster edge"
              description: "The voters have no majority, or the database cannot grant locks. Run `sotto status` to see why."

  - name: a flapping host neither alerts nor delays another host's alert
    interval: 1m
    input_series:
      - {series: 'sotto_node_info{job="sotto", instance="a:7951", cluster="edge", node="a"}', values: "1x40"}
      - {series: 'sotto_node_info{job="sotto", instance="b:7951", cluster="edge", node="b"}', values: "1x40"}
      - {series: 'sotto_cluster_finding{job="sotto", instance="a:7951", code="DISK_FULL", subject="a", level="yellow"}', values: "1x40"}
      - {series: 'sotto_cluster_finding{job="sotto", instance="a:7951", code="DISK_FULL", subject="b", level="yellow"}', values: "1x5 stale 1x5 stale 1x5 stale 1x5 stale 1x5 stale"}
      - {series: 'sotto_cluster_finding{job="sotto", instance="a:7951", code="DB_REFUSED", subject="a", level="yellow"}', values: "1x40"}
      - {series: 'sotto_cluster_finding{job="sotto", instance="a:7951", code="DB_REFUSED", subject="b", level="yellow"}', values: "1x5 stale 1x5 stale 1x5 stale 1x5 stale 1x5 stale"}
    promql_expr_test:
      - expr: count by (alertname, subject, job, instance) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="SottoDatabaseDown", subject="a", job="sotto", instance="a:7951"}', value: 1}
      - expr: count by (alertname, subject, job, instance) (ALERTS{alertstate="firing"})
        eval_time: 29m
        exp_samples:
          - {labels: '{alertname="SottoDatabaseDown", subject="a", job="sotto", instance="a:7951"}', value: 1}
      - expr: count by (alertname, subject, job, instance) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="SottoDatabaseDown", subject="a", job="sotto", instance="a:7951"}', value: 1}
          - {labels: '{alertname="SottoWarnings", subject="a", job="sotto", instance="a:7951"}', value: 1}

  - name: duplicate names and services get the instance that reports them
    interval: 1m
    input_series:
      - {series: 'sotto_node_info{job="sotto", instance="a:7951", cluster="edge", node="a"}', values: "1x40"}
      - {series: 'sotto_node_info{job="sotto", instance="b:7951", cluster="edge", node="b"}', values: "1x40"}
      - {series: 'sotto_node_info{job="sotto", instance="twin:7951", cluster="edge", node="b"}', values: "1x40"}
      - {series: 'sotto_cluster_finding{job="sotto", instance="a:7951", code="MINORITY", subject="a", level="red"}', values: "1x40"}
      - {series: 'sotto_cluster_finding{job="sotto", instance="a:7951", code="NAME_CONFLICT", subject="b", level="red"}', values: "1x40"}
      - {series: 'sotto_cluster_finding{job="sotto", instance="a:7951", code="SERVICE_FAILING", subject="a", level="yellow"}', values: "1x40"}
      - {series: 'sotto_cluster_finding{job="sotto", instance="a:7951", code="SERVICE_FAILING", subject="web", level="yellow"}', values: "1x40"}
    promql_expr_test:
      - expr: count by (alertname, subject, job, instance) (ALERTS{alertstate="firing"})
        eval_time: 35m
        exp_samples:
          - {labels: '{alertname="SottoUnhealthy", subject="a", job="sotto", instance="a:7951"}', value: 1}
          - {labels: '{alertname="SottoUnhealthy", subject="b", job="sotto", instance="a:7951"}', value: 1}
          - {labels: '{alertname="SottoWarnings", subject="a", job="sotto", instance="a:7951"}', value: 1}
          - {labels: '{alertname="SottoWarnings", subject="web", job="sotto", instance="a:7951"}', value: 1}

  - name: each host with a critical finding has its own alert
    interval: 1m
    input_series:
      - {series: 'sotto_node_info{job="sotto", instance="a", cluster="edge", node="a"}', values: "1x20"}
      - {series: 'sotto_cluster_finding{job="sotto", instance="a", code="CERT_EXPIRED", subject="a", level="red"}', values: "1x20"}
      - {series: 'sotto_cluster_finding{job="sotto", instance="a", code="CERT_EXPIRED", subject="b", level="red"}', values: "_x5 1x9"}
      - {series: 'sotto_cluster_finding{job="sotto", instance="a", code="CERT_EXPIRED", subject="c", level="red"}', values: "_x8 1x9"}
    promql_expr_test:
      - expr: count by (subject) (ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples:
          - {labels: '{subject="a"}', value: 1}
      - expr: count by (subject) (ALERTS{alertstate="firing"})
        eval_time: 9m
        exp_samples:
          - {labels: '{subject="a"}', value: 1}
          - {labels: '{subject="b"}', value: 1}
          - {labels: '{subject="c"}', value: 1}

  - name: an isolated node does not turn a failed scrape into a lost member
    interval: 1m
    input_series:
      - {series: 'sotto_node_info{job="sotto", instance="a", cluster="edge", node="a"}', values: "1x20"}
      - {series: 'sotto_node_info{job="sotto", instance="b", cluster="edge", node="b"}', values: "1 stale"}
      - {series: 'up{job="sotto", instance="b"}', values: "1 0x9"}
      - {series: 'sotto_cluster_finding{job="sotto", instance="a", code="ISOLATED", subject="a", level="red"}', values: "1x20"}
      - {series: 'sotto_cluster_finding{job="sotto", instance="a", code="MEMBER_DEAD", subject="many members", level="yellow", cause="ISOLATED"}', values: "1x20"}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="SottoUnhealthy"}', value: 1}
          - {labels: '{alertname="SottoNotScraped"}', value: 1}

  - name: forged packets alert after a restart
    interval: 1m
    input_series:
      - {series: 'sotto_start_time_seconds{job="sotto", instance="a"}', values: "0 30x30"}
      - {series: 'sotto_frames_dropped_total{job="sotto", instance="a", reason="bad_tag"}', values: "0+3x30"}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 11m
        exp_samples:
          - {labels: '{alertname="SottoFramesForged"}', value: 1}

  - name: forged packets alert on a host that restarts every nine minutes
    interval: 15s
    input_series:
      - {series: 'sotto_start_time_seconds{job="sotto", instance="a"}', values: "0 15x35 555x35"}
      - {series: 'sotto_frames_dropped_total{job="sotto", instance="a", reason="bad_tag"}', values: "0 1+1x35 1+1x35"}
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertstate="firing"}[1h]) > bool 10
        eval_time: 17m
        exp_samples:
          - {labels: '{alertname="SottoFramesForged", alertstate="firing", severity="warning", job="sotto", instance="a", reason="bad_tag"}', value: 1}

  # From here on, each value is the number of minutes for which the alert has fired.
  - name: a crashed host's alerts have its target labels
    interval: 1m
    input_series:
      - {series: 'sotto_node_info{job="sotto", instance="a", cluster="edge", node="a", team="db"}', values: "1x50"}
      - {series: 'sotto_node_info{job="sotto", instance="b", cluster="edge", node="b", team="web"}', values: "1 stale"}
      - {series: 'up{job="sotto", instance="b", team="web"}', values: "1 0x20"}
      - {series: 'sotto_cluster_finding{job="sotto", instance="a", code="MEMBER_DEAD", subject="b", level="yellow", team="db"}', values: "_ 1x20"}
    promql_expr_test:
      - expr: sum by (alertname, job, instance, team) (count_over_time(ALERTS{alertstate="firing"}[1h]))
        eval_time: 12m
        exp_samples:
          - {labels: '{alertname="SottoNotScraped", job="sotto", instance="b", team="web"}', value: 10}
          - {labels: '{alertname="SottoMemberDead", job="sotto", instance="b", team="web"}', value: 10}

  - name: a deleted pod's alert has the labels of its last target
    interval: 1m
    input_series:
      - {series: 'sotto_node_info{job="sotto", instance="a", cluster="edge", node="a"}', values: "1x50"}
      - {series: 'sotto_node_info{job="sotto", instance="old", cluster="edge", node="b"}', values: "1 stale"}
      - {series: 'sotto_node_info{job="sotto", instance="new", cluster="edge", node="b"}', values: "_ 1 stale"}
      - {series: 'sotto_cluster_finding{job="sotto", instance="a", code="MEMBER_DEAD", subject="b", level="yellow"}', values: "_ _ 1x20"}
    promql_expr_test:
      - expr: sum by (alertname, instance, subject) (count_over_time(ALERTS{alertstate="firing"}[1h]))
        eval_time: 13m
        exp_samples:
          - {labels: '{alertname="SottoMemberDead", instance="new", subject="b"}', value: 10}

  - name: a firewalled host alerts steadily, although it flaps
    interval: 1m
    input_series:
      - {series: 'sotto_node_info{job="sotto", instance="a", cluster="edge", node="a"}', values: "1x50"}
      - {series: 'sotto_node_info{job="sotto", instance="b", cluster="edge", node="b"}', values: "1 stale"}
      - {series: 'up{job="sotto", instance="b"}', values: "1 0x20"}
      - {series: 'sotto_cluster_finding{job="sotto", instance="a", code="MEMBER_DEAD", subject="b", level="yellow"}', values: "_ 1 stale 1 stale 1 stale 1 stale 1 stale 1 stale"}
    promql_expr_test:
      - expr: sum by (alertname, instance, subject) (count_over_time(ALERTS{alertstate="firing"}[1h]))
        eval_time: 12m
        exp_samples:
          - {labels: '{alertname="SottoNotScraped", instance="b"}', value: 10}

  - name: a scraped host that flaps alerts steadily, and does not accuse the others
    interval: 1m
    input_series:
      - {series: 'sotto_node_info{job="sotto", instance="a", cluster="edge", node="a"}', values: "1x50"}
      - {series: 'sotto_node_info{job="sotto", instance="b", cluster="edge", node="b"}', values: "1x50"}
      - {series: 'sotto_node_info{job="sotto", instance="c", cluster="edge", node="c"}', values: "1x50"}
      - {series: 'sotto_cluster_finding{job="sotto", instance="a", code="MEMBER_FLAPS", subject="c", level="note"}', values: "1 stale _x2 1 stale _x2 1 stale _x2 1 stale _x2 1 stale _x2 1 stale _x2 1 stale _x2"}
      - {series: 'sotto_cluster_finding{job="sotto", instance="b", code="MEMBER_FLAPS", subject="c", level="note"}', values: "1 stale _x2 1 stale _x2 1 stale _x2 1 stale _x2 1 stale _x2 1 stale _x2 1 stale _x2"}
      - {series: 'sotto_cluster_finding{job="sotto", instance="c", code="MEMBER_FLAPS", subject="a", level="note"}', values: "1 stale _x2 1 stale _x2 1 stale _x2 1 stale _x2 1 stale _x2 1 stale _x2 1 stale _x2"}
    promql_expr_test:
      - expr: sum by (alertname, instance, subject) (count_over_time(ALERTS{alertstate="firing"}[1h]))
        eval_time: 24m
        exp_samples:
          - {labels: '{alertname="SottoMemberFlapping", instance="c", subject="c"}', value: 10}
    alert_rule_test:
      - {eval_time: 14m, alertname: SottoMemberFlapping, exp_alerts: []}
      - eval_time: 15m
        alertname: SottoMemberFlapping
        exp_alerts:
          - exp_labels: {severity: warning, job: sotto, instance: c, cluster: edge, node: c, subject: c}
            exp_annotations:
              summary: "c keeps failing and returning"
              description: "Run `sotto status` and `sotto reach` on that host."

  - name: a fast and a slow crash loop alert steadily
    interval: 1m
    input_series:
      - {series: 'sotto_start_time_seconds{job="sotto", instance="fast"}', values: "0+60x50"}
      - {series: 'sotto_start_time_seconds{job="sotto", instance="slow"}', values: "0 stale _x3 300 stale _x3 600 stale _x3 900 stale _x3 1200 stale _x3 1500 stale _x3 1800 stale _x3 2100 stale _x3 2400 stale _x3 2700 stale _x3"}
    promql_expr_test:
      - expr: sum by (alertname, instance, subject) (count_over_time(ALERTS{alertstate="firing"}[1h]))
        eval_time: 49m
        exp_samples:
          - {labels: '{alertname="SottoKeepsRestarting", instance="fast"}', value: 46}
          - {labels: '{alertname="SottoKeepsRestarting", instance="slow"}', value: 30}
    alert_rule_test:
      - {eval_time: 3m, alertname: SottoKeepsRestarting, exp_alerts: []}
      - eval_time: 4m
        alertname: SottoKeepsRestarting
        exp_alerts:
          - exp_labels: {severity: warning, job: sotto, instance: fast}
            exp_annotations:
              summary: "The node on fast has restarted at least 4 times in 30 minutes"
              description: "Read the log of its service, or the container's previous log, to see why."

  - name: three planned restarts raise no alert
    interval: 1m
    input_series:
      - {series: 'up{job="sotto", instance="a"}', values: "1x2 0 1x1 0 1x1 0 1x30"}
      - {series: 'sotto_start_time_seconds{job="sotto", instance="a"}', values: "0x2 stale 200x1 stale 380x1 stale 560x30"}
      - {series: 'sotto_frames_dropped_total{job="sotto", instance="a", reason="bad_tag"}', values: "0x2 stale 2x1 stale 1x1 stale 3x30"}
    promql_expr_test:
      - expr: sum by (alertname, instance, subject) (count_over_time(ALERTS{alertstate="firing"}[1h]))
        eval_time: 40m
        exp_samples: []

  - name: each failing service alerts on its own host
    interval: 1m
    input_series:
      - {series: 'sotto_node_info{job="sotto", instance="a", cluster="edge", node="a"}', values: "1x50"}
      - {series: 'sotto_node_info{job="sotto", instance="b", cluster="edge", node="b"}', values: "1x50"}
      - {series: 'sotto_node_info{job="sotto", instance="c", cluster="edge", node="c"}', values: "1x50"}
      - {series: 'sotto_cluster_finding{job="sotto", instance="a", code="SERVICE_FAILING", subject="web", level="yellow"}', values: "1x50"}
      - {series: 'sotto_cluster_finding{job="sotto", instance="a", code="SERVICE_FAILING", subject="db", level="yellow"}', values: "1x50"}
      - {series: 'sotto_cluster_finding{job="sotto", instance="b", code="SERVICE_FAILING", subject="web", level="yellow"}', values: "1x50"}
      - {series: 'sotto_cluster_finding{job="sotto", instance="b", code="SERVICE_FAILING", subject="db", level="yellow"}', values: "1x50"}
      - {series: 'sotto_cluster_finding{job="sotto", instance="c", code="SERVICE_FAILING", subject="web", level="yellow"}', values: "1x50"}
      - {series: 'sotto_cluster_finding{job="sotto", instance="c", code="SERVICE_FAILING", subject="db", level="yellow"}', values: "1x50"}
      - {series: 'sotto_health_finding{job="sotto", instance="b", code="SERVICE_FAILING"}', values: "1x50"}
      - {series: 'sotto_health_finding_subject{job="sotto", instance="b", code="SERVICE_FAILING", subject="web"}', values: "1x50"}
      - {series: 'sotto_health_finding{job="sotto", instance="c", code="SERVICE_FAILING"}', values: "1x50"}
      - {series: 'sotto_health_finding_subject{job="sotto", instance="c", code="SERVICE_FAILING", subject="db"}', values: "1x50"}
    promql_expr_test:
      - expr: sum by (alertname, instance, subject) (count_over_time(ALERTS{alertstate="firing"}[1h]))
        eval_time: 39m
        exp_samples:
          - {labels: '{alertname="SottoWarnings", instance="b", subject="web"}', value: 10}
          - {labels: '{alertname="SottoWarnings", instance="c", subject="db"}', value: 10}

  - name: the alert about a failing service names its host
    interval: 1m
    input_series:
      - {series: 'sotto_node_info{job="sotto", instance="a", cluster="edge", node="a"}', values: "1x50"}
      - {series: 'sotto_node_info{job="sotto", instance="b", cluster="edge", node="b"}', values: "1x50"}
      - {series: 'sotto_cluster_finding{job="sotto", instance="a", code="SERVICE_FAILING", subject="web", level="yellow"}', values: "1x50"}
      - {series: 'sotto_cluster_finding{job="sotto", instance="b", code="SERVICE_FAILING", subject="web", level="yellow"}', values: "1x50"}
      - {series: 'sotto_health_finding_subject{job="sotto", instance="b", code="SERVICE_FAILING", subject="web"}', values: "1x50"}
    promql_expr_test:
      - expr: sum by (alertname, instance, subject) (count_over_time(ALERTS{alertstate="firing"}[1h]))
        eval_time: 39m
        exp_samples:
          - {labels: '{alertname="SottoWarnings", instance="b", subject="web"}', value: 10}
    alert_rule_test:
      - {eval_time: 29m, alertname: SottoWarnings, exp_alerts: []}
      - eval_time: 30m
        alertname: SottoWarnings
        exp_alerts:
          - exp_labels: {severity: warning, job: sotto, instance: b, cluster: edge, code: SERVICE_FAILING, level: yellow, subject: web}
            exp_annotations:
              summary: "b reports a failing instance of web"
              description: "Run `sotto status` on an affected host to see the problem and how to fix it."

  - name: a target label node does not move an alert
    interval: 1m
    input_series:
      - {series: 'sotto_node_info{job="sotto", instance="a", cluster="edge", node="b", exported_node="a"}', values: "1x50"}
      - {series: 'sotto_node_info{job="sotto", instance="b", cluster="edge", node="worker", exported_node="b"}', values: "1x50"}
      - {series: 'sotto_cluster_finding{job="sotto", instance="a", code="DISK_FULL", subject="b", level="yellow", node="b"}', values: "1x50"}
      - {series: 'sotto_cluster_finding{job="sotto", instance="b", code="DISK_FULL", subject="b", level="yellow", node="worker"}', values: "1x50"}
    promql_expr_test:
      - expr: sum by (alertname, instance, subject) (count_over_time(ALERTS{alertstate="firing"}[1h]))
        eval_time: 39m
        exp_samples:
          - {labels: '{alertname="SottoWarnings", instance="b", subject="b"}', value: 10}

  - name: a second sick host does not interrupt the first one's alert
    interval: 1m
    input_series:
      - {series: 'sotto_node_info{job="sotto", instance="a", cluster="edge", node="a"}', values: "1x50"}
      - {series: 'sotto_node_info{job="sotto", instance="b", cluster="edge", node="b"}', values: "1x50"}
      - {series: 'sotto_cluster_finding{job="sotto", instance="a", code="DISK_FULL", subject="a", level="yellow"}', values: "1x50"}
      - {series: 'sotto_cluster_finding{job="sotto", instance="a", code="DISK_FULL", subject="b", level="yellow"}', values: "_x10 1x40"}
      - {series: 'sotto_cluster_finding{job="sotto", instance="b", code="DISK_FULL", subject="a", level="yellow"}', values: "1x50"}
      - {series: 'sotto_cluster_finding{job="sotto", instance="b", code="DISK_FULL", subject="b", level="yellow"}', values: "_x10 1x40"}
    promql_expr_test:
      - expr: sum by (alertname, instance, subject) (count_over_time(ALERTS{alertstate="firing"}[1h]))
        eval_time: 49m
        exp_samples:
          - {labels: '{alertname="SottoWarnings", instance="a", subject="a"}', value: 20}
          - {labels: '{alertname="SottoWarnings", instance="b", subject="b"}', value: 10}

  - name: a failed scrape neither delays nor interrupts a warning
    interval: 1m
    input_series:
      - {series: 'sotto_node_info{job="sotto", instance="a", cluster="edge", node="a"}', values: "1x50"}
      - {series: 'sotto_node_info{job="sotto", instance="b", cluster="edge", node="b"}', values: "1x19 stale 1x13 stale 1x9"}
      - {series: 'up{job="sotto", instance="b"}', values: "1x19 0 1x13 0 1x9"}
      - {series: 'sotto_cluster_finding{job="sotto", instance="a", code="DISK_FULL", subject="b", level="yellow"}', values: "1x50"}
      - {series: 'sotto_cluster_finding{job="sotto", instance="b", code="DISK_FULL", subject="b", level="yellow"}', values: "1x19 stale 1x13 stale 1x9"}
    promql_expr_test:
      - expr: sum by (alertname, instance, subject) (count_over_time(ALERTS{alertstate="firing"}[1h]))
        eval_time: 39m
        exp_samples:
          - {labels: '{alertname="SottoWarnings", instance="b", subject="b"}', value: 10}

  - name: an unscraped member's finding alerts on each target that reports it
    interval: 1m
    input_series:
      - {series: 'sotto_node_info{job="sotto", instance="a", cluster="edge", node="a"}', values: "1x50"}
      - {series: 'sotto_node_info{job="sotto", instance="b", cluster="edge", node="b"}', values: "1x50"}
      - {series: 'sotto_cluster_finding{job="sotto", instance="a", code="DB_REFUSED", subject="c", level="yellow"}', values: "1x50"}
      - {series: 'sotto_cluster_finding{job="sotto", instance="b", code="DB_REFUSED", subject="c", level="yellow"}', values: "1x50"}
    promql_expr_test:
      - expr: sum by (alertname, instance, subject) (count_over_time(ALERTS{alertstate="firing"}[1h]))
        eval_time: 19m
        exp_samples:
          - {labels: '{alertname="SottoDatabaseDown", instance="a", subject="c"}', value: 10}
          - {labels: '{alertname="SottoDatabaseDown", instance="b", subject="c"}', value: 10}

  - name: many members alert on a healthy host only if they lack their own alerts
    interval: 1m
    input_series:
      - {series: 'sotto_node_info{job="sotto", instance="a", cluster="edge", node="a"}', values: "1x50"}
      - {series: 'sotto_node_info{job="sotto", instance="b", cluster="edge", node="b"}', values: "1x50"}
      - {series: 'sotto_node_info{job="sotto", instance="c", cluster="edge", node="c"}', values: "1x50"}
      - {series: 'sotto_node_info{job="sotto", instance="d", cluster="edge", node="d"}', values: "1x50"}
      - {series: 'sotto_node_info{job="sotto", instance="e", cluster="edge", node="e"}', values: "1x50"}
      - {series: 'sotto_node_info{job="sotto", instance="f", cluster="edge", node="f"}', values: "1x50"}
      - {series: 'sotto_node_info{job="sotto", instance="g", cluster="edge", node="g"}', values: "1x50"}
      - {series: 'sotto_cluster_finding{job="sotto", instance="a", code="DISK_FULL", subject="many members", level="yellow"}', values: "1x50"}
      - {series: 'sotto_cluster_finding{job="sotto", instance="a", code="RELOAD_FAILED", subject="many members", level="yellow"}', values: "1x50"}
      - {series: 'sotto_cluster_finding{job="sotto", instance="b", code="DISK_FULL", subject="b", level="yellow"}', values: "1x50"}
      - {series: 'sotto_cluster_finding{job="sotto", instance="c", code="DISK_FULL", subject="c", level="yellow"}', values: "1x50"}
      - {series: 'sotto_cluster_finding{job="sotto", instance="d", code="DISK_FULL", subject="d", level="yellow"}', values: "1x50"}
      - {series: 'sotto_cluster_finding{job="sotto", instance="e", code="DISK_FULL", subject="e", level="yellow"}', values: "1x50"}
      - {series: 'sotto_cluster_finding{job="sotto", instance="f", code="DISK_FULL", subject="f", level="yellow"}', values: "1x50"}
      - {series: 'sotto_cluster_finding{job="sotto", instance="g", code="DISK_FULL", subject="g", level="yellow"}', values: "1x50"}
    promql_expr_test:
      - expr: sum by (code) (count_over_time(ALERTS{alertstate="firing"}[1h]))
        eval_time: 30m
        exp_samples:
          - {labels: '{code="DISK_FULL"}', value: 6}
          - {labels: '{code="RELOAD_FAILED"}', value: 1}

  - name: a sixth death does not interrupt the first one's alert
    interval: 1m
    input_series:
      - {series: 'sotto_node_info{job="sotto", instance="a", cluster="edge", node="a"}', values: "1x50"}
      - {series: 'sotto_cluster_finding{job="sotto", instance="a", code="MEMBER_DEAD", subject="b", level="yellow"}', values: "1x4 stale"}
      - {series: 'sotto_cluster_finding{job="sotto", instance="a", code="MEMBER_DEAD", subject="many members", level="yellow"}', values: "_x5 1x20"}
      - {series: 'sotto_member_state{job="sotto", instance="a", member="b", state="dead"}', values: "1x50"}
    promql_expr_test:
      - expr: sum by (alertname, instance, subject) (count_over_time(ALERTS{alertstate="firing"}[1h]))
        eval_time: 11m
        exp_samples:
          - {labels: '{alertname="SottoMemberDead", subject="b"}', value: 10}
          - {labels: '{alertname="SottoMemberDead", subject="many members"}', value: 5}

  - name: a host's own report does not hide a graver one from another host
    interval: 1m
    input_series:
      - {series: 'sotto_node_info{job="sotto", instance="a", cluster="edge", node="a"}', values: "1x30"}
      - {series: 'sotto_node_info{job="sotto", instance="b", cluster="edge", node="b"}', values: "1x30"}
      - {series: 'sotto_cluster_finding{job="sotto", instance="a", code="ISSUER_UNUSABLE", subject="b", level="red"}', values: "1x30"}
      - {series: 'sotto_cluster_finding{job="sotto", instance="b", code="ISSUER_UNUSABLE", subject="b", level="yellow"}', values: "1x30"}
      - {series: 'sotto_cluster_finding{job="sotto", instance="a", code="ISSUER_PENDING", subject="b", level="yellow"}', values: "1x30"}
      - {series: 'sotto_cluster_finding{job="sotto", instance="b", code="ISSUER_PENDING", subject="b", level="note"}', values: "1x30"}
    promql_expr_test:
      - expr: sum by (alertname, instance) (count_over_time(ALERTS{alertstate="firing"}[1h]))
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="SottoUnhealthy", instance="a"}', value: 30}
          - {labels: '{alertname="SottoWarnings", instance="a"}', value: 1}
          - {labels: '{alertname="SottoWarnings", instance="b"}', value: 1}

  - name: a host that cannot be scraped keeps its alert while others report its finding
    interval: 1m
    input_series:
      - {series: 'sotto_node_info{job="sotto", instance="a", cluster="edge", node="a"}', values: "1x15"}
      - {series: 'sotto_node_info{job="sotto", instance="b", cluster="edge", node="b"}', values: "1x2 stale"}
      - {series: 'up{job="sotto", instance="b"}', values: "1x2 0x12"}
      - {series: 'sotto_cluster_finding{job="sotto", instance="a", code="CERT_EXPIRED", subject="b", level="red"}', values: "1x10 stale"}
      - {series: 'sotto_cluster_finding{job="sotto", instance="b", code="CERT_EXPIRED", subject="b", level="red"}', values: "1x2 stale"}
    promql_expr_test:
      - expr: sum by (alertname, instance) (count_over_time(ALERTS{alertstate="firing"}[1h]))
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="SottoUnhealthy", instance="b"}', value: 10}
          - {labels: '{alertname="SottoNotScraped", instance="b"}', value: 11}
