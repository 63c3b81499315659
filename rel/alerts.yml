# Alerts for beamgate. Name it under rule_files in prometheus.yml; the job must be called beamgate.
groups:
  - name: beamgate
    rules:
      - alert: BeamgateDown
        expr: up{job="beamgate"} == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "The gateway {{ $labels.instance }} does not answer"
      - alert: BeamgateHealth
        # A few clients with an old token are normal. To leave out a check, add {check!="NAME"} to the first metric.
        expr: >-
          (beamgate_health_check_findings unless beamgate_health_check_findings{check="refusals",severity="warning"})
          > 0
        for: 2m
        labels: {severity: '{{ if eq $labels.severity "error" }}critical{{ else }}warning{{ end }}'}
        annotations:
          summary: "{{ $labels.instance }} has {{ $value }} findings of the check {{ $labels.check }} ({{ $labels.severity }})"
          description: "beamgate ctl health and the console say what is wrong, and what to do."
      - alert: BeamgateErrors
        expr: >-
          sum by (job) (rate(beamgate_requests_total{result=~"internal|timeout|unavailable"}[5m]))
          / sum by (job) (rate(beamgate_requests_total[5m])) > 0.05
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanizePercentage }} of all requests fail"
          description: "beamgate ctl top --by=errors shows the functions; the log has a line for each, with its request_id."
      - alert: BeamgatePagesFail
        expr: >-
          sum by (job, application, node) (rate(beamgate_node_page_failures_total[5m]))
          / sum by (job, application, node) (rate(beamgate_node_page_duration_seconds_count[5m])) > 0.05
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanizePercentage }} of the pages on {{ $labels.node }} fail"
          description: "The console lists them with their x-request-id; that node's log has the exceptions."
      - alert: BeamgateChannelsCrash
        expr: >-
          sum by (job) (rate(beamgate_hosted_channel_crashes_total[5m]))
          / sum by (job) (rate(beamgate_hosted_joins_total[5m])) > 0.05
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanizePercentage }} of the applications' channels and LiveViews crash"
          description: "The console names them; the application's log has the exceptions."
      - alert: BeamgateServiceMissing
        expr: beamgate_services_missing > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has never loaded {{ $value }} of its services"
          description: "beamgate ctl services says which, and why."
      - alert: BeamgateApplicationUnavailable
        expr: beamgate_applications_unavailable > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has no ready node for {{ $value }} of its applications"
          description: "Their clients get 503. beamgate ctl applications shows the nodes, and the log says why."
      - alert: BeamgatePatternUnmatched
        expr: beamgate_node_patterns_unmatched > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "No node matches {{ $value }} of the patterns of {{ $labels.instance }}"
          description: "beamgate ctl health names the patterns, and beamgate ctl nodes the nodes that were seen."
      - alert: BeamgateNodeDoesNotAnswer
        expr: beamgate_breakers_open > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} service nodes do not answer the calls of {{ $labels.instance }}"
          description: "beamgate ctl breakers names them."
      - alert: BeamgateLoopBusy
        expr: histogram_quantile(0.99, sum by (instance, le) (rate(beamgate_loop_lag_seconds_bucket[5m]))) > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Clients of {{ $labels.instance }} wait {{ $value | humanizeDuration }} for their turn"
          description: "Too much work for one core: start more gateways."
      - alert: BeamgateFiles
        expr: process_open_fds{job="beamgate"} / process_max_fds{job="beamgate"} > 0.9
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} will soon have no file descriptor for another client"
          description: "Raise LimitNOFILE in its unit."
      - alert: BeamgateCertificateExpires
        expr: (beamgate_tls_certificate_expiry_timestamp_seconds > 0) - time() and beamgate_tls_certificate_overdue_timestamp_seconds < time()
        labels: {severity: warning}
        annotations:
          summary: "A certificate of {{ $labels.instance }} ends in {{ $value | humanizeDuration }}"
          description: "beamgate ctl health says why it is not renewed. Without acme, put a new one in its place, and run systemctl reload beamgate."
