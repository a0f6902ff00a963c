# An Alertmanager configuration for alerts.yml. Copy the sotto route and the inhibit rules into your
# own, and use your receivers. Check the result with: amtool check-config FILE
route:
  receiver: default
  routes:
    # An alert about the whole cluster may have no target labels, so match the name and not `job`.
    - matchers: ['alertname=~"Sotto.+"']
      receiver: sotto-operators
      # Hosts with the same problem share a notification. Do not add `instance`, `pod` or `subject`.
      group_by: [alertname, cluster, exported_cluster, code, service, exported_service, lock]
      routes:
        # Every node raises these alerts, so they stay with sotto-operators.
        - matchers: ['alertname=~"SottoServiceDown|SottoServiceGone|SottoKeyExposed|SottoKeyChangeBlocked"']
        - matchers: ['subject=~"the cluster|many members"']
        # Route the alerts of single hosts by any target label, such as `job`, `team` or `pod`.
        - matchers: ['team="web"']
          receiver: web-team

# Each rule compares `job` and `instance`, so one host's alert never hides that of another.
# Never inhibit SottoNotScraped by SottoMemberDead, which comes and goes while a host flaps.
inhibit_rules:
  - source_matchers: ['alertname="SottoNotScraped"']
    target_matchers: ['alertname=~"SottoMemberDead|SottoMemberFlapping"']
    equal: [job, instance]
  - source_matchers: ['alertname="SottoUnhealthy"']
    target_matchers: ['alertname=~"SottoMemberDead|SottoMemberFlapping"']
    equal: [job, instance, subject]
  - source_matchers: ['alertname="SottoKeepsRestarting"']
    target_matchers: ['alertname="SottoMemberFlapping"']
    equal: [job, instance]
  - source_matchers: ['alertname="SottoServiceDown"']
    target_matchers: ['alertname="SottoWarnings"', 'code="SERVICE_FAILING"']
    equal: [job, instance, subject]

# These receivers discard everything until you add email_configs, webhook_configs or the like.
receivers:
  - name: default
  - name: sotto-operators
  - name: web-team
