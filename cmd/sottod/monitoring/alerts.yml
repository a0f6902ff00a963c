# Alerts for a sotto cluster that Prometheus scrapes with `job_name: sotto`.
# alerts_test.yml has a case for each: promtool test rules alerts_test.yml
# If the targets have their own label `cluster`, Prometheus renames sotto's to `exported_cluster`.
# The rules therefore group by both labels.
# An incident can raise several alerts. alertmanager.yml groups them into one notification.
groups:
  - name: sotto
    rules:
      # Each scraped member, with its name as `subject`. The value is the time of the scrape.
      - record: target:member:scraped
        expr: >-
          label_replace(label_replace(timestamp(sotto_node_info),
          "subject", "$1", "node", "(.+)"), "subject", "$1", "exported_node", "(.+)")
      # The same, and the last target of each member in the 3 days for which a dead member is listed.
      - record: target:member:known
        expr: >-
          target:member:scraped or on (cluster, exported_cluster, subject)
          topk by (cluster, exported_cluster, subject) (1, last_over_time(target:member:scraped[3d]))

      # Each finding of `sotto status`, once for each target that reports it.
      - record: target:finding:reported
        expr: sotto_cluster_finding * on (job, instance) group_left (cluster, exported_cluster) sotto_node_info
      - record: target:finding:causes
        expr: target:finding:reported{cause=""}
      - record: cluster:finding:causes
        expr: group by (job, cluster, exported_cluster, code, subject, level) (target:finding:causes)

      # The causes that a target reports about itself or its services.
      - record: target:finding:own
        expr: >-
          target:finding:causes{code!="SERVICE_FAILING", level!="note"} and on (job, instance, subject) target:member:scraped
          or target:finding:causes and on (job, instance, code, subject) sotto_health_finding_subject
      # While a target cannot be scraped, its warnings continue for 3 minutes.
      # A finding that other nodes still report continues for a day.
      - record: target:finding:unscraped
        expr: >-
          (last_over_time(target:finding:own{level="yellow"}[3m])
          or last_over_time(target:finding:own{code!="SERVICE_FAILING"}[1d])
          and on (cluster, exported_cluster, code, subject, level) cluster:finding:causes)
          and on (job, instance) up == 0
      # A cause alerts on the affected target. Without one, it alerts on each target that reports it.
      # "many members" stands for more than five, and is left out if that many have their own alerts.
      # The last clause keeps a cause that is critical only for another host.
      - record: target:finding:alerting
        expr: >-
          target:finding:own or target:finding:unscraped
          or on (cluster, exported_cluster, code, subject) target:finding:causes{subject!="many members"}
          or (target:finding:causes{subject="many members"} unless on (cluster, exported_cluster, code)
          count by (cluster, exported_cluster, code) (target:finding:own) > 5)
          or on (cluster, exported_cluster, code, subject, level) target:finding:causes{level="red"}

      # A cut-off node sees running members as dead, so its report counts only for unscraped members.
      # The finding names at most five dead members. Beyond that, sotto_member_state supplies the names.
      - record: cluster:member:dead
        expr: >-
          group by (job, cluster, exported_cluster, subject) (
          target:finding:causes{code="MEMBER_DEAD"}
          or (target:finding:reported{code="MEMBER_DEAD", subject!="many members"}
          unless on (cluster, exported_cluster, subject) target:member:scraped)
          or label_join(sotto_member_state{state="dead"}, "subject", "", "member") * on (job, instance)
          group_left (cluster, exported_cluster) target:finding:causes{code="MEMBER_DEAD", subject="many members"})
      # A dead replica leaves the list after a minute, so it counts for 4 minutes more.
      # The offset exempts a host that an operator forgets after a long outage.
      - record: cluster:member:lost
        expr: >-
          cluster:member:dead or group by (job, cluster, exported_cluster, subject) (
          label_join(last_over_time(sotto_member_state{state="dead"}[4m]) == 1
          unless sotto_member_state{state="dead"} unless sotto_member_state{state="dead"} offset 7m == 1,
          "subject", "", "member") * on (job, instance) group_left (cluster, exported_cluster) sotto_node_info
          unless on (cluster, exported_cluster, subject) target:member:scraped)
      # A flapping node sees all others flap, so half of the scraped nodes must agree.
      # With only two nodes, both can get the alert.
      - record: cluster:member:flapping
        expr: >-
          count by (job, cluster, exported_cluster, subject)
          (group without (cause) (last_over_time(target:finding:reported{code="MEMBER_FLAPS"}[10m])))
          >= ignoring (subject) group_left count by (job, cluster, exported_cluster) (sotto_node_info) / 2

      - alert: SottoNotScraped
        expr: up{job="sotto"} == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot be scraped"
          description: "The node is down, or Prometheus cannot reach the address in http.bind."

      - alert: SottoKeepsRestarting
        expr: changes(sotto_start_time_seconds[30m]) > 3
        labels: {severity: warning}
        annotations:
          summary: "The node on {{ $labels.instance }} has restarted at least {{ $value }} times in 30 minutes"
          description: "Read the log of its service, or the container's previous log, to see why."

      # These two take the member's own target labels, if they are known.
      - alert: SottoMemberDead
        expr: >-
          target:member:known and on (cluster, exported_cluster, subject) cluster:member:lost
          or on (cluster, exported_cluster, subject) cluster:member:lost
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Cluster {{ or $labels.exported_cluster $labels.cluster }} has lost {{ $labels.subject }}"
          description: "The member stopped answering and did not leave. Read its log. A replica drops off the list by itself, and `sotto forget` removes a host that is permanently lost."

      - alert: SottoMemberFlapping
        expr: >-
          target:member:known and on (cluster, exported_cluster, subject) cluster:member:flapping
          or on (cluster, exported_cluster, subject) cluster:member:flapping
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.subject }} keeps failing and returning"
          description: "Run `sotto status` and `sotto reach` on that host."

      - alert: SottoMembersMissing
        expr: >-
          min by (cluster, exported_cluster) (sotto_members{state="alive"}
          * on (job, instance) group_left (cluster, exported_cluster) sotto_node_info)
          < count by (cluster, exported_cluster) (sotto_node_info)
          unless on (cluster, exported_cluster) cluster:finding:causes{level="red"}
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
        expr: target:finding:alerting{level="red"}
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.code }} on {{ $labels.subject }}"
          description: "Run `sotto status` on an affected host to see the problem and how to fix it."

      # The excluded codes have their own alerts.
      - alert: SottoWarnings
        expr: >-
          target:finding:alerting{level="yellow", code!~"MEMBER_DEAD|LOCK_NO_MAJORITY|LOCK_RESET_NEEDED|VIP_NO_HOLDER|DB_.*",
          code!~"KEY_EXPOSED|KEY_NOT_DESTROYED|STORE_EXPOSED|EVICTED_ISSUER"}
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ if eq $labels.code "SERVICE_FAILING" }}{{ $labels.instance }} reports a failing instance of {{ $labels.subject }}
            {{- else }}{{ $labels.code }} on {{ $labels.subject }}{{ end }}
          description: "Run `sotto status` on an affected host to see the problem and how to fix it."

      - alert: SottoKeyExposed
        expr: >-
          target:finding:alerting{code=~"KEY_EXPOSED|KEY_NOT_DESTROYED|STORE_EXPOSED|EVICTED_ISSUER", level!="note"}
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "An eviction or leak response is unfinished: {{ $labels.code }} ({{ $labels.subject }})"
          description: "Run `sotto status`. It names the host that blocks it and the command that helps."

      - alert: SottoKeyChangeBlocked
        expr: >-
          (sotto_unmet_blocked_by > 0) * on (job, instance) group_left (cluster, exported_cluster) sotto_node_info
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.member }} blocks a key change or an eviction ({{ $labels.code }})"
          description: "Run `sotto status` to see the command that helps."

      # A restarted node also rejects the packets that were encrypted for its previous process.
      # Each restart therefore excuses two changes of the counter: its reset and that burst.
      # A host that restarts at about every third scrape raises only SottoKeepsRestarting.
      - alert: SottoFramesForged
        expr: >-
          rate(sotto_frames_dropped_total{reason="bad_tag"}[5m]) > 0
          unless ignoring (reason) changes(sotto_frames_dropped_total{reason="bad_tag"}[5m])
            <= ignoring (reason) 2 * changes(sotto_start_time_seconds[5m])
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

      # These two escalate the node's own warning. Another warning does not raise them for short lifetimes.
      - alert: SottoCertificateEnds
        expr: >-
          sotto_cert_expiry_timestamp_seconds{cert!="crl"} - time() < 5 * 86400
          unless on (job, instance) sum by (job, instance) (sotto_health_findings{level=~"yellow|red"}) == 0
          unless on (job, instance) (sotto_health_finding unless on (job, instance) sotto_health_finding{code=~"CERT_EXPIRE.*"})
          unless on (job, instance, cert) sotto_cert_expires_soon == 0
        labels: {severity: critical}
        annotations:
          summary: "A certificate on {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"
          description: "Run `sotto status` on that host. It names the certificate, and says how to renew it."

      - alert: SottoRevocationListEnds
        expr: >-
          sotto_cert_expiry_timestamp_seconds{cert="crl"} - time() < 86400
          unless on (job, instance) sum by (job, instance) (sotto_health_findings{level=~"yellow|red"}) == 0
          unless on (job, instance) (sotto_health_finding unless on (job, instance) sotto_health_finding{code=~"CRL_EXPIRE.*"})
        labels: {severity: warning}
        annotations:
          summary: "A certificate revocation list on {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"
          description: "Replace the file in sync.tls.crl with a renewed list, and run `sotto reload`."

      # An expired certificate stops the scrapes, so the last clause continues the alert for a day.
      - alert: SottoHttpsCertificateExpires
        expr: >-
          sotto_https_cert_expiry_timestamp_seconds - time()
          and on (job, instance) sotto_cluster_finding{code="HTTPS_CERT_EXPIRES"}
          or last_over_time(sotto_https_cert_expiry_timestamp_seconds[1d]) - time() <= 0
          and on (job, instance) up == 0
        labels: {severity: warning}
        annotations:
          summary: >-
            The HTTPS certificate of {{ $labels.instance }}
            {{ if gt $value 0.0 }}expires in {{ $value | humanizeDuration }}{{ else }}has expired{{ end }}
          description: "Prometheus cannot scrape a node with an expired certificate. Replace the files of http.tls.cert and http.tls.key."

      - alert: SottoDatabaseDown
        expr: >-
          group without (code, level) (target:finding:alerting{code=~"DB_.*", level!="note"})
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.subject }} cannot use the database"
          description: "The node keeps its current keys, but cannot rotate them. Locks from the database stop there, and so do their jobs. New replicas cannot join without the database. Run `sotto status`."

      # A cut-off node has its own alert, so it counts only if no scraped node can get a lock.
      - alert: SottoLocksStopped
        expr: >-
          count by (cluster, exported_cluster) (sotto_node_info and on (job, instance)
          (sotto_health_finding{code=~"LOCK_NO_MAJORITY|LOCK_RESET_NEEDED"}
          unless on (job, instance, code) sotto_cluster_finding{cause!=""}))
          or count by (cluster, exported_cluster) (sotto_node_info and on (job, instance)
          sotto_cluster_finding{code=~"LOCK_NO_MAJORITY|LOCK_RESET_NEEDED"})
          == count by (cluster, exported_cluster) (sotto_node_info)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Locks have stopped in cluster {{ or $labels.exported_cluster $labels.cluster }}"
          description: "The voters have no majority, or the database cannot grant locks. Run `sotto status` to see why."

      # A scheduled job's lock is normally free. Add other locks that must always have a holder.
      - alert: SottoLockHasNoHolder
        expr: >-
          max by (cluster, exported_cluster, lock) (sotto_lock_held{lock=~"vip(-.*)?"}
          * on (job, instance) group_left (cluster, exported_cluster) sotto_node_info) == 0
          or max by (cluster, exported_cluster, lock)
          (label_join(cluster:finding:causes{code="VIP_NO_HOLDER", level!="note"}, "lock", "", "subject"))
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "No host holds lock {{ $labels.lock }}"
          description: "Run `sotto status` on the hosts that compete for it. For a virtual IP address, also run `systemctl status sotto-vip@*`."

      - alert: SottoLockKeepsExpiring
        expr: >-
          min by (cluster, exported_cluster, lock) (increase(sotto_lock_expiries_total{granted_by=""}[15m])
          * on (job, instance) group_left (cluster, exported_cluster) sotto_node_info) >= 3
          or sum by (cluster, exported_cluster, lock) (increase(sotto_lock_expiries_total{granted_by="database"}[15m])
          * on (job, instance) group_left (cluster, exported_cluster) sotto_node_info) >= 3
        labels: {severity: warning}
        annotations:
          summary: "Lock {{ $labels.lock }} keeps losing its holder"
          description: "Its holders crash or cannot reach the voters or the database. Search the logs for lock_expired to see which ones."

      # `subject` lets this alert inhibit the warnings about the service's instances.
      - alert: SottoServiceDown
        expr: >-
          label_replace(label_replace(sotto_served_instances == 0,
          "subject", "$1", "service", "(.+)"), "subject", "$1", "exported_service", "(.+)")
          * on (job, instance) group_left (cluster, exported_cluster) sotto_node_info
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Service {{ or $labels.exported_service $labels.service }} has no served instance"
          description: "At least one node sees none. Run `sotto services` to see why each instance is out of service."

      # It compares only the target and the service's name, because target labels can change.
      - alert: SottoServiceGone
        expr: >-
          max without (subject) (label_replace(label_replace(sotto_served_instances offset 1h,
          "subject", "$1", "service", "(.+)"), "subject", "$1", "exported_service", "(.+)")
          unless on (job, instance, subject) label_replace(label_replace(sotto_served_instances,
          "subject", "$1", "service", "(.+)"), "subject", "$1", "exported_service", "(.+)"))
          * on (job, instance) group_left (cluster, exported_cluster) sotto_node_info
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Service {{ or $labels.exported_service $labels.service }} has no instance any more"
          description: "The last instance was removed. `sotto events` shows where. This alert ends after an hour."
