# Alerts for Prometheus, which loads this file by rule_files. A cluster is a job of Prometheus.
groups:
  - name: lictor
    rules:
      - alert: LictorNoLeader
        expr: max by (job) (consul_server_isLeader) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.job }} has no leader: writes and logins fail"
      - alert: LictorAllServersGone
        # Without a server there is no series that LictorNoLeader could compare.
        expr: count by (job) (max_over_time(consul_server_isLeader[1d])) unless count by (job) (consul_server_isLeader)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "no server of {{ $labels.job }} responds"
      - alert: LictorServerMissing
        # Autopilot removes a dead server, and then reports the rest as healthy.
        expr: count by (job) (consul_server_isLeader) < max by (job) (max_over_time(consul_autopilot_failure_tolerance[1d])) * 2 + 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} has fewer servers than it had in the last day"
      - alert: LictorNoRecentBackup
        # Servers count the snapshots that they have sent completely, not whether these were stored.
        expr: >-
          count by (job) (consul_server_isLeader)
          unless sum by (job) (increase(consul_http_operation_count{operation="snapshot.save", outcome="ok"}[2h])) > 0
        for: 3h
        labels: {severity: warning}
        annotations:
          summary: "no snapshot of {{ $labels.job }} has been saved for hours"
      - alert: LictorServerUnhealthy
        expr: min by (job) (consul_autopilot_healthy) == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "a server of {{ $labels.job }} is down or lagging behind the leader"
          description: "consul operator autopilot state shows which one."
      - alert: LictorNoServerMayFail
        # A server that was meant to be alone has nothing to lose.
        expr: max by (job) (consul_autopilot_failure_tolerance) == 0 and max by (job) (consul_members_servers) > 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} loses quorum if one more server fails"
      - alert: LictorStatesDiffer
        expr: sum by (job) (increase(consul_state_mismatch[30m])) > 0
        labels: {severity: critical}
        annotations:
          summary: "the state of a server of {{ $labels.job }} diverged from the others"
          description: "The leader's log names the server. consul operator raft verify shows whether it is repaired."
      - alert: LictorManagementTokenUsed
        # A time, since the increase of a counter misses a use before a server's first scrape.
        expr: time() - max by (job) (max_over_time(consul_acl_management_token_last_use[15m])) < 900
        labels: {severity: critical}
        annotations:
          summary: "the management token of {{ $labels.job }} was used"
          description: "Search the servers' log for ManagementTokenUsed to see from where."
      - alert: LictorLeaderChanges
        expr: sum by (job) (increase(consul_raft_state_leader[1h])) > 3
        labels: {severity: warning}
        annotations:
          summary: "the leader of {{ $labels.job }} keeps changing: check the servers' disks, CPU and network"
      - alert: LictorWritesSlow
        expr: sum by (job) (rate(consul_raft_commitTime_sum[10m])) / sum by (job) (rate(consul_raft_commitTime_count[10m])) > 200
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Raft commits of {{ $labels.job }} take {{ $value }} ms on average"
      - alert: LictorCertificateEnds
        # Client agents renew theirs, which live for three days, by themselves.
        expr: >-
          consul_agent_tls_cert_expiry < 12 * 3600
          or (consul_agent_tls_cert_expiry < 14 * 86400 and on (job, instance) consul_server_isLeader)
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "the certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"
      - alert: LictorCAEnds
        expr: consul_agent_tls_ca_expiry < 30 * 86400 or consul_mesh_active_root_ca_expiry < 30 * 86400
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "a CA of {{ $labels.job }} expires in {{ $value | humanizeDuration }}"
      - alert: LictorCAProviderFails
        expr: consul_mesh_ca_provider_healthy == 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot use the provider of the mesh CA"
          description: "Keep the servers running. consul connect ca rotation shows the error and the time left."
      - alert: LictorLoginsRefused
        expr: sum by (job) (increase(consul_acl_login_refused[5m])) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.job }} rejects logins because the login queue is full: tasks start late"
      - alert: LictorAWSFails
        expr: sum by (job, service, outcome) (increase(consul_aws_call_count{outcome=~"throttled|unavailable"}[10m])) > 5
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "calls from {{ $labels.job }} to AWS {{ $labels.service }} fail ({{ $labels.outcome }}): logins are delayed"
      - alert: LictorRevocationsLate
        expr: consul_acl_changes_live == 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} receives no ACL change notifications, and must ask the servers to detect revoked tokens"
      - alert: LictorAuditLost
        expr: increase(consul_audit_lost[15m]) > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has lost audit events: check its disk"
      - alert: LictorConnectionsRefused
        expr: sum by (job, instance, protocol) (increase(consul_conns_refused[5m])) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} refuses {{ $labels.protocol }} connections because too many are open"
      - alert: LictorFilesRunOut
        expr: process_open_fds / process_max_fds > 0.8 and on (job, instance) consul_version
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of its open file limit"
      - alert: LictorRegistrationsDenied
        expr: sum by (job, instance) (increase(consul_acl_blocked_service_registration[15m])) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "services of {{ $labels.instance }} are missing from the catalog: ACLs deny their registration"
      - alert: LictorRevisionWithdrawn
        # Without a delay: if ECS does not roll back, somebody has to before the old tasks stop.
        expr: max by (job, code) (consul_findings{code=~"revision-withdrawn.*"}) > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.job }} has withdrawn a revision that fails more calls than the previous one"
          description: "lictor doctor and the web UI name it. See docs/reference/findings.md#{{ $labels.code }}"
      - alert: LictorLastingError
        # The leader decides what lasts. The range bridges a change of the leader. The code and the headline are no labels of the
        # alert, since they can change during an outage, and each change would notify again.
        expr: max by (job, subject) (max_over_time(consul_lasting_error[2m]))
        labels: {severity: critical}
        annotations:
          summary: >-
            {{ $labels.subject }} in {{ $labels.job }}:
            {{- range printf "max by (code, headline) (max_over_time(consul_lasting_error{job=%q, subject=%q}[2m]))" $labels.job $labels.subject
            | query | sortByLabel "code" }} {{ .Labels.headline }} ({{ .Labels.code }}).{{ end }}
          description: >-
            {{- range printf "max by (rule) (max_over_time(consul_lasting_error_rule{job=%q, subject=%q}[2m]))" $labels.job $labels.subject
            | query | sortByLabel "rule" }}Rule {{ .Labels.rule }}. {{ end -}}
            lictor doctor and the web UI show the details. See docs/operate/runbooks.md#an-error-lasts
      - record: lictor:unmuted_findings
        expr: consul_findings - (consul_muted_findings or 0 * consul_findings)
      - alert: LictorErrorFound
        # The findings of the overview and the doctor. Not critical, since a denied login or call of any client is an error.
        expr: max by (job, code) (lictor:unmuted_findings{severity="error", code!~"revision-withdrawn.*"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} has errors with the code {{ $labels.code }}"
          description: "lictor doctor and the web UI show the details. See docs/reference/findings.md#{{ $labels.code }}"
      - alert: LictorWarningFound
        expr: max by (job, code) (lictor:unmuted_findings{severity="warning"}) > 0
        for: 30m
        labels: {severity: info}
        annotations:
          summary: "{{ $labels.job }} has warnings with the code {{ $labels.code }}"
          description: "lictor doctor and the web UI show the details. See docs/reference/findings.md#{{ $labels.code }}"
      # Envoy and the built-in proxy have these metrics. See docs/decisions/0105-calls-count-as-callers-see-them.md.
      - record: lictor:attempts:5m
        expr: sum by (consul_source_service, consul_destination_service) (increase(envoy_cluster_upstream_rq_total{consul_destination_service!=""}[5m]))
      - record: lictor:responses:5m
        expr: (sum by (consul_source_service, consul_destination_service) (increase(envoy_cluster_upstream_rq_xx{consul_destination_service!=""}[5m])) or 0 * lictor:attempts:5m)
      - record: lictor:abandoned:5m
        # Requests without a response, if any were reset: others are long polls, or have gone to a failover target.
        expr: >-
          (clamp_min(lictor:attempts:5m - lictor:responses:5m
          + (sum by (consul_source_service, consul_destination_service) (increase(envoy_cluster_upstream_rq_cancelled{consul_destination_service!=""}[5m])) or 0 * lictor:attempts:5m)
          - (sum by (consul_source_service, consul_destination_service) (increase(envoy_cluster_upstream_rq_retry{consul_destination_service!=""}[5m])) or 0 * lictor:attempts:5m), 0)
          and (sum by (consul_source_service, consul_destination_service) (increase(envoy_cluster_upstream_rq_tx_reset{consul_destination_service!=""}[5m])) > 0
          or sum by (consul_source_service, consul_destination_service) (increase(envoy_cluster_upstream_rq_cancelled{consul_destination_service!=""}[5m])) > 0
          or sum by (consul_source_service, consul_destination_service) (increase(envoy_cluster_upstream_cx_destroy_local_with_active_rq{consul_destination_service!=""}[5m])) > 0)
          and (sum by (consul_source_service, consul_destination_service) (envoy_cluster_upstream_cx_http1_total + envoy_cluster_upstream_cx_http2_total) > 0)
          or 0 * lictor:attempts:5m)
      - record: lictor:http_errors:5m
        expr: (sum by (consul_source_service, consul_destination_service) (increase(envoy_cluster_upstream_rq_xx{consul_destination_service!="", envoy_response_code_class="5"}[5m])) or 0 * lictor:attempts:5m)
      - record: lictor:grpc_errors:5m
        # The status is in the name of the metric, which increase removes.
        expr: >-
          sum by (consul_source_service, consul_destination_service) (increase(label_replace(
          {__name__=~"envoy_cluster_(.+_)?grpc_(.+_)?(2|4|12|13|14|15)", consul_destination_service!=""}, "metric", "$1", "__name__", "(.+)")[5m:30s]))
      - record: lictor:failed:5m
        # Envoy's own responses to gRPC are errors of both kinds.
        expr: lictor:abandoned:5m + (lictor:grpc_errors:5m > lictor:http_errors:5m or lictor:http_errors:5m)
      - record: lictor:exempt_services
        # The range bridges a change of the leader.
        expr: >-
          max by (consul_destination_service, reason)
          (label_replace(max_over_time(consul_exempt_service[2m]), "consul_destination_service", "$1", "service", "(.+)"))
      - alert: LictorCallsFail
        # The default rule of the findings. LictorLastingError has the rule of an exempt service: docs/operate/monitoring.md.
        expr: >-
          ((lictor:failed:5m >= 3) / (lictor:responses:5m + lictor:abandoned:5m) >= 0.05
          or lictor:failed:5m / (lictor:responses:5m + lictor:abandoned:5m) >= 0.25)
          unless on (consul_destination_service) lictor:exempt_services
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanizePercentage }} of the requests from {{ $labels.consul_source_service }} to {{ $labels.consul_destination_service }} fail"
          description: "This is the default rule. A service-alarm entry or lictor silence changes it. See docs/operate/monitoring.md#declare-what-has-failed"
      - alert: LictorNoHealthyInstance
        # A service without any instance was scaled to zero.
        expr: >-
          max by (consul_destination_service) (envoy_cluster_membership_healthy{consul_destination_service!=""}) == 0
          and max by (consul_destination_service) (envoy_cluster_membership_total{consul_destination_service!=""}) > 0
          unless on (consul_destination_service) lictor:exempt_services{reason="silenced"}
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "services call {{ $labels.consul_destination_service }}, whose instances are all unhealthy"
          description: "For planned maintenance, run lictor silence. See docs/operate/monitoring.md#silence-a-service"
