# For promtool test rules: each alert of rel/alerts.yml fires after its time, and not for a gateway that is well.
rule_files: [../../../rel/alerts.yml]
evaluation_interval: 1m
tests:
  - interval: 1m
    name: a gateway that is well
    input_series:
      - {series: 'up{job="beamgate",instance="a"}', values: 1x30}
      - {series: 'beamgate_requests_total{job="beamgate",instance="a",result="ok"}', values: 0+6000x30}
      - {series: 'beamgate_requests_total{job="beamgate",instance="a",result="internal"}', values: 0+60x30}
      - {series: 'beamgate_health_check_findings{job="beamgate",instance="a",check="refusals",severity="warning"}', values: 1x30}
      - {series: 'beamgate_hosted_joins_total{job="beamgate",instance="a"}', values: 0+100x30}
      - {series: 'beamgate_hosted_channel_crashes_total{job="beamgate",instance="a"}', values: 0+1x30}
      - {series: 'beamgate_services_missing{job="beamgate",instance="a"}', values: 0x30}
      - {series: 'beamgate_applications_unavailable{job="beamgate",instance="a"}', values: 0x30}
      - {series: 'beamgate_node_patterns_unmatched{job="beamgate",instance="a"}', values: 0x30}
      - {series: 'beamgate_breakers_open{job="beamgate",instance="a"}', values: 0x30}
      - {series: 'beamgate_loop_lag_seconds_bucket{job="beamgate",instance="a",le="0.001"}', values: 0+60x30}
      - {series: 'beamgate_loop_lag_seconds_bucket{job="beamgate",instance="a",le="+Inf"}', values: 0+60x30}
      - {series: 'process_open_fds{job="beamgate",instance="a"}', values: 500x30}
      - {series: 'process_max_fds{job="beamgate",instance="a"}', values: 1000x30}
      - {series: 'beamgate_tls_certificate_expiry_timestamp_seconds{job="beamgate",instance="a"}', values: 0x30}
      - {series: 'beamgate_tls_certificate_expiry_timestamp_seconds{job="beamgate",instance="b"}', values: 518400x30}
      - {series: 'beamgate_tls_certificate_overdue_timestamp_seconds{job="beamgate",instance="b"}', values: 432000x30}
      - {series: 'beamgate_node_page_failures_total{job="beamgate",instance="a",application="0",node="n"}', values: 0+1x30}
      - {series: 'beamgate_node_page_duration_seconds_count{job="beamgate",instance="a",application="0",node="n"}', values: 0+100x30}
    promql_expr_test:
      - {expr: 'ALERTS', eval_time: 20m, exp_samples: []}
  - interval: 1m
    name: one with every trouble
    input_series:
      - {series: 'up{job="beamgate",instance="a"}', values: 0x30}
      - {series: 'beamgate_requests_total{job="beamgate",instance="a",result="ok"}', values: 0+80x30}
      - {series: 'beamgate_requests_total{job="beamgate",instance="a",result="timeout"}', values: 0+20x30}
      - {series: 'beamgate_health_check_findings{job="beamgate",instance="a",check="refusals",severity="error"}', values: 1x30}
      - {series: 'beamgate_health_check_findings{job="beamgate",instance="a",check="pull",severity="warning"}', values: 1x30}
      - {series: 'beamgate_hosted_joins_total{job="beamgate",instance="a"}', values: 0+100x30}
      - {series: 'beamgate_hosted_channel_crashes_total{job="beamgate",instance="a"}', values: 0+20x30}
      - {series: 'beamgate_services_missing{job="beamgate",instance="a"}', values: 1x30}
      - {series: 'beamgate_applications_unavailable{job="beamgate",instance="a"}', values: 1x30}
      - {series: 'beamgate_node_patterns_unmatched{job="beamgate",instance="a"}', values: 1x30}
      - {series: 'beamgate_breakers_open{job="beamgate",instance="a"}', values: 1x30}
      - {series: 'beamgate_loop_lag_seconds_bucket{job="beamgate",instance="a",le="0.1"}', values: 0+60x30}
      - {series: 'beamgate_loop_lag_seconds_bucket{job="beamgate",instance="a",le="0.25"}', values: 0+120x30}
      - {series: 'beamgate_loop_lag_seconds_bucket{job="beamgate",instance="a",le="+Inf"}', values: 0+120x30}
      - {series: 'process_open_fds{job="beamgate",instance="a"}', values: 950x30}
      - {series: 'process_max_fds{job="beamgate",instance="a"}', values: 1000x30}
      - {series: 'beamgate_tls_certificate_expiry_timestamp_seconds{job="beamgate",instance="a"}', values: 86400x30}
      - {series: 'beamgate_tls_certificate_overdue_timestamp_seconds{job="beamgate",instance="a"}', values: 1x30}
      - {series: 'beamgate_node_page_failures_total{job="beamgate",instance="a",application="0",node="n"}', values: 0+20x30}
      - {series: 'beamgate_node_page_duration_seconds_count{job="beamgate",instance="a",application="0",node="n"}', values: 0+100x30}
    promql_expr_test:
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="BeamgateDown"}', value: 1}
          - {labels: '{alertname="BeamgateHealth"}', value: 2}
          - {labels: '{alertname="BeamgateErrors"}', value: 1}
          - {labels: '{alertname="BeamgatePagesFail"}', value: 1}
          - {labels: '{alertname="BeamgateChannelsCrash"}', value: 1}
          - {labels: '{alertname="BeamgateServiceMissing"}', value: 1}
          - {labels: '{alertname="BeamgateApplicationUnavailable"}', value: 1}
          - {labels: '{alertname="BeamgatePatternUnmatched"}', value: 1}
          - {labels: '{alertname="BeamgateNodeDoesNotAnswer"}', value: 1}
          - {labels: '{alertname="BeamgateLoopBusy"}', value: 1}
          - {labels: '{alertname="BeamgateFiles"}', value: 1}
          - {labels: '{alertname="BeamgateCertificateExpires"}', value: 1}
