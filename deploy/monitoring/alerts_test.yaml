# promtool test rules alerts_test.yaml
rule_files: [alerts.yaml]
evaluation_interval: 1m
tests:
  - name: a cluster that is well
    interval: 1m
    input_series:
      - {series: 'consul_version{job="c", instance="a"}', values: 1x180}
      - {series: 'consul_server_isLeader{job="c", instance="a"}', values: 1x180}
      - {series: 'consul_server_isLeader{job="c", instance="b"}', values: 0x180}
      - {series: 'consul_server_isLeader{job="c", instance="c"}', values: 0x180}
      - {series: 'consul_http_operation_count{job="c", instance="a", operation="snapshot.save", outcome="ok"}', values: 0+1x180}
      - {series: 'consul_autopilot_healthy{job="c", instance="a"}', values: 1x180}
      - {series: 'consul_autopilot_failure_tolerance{job="c", instance="a"}', values: 1x180}
      - {series: 'consul_state_mismatch{job="c", instance="a"}', values: 0x180}
      - {series: 'consul_raft_state_leader{job="c", instance="a"}', values: 1x180}
      - {series: 'consul_raft_commitTime_sum{job="c", instance="a"}', values: 0+120x180}
      - {series: 'consul_raft_commitTime_count{job="c", instance="a"}', values: 0+10x180}
      - {series: 'consul_agent_tls_cert_expiry{job="c", instance="a"}', values: 2592000x180}
      - {series: 'consul_agent_tls_cert_expiry{job="c", instance="client"}', values: 90000x180}
      - {series: 'consul_agent_tls_ca_expiry{job="c", instance="a"}', values: 25920000x180}
      - {series: 'consul_mesh_active_root_ca_expiry{job="c", instance="a"}', values: 25920000x180}
      - {series: 'consul_mesh_ca_provider_healthy{job="c", instance="a"}', values: 1x180}
      - {series: 'consul_acl_login_refused{job="c", instance="a"}', values: 7x180}
      - {series: 'consul_aws_call_count{job="c", instance="a", service="sts", outcome="ok"}', values: 0+90x180}
      - {series: 'consul_aws_call_count{job="c", instance="a", service="sts", outcome="denied"}', values: 0+90x180}
      - {series: 'consul_acl_changes_live{job="c", instance="client"}', values: 1x180}
      - {series: 'consul_audit_lost{job="c", instance="a"}', values: 0x180}
      - {series: 'consul_conns_refused{job="c", instance="a", protocol="http"}', values: 3x180}
      - {series: 'process_open_fds{job="c", instance="a"}', values: 70x180}
      - {series: 'process_max_fds{job="c", instance="a"}', values: 1024x180}
      - {series: 'process_open_fds{job="others", instance="x"}', values: 1000x180}
      - {series: 'process_max_fds{job="others", instance="x"}', values: 1024x180}
      - {series: 'consul_acl_blocked_service_registration{job="c", instance="a"}', values: 2x180}
      - {series: 'envoy_cluster_upstream_rq_total{consul_source_service="web", consul_destination_service="api"}', values: 0+600x180}
      - {series: 'envoy_cluster_upstream_rq_xx{consul_source_service="web", consul_destination_service="api", envoy_response_code_class="5"}', values: 0+6x180}
      - {series: 'envoy_cluster_upstream_rq_xx{consul_source_service="web", consul_destination_service="api", envoy_response_code_class="2"}', values: 0+594x180}
      - {series: 'envoy_cluster_membership_healthy{consul_source_service="web", consul_destination_service="api"}', values: 1x180}
      - {series: 'envoy_cluster_membership_total{consul_source_service="web", consul_destination_service="api"}', values: 1x180}
      - {series: 'envoy_cluster_membership_healthy{consul_source_service="web", consul_destination_service="scaled-to-zero"}', values: 0x180}
      - {series: 'envoy_cluster_membership_total{consul_source_service="web", consul_destination_service="scaled-to-zero"}', values: 0x180}
    promql_expr_test:
      - {expr: 'ALERTS', eval_time: 3h, exp_samples: []}
  - name: a server whose state differed once
    interval: 1m
    input_series:
      - {series: 'consul_state_mismatch{job="c", instance="a"}', values: 0x10 1x60}
      - {series: 'consul_state_mismatch{job="c", instance="b"}', values: 0x70}
    alert_rule_test:
      - {alertname: LictorStatesDiffer, eval_time: 10m, exp_alerts: []}
      - alertname: LictorStatesDiffer
        eval_time: 12m
        exp_alerts:
          - exp_labels: {severity: critical, job: c}
            exp_annotations:
              summary: the state of a server of c diverged from the others
              description: The leader's log names the server. consul operator raft verify shows whether it is repaired.
      - {alertname: LictorStatesDiffer, eval_time: 1h, exp_alerts: []}
  - name: one use of the management token
    interval: 1m
    input_series:
      - {series: 'consul_acl_management_token_last_use{job="c", instance="a"}', values: _x10 590x60}
    alert_rule_test:
      - {alertname: LictorManagementTokenUsed, eval_time: 9m, exp_alerts: []}
      - alertname: LictorManagementTokenUsed
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: critical, job: c}
            exp_annotations:
              summary: the management token of c was used
              description: Search the servers' log for ManagementTokenUsed to see from where.
      - {alertname: LictorManagementTokenUsed, eval_time: 30m, exp_alerts: []}
  - name: a server alone, idle since a slow start
    interval: 1m
    input_series:
      - {series: 'consul_http_operation_count{job="c", instance="a", operation="snapshot.save", outcome="ok"}', values: 0+1x180}
      - {series: 'consul_server_isLeader{job="c", instance="a"}', values: 1x180}
      - {series: 'consul_members_servers{job="c", instance="a"}', values: 1x180}
      - {series: 'consul_autopilot_healthy{job="c", instance="a"}', values: 1x180}
      - {series: 'consul_autopilot_failure_tolerance{job="c", instance="a"}', values: 0x180}
      - {series: 'consul_raft_commitTime_sum{job="c", instance="a"}', values: 9000x180}
      - {series: 'consul_raft_commitTime_count{job="c", instance="a"}', values: 10x180}
    promql_expr_test:
      - {expr: 'ALERTS', eval_time: 3h, exp_samples: []}
  - name: a cluster that is not
    interval: 1m
    input_series:
      - {series: 'consul_http_operation_count{job="c", instance="a", operation="snapshot.save", outcome="ok"}', values: 0+1x180}
      - {series: 'consul_version{job="c", instance="a"}', values: 1x180}
      - {series: 'consul_server_isLeader{job="c", instance="a"}', values: 0x180}
      - {series: 'consul_members_servers{job="c", instance="a"}', values: 3x180}
      - {series: 'consul_autopilot_healthy{job="c", instance="a"}', values: 0x180}
      - {series: 'consul_autopilot_failure_tolerance{job="c", instance="a"}', values: 0x180}
      - {series: 'consul_raft_state_leader{job="c", instance="a"}', values: 0+1x180}
      - {series: 'consul_raft_commitTime_sum{job="c", instance="a"}', values: 0+9000x180}
      - {series: 'consul_raft_commitTime_count{job="c", instance="a"}', values: 0+10x180}
      - {series: 'consul_agent_tls_cert_expiry{job="c", instance="a"}', values: 864000x180}
      - {series: 'consul_agent_tls_cert_expiry{job="c", instance="client"}', values: 3600x180}
      - {series: 'consul_mesh_active_root_ca_expiry{job="c", instance="a"}', values: 86400x180}
      - {series: 'consul_mesh_ca_provider_healthy{job="c", instance="a"}', values: 0x180}
      - {series: 'consul_acl_login_refused{job="c", instance="a"}', values: 0+2x180}
      - {series: 'consul_aws_call_count{job="c", instance="a", service="iam", outcome="throttled"}', values: 0+2x180}
      - {series: 'consul_acl_changes_live{job="c", instance="client"}', values: 0x180}
      - {series: 'consul_audit_lost{job="c", instance="a"}', values: 0+1x180}
      - {series: 'consul_conns_refused{job="c", instance="a", protocol="http"}', values: 0+5x180}
      - {series: 'process_open_fds{job="c", instance="a"}', values: 900x180}
      - {series: 'process_max_fds{job="c", instance="a"}', values: 1000x180}
      - {series: 'consul_acl_blocked_service_registration{job="c", instance="a"}', values: 0+1x180}
      - {series: 'envoy_cluster_upstream_rq_total{consul_source_service="web", consul_destination_service="api"}', values: 0+600x180}
      - {series: 'envoy_cluster_upstream_rq_xx{consul_source_service="web", consul_destination_service="api", envoy_response_code_class="5"}', values: 0+60x180}
      - {series: 'envoy_cluster_upstream_rq_xx{consul_source_service="web", consul_destination_service="api", envoy_response_code_class="2"}', values: 0+540x180}
      - {series: 'envoy_cluster_membership_healthy{consul_source_service="web", consul_destination_service="db"}', values: 0x180}
      - {series: 'envoy_cluster_membership_total{consul_source_service="web", consul_destination_service="db"}', values: 2x180}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 3h
        exp_samples:
          - {labels: '{alertname="LictorNoLeader"}', value: 1}
          - {labels: '{alertname="LictorServerUnhealthy"}', value: 1}
          - {labels: '{alertname="LictorNoServerMayFail"}', value: 1}
          - {labels: '{alertname="LictorLeaderChanges"}', value: 1}
          - {labels: '{alertname="LictorWritesSlow"}', value: 1}
          - {labels: '{alertname="LictorCertificateEnds", instance="a"}', value: 1}
          - {labels: '{alertname="LictorCertificateEnds", instance="client"}', value: 1}
          - {labels: '{alertname="LictorCAEnds", instance="a"}', value: 1}
          - {labels: '{alertname="LictorCAProviderFails", instance="a"}', value: 1}
          - {labels: '{alertname="LictorLoginsRefused"}', value: 1}
          - {labels: '{alertname="LictorAWSFails"}', value: 1}
          - {labels: '{alertname="LictorRevocationsLate", instance="client"}', value: 1}
          - {labels: '{alertname="LictorAuditLost", instance="a"}', value: 1}
          - {labels: '{alertname="LictorConnectionsRefused", instance="a"}', value: 1}
          - {labels: '{alertname="LictorFilesRunOut", instance="a"}', value: 1}
          - {labels: '{alertname="LictorRegistrationsDenied", instance="a"}', value: 1}
          - {labels: '{alertname="LictorCallsFail"}', value: 1}
          - {labels: '{alertname="LictorNoHealthyInstance"}', value: 1}
    alert_rule_test:
      - alertname: LictorFilesRunOut
        eval_time: 1h
        exp_alerts:
          - exp_labels: {severity: critical, job: c, instance: a}
            exp_annotations: {summary: a uses 90% of its open file limit}
      - alertname: LictorAWSFails
        eval_time: 1h
        exp_alerts:
          - exp_labels: {severity: warning, job: c, service: iam, outcome: throttled}
            exp_annotations: {summary: "calls from c to AWS iam fail (throttled): logins are delayed"}
      - alertname: LictorCallsFail
        eval_time: 1h
        exp_alerts:
          - exp_labels: {severity: warning, consul_source_service: web, consul_destination_service: api}
            exp_annotations:
              summary: 10% of the requests from web to api fail
              description: This is the default rule. A service-alarm entry or lictor silence changes it. See docs/operate/monitoring.md#declare-what-has-failed
      - alertname: LictorNoLeader
        eval_time: 30s # too early
        exp_alerts: []
  - name: servers disappear, and nobody saves snapshots
    interval: 1m
    input_series:
      - {series: 'consul_server_isLeader{job="c", instance="a"}', values: 1x200}
      - {series: 'consul_autopilot_failure_tolerance{job="c", instance="a"}', values: 1x5 0x195}
    alert_rule_test:
      - eval_time: 30m
        alertname: LictorServerMissing
        exp_alerts: [{exp_labels: {job: c, severity: warning}, exp_annotations: {summary: c has fewer servers than it had in the last day}}]
      - eval_time: 190m
        alertname: LictorNoRecentBackup
        exp_alerts: [{exp_labels: {job: c, severity: warning}, exp_annotations: {summary: no snapshot of c has been saved for hours}}]
      - eval_time: 210m
        alertname: LictorAllServersGone
        exp_alerts: [{exp_labels: {job: c, severity: critical}, exp_annotations: {summary: no server of c responds}}]
  - name: hangs and gRPC errors fail, and cancelled streams and TCP do not
    interval: 1m
    input_series:
      - {series: 'envoy_cluster_upstream_rq_total{consul_source_service="web", consul_destination_service="hangs"}', values: 0+2x180}
      - {series: 'envoy_cluster_upstream_cx_destroy_local_with_active_rq{consul_source_service="web", consul_destination_service="hangs"}', values: 0+2x180}
      - {series: 'envoy_cluster_upstream_cx_http1_total{consul_source_service="web", consul_destination_service="hangs"}', values: 0+2x180}
      - {series: 'envoy_cluster_upstream_cx_http2_total{consul_source_service="web", consul_destination_service="hangs"}', values: 0+0x180}
      - {series: 'envoy_cluster_upstream_rq_total{consul_source_service="web", consul_destination_service="streams"}', values: 0+2x180}
      - {series: 'envoy_cluster_upstream_cx_destroy_local_with_active_rq{consul_source_service="web", consul_destination_service="streams"}', values: 0+2x180}
      - {series: 'envoy_cluster_upstream_cx_http1_total{consul_source_service="web", consul_destination_service="streams"}', values: 0+2x180}
      - {series: 'envoy_cluster_upstream_cx_http2_total{consul_source_service="web", consul_destination_service="streams"}', values: 0+0x180}
      - {series: 'envoy_cluster_upstream_rq_total{consul_source_service="web", consul_destination_service="tcp"}', values: 0+2x180}
      - {series: 'envoy_cluster_upstream_cx_destroy_local_with_active_rq{consul_source_service="web", consul_destination_service="tcp"}', values: 0+2x180}
      - {series: 'envoy_cluster_upstream_cx_http1_total{consul_source_service="web", consul_destination_service="tcp"}', values: 0+0x180}
      - {series: 'envoy_cluster_upstream_cx_http2_total{consul_source_service="web", consul_destination_service="tcp"}', values: 0+0x180}
      - {series: 'envoy_cluster_upstream_rq_xx{consul_source_service="web", consul_destination_service="streams", envoy_response_code_class="2"}', values: 0+2x180}
      - {series: 'envoy_cluster_upstream_rq_total{consul_source_service="web", consul_destination_service="grpc"}', values: 0+100x180}
      - {series: 'envoy_cluster_upstream_rq_xx{consul_source_service="web", consul_destination_service="grpc", envoy_response_code_class="2"}', values: 0+100x180}
      - {series: 'envoy_cluster_grpc_Get_14{consul_source_service="web", consul_destination_service="grpc"}', values: 0+4x180}
      - {series: 'envoy_cluster_grpc_Put_13{consul_source_service="web", consul_destination_service="grpc"}', values: 0+4x180}
      - {series: 'envoy_cluster_grpc_Get_5{consul_source_service="web", consul_destination_service="grpc"}', values: 0+50x180}
    promql_expr_test:
      - expr: count by (consul_destination_service) (ALERTS{alertname="LictorCallsFail", alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - {labels: '{consul_destination_service="hangs"}', value: 1}
          - {labels: '{consul_destination_service="grpc"}', value: 1}
  - name: a lasting error changes its code and its leader, and a second one begins
    interval: 1m
    input_series:
      - series: 'consul_lasting_error{job="c", instance="a", subject="service api", code="app-errors", headline="api responds with errors"}'
        values: _ 1x2 stale
      - series: 'consul_lasting_error{job="c", instance="b", subject="service api", code="called-stopped", headline="api has no task"}'
        values: _x5 1x5 stale
      - series: 'consul_lasting_error{job="c", instance="b", subject="entry \"a\"", code="entry-invalid", headline="a is invalid"}'
        values: _x8 1x2 stale
    promql_expr_test:
      - expr: ALERTS_FOR_STATE{alertname="LictorLastingError", subject="service api"} # it has never resolved since the first minute
        eval_time: 10m
        exp_samples:
          - {labels: 'ALERTS_FOR_STATE{alertname="LictorLastingError", job="c", severity="critical", subject="service api"}', value: 60}
    alert_rule_test:
      - {alertname: LictorLastingError, eval_time: 0m}
      - alertname: LictorLastingError
        eval_time: 1m
        exp_alerts:
          - exp_labels: {job: c, subject: service api, severity: critical}
            exp_annotations:
              summary: "service api in c: api responds with errors (app-errors)."
              description: &runbook lictor doctor and the web UI show the details. See docs/operate/runbooks.md#an-error-lasts
      - alertname: LictorLastingError
        eval_time: 8m
        exp_alerts:
          - exp_labels: {job: c, subject: service api, severity: critical}
            exp_annotations: {summary: "service api in c: api has no task (called-stopped).", description: *runbook}
          - exp_labels: {job: c, subject: entry "a", severity: critical}
            exp_annotations: {summary: 'entry "a" in c: a is invalid (entry-invalid).', description: *runbook}
      - {alertname: LictorLastingError, eval_time: 13m}
  - name: silences and declarations
    interval: 1m
    input_series:
      - {series: 'envoy_cluster_upstream_rq_total{consul_source_service="web", consul_destination_service="api"}', values: 0+600x60}
      - {series: 'envoy_cluster_upstream_rq_xx{consul_source_service="web", consul_destination_service="api", envoy_response_code_class="5"}', values: 0+600x60}
      - {series: 'envoy_cluster_upstream_rq_total{consul_source_service="web", consul_destination_service="db"}', values: 0+600x60}
      - {series: 'envoy_cluster_upstream_rq_xx{consul_source_service="web", consul_destination_service="db", envoy_response_code_class="5"}', values: 0+600x60}
      - {series: 'envoy_cluster_membership_healthy{consul_source_service="web", consul_destination_service="api"}', values: 0x60}
      - {series: 'envoy_cluster_membership_total{consul_source_service="web", consul_destination_service="api"}', values: 2x60}
      - {series: 'consul_exempt_service{job="c", instance="a", service="api", reason="silenced"}', values: 1x10 stale}
      - {series: 'consul_exempt_service{job="c", instance="b", service="api", reason="silenced"}', values: _x12 1x18 stale}
      - {series: 'consul_exempt_service{job="c", instance="b", service="db", reason="limit"}', values: 1x60}
      - {series: 'consul_findings{job="c", instance="b", code="app-errors", severity="error"}', values: 1x60}
      - {series: 'consul_muted_findings{job="c", instance="b", code="app-errors", severity="error"}', values: 1x30 stale}
      - {series: 'consul_lasting_error{job="c", instance="b", subject="service api", code="app-errors", headline="api fails"}', values: _x31 1x29}
      - {series: 'consul_lasting_error_rule{job="c", instance="b", subject="service api", rule="default: 5%"}', values: _x31 1x29}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 17m}
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 30m}
      - expr: count by (alertname, consul_destination_service) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples:
          - {labels: '{alertname="LictorCallsFail", consul_destination_service="api"}', value: 1}
          - {labels: '{alertname="LictorNoHealthyInstance", consul_destination_service="api"}', value: 1}
          - {labels: '{alertname="LictorErrorFound"}', value: 1}
          - {labels: '{alertname="LictorLastingError"}', value: 1}
    alert_rule_test:
      - alertname: LictorLastingError
        eval_time: 40m
        exp_alerts:
          - exp_labels: {job: c, subject: service api, severity: critical}
            exp_annotations:
              summary: "service api in c: api fails (app-errors)."
              description: "Rule default: 5%. lictor doctor and the web UI show the details. See docs/operate/runbooks.md#an-error-lasts"
  - name: findings, across a change of the leader
    interval: 1m
    input_series:
      - {series: 'consul_findings{job="c", instance="a", code="crash-loop", severity="error"}', values: 1x3 stale}
      - {series: 'consul_findings{job="c", instance="b", code="crash-loop", severity="error"}', values: _x4 1x60}
      - {series: 'consul_findings{job="c", instance="a", code="proxy-disconnected", severity="error"}', values: 1x2 stale}
      - {series: 'consul_findings{job="c", instance="b", code="audit-mode", severity="warning"}', values: 2x60}
      - {series: 'consul_findings{job="c", instance="a", code="revision-withdrawn", severity="error"}', values: 1x15}
    alert_rule_test:
      - alertname: LictorRevisionWithdrawn
        eval_time: 1m
        exp_alerts:
          - exp_labels: {job: c, code: revision-withdrawn, severity: critical}
            exp_annotations:
              summary: c has withdrawn a revision that fails more calls than the previous one
              description: lictor doctor and the web UI name it. See docs/reference/findings.md#revision-withdrawn
      - alertname: LictorErrorFound
        eval_time: 6m
        exp_alerts:
          - exp_labels: {job: c, code: crash-loop, severity: warning}
            exp_annotations:
              summary: c has errors with the code crash-loop
              description: lictor doctor and the web UI show the details. See docs/reference/findings.md#crash-loop
      - {alertname: LictorWarningFound, eval_time: 20m}
      - alertname: LictorWarningFound
        eval_time: 31m
        exp_alerts:
          - exp_labels: {job: c, code: audit-mode, severity: info}
            exp_annotations:
              summary: c has warnings with the code audit-mode
              description: lictor doctor and the web UI show the details. See docs/reference/findings.md#audit-mode
