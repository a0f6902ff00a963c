# Alerts for a sotto cluster that Prometheus scrapes with `job_name: sotto`.
# alerts_test.yml has a case for each: promtool test rules alerts_test.yml
# If the targets have their own label `cluster`, Prometheus renames sotto's to `exported_cluster`.
# The rules therefore group by both labels.
# One incident raises one alert, which names its `subject`. Releases up to 0.4.0 do not have
# sotto_cluster_finding, so the part of a rule after `or` covers their nodes one by one.
groups:
  - name: sotto
    rules:
      # Each finding that is a cause, by target. The value is 2 if the target is its subject.
      - record: target:finding:causes
        expr: >-
          (2 * sotto_cluster_finding{cause=""}
          and on (job, instance, subject) label_replace(sotto_node_info, "subject", "$1", "node", "(.*)")
          or sotto_cluster_finding{cause=""})
          * on (job, instance) group_left (cluster, exported_cluster) sotto_node_info
      - record: cluster:finding:causes
        expr: group by (job, cluster, exported_cluster, code, subject, level) (target:finding:causes)

      # A cut-off node sees running members as dead, and a member with a critical alert needs no second.
      # A node names at most five dead members. Beyond that, the targets that are down supply the names.
      - record: cluster:member:dead
        expr: >-
          max by (cluster, exported_cluster, subject) (cluster:finding:causes{code="MEMBER_DEAD"}
          unless on (cluster, exported_cluster, subject) label_replace(sotto_node_info
          and on (job, instance) sotto_health_findings{level="red"} > 0, "subject", "$1", "node", "(.*)"))
          or max by (cluster, exported_cluster, subject) (sotto_cluster_finding{code="MEMBER_DEAD", subject!="many members"}
          * on (job, instance) group_left (cluster, exported_cluster) sotto_node_info
          unless on (cluster, exported_cluster, subject) label_replace(sotto_node_info, "subject", "$1", "node", "(.*)"))
          or max by (cluster, exported_cluster, subject)
          (label_replace(last_over_time(sotto_node_info[1d]), "subject", "$1", "node", "(.*)") and on (job, instance) up == 0
          and on (cluster, exported_cluster) cluster:finding:causes{code="MEMBER_DEAD", subject="many members"})

      - record: cluster:outage:active
        labels: {incident_kind: dead}
        expr: cluster:member:dead
      - record: cluster:outage:active
        labels: {incident_kind: unhealthy}
        expr: cluster:finding:causes{level="red"}
      # Dead members share an alert. So do cut-off members, and more than five with one critical finding.
      # It stays until the last one recovers, so that a flapping member cannot keep restarting its timer.
      - record: cluster:outage:merged
        labels: {subject: several members}
        expr: >-
          count without (subject) (cluster:outage:active{incident_kind="dead"}) > 1
          or count without (subject) (cluster:outage:active{code=~"MINORITY|ISOLATED"}) > 1
          or count without (subject) (cluster:outage:active{subject="many members"})
          or count without (subject) (cluster:outage:active) and ignoring (subject) cluster:outage:merged
      # A host's alert keeps firing until the shared alert fires.
      - record: cluster:outage:handover
        expr: >-
          group without (alertname, alertstate, severity)
          (ALERTS{alertname=~"SottoMemberDead|SottoUnhealthy", alertstate="firing"}
          unless on (alertname, job, cluster, exported_cluster, code) ALERTS{alertstate="firing", subject="several members"})
          * on (job, cluster, exported_cluster, code) group_left (incident_kind) cluster:outage:merged

      - record: target:service:down
        expr: >-
          label_replace(label_join(sotto_served_instances == 0, "subject", "", "service"), "subject", "$1", "exported_service", "(.+)")
          + on (job, instance) group_left (cluster, exported_cluster) sotto_node_info

      # SottoWarnings and SottoDatabaseDown time each host separately, and then merge the hosts into
      # one alert. `for` alone cannot do that, because its timer restarts when a label changes.
      - record: cluster:problem:active
        labels: {incident_kind: warning}
        expr: >-
          (cluster:finding:causes{level="yellow", code!~"MEMBER_DEAD|LOCK_NO_MAJORITY|LOCK_RESET_NEEDED|VIP_NO_HOLDER|DB_.*",
          code!~"KEY_EXPOSED|KEY_NOT_DESTROYED|STORE_EXPOSED|EVICTED_ISSUER"}
          unless on (cluster, exported_cluster, code, subject) (cluster:finding:causes{level="red"}
          or label_replace(target:service:down, "code", "SERVICE_FAILING", "", "")))
          or (sotto_health_findings{level="yellow"} > 0 unless on (job, instance) sotto_cluster_finding)
      - record: cluster:problem:active
        labels: {incident_kind: database}
        expr: >-
          max without (code, level) (cluster:finding:causes{code=~"DB_.*", level!="note"})
          or (sotto_sql_up == 0 unless on (job, instance) sotto_cluster_finding)
      - record: cluster:problem:since
        expr: (cluster:problem:since and cluster:problem:active) or cluster:problem:active * 0 + time()
      # The alerts wait one more minute, for hosts that noticed the same incident a little later.
      - record: cluster:problem:lasting
        expr: >-
          time() - cluster:problem:since{incident_kind="warning"} >= 29 * 60
          or time() - cluster:problem:since{incident_kind="database"} >= 9 * 60
      - record: cluster:problem:merged
        expr: >-
          label_replace(count without (subject) (cluster:problem:lasting{subject!="", code!="SERVICE_FAILING"}) > 1,
          "subject", "several members", "", "")
          or ignoring (subject) cluster:problem:lasting

      # The targets that report each incident, with all their labels.
      - record: target:incident:reports
        labels: {incident_kind: unhealthy}
        expr: target:finding:causes{level="red"}
      - record: target:incident:reports
        labels: {incident_kind: warning}
        expr: >-
          target:finding:causes{level="yellow"}
          and on (job, cluster, exported_cluster, code, subject) cluster:problem:lasting{incident_kind="warning"}
      - record: target:incident:reports
        labels: {incident_kind: database}
        expr: >-
          max without (code, level) (target:finding:causes{code=~"DB_.*", level!="note"})
          and on (job, cluster, exported_cluster, subject) cluster:problem:lasting{incident_kind="database"}
      - record: target:incident:reports
        labels: {incident_kind: exposed}
        expr: target:finding:causes{code=~"KEY_EXPOSED|KEY_NOT_DESTROYED|STORE_EXPOSED|EVICTED_ISSUER", level!="note"}
      - record: target:incident:reports
        labels: {incident_kind: blocked}
        expr: >-
          label_join(sotto_unmet_blocked_by > 0, "subject", "", "member")
          * on (job, instance) group_left (cluster, exported_cluster) sotto_node_info
      - record: target:incident:reports
        labels: {incident_kind: service_down}
        expr: target:service:down
      - record: target:incident:reports
        labels: {incident_kind: service_gone}
        expr: >-
          label_replace(label_join(0 * (sotto_served_instances offset 1h unless sotto_served_instances),
          "subject", "", "service"), "subject", "$1", "exported_service", "(.+)")
          + on (job, instance) group_left (cluster, exported_cluster) sotto_node_info
      - record: target:incident:merged
        expr: >-
          label_replace(max without (subject) (target:incident:reports), "subject", "several members", "", "")
          and on (job, cluster, exported_cluster, incident_kind, code, subject) (cluster:outage:merged or cluster:problem:merged)
          or ignoring (subject) target:incident:reports
      # An alert takes the labels of one target. An affected host comes first (2), then the previous
      # choice (+ 0.5), and then the longest-running node (+ at most 0.1). The previous choice must
      # still report the incident, unless it is down or has just started.
      - record: target:incident:chosen
        expr: >-
          topk by (job, cluster, exported_cluster, incident_kind, code, subject) (1,
          (floor(target:incident:chosen) + 0.5
          and on (job, instance) (up == 0 or time() - sotto_start_time_seconds < 5 * 60)
          and on (job, cluster, exported_cluster, incident_kind, code, subject) target:incident:merged)
          or (target:incident:merged + 0.5 and target:incident:chosen)
          or target:incident:merged + on (job, instance) group_left () 1e8 / (1e9 + sotto_start_time_seconds)
          or target:incident:merged)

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
          max without (incident_kind) (cluster:outage:merged{incident_kind="dead"}
          or ignoring (subject) cluster:outage:active{incident_kind="dead"}
          or cluster:outage:handover{incident_kind="dead"})
          or on (cluster, exported_cluster) max by (cluster, exported_cluster)
          ((sotto_members{state="dead"} unless on (job, instance) sotto_cluster_finding)
          * on (job, instance) group_left (cluster, exported_cluster) sotto_node_info) > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: >-
            Cluster {{ or $labels.exported_cluster $labels.cluster }} has {{ if $labels.subject }}lost
            {{ if ne $labels.subject "several members" }}{{ $labels.subject }}{{ else
            }}{{ $match := printf "job=%q, cluster=%q, exported_cluster=%q, code=%q"
            $labels.job $labels.cluster $labels.exported_cluster $labels.code
            }}{{ $named := printf "cluster:outage:active{%s, subject!='many members'}" $match | query | sortByLabel "subject"
            }}{{ $many := printf "cluster:outage:active{%s, subject='many members'}" $match | query
            }}{{ range $i, $one := $named }}{{ if lt $i 5 }}{{ if $i }}, {{ end }}{{ $one.Labels.subject }}{{ end }}{{ end
            }}{{ if not $named }}many members{{ else if or $many (gt (len $named) 5) }} and others{{ end }}{{ end
            }}{{ else }}{{ $value }} dead member(s){{ end }}
          description: "Run `sotto members` to list the dead members. `sotto forget` removes one that is permanently lost."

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
          group without (incident_kind) (target:incident:chosen{incident_kind="unhealthy"}
          or cluster:outage:handover{incident_kind="unhealthy"})
          or (sotto_health_findings{level="red"} > 0 unless on (job, instance) sotto_cluster_finding)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: >-
            {{ if $labels.subject }}{{ $labels.code }} on
            {{ if ne $labels.subject "several members" }}{{ $labels.subject }}{{ else
            }}{{ $match := printf "job=%q, cluster=%q, exported_cluster=%q, code=%q"
            $labels.job $labels.cluster $labels.exported_cluster $labels.code
            }}{{ $named := printf "cluster:outage:active{%s, subject!='many members'}" $match | query | sortByLabel "subject"
            }}{{ $many := printf "cluster:outage:active{%s, subject='many members'}" $match | query
            }}{{ range $i, $one := $named }}{{ if lt $i 5 }}{{ if $i }}, {{ end }}{{ $one.Labels.subject }}{{ end }}{{ end
            }}{{ if not $named }}many members{{ else if or $many (gt (len $named) 5) }} and others{{ end }}{{ end
            }}{{ else }}{{ $labels.instance }} reports critical health{{ end }}
          description: "Run `sotto status` on {{ if $labels.subject }}an affected{{ else }}that{{ end }} host to see the problem and how to fix it."

      - alert: SottoWarnings
        expr: >-
          group without (incident_kind) (target:incident:chosen{incident_kind="warning"}
          or cluster:problem:lasting{incident_kind="warning", subject=""})
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ if eq $labels.subject "several members" }}{{ $labels.code }} on
            {{ $match := printf "incident_kind='warning', subject!='', job=%q, cluster=%q, exported_cluster=%q, code=%q"
            $labels.job $labels.cluster $labels.exported_cluster $labels.code
            }}{{ $named := printf "cluster:problem:lasting{%s, subject!='many members'}" $match | query | sortByLabel "subject"
            }}{{ $many := printf "cluster:problem:lasting{%s, subject='many members'}" $match | query
            }}{{ range $i, $one := $named }}{{ if lt $i 5 }}{{ if $i }}, {{ end }}{{ $one.Labels.subject }}{{ end }}{{ end
            }}{{ if or $many (gt (len $named) 5) }} and others{{ end }}{{
            else if $labels.subject }}{{ $labels.code }} on {{ $labels.subject }}{{
            else }}{{ $labels.instance }} has reported a health warning for 30 minutes{{ end }}
          description: "Run `sotto status` on {{ if $labels.subject }}an affected{{ else }}that{{ end }} host to see the problem and how to fix it."

      - alert: SottoKeyExposed
        expr: >-
          group without (incident_kind) (target:incident:chosen{incident_kind="exposed"})
          or (sotto_health_finding{code=~"KEY_EXPOSED|KEY_NOT_DESTROYED|STORE_EXPOSED|EVICTED_ISSUER"} > 0
          unless on (job, instance) sotto_cluster_finding)
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "An eviction or leak response is unfinished: {{ $labels.code }} ({{ or $labels.subject $labels.instance }})"
          description: "Run `sotto status`. It names the host that blocks it and the command that helps."

      - alert: SottoKeyChangeBlocked
        expr: >-
          group without (incident_kind, subject) (target:incident:chosen{incident_kind="blocked"})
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
          group without (incident_kind) (target:incident:chosen{incident_kind="database"}
          or cluster:problem:lasting{incident_kind="database", subject=""})
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ if eq $labels.subject "several members"
            }}{{ $match := printf "incident_kind='database', subject!='', job=%q, cluster=%q, exported_cluster=%q, code=%q"
            $labels.job $labels.cluster $labels.exported_cluster $labels.code
            }}{{ $named := printf "cluster:problem:lasting{%s, subject!='many members'}" $match | query | sortByLabel "subject"
            }}{{ $many := printf "cluster:problem:lasting{%s, subject='many members'}" $match | query
            }}{{ range $i, $one := $named }}{{ if lt $i 5 }}{{ if $i }}, {{ end }}{{ $one.Labels.subject }}{{ end }}{{ end
            }}{{ if or $many (gt (len $named) 5) }} and others{{ end }}{{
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
          0 * group without (incident_kind, subject) (target:incident:chosen{incident_kind="service_down"})
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Service {{ or $labels.exported_service $labels.service }} has no served instance"
          description: "At least one node sees none. Run `sotto services` to see why each instance is out of service."

      - alert: SottoServiceGone
        expr: >-
          group without (incident_kind, subject) (target:incident:chosen{incident_kind="service_gone"})
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Service {{ or $labels.exported_service $labels.service }} has no instance any more"
          description: "The last instance was removed. `sotto events` shows where. This alert ends after an hour."
