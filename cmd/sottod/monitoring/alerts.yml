# Alerts for a sotto cluster that Prometheus scrapes with `job_name: sotto`.
# alerts_test.yml has a case for each: promtool test rules alerts_test.yml
# If the targets have their own label `cluster`, Prometheus renames sotto's to `exported_cluster`.
# The rules therefore group by both labels.
groups:
  - name: sotto
    rules:
      - alert: SottoNotScraped
        expr: up{job="sotto"} == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot be scraped"
          description: "sottod is down on that host, or Prometheus cannot reach the address in http.bind."

      - alert: SottoMemberDead
        expr: >-
          max by (cluster, exported_cluster) (sotto_members{state="dead"}
          * on (job, instance) group_left (cluster, exported_cluster) sotto_node_info) > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Cluster {{ or $labels.exported_cluster $labels.cluster }} has {{ $value }} dead member(s)"
          description: "Run `sotto members` to list the dead members. Remove a permanently lost member with `sotto forget NAME`."

      - alert: SottoMembersMissing
        expr: >-
          min by (cluster, exported_cluster) (sotto_members{state="alive"}
          * on (job, instance) group_left (cluster, exported_cluster) sotto_node_info)
          < count by (cluster, exported_cluster) (sotto_node_info)
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "A node in cluster {{ or $labels.exported_cluster $labels.cluster }} sees only {{ $value }} live member(s)"
          description: "Prometheus can scrape more nodes than that. The network is partitioned, or a node has not joined. Run `sotto status` on each node."

      - alert: SottoViewsDiffer
        expr: sotto_views_agreeing < sotto_views_known
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The member list of other nodes differs from that of {{ $labels.instance }}"
          description: "Member lists normally converge within seconds. Run `sotto reach` to find nodes that cannot reach each other."

      - alert: SottoUnhealthy
        expr: sotto_health_findings{level="red"} > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} reports critical health"
          description: "Run `sotto status` on that host to see the problem and how to fix it."

      - alert: SottoWarnings
        expr: sotto_health_findings{level="yellow"} > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has reported a health warning for 30 minutes"
          description: "Run `sotto status` on that host to see the problem and how to fix it."

      - alert: SottoKeyExposed
        expr: >-
          sotto_health_finding{code=~"KEY_EXPOSED|KEY_NOT_DESTROYED|STORE_EXPOSED|EVICTED_ISSUER"} > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} reports an unfinished eviction or leak response ({{ $labels.code }})"
          description: "Run `sotto status` on that host. It names the host that blocks it and the command that helps."

      - alert: SottoKeyChangeBlocked
        expr: sotto_unmet_blocked_by > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.member }} blocks a key change or an eviction ({{ $labels.code }})"
          description: "Run `sotto status` on {{ $labels.instance }} to see the command that helps."

      - alert: SottoFramesForged
        expr: rate(sotto_frames_dropped_total{reason="bad_tag"}[5m]) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is receiving packets that fail authentication"
          description: "The packets are forged or corrupted in transit. See `sotto explain bad_tag`."

      - alert: SottoKeysDiffer
        expr: >-
          count by (cluster, exported_cluster) (count by (cluster, exported_cluster, key_id) (sotto_key_seals_total
          * on (job, instance) group_left (cluster, exported_cluster) sotto_node_info)) > 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Nodes in cluster {{ or $labels.exported_cluster $labels.cluster }} encrypt with {{ $value }} different keys"
          description: "A key rotation normally takes seconds. Run `sotto keys status` to find the nodes that use an old key."

      # These two escalate the node's own warning. A healthy node with short lifetimes stays silent.
      - alert: SottoCertificateEnds
        expr: >-
          sotto_cert_expiry_timestamp_seconds{cert!="crl"} - time() < 5 * 86400
          unless on (job, instance) sum by (job, instance) (sotto_health_findings{level=~"yellow|red"}) == 0
        labels: {severity: critical}
        annotations:
          summary: "A certificate on {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"
          description: "Run `sotto certs ls` on that host to find the certificate. docs/certificates.md explains how to renew it without a restart."

      - alert: SottoRevocationListEnds
        expr: >-
          sotto_cert_expiry_timestamp_seconds{cert="crl"} - time() < 86400
          unless on (job, instance) sum by (job, instance) (sotto_health_findings{level=~"yellow|red"}) == 0
        labels: {severity: warning}
        annotations:
          summary: "A certificate revocation list on {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"
          description: "Replace the file in sync.tls.crl with a renewed list, and run `systemctl reload sottod`."

      - alert: SottoDatabaseDown
        expr: sotto_sql_up == 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot reach its database"
          description: "The cluster keeps working with its current keys, but key rotation is paused."

      # A scheduled job's lock is normally free. Add other locks that must always have a holder.
      - alert: SottoLockHasNoHolder
        expr: >-
          max by (cluster, exported_cluster, lock) (sotto_lock_held{lock=~"vip(-.*)?"}
          * on (job, instance) group_left (cluster, exported_cluster) sotto_node_info) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "No host holds lock {{ $labels.lock }}"
          description: "Run `sotto lock voters` and `systemctl status sotto-vip@*` on the hosts that compete for it."

      - alert: SottoLockKeepsExpiring
        expr: >-
          min by (cluster, exported_cluster, lock) (increase(sotto_lock_expiries_total[15m])
          * on (job, instance) group_left (cluster, exported_cluster) sotto_node_info) >= 3
        labels: {severity: warning}
        annotations:
          summary: "Lock {{ $labels.lock }} keeps losing its holder"
          description: "Its holders crash or cannot reach the voters. Run `sotto events` on a voter to see which ones."

      - alert: SottoServiceDown
        expr: sotto_served_instances == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} sees no served instance of {{ or $labels.exported_service $labels.service }}"
          description: "Run `sotto services` on that host to see why each instance is out of service."

      - alert: SottoServiceGone
        expr: |
          (sotto_served_instances offset 1h unless sotto_served_instances)
          and on (job, instance) sotto_node_info
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} knows no instance of {{ or $labels.exported_service $labels.service }} any more"
          description: "The last instance was removed. `sotto events` shows where. This alert ends after an hour."
