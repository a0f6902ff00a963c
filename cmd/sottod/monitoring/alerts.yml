# Alerts for a sotto cluster that Prometheus scrapes with `job_name: sotto`.
# alerts_test.yml has a case for each: promtool test rules alerts_test.yml
# If the targets have their own label `cluster`, Prometheus renames sotto's to `exported_cluster`.
# The rules therefore group by both labels.
# One incident raises one alert, which names its `subject`. Releases up to 0.4.0 do not have
# sotto_cluster_finding, so the part of a rule after `or` covers their nodes one by one.
groups:
  - name: sotto
    rules:
      # Each finding that is a cause on at least one node.
      - record: cluster:finding:causes
        expr: >-
          max by (job, cluster, exported_cluster, code, subject, level) (sotto_cluster_finding{cause=""}
          * on (job, instance) group_left (cluster, exported_cluster) sotto_node_info)

      # A cut-off node sees running members as dead, and a member with a critical alert needs no second.
      - record: cluster:member:dead
        expr: >-
          max by (cluster, exported_cluster, subject) (cluster:finding:causes{code="MEMBER_DEAD"}
          unless on (cluster, exported_cluster, subject) label_replace(sotto_node_info
          and on (job, instance) sotto_health_findings{level="red"} > 0, "subject", "$1", "node", "(.*)"))
          or max by (cluster, exported_cluster, subject) (sotto_cluster_finding{code="MEMBER_DEAD", subject!="many members"}
          * on (job, instance) group_left (cluster, exported_cluster) sotto_node_info
          unless on (cluster, exported_cluster, subject) label_replace(sotto_node_info, "subject", "$1", "node", "(.*)"))

      - record: cluster:service:down
        expr: >-
          min by (job, cluster, exported_cluster, service) (label_replace(sotto_served_instances, "service", "$1", "exported_service", "(.+)")
          * on (job, instance) group_left (cluster, exported_cluster) sotto_node_info) == 0

      # Maps a host's name to its `instance`, unless two targets have that name.
      - record: cluster:member:targets
        expr: >-
          max by (job, instance, cluster, exported_cluster, subject)
          (label_replace(last_over_time(sotto_node_info{node!=""}[10m]), "subject", "$1", "node", "(.*)"))
      - record: cluster:member:instance
        expr: >-
          cluster:member:targets and ignoring (instance) count without (instance) (cluster:member:targets) == 1
      - record: cluster:finding:located
        expr: >-
          cluster:finding:causes
          * on (job, cluster, exported_cluster, subject) group_left (instance) cluster:member:instance
          or ignoring (instance) cluster:finding:causes

      # SottoWarnings and SottoDatabaseDown time each host separately, and then merge the hosts into
      # one alert. `for` alone cannot do that, because its timer restarts when a label changes.
      - record: cluster:problem:active
        labels: {kind: warning}
        expr: >-
          (cluster:finding:causes{level="yellow", code!~"MEMBER_DEAD|LOCK_NO_MAJORITY|LOCK_RESET_NEEDED|VIP_NO_HOLDER|DB_.*",
          code!~"KEY_EXPOSED|KEY_NOT_DESTROYED|STORE_EXPOSED|EVICTED_ISSUER"}
          unless on (cluster, exported_cluster, code, subject) (cluster:finding:causes{level="red"}
          or label_replace(label_join(cluster:service:down, "subject", "", "service"), "code", "SERVICE_FAILING", "", "")))
          or (sotto_health_findings{level="yellow"} > 0 unless on (job, instance) sotto_cluster_finding)
      - record: cluster:problem:active
        labels: {kind: database}
        expr: >-
          max without (code, level) (cluster:finding:causes{code=~"DB_.*", level!="note"})
          or (sotto_sql_up == 0 unless on (job, instance) sotto_cluster_finding)
      - record: cluster:problem:since
        expr: (cluster:problem:since and cluster:problem:active) or cluster:problem:active * 0 + time()
      # The alerts wait one more minute, for hosts that noticed the same incident a little later.
      - record: cluster:problem:lasting
        expr: >-
          time() - cluster:problem:since{kind="warning"} >= 29 * 60
          or time() - cluster:problem:since{kind="database"} >= 9 * 60
      - record: cluster:problem:merged
        expr: >-
          label_replace(count without (subject) (cluster:problem:lasting{subject!="", code!="SERVICE_FAILING"}) > 1,
          "subject", "several members", "", "")
          or ignoring (subject) cluster:problem:lasting
      - record: cluster:problem:located
        expr: >-
          cluster:problem:merged{code!="SERVICE_FAILING"}
          * on (job, cluster, exported_cluster, subject) group_left (instance) cluster:member:instance
          or ignoring (instance) cluster:problem:merged

      - alert: SottoNotScraped
        expr: >-
          up{job="sotto"} == 0 unless on (job, instance)
          (label_replace(last_over_time(sotto_node_info[1d]), "subject", "$1", "node", "(.*)")
          and on (cluster, exported_cluster, subject) cluster:member:dead)
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot be scraped"
          description: "sottod is down on that host, or Prometheus cannot reach the address in http.bind."

      - alert: SottoMemberDead
        expr: >-
          cluster:member:dead
          or on (cluster, exported_cluster) max by (cluster, exported_cluster)
          ((sotto_members{state="dead"} unless on (job, instance) sotto_cluster_finding)
          * on (job, instance) group_left (cluster, exported_cluster) sotto_node_info) > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Cluster {{ or $labels.exported_cluster $labels.cluster }} has {{ with $labels.subject }}lost {{ . }}{{ else }}{{ $value }} dead member(s){{ end }}"
          description: "Run `sotto members` to list the dead members. Remove a permanently lost member with `sotto forget NAME`."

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
        expr: >-
          cluster:finding:located{level="red", subject="many members"}
          or ignoring (subject, instance) cluster:finding:located{level="red"}
          or (sotto_health_findings{level="red"} > 0 unless on (job, instance) sotto_cluster_finding)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ with $labels.subject }}{{ $labels.code }} on {{ . }}{{ else }}{{ $labels.instance }} reports critical health{{ end }}"
          description: "Run `sotto status` on {{ if $labels.subject }}an affected{{ else }}that{{ end }} host to see the problem and how to fix it."

      - alert: SottoWarnings
        expr: >-
          max without (kind) (cluster:problem:located{kind="warning"})
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ if eq $labels.subject "several members" }}{{ $labels.code }} on
            {{ range $i, $one := printf "topk(5, cluster:problem:lasting{kind='warning', subject!='', job=%q, cluster=%q, exported_cluster=%q, code=%q})"
            $labels.job $labels.cluster $labels.exported_cluster $labels.code | query | sortByLabel "subject"
            }}{{ if $i }}, {{ end }}{{ $one.Labels.subject }}{{ end }}{{ if gt $value 5.0 }} and others{{ end }}{{
            else if $labels.subject }}{{ $labels.code }} on {{ $labels.subject }}{{
            else }}{{ $labels.instance }} has reported a health warning for 30 minutes{{ end }}
          description: "Run `sotto status` on {{ if $labels.subject }}an affected{{ else }}that{{ end }} host to see the problem and how to fix it."

      - alert: SottoKeyExposed
        expr: >-
          cluster:finding:causes{code=~"KEY_EXPOSED|KEY_NOT_DESTROYED|STORE_EXPOSED|EVICTED_ISSUER", level!="note"}
          or (sotto_health_finding{code=~"KEY_EXPOSED|KEY_NOT_DESTROYED|STORE_EXPOSED|EVICTED_ISSUER"} > 0
          unless on (job, instance) sotto_cluster_finding)
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "An eviction or leak response is unfinished: {{ $labels.code }} ({{ or $labels.subject $labels.instance }})"
          description: "Run `sotto status`. It names the host that blocks it and the command that helps."

      - alert: SottoKeyChangeBlocked
        expr: >-
          max by (job, cluster, exported_cluster, code, member) (sotto_unmet_blocked_by
          * on (job, instance) group_left (cluster, exported_cluster) sotto_node_info) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.member }} blocks a key change or an eviction ({{ $labels.code }})"
          description: "Run `sotto status` to see the command that helps."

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
        expr: >-
          max without (kind) (cluster:problem:located{kind="database"})
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ if eq $labels.subject "several members"
            }}{{ range $i, $one := printf "topk(5, cluster:problem:lasting{kind='database', subject!='', job=%q, cluster=%q, exported_cluster=%q, code=%q})"
            $labels.job $labels.cluster $labels.exported_cluster $labels.code | query | sortByLabel "subject"
            }}{{ if $i }}, {{ end }}{{ $one.Labels.subject }}{{ end }}{{ if gt $value 5.0 }} and others{{ end }}{{
            else }}{{ or $labels.subject $labels.instance }}{{ end }} cannot use the database
          description: "The cluster keeps working with its current keys, but key rotation is paused."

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
          description: "No majority of the voters is available. Run `sotto lock voters` to see which ones have failed."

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
        expr: >-
          cluster:service:down
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Service {{ $labels.service }} has no served instance"
          description: "At least one node sees none. Run `sotto services` to see why each instance is out of service."

      - alert: SottoServiceGone
        expr: >-
          max by (job, cluster, exported_cluster, service, exported_service) ((sotto_served_instances offset 1h unless sotto_served_instances)
          * on (job, instance) group_left (cluster, exported_cluster) sotto_node_info)
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Service {{ or $labels.exported_service $labels.service }} has no instance any more"
          description: "The last instance was removed. `sotto events` shows where. This alert ends after an hour."
