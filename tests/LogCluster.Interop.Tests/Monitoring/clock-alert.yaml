# A promtool unit test. ClockSkewTests checks that a broker sets the metric.
rule_files: [../../../helm/logcluster/files/alerts.yaml]
tests:
  - interval: 1m
    input_series:
      - series: logcluster_clock_untrusted{instance="lasting"}
        values: 1x20
      - series: logcluster_clock_untrusted{instance="recent"}
        values: 0x10 1x9
      - series: logcluster_clock_untrusted{instance="corrected"}
        values: 1x17 0x2
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="LogClusterClockUntrusted", alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - labels: '{instance="lasting"}'
            value: 1
